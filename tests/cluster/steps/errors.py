"""Kafka's error codes, and checks of responses that carry them."""

import contextlib
import enum

from tests.harness.cluster import until


class Error(enum.IntEnum):
    NONE = 0
    OFFSET_OUT_OF_RANGE = 1
    CORRUPT_MESSAGE = 2
    UNKNOWN_TOPIC_OR_PARTITION = 3
    LEADER_NOT_AVAILABLE = 5
    NOT_LEADER_OR_FOLLOWER = 6
    REQUEST_TIMED_OUT = 7
    MESSAGE_TOO_LARGE = 10
    COORDINATOR_LOAD_IN_PROGRESS = 14
    COORDINATOR_NOT_AVAILABLE = 15
    NOT_COORDINATOR = 16
    NOT_ENOUGH_REPLICAS = 19
    NOT_ENOUGH_REPLICAS_AFTER_APPEND = 20
    CLUSTER_AUTHORIZATION_FAILED = 31
    UNSUPPORTED_VERSION = 35
    TOPIC_ALREADY_EXISTS = 36
    INVALID_REPLICATION_FACTOR = 38
    INVALID_REPLICA_ASSIGNMENT = 39
    NOT_CONTROLLER = 41
    INVALID_REQUEST = 42
    INVALID_PRODUCER_EPOCH = 47
    INVALID_TXN_STATE = 48
    INVALID_PRODUCER_ID_MAPPING = 49
    CONCURRENT_TRANSACTIONS = 51
    FENCED_LEADER_EPOCH = 74
    UNKNOWN_LEADER_EPOCH = 75
    OFFSET_NOT_AVAILABLE = 78
    PREFERRED_LEADER_NOT_AVAILABLE = 80
    ELECTION_NOT_NEEDED = 84
    UNSTABLE_OFFSET_COMMIT = 88
    PRODUCER_FENCED = 90
    INVALID_VOTER_KEY = 125
    DUPLICATE_VOTER = 126
    VOTER_NOT_FOUND = 127
    CONTROLLER_ID_NOT_REGISTERED = 136


# The errors that a client sees while a leader, coordinator or controller changes.
TRANSIENT = {
    Error.UNKNOWN_TOPIC_OR_PARTITION,
    Error.LEADER_NOT_AVAILABLE,
    Error.NOT_LEADER_OR_FOLLOWER,
    Error.REQUEST_TIMED_OUT,
    Error.COORDINATOR_LOAD_IN_PROGRESS,
    Error.COORDINATOR_NOT_AVAILABLE,
    Error.NOT_COORDINATOR,
    Error.NOT_CONTROLLER,
    Error.OFFSET_NOT_AVAILABLE,
}


class Refused(Exception):
    """A request or tool failed. `code` is None if a tool did not name the error."""

    def __init__(self, code, message):
        super().__init__(f"error {code}: {message}")
        self.code = code


def failures(response):
    """Yields every part of a response that has an error code, at any depth."""
    if isinstance(response, dict):
        if response.get("ErrorCode"):
            yield response
        response = list(response.values())
    if isinstance(response, list):
        for part in response:
            yield from failures(part)


def succeeds(request, what, harmless=(), transient=TRANSIENT):
    """Repeats a request while it fails with a transient error, and returns the response. Other errors raise."""
    response = until(request, f"{what} succeeds", lambda it: not transient & {f["ErrorCode"] for f in failures(it)})
    for failure in failures(response):
        if failure["ErrorCode"] not in harmless:
            raise Refused(failure["ErrorCode"], f"{what}: {failure}")
    return response


@contextlib.contextmanager
def refused(*codes):
    try:
        yield
    except Refused as error:
        if error.code not in codes:
            raise
    else:
        raise AssertionError(f"expected {' or '.join(code.name for code in codes)}, but the request succeeded")
