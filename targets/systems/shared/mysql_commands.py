"""The operations of the tests in SQL, with PyMySQL. MariaDB and TiDB understand them.

The client program of a system says after which errors an operation certainly had no effect.
"""

from functools import cache, partial

import pymysql
from pymysql.constants import CLIENT
from pymysql.cursors import Cursor
from shakedown_client import ACCESS, Functions, NotDone, Operation, tls_context, without_effect

INIT_TIMEOUT_S = 600
DATABASE = ACCESS.schema or "test"
SCHEMA = (
    f"create database if not exists {DATABASE}",
    f"create table if not exists {DATABASE}.objects (id varchar(64) primary key, value bigint, elements longtext)",
    f"create table if not exists {DATABASE}.members (element bigint primary key)",
)
READ = "select value, elements from objects where id = %s "
WRITE = "insert into objects (id, value) values (%s, %s) on duplicate key update value = %s"
APPEND = "insert into objects (id, elements) values (%s, %s) on duplicate key update elements = concat(elements, ',', %s)"

# Outside of a transaction every statement commits by itself. PyMySQL sends it once.
type Session = pymysql.Connection[Cursor]


def create_tables(address: str, port: int) -> None:
    create_once(address, port, INIT_TIMEOUT_S)


@cache
def create_once(address: str, port: int, timeout_s: float) -> None:
    with open_session(address, port, timeout_s, None) as session:
        for statement in SCHEMA:
            session.cursor().execute(statement)


def connect(address: str, port: int, timeout_s: float) -> Session:
    # No `init` runs on an existing cluster.
    if ACCESS.schema:
        create_once(address, port, timeout_s)
    return open_session(address, port, timeout_s, DATABASE)


def open_session(address: str, port: int, timeout_s: float, database: str | None) -> Session:
    return pymysql.connect(
        host=address,
        port=port,
        user=ACCESS.user or "root",
        password=ACCESS.password or "",
        ssl=tls_context(),
        database=database,
        autocommit=True,
        client_flag=CLIENT.FOUND_ROWS,  # counts rows that matched, even if the new value is the old one
        connect_timeout=timeout_s,
        read_timeout=timeout_s,
        write_timeout=timeout_s,
        init_command="set innodb_lock_wait_timeout = 1",
    )


def execute(session: Session, statement: str, *values: object) -> Cursor:
    cursor = session.cursor()
    cursor.execute(statement, values)
    return cursor


def read(session: Session, operation: Operation) -> object:
    if "key" in operation:
        return value_of(session, operation["key"])
    return [element for (element,) in execute(session, "select element from members")]


def value_of(session: Session, key: str, lock: str = "") -> object:
    """The value of a register, the elements of a list, or `None`."""
    value, elements = execute(session, READ + lock, key).fetchone() or (None, None)
    return value if elements is None else [int(element) for element in elements.split(",")]


def write(session: Session, operation: Operation) -> None:
    execute(session, WRITE, operation["key"], operation["value"], operation["value"])


def cas(session: Session, operation: Operation) -> bool:
    expected, new = operation["value"]
    statement = "update objects set value = %s where id = %s and value = %s"
    return bool(execute(session, statement, new, operation["key"], expected).rowcount)


def add(session: Session, operation: Operation) -> None:
    execute(session, "insert into members values (%s)", operation["value"])


def txn(clause: str, session: Session, operation: Operation) -> object:
    steps, guards = operation["value"], operation.get("guards", [])
    lock = clause if any(function != "r" for function, _, _ in steps) else ""
    with without_effect(operation):  # what is not committed is rolled back
        try:
            session.begin()
            holds = all(value_of(session, key, lock) == expected for key, expected in guards)
            done = [step(session, lock, *words) for words in steps] if holds else False
        except pymysql.MySQLError as error:
            if not was_answered(error):
                raise
            session.rollback()
            raise NotDone(str(error)) from error
    session.commit()
    return done


def step(session: Session, lock: str, function: str, key: str, value: object) -> list[object]:
    if function == "r":
        value = value_of(session, key, lock)
    else:
        execute(session, APPEND if function == "append" else WRITE, key, value, value)
    return [function, key, value]


def was_answered(error: pymysql.MySQLError) -> bool:
    """Whether the server sent this error. Those of the client, as a lost connection, have the numbers 0 and 2000 to 2999."""
    return bool(error.args) and isinstance(error.args[0], int) and error.args[0] != 0 and error.args[0] // 1000 != 2


def functions(lock: str) -> Functions[Session]:
    """`lock` is the clause by which transactions that write lock what they read. It may be empty."""
    # `append` and `guards` are abilities of `txn`.
    transactions = dict.fromkeys(("txn", "append", "guards"), partial(txn, lock))
    return {"read": read, "write": write, "cas": cas, "add": add, **transactions}
