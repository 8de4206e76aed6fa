# Starts PostgreSQL. $0 is the server, the first argument its directory, and all others are passed to the server.
#
# The database is created in the working directory, which disk faults do not affect, and then moved to its directory. If the script
# is killed before that, the next start creates it again. The template databases are dropped: before recovery the server syncs every
# file, and two thirds of the files belong to templates.
set -eu
directory=$1
shift
if [ ! -e "$directory/database" ]; then
  rm -rf made "$directory/unfinished"
  # The server may be a link, and its tools are beside the file itself.
  server=$(readlink -f "$0" 2>/dev/null) || server=$0
  "${server%/*}/initdb" -D made --username=shakedown --auth=trust --encoding=UTF8 --no-locale --wal-segsize=1 --no-sync
  # The server listens only on loopback, where clients have many addresses.
  echo 'host all all all trust' > made/pg_hba.conf
  # Before recovery the server syncs the files of one that was killed. Disks that lose unsynced data only register fsync of single
  # files, which is the default. The faster way is new in PostgreSQL 14.
  if [ "$LOSES_POWER" = false ] && "$0" -D made -C recovery_init_sync_method >/dev/null 2>&1; then
    echo 'recovery_init_sync_method = syncfs' >> made/postgresql.conf
  fi
  if [ "${SERVES_APPLICATION:-}" = true ]; then
    # An application has tables of its own, and needs a template to create a database.
    "$0" --single -F -D made postgres <<'END'
update pg_database set datistemplate = false where datname = 'template0';
drop database template0;
create role postgres superuser login;
END
  elif [ "${SERVES_COMMANDS:-}" = true ]; then
    # Commands get a database of their own, so that they neither see nor drop the table by which a run tests the server.
    "$0" --single -F -D made postgres <<'END'
update pg_database set datistemplate = false where datname = 'template0';
drop database template0;
create role postgres superuser login;
create database test owner postgres;
create table objects (key text primary key, value bigint, elements bigint[]);
END
  else
    "$0" --single -F -D made postgres <<'END'
update pg_database set datistemplate = false;
drop database template0;
drop database template1;
create table objects (key text primary key, value bigint, elements bigint[], content bytea);
create table members (element bigint primary key);
END
  fi
  mv made "$directory/unfinished"
  # There are hundreds of files, so they are synced only if the disk can lose unsynced data.
  if [ "$LOSES_POWER" = true ]; then find "$directory/unfinished" -exec sync {} +; fi
  mv "$directory/unfinished" "$directory/database"
  sync "$directory"
fi
# A crash during the start can leave a lock file without a number. Debian's `pg_ctlcluster` removes it, and an application is not to
# blame for it.
lock=$directory/database/postmaster.pid
if [ "${SERVES_APPLICATION:-}" = true ] && ! head -n 1 "$lock" 2>/dev/null | grep -Eqax -e '-?[0-9]+'; then
  rm -f "$lock"
fi
exec "$0" -D "$directory/database" "$@"
