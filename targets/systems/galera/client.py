"""The client program for MariaDB Galera Cluster, with PyMySQL. Each client reads and writes through its own node.

Arguments: address, port, and the clause by which transactions that write lock what they read. It may be empty.
"""

import sys
from collections.abc import Callable
from functools import partial

import pymysql
from mysql_commands import Session, connect, execute, functions
from shakedown_client import Disconnected, NotDone, Operation, serve

ADDRESS, PORT, LOCK = sys.argv[1:]

# "WSREP has not yet prepared node for application use": the statement was not started.
NOT_READY = 1047
# A changed row, a duplicate key, a lock timeout, and a deadlock, which also stands for a conflict with another node.
ROLLED_BACK = (1020, 1062, 1205, 1213)


def perform(function: Callable[[Session, Operation], object], session: Session, operation: Operation) -> object:
    try:
        return function(session, operation)
    except pymysql.MySQLError as error:
        code = error.args[0] if error.args else None
        if code in ROLLED_BACK:
            # A node that loses the cluster during a commit cannot tell whether others have the transaction. If a conflict
            # aborted it as well, the error is a deadlock. Such a node refuses this read, which leaves the outcome unknown.
            execute(session, "select 1 from members limit 1")
        if code == NOT_READY:
            # It refuses a rollback too, and the next `begin` on this connection would commit the open transaction.
            raise Disconnected(str(error)) from error
        if code in ROLLED_BACK:
            raise NotDone(str(error)) from error
        raise


serve(partial(connect, ADDRESS, int(PORT)), {name: partial(perform, function) for name, function in functions(LOCK).items()})
