#!/usr/bin/env python3
"""Pays one order before any fault, so that the list of confirmed ones is never empty."""

from helper_shop import pay

if not pay(0):
    raise SystemExit("the shop did not confirm the first payment")
