#!/bin/sh
# As root, gives the volume to the service account and starts again under that account. Then runs its arguments.
set -eu

if [ "$(id -u)" = 0 ]; then
    chown -R "$SERVICE_ACCOUNT:$SERVICE_ACCOUNT" "$SERVICE_VOLUME"
    exec setpriv --reuid "$SERVICE_ACCOUNT" --regid "$SERVICE_ACCOUNT" --clear-groups "$0" "$@"
fi
exec "$@"
