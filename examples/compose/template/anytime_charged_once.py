#!/usr/bin/env python3
"""Compares the customer's statement with the payments that were confirmed before it was read."""

import time
from collections import Counter

from helper_assertions import always
from helper_shop import confirmed, statement

# The command is started again as soon as it ends.
time.sleep(1)

paid = confirmed()
if current := statement():
    twice = [order for order, times in Counter(current.charged).items() if times > 1]
    always(not twice, "no order is charged twice", {"orders": twice[:10]})

    lost = sorted(paid.difference(current.charged))
    always(not lost, "a confirmed payment is charged", {"orders": lost[:10]})
