#!/usr/bin/env python3
"""Compares what all drivers have received."""

import time
from collections import Counter

from helper_assertions import always
from helper_ids import received

# The command is started again as soon as it ends.
time.sleep(1)

duplicates = [identifier for identifier, count in Counter(received()).items() if count > 1]
always(not duplicates, "no identifier is issued twice", {"duplicates": duplicates[:10]})
