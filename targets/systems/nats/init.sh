#!/bin/sh
# Creates the stream, unless clients do: init.sh CREATOR IP PORT NODES
set -eu
[ "$1" = init ] || exit 0
exec python3 -B "$(dirname "$0")/admin.py" "$2" "$3" create "$4"
