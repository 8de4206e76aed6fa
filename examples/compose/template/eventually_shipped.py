#!/usr/bin/env python3
"""After the faults the shop responds again, and the worker ships every order that was charged."""

import time

from helper_assertions import always
from helper_shop import confirmed, statement

SHIPPING_TIMEOUT_S = 15

deadline = time.monotonic() + SHIPPING_TIMEOUT_S
while True:
    current = statement()
    if (current and set(current.charged) <= set(current.shipped)) or time.monotonic() > deadline:
        break
    time.sleep(0.5)

if current is None:
    raise SystemExit(f"the shop does not respond {SHIPPING_TIMEOUT_S} s after the faults")

waiting = sorted(confirmed().union(current.charged).difference(current.shipped))
always(not waiting, "every paid order is shipped", {"orders": waiting[:10]})
always(len(current.charged) == len(set(current.charged)), "no order is charged twice", {})
