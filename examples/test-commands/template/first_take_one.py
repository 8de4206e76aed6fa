#!/usr/bin/env python3
"""Takes the first identifier, so that the list of received ones is never empty."""

from helper_assertions import always
from helper_ids import take_with_retries

identifier = take_with_retries()
always(identifier > 0, "identifiers are positive", {"identifier": identifier})
