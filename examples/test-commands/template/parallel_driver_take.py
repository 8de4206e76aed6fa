#!/usr/bin/env python3
"""Takes some identifiers. A request that fails is expected during faults."""

import os
import random
import time

from helper_assertions import always, sometimes
from helper_ids import received, take

rng = random.Random(os.environ["SHAKEDOWN_SEED"])
highest = max(received())

for _ in range(rng.randint(10, 40)):
    time.sleep(0.05)

    identifier = take()
    sometimes(identifier is None, "a request fails", {})
    if identifier is None:
        break

    always(identifier > highest, "identifiers increase", {"identifier": identifier, "earlier": highest})
    highest = identifier
