"""The connections to PostgreSQL and Redis. The environment names their hosts, and the bug to plant."""

import logging
import os
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

import psycopg
from redis import Redis
from redis.backoff import NoBackoff
from redis.retry import Retry

BUG = os.environ["BUG"]

CACHE_TIMEOUT_S = 0.25
CONNECT_TIMEOUT_S = 3
TRANSACTION_TIMEOUT_S = 0.8


class DatabaseGone(psycopg.OperationalError):
    """The database refuses new connections."""


class Database:
    """A pool of connections."""

    def __init__(self, host: str) -> None:
        self.host = host
        self.idle: list[psycopg.Connection] = []

    @contextmanager
    def transaction(self) -> Iterator[psycopg.Connection]:
        """Commits at the end of the block. After an error the transaction may have been committed or not."""
        connection = self.connection()
        try:
            with time_limit(connection):
                yield connection
                connection.commit()
        except BaseException:
            connection.close()
            raise
        self.idle.append(connection)

    def connection(self) -> psycopg.Connection:
        with suppress(IndexError):
            return self.idle.pop()

        try:
            return psycopg.connect(
                host=self.host,
                user="postgres",
                dbname="postgres",
                connect_timeout=CONNECT_TIMEOUT_S,
                # A process that is cut off must not keep its locks.
                options="-c idle_in_transaction_session_timeout=1s",
            )
        except psycopg.errors.ConnectionTimeout:
            raise
        except psycopg.OperationalError as error:
            raise DatabaseGone(str(error)) from error


@contextmanager
def time_limit(connection: psycopg.Connection) -> Iterator[None]:
    """Breaks the connection if the block takes too long. A timeout in the server cannot end a partition."""

    def disconnect() -> None:
        with suppress(OSError):
            stream.shutdown(socket.SHUT_RDWR)

    with socket.socket(fileno=os.dup(connection.fileno())) as stream:
        timer = threading.Timer(TRANSACTION_TIMEOUT_S, disconnect)
        timer.start()
        try:
            yield
        finally:
            timer.cancel()


def first_line(error: Exception) -> str:
    return str(error).partition("\n")[0]


logging.basicConfig(level=logging.INFO, format="%(asctime)s %(levelname)s %(message)s")

database = Database(os.environ["DB"])
cache = Redis(
    os.environ["CACHE"],
    socket_timeout=CACHE_TIMEOUT_S,
    socket_connect_timeout=CACHE_TIMEOUT_S,
    retry=Retry(NoBackoff(), retries=0),
    decode_responses=True,
)
