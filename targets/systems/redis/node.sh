#!/bin/bash
# Starts Redis: node.sh REPAIR DATA SERVER ARGUMENT...
#
# A power failure during a write can leave zeros at the end of the log, and Redis then refuses to start. With REPAIR=yes the log
# is first repaired as Redis's documentation says. Redis 7 and later have a manifest, which names the files of the log.
# The script needs only Bash, because an image may have no other tools.
set -eu
repair=$1 data=$2
shift 2

log=$data/appendonly.aof
manifest=$data/appendonlydir/appendonly.aof.manifest
if [ -s "$manifest" ]; then
    # Only the last file can be repaired. Given the manifest, the tool of Valkey 9.1.0 stops at the intact first one:
    # https://github.com/valkey-io/valkey/pull/4739
    while read -r _ file _; do log=$data/appendonlydir/$file; done < "$manifest"
fi

if [ "$repair" = yes ] && [ -s "$log" ]; then
    # The server is also the tool, if it is called by that name.
    echo y | (exec -a redis-check-aof "$1" --fix "$log")
fi
exec "$@"
