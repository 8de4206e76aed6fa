#!/bin/sh
# Creates a database in an empty volume, with the files in /docker-entrypoint-initdb.d. Then runs its arguments.
# The user is `postgres`, and needs no password.
set -eu

if [ "$1" = postgres ] && [ ! -s "$PGDATA/PG_VERSION" ]; then
    initdb --username postgres --auth trust --encoding UTF8 --no-locale --no-instructions
    echo "host all all all trust" >> "$PGDATA/pg_hba.conf"
    echo "listen_addresses = '*'" >> "$PGDATA/postgresql.conf"

    for file in /docker-entrypoint-initdb.d/*.sql; do
        [ -e "$file" ] || continue
        # Without a TCP port, this server is not mistaken for the final one.
        pg_ctl start --wait --options "-c listen_addresses=''"
        psql --username postgres --set ON_ERROR_STOP=1 --file "$file"
        pg_ctl stop --wait
    done
fi
exec "$@"
