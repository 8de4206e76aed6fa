"""The HTTP API of the shop: `api.py HOST PORT`. Search for BUG to find the planted bugs."""

import json
import logging
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from socketserver import ThreadingTCPServer
from uuid import uuid4

import psycopg
from backends import BUG, cache, database, first_line
from redis import RedisError

LOCK_MS = 500
RENDER_TICKET_S = 0.01
CACHED_PRICE_S = 60
PAYMENT_ATTEMPTS = 3

UNLOCK = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end"
LOCK_PRODUCT = "select pg_advisory_xact_lock(hashtext(%s))"


class Conflict(Exception):
    """The request has changed nothing."""


@contextmanager
def lock(name: str) -> Iterator[None]:
    owner = uuid4().hex
    try:
        is_acquired = cache.set(name, owner, nx=True, px=LOCK_MS)
    except RedisError as error:
        raise Conflict("the lock is unavailable") from error
    if not is_acquired:
        raise Conflict("the lock is held")

    try:
        yield
    finally:
        with suppress(RedisError):
            if not cache.eval(UNLOCK, 1, name, owner):
                logging.warning("%s expired while it was held", name)


def issue_ticket(queue: str) -> int:
    update = "insert into counters values (%s, %s) on conflict (queue) do update set issued = excluded.issued"
    if BUG != "lock":
        # The lock can expire at any moment, so only the database can tell that the number is still free.
        update += " where counters.issued + 1 = excluded.issued"

    with lock(f"lock:{queue}"):
        with database.transaction() as db:
            row = db.execute("select issued from counters where queue = %s", [queue]).fetchone()
        number: int = row[0] + 1 if row else 1

        time.sleep(RENDER_TICKET_S)

        with database.transaction() as db:
            is_issued = db.execute(update, [queue, number]).rowcount == 1

    if not is_issued:
        raise Conflict("the number is taken")
    return number


def set_price(product: str, cents: int) -> None:
    with database.transaction() as db:
        db.execute(LOCK_PRODUCT, [product])
        db.execute(
            """insert into prices values (%s, %s, 1)
               on conflict (product) do update set cents = excluded.cents, version = prices.version + 1""",
            [product, cents],
        )

        if BUG == "cache":
            try:
                cache.delete(f"price:{product}")
            except RedisError as error:
                logging.warning("cannot invalidate the price of %s: %s", product, error)


def price_entry(db: psycopg.Connection, product: str) -> str:
    """The name of a cached price. It has the version, so an entry needs no invalidation."""
    row = db.execute("select version from prices where product = %s", [product]).fetchone()
    return f"price:{product}:{row[0] if row else 0}"


def get_price(product: str) -> object:
    if BUG == "cache":
        entry = f"price:{product}"
    else:
        with database.transaction() as db:
            entry = price_entry(db, product)

    if cached := cache.get(entry):
        return json.loads(cached)

    with database.transaction() as db:
        # The price must not change before it is in the cache.
        db.execute(LOCK_PRODUCT, [product])
        row = db.execute("select cents from prices where product = %s", [product]).fetchone()
        cents = row[0] if row else None

        if BUG != "cache":
            entry = price_entry(db, product)
        cache.set(entry, json.dumps(cents), ex=CACHED_PRICE_S)
    return cents


def charge(customer: str, order: int) -> None:
    # If the reply to a commit is lost, this key keeps the next attempt from charging again.
    key = uuid4().hex if BUG == "retry" else str(order)

    with database.transaction() as db:
        db.execute("insert into charges values (%s, %s, %s) on conflict do nothing", [customer, order, key])
        if BUG != "outbox":
            db.execute("insert into outbox values (%s, %s)", [customer, order])


def pay(customer: str, order: int) -> None:
    for attempt in range(1, PAYMENT_ATTEMPTS + 1):
        try:
            charge(customer, order)
            break
        except psycopg.OperationalError as error:
            logging.warning("attempt %s to charge order %s: %s", attempt, order, first_line(error))
            if attempt == PAYMENT_ATTEMPTS:
                raise

    if BUG == "outbox":
        cache.rpush("jobs", json.dumps([customer, order]))


def statement(customer: str) -> dict[str, list[int]]:
    # One query, so that both lists come from one snapshot.
    query = """select array(select order_id from charges where customer = %(customer)s order by 1),
                      array(select order_id from shipments where customer = %(customer)s order by 1)"""
    with database.transaction() as db:
        [(charged, shipped)] = db.execute(query, {"customer": customer})
    return {"charged": charged, "shipped": shipped}


def route(method: str, path: str, body: bytes) -> object:
    match method, path.split("/")[1:]:
        case "POST", ["tickets", queue]:
            return issue_ticket(queue)
        case "GET", ["prices", product]:
            return get_price(product)
        case "PUT", ["prices", product]:
            set_price(product, int(body))
        case "GET", ["orders", customer]:
            return statement(customer)
        case "POST", ["orders", customer]:
            pay(customer, int(body))
        case _:
            raise ValueError(f"cannot {method} {path}")
    return None


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    # Headers and body leave in one packet.
    wbufsize = -1

    def serve(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        try:
            self.respond(HTTPStatus.OK, result=route(self.command, self.path, body))
        except ValueError as error:
            self.respond(HTTPStatus.BAD_REQUEST, error=str(error))
        except Conflict as error:
            self.respond(HTTPStatus.CONFLICT, error=str(error))
        except (psycopg.Error, RedisError) as error:
            self.respond(HTTPStatus.SERVICE_UNAVAILABLE, error=first_line(error))

    do_GET = do_POST = do_PUT = serve

    def respond(self, status: HTTPStatus, **fields: object) -> None:
        body = json.dumps(fields).encode()
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


class Server(ThreadingTCPServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 128

    def handle_error(self, request: object, client_address: object) -> None:
        if not isinstance(sys.exception(), ConnectionError):
            logging.exception("cannot serve %s", client_address)


if __name__ == "__main__":
    Server((sys.argv[1], int(sys.argv[2])), Handler).serve_forever()
