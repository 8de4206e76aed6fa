#!/bin/sh
# Copies the primary's data for a standby; Patroni calls it. The copy gets its name when it is complete. With
# Patroni's own method, a node that is killed meanwhile keeps half a copy, and waits for an operator.
set -eu
for argument; do
  case $argument in
    --datadir=*) data=${argument#*=} ;;
    --connstring=*) primary=${argument#*=} ;;
  esac
done

# The short timeout of patroni.yaml is meant for standbys. It would abort the copy on a busy machine.
export PGOPTIONS="-c wal_sender_timeout=60s"

rm -rf "$data.unfinished"
pg_basebackup --pgdata="$data.unfinished" --dbname="$primary" --wal-method=stream --checkpoint=fast
mv -T "$data.unfinished" "$data"
sync "$(dirname "$data")"
