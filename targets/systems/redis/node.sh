#!/bin/bash
# Starts Redis: node.sh REPAIR DATA SERVER ARGUMENT...
#
# A power failure during a write can leave zeros at the end of the log, and Redis then refuses to start. With REPAIR=yes the log
# is first repaired as Redis's documentation says. Redis 7 and later have a manifest, which names the files of the log.
set -u
repair=$1 data=$2
shift 2

log=$data/appendonlydir/appendonly.aof.manifest
[ -e "$log" ] || log=$data/appendonly.aof

if [ "$repair" = yes ] && [ -s "$log" ]; then
    # The server is also the tool, if it is called by that name. If the tool fails, the server says what is wrong.
    echo y | (exec -a redis-check-aof "$1" --fix "$log")
fi
exec "$@"
