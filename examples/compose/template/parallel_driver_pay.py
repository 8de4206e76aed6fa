#!/usr/bin/env python3
"""Pays some new orders, each with one request. A request that fails is expected during faults."""

import random
import time

from helper_assertions import sometimes
from helper_shop import pay

for _ in range(40):
    time.sleep(0.05)

    # A double in JSON holds 53 bits exactly.
    is_confirmed = pay(random.getrandbits(53))
    sometimes(not is_confirmed, "a payment fails", {})
