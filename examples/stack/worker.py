"""Ships the orders that were charged. It exits when its database is gone, and relies on a supervisor."""

import json
import logging
import sys
import time

import psycopg
from backends import BUG, DatabaseGone, cache, database, first_line
from redis import RedisError

POLL_S = 1
BATCH_JOBS = 200


def ship_from_outbox() -> None:
    with database.transaction() as db:
        db.execute(
            """with taken as (delete from outbox returning customer, order_id)
               insert into shipments select customer, order_id from taken on conflict do nothing"""
        )


def ship_from_redis() -> None:
    insert = "insert into shipments values (%s, %s) on conflict do nothing"
    while jobs := cache.lrange("jobs", 0, BATCH_JOBS - 1):
        with database.transaction() as db:
            db.cursor().executemany(insert, map(json.loads, jobs))

        # A job leaves the list only after its shipment is committed.
        removals = cache.pipeline()
        for job in jobs:
            removals.lrem("jobs", 1, str(job))
        removals.execute()


def main() -> None:
    ship = ship_from_redis if BUG == "outbox" else ship_from_outbox
    logging.info("worker started")

    while True:
        time.sleep(POLL_S)
        try:
            ship()
        except DatabaseGone as error:
            sys.exit(f"the database is gone: {first_line(error)}")
        except (psycopg.Error, RedisError) as error:
            logging.warning("cannot ship: %s", first_line(error))


if __name__ == "__main__":
    main()
