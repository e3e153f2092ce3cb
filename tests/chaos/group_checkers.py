"""The properties of the consumer-protocol group and the share group. See history.py for the events."""

import collections
import math

CONSUMER_GROUP, SHARE_GROUP = "modern-readers", "workers"


def no_partition_has_two_owners(evidence):
    """One owner's successful commit never lies between two of another's. Requests that overlap in time prove nothing."""
    # Partition → owner → the time of its first response.
    firsts = collections.defaultdict(dict)
    # (partition, owner) → the first commit of another owner that was sent after that time.
    successors = {}
    for event in evidence.of_kind("claim"):
        if event["code"]:
            continue
        partition, owner = event["partition"], event["owner"]
        if (successor := successors.get((partition, owner))) is None:
            firsts[partition].setdefault(owner, event["time"])
        elif successor["time"] < event["sent"]:
            yield f"{event} succeeded after {successor}"
        for other, first in list(firsts[partition].items()):
            if other != owner and first < event["sent"]:
                successors[partition, other] = event
                del firsts[partition][other]


def the_consumer_group_skips_nothing(evidence):
    ends = collections.Counter()
    for event in evidence.of_kind("read"):
        if event.get("group") == CONSUMER_GROUP:
            if event["offset"] > (end := ends[event["partition"]]):
                yield f"offset {end} was not read before {event}"
            ends[event["partition"]] = max(end, event["offset"] + 1)
    for partition, log in evidence.logs.items():
        if ends[partition] < len(log):
            yield f"the group read {ends[partition]} of {len(log)} records in partition {partition}"


def nothing_accepted_is_delivered_again(evidence):
    """A deposed leader cannot know what its successor has accepted, so a delivery counts only if it is confirmed."""
    accepted_at = {}
    for event in evidence.of_kind("delivery"):
        if event["confirmed"]:
            key = event["partition"], event["offset"]
            if event["received"] > accepted_at.get(key, math.inf):
                yield f"accepted at {accepted_at[key]}: {event}"
            if event["action"] == "accept":
                accepted_at.setdefault(key, event["time"])


def every_record_is_accepted_or_dead_lettered(evidence):
    """An accept without a confirmation may have taken effect."""
    accepted = {(it["partition"], it["offset"]) for it in evidence.of_kind("delivery") if it["action"] == "accept"}
    dead = set(evidence.dead_letters)
    for partition, offset, value in evidence.records():
        if (partition, offset) not in accepted and value not in dead:
            yield f"{value} at {(partition, offset)} was neither accepted nor dead-lettered"


def applicable(evidence):
    found = [no_partition_has_two_owners, nothing_accepted_is_delivered_again] if any(evidence.of_kind("claim", "delivery")) else []
    if evidence.dead_letters is not None:
        found += [the_consumer_group_skips_nothing, every_record_is_accepted_or_dead_lettered]
    return found
