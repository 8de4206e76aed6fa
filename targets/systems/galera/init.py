"""Creates the tables. Arguments: address and port."""

import sys
import time

import pymysql
from mysql_commands import create_tables

# A node opens its port before it takes statements. `start_timeout` limits the wait.
NOT_PREPARED = 1047

while True:
    try:
        create_tables(sys.argv[1], int(sys.argv[2]))
        break
    except pymysql.OperationalError as error:
        if error.args[0] != NOT_PREPARED:
            raise
        time.sleep(0.2)
