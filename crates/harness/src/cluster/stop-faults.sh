#!/bin/sh
# Asks shakedown for so many seconds without faults, and returns when the active ones are healed.
case $1 in
'' | . | *[!0-9.]* | *.*.*)
    echo "usage: $0 SECONDS" >&2
    exit 2
    ;;
esac

# Only commands have a seed.
request=${0%/*}/requests/$1-${SHAKEDOWN_SEED:-node-$SHAKEDOWN_NODE}-$$
: >"$request"
while [ -e "$request" ]; do
    sleep 0.05 2>/dev/null || sleep 1 || exit 0
done
