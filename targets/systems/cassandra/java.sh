#!/bin/sh
# Starts Java with these arguments. Cassandra 5 installs a security manager, which Java 24 has removed (JEP 486).
set -eu
version=$(java -version 2>&1 | sed -n 's/.* version "\([0-9]*\).*/\1/p')
if [ "${version:-0}" -ge 24 ]; then
  echo "error: Cassandra 5 does not run on Java $version; put Java 17 or 21 first in PATH" >&2
  exit 1
fi
exec java "$@"
