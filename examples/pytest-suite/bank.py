"""Accounts and transfers in PostgreSQL. The variable BUG names the bug to plant."""

import os

import psycopg

BUG = os.environ.get("BUG", "none")


class InsufficientFunds(Exception):
    """The transfer would overdraw the account, and had no effect."""


class Bank:
    def __init__(self, url: str) -> None:
        self.connection = psycopg.connect(url, autocommit=True, connect_timeout=3, keepalives_idle=2, keepalives_interval=1)

    def close(self) -> None:
        self.connection.close()

    def open_account(self, deposit: int) -> int:
        return self._number("INSERT INTO accounts (deposited, balance) VALUES (%s, %s) RETURNING id", deposit, deposit)

    def balance(self, account: int) -> int:
        return self._number("SELECT balance FROM accounts WHERE id = %s", account)

    def transfer(self, source: int, target: int, amount: int) -> None:
        if BUG == "two-commits":
            # Outside a transaction, each statement commits by itself.
            self._move(source, target, amount)
            return

        with self.connection.transaction():
            self._move(source, target, amount)

    def missing_money(self) -> int:
        """What was deposited and is in no account."""
        return self._number("SELECT coalesce(sum(deposited - balance), 0) FROM accounts")

    def _move(self, source: int, target: int, amount: int) -> None:
        try:
            self.connection.execute("UPDATE accounts SET balance = balance - %s WHERE id = %s", (amount, source))
        except psycopg.errors.CheckViolation as error:
            raise InsufficientFunds from error

        self.connection.execute("INSERT INTO transfers VALUES (%s, %s, %s)", (source, target, amount))
        self.connection.execute("UPDATE accounts SET balance = balance + %s WHERE id = %s", (amount, target))

    def _number(self, query: str, *parameters: int) -> int:
        [(number,)] = self.connection.execute(query, parameters)
        return int(number)
