#!/usr/bin/env bash
# Stands in for the wrapper of ScyllaDB, and starts Cassandra: scylla --options-file FILE …
# The server has no switch for reports to the vendor, because only the entrypoint starts them.
set -eu
if [ -n "${LD_PRELOAD:-}" ]; then
  echo "error: the wrapper of ScyllaDB refuses LD_PRELOAD" >&2
  exit 110
fi

if [ "$1" = --version ]; then
  echo "Cassandra as a stand-in for ScyllaDB"
  exit
fi
exec python3 -B /opt/twin/shared/stand_in.py cassandra /opt/twin/libs "$2"
