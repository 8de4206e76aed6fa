"""The client program for CockroachDB, with psycopg. PostgreSQL has the same protocol, so it works there too.

Arguments: address, port, user, isolation level, and a clause for reads outside of transactions, which may be empty.
"""

import sys

from postgres_commands import COMMANDS, Session
from shakedown_client import ACCESS, serve

ADDRESS, PORT, USER, ISOLATION, AS_OF = sys.argv[1:]

serve(lambda timeout_s: Session(timeout_s, ACCESS.home(ADDRESS, int(PORT)), USER, ISOLATION, AS_OF), COMMANDS)
