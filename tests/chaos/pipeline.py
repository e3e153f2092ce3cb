"""The topics that transactions write, and who reads them.

    writers -+-> orders ---> rekey ---> orders-by-user ---> count ---> counts
             +-> payments -> copier --> copies

A value in `orders` or `payments` is `{"id", "user", "at"}`. A copy is `{"id", "source"}`, with the id of its payment.
An id is `WRITER:TRANSACTION/INDEX`.
"""

import collections
from collections.abc import Iterable

ORDERS, PAYMENTS, COPIES, BY_USER, COUNTS = "orders", "payments", "copies", "orders-by-user", "counts"
SOURCES = ORDERS, PAYMENTS
# Topic → the topic that it has one record for each record of.
DERIVED = {COPIES: PAYMENTS, BY_USER: ORDERS, COUNTS: BY_USER}
PARTITIONS = 3
WINDOW_MS = 10_000
WRITERS, COPIER = ("librdkafka", "v2-a", "v2-b"), "copier"

# The key and the value are text. `window` is the start of a count's window.
Record = collections.namedtuple("Record", "offset key value window", defaults=[None])


def keys_of(topics: Iterable[str]) -> list[tuple[str, int]]:
    """Lists each (topic, partition). A topic that a processor creates has as many partitions as its input."""
    return [(topic, partition) for topic in topics for partition in range(PARTITIONS)]


KEYS = keys_of((*SOURCES, *DERIVED))
