"""Tests of the bank in the database at DATABASE_URL. Each test opens its own accounts."""

import os
from collections.abc import Iterator
from contextlib import closing

import pytest
from bank import Bank, InsufficientFunds


@pytest.fixture(scope="session")
def bank() -> Iterator[Bank]:
    with closing(Bank(os.environ["DATABASE_URL"])) as bank:
        yield bank


def test_transfer_moves_money(bank: Bank) -> None:
    source = bank.open_account(100)
    target = bank.open_account(0)

    bank.transfer(source, target, 30)

    assert bank.balance(source) == 70
    assert bank.balance(target) == 30


def test_small_transfers_add_up(bank: Bank) -> None:
    source = bank.open_account(500)
    target = bank.open_account(0)

    for _ in range(500):
        bank.transfer(source, target, 1)

    assert bank.balance(source) == 0
    assert bank.balance(target) == 500


def test_overdraft_is_refused(bank: Bank) -> None:
    source = bank.open_account(10)
    target = bank.open_account(0)

    with pytest.raises(InsufficientFunds):
        bank.transfer(source, target, 11)

    assert bank.balance(source) == 10
    assert bank.balance(target) == 0


def test_no_money_is_missing(bank: Bank) -> None:
    assert bank.missing_money() == 0
