#!/usr/bin/env python3
"""After the faults the server responds again, and continues above all earlier identifiers."""

from helper_assertions import always
from helper_ids import received, take_with_retries

highest = max(received())
identifier = take_with_retries()
always(identifier > highest, "the sequence continues after the faults", {"identifier": identifier, "earlier": highest})
