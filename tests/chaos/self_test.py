"""Shows that each checker accepts a correct history and rejects a damaged one. Every chaos run begins with this.

Manual use: python3 self_test.py
"""

import checkers


def event(kind, offset, **fields):
    return {"at": "12:00:00.000", "kind": kind, "partition": 0, "offset": offset, **fields}


def latest(offset, confirmed=False, asked=1000):
    return event("latest", offset, confirmed=confirmed, asked=asked)


def stored(offset, confirmed=False):
    return event("stored", offset, group="g", confirmed=confirmed, asked=1000)


def correct():
    """Includes what looks wrong but is allowed."""
    log = [(0, "a:0"), (1, "a:2"), (2, "a:1")]
    events = [event("ack", 0, value="a:0"), event("ack", 1, value="a:2")]
    events += [event("read", offset, value=value, assignment=name) for name in "xy" for offset, value in log]
    events += [latest(1, confirmed=True, asked=1), latest(1)]
    events += [event("unsure", 1, group="g"), event("commit", 2, group="g"), stored(2, True), stored(1, True)]
    events += [event("commit", 3, group="g"), stored(3, True), event("commit", 4, group="g"), stored(3)]
    replicas = {
        "t-0": {1: {0: "p", 2: "q"}, 2: {0: "p", 2: "q"}},
        checkers.METADATA_LOG: {1: {0: "p", 1: "q"}, 2: {1: "q", 2: "r"}},
    }
    return checkers.Evidence(events, {0: log}, replicas, {1: ["INFO ready"]}, {1: []}, [("kill", 4.9)], 5)


def adding(added):
    return lambda it: it.events.append(added)


DAMAGE = [
    (checkers.nothing_is_lost, adding(event("ack", 3, value="a:3"))),
    (checkers.nothing_is_lost, lambda it: it.logs[0].pop()),
    (checkers.nothing_is_duplicated, lambda it: it.logs[0].append((3, "a:2"))),
    (checkers.nothing_is_reordered, adding(event("ack", 2, value="a:1"))),
    (checkers.offsets_are_consecutive, lambda it: it.logs[0].pop(1)),
    (checkers.each_offset_has_one_value, adding(event("read", 1, value="b:0"))),
    (checkers.each_offset_has_one_value, adding(event("ack", 0, value="a:1"))),
    (checkers.the_group_reads_everything_in_order, lambda it: it.logs[0].append((3, "a:3"))),
    (checkers.the_group_reads_everything_in_order, adding(event("read", 0, value="a:0", assignment="x"))),
    (checkers.latest_offsets_never_go_back, adding(latest(0))),
    (checkers.latest_offsets_never_go_back, adding(latest(1, confirmed=True))),
    (checkers.committed_offsets_never_go_back, adding(stored(-1))),
    (checkers.committed_offsets_never_go_back, adding(stored(1))),
    (checkers.committed_offsets_never_go_back, adding(stored(3, confirmed=True))),
    (checkers.replicas_are_identical, lambda it: it.replicas["t-0"][2].update({0: "other"})),
    (checkers.replicas_are_identical, lambda it: it.replicas["t-0"][2].pop(2)),
    (checkers.replicas_are_identical, lambda it: it.replicas.update({"t-1": {1: {}, 2: {}}})),
    (checkers.replicas_are_identical, lambda it: it.replicas[checkers.METADATA_LOG][2].update({1: "other"})),
    (checkers.no_node_panics_or_exits, lambda it: it.output[1].append("thread 'main' panicked at log.rs")),
    (checkers.no_node_panics_or_exits, lambda it: it.exits[1].append(0)),
    (checkers.clients_see_no_errors, adding(event("error", None, text="OUT_OF_ORDER_SEQUENCE_NUMBER"))),
    (checkers.recovery_is_within_the_bound, lambda it: it.recoveries.append(("kill", 5.1))),
]


def run():
    assert {checker for checker, _ in DAMAGE} == set(checkers.applicable(correct())), "a checker has no case"
    for number, (checker, damage) in enumerate(DAMAGE):
        evidence = correct()
        assert not list(checker(evidence)), f"{checker.__name__} rejects a correct history"
        damage(evidence)
        assert list(checker(evidence)), f"{checker.__name__} misses damage {number}"
    print(f"the checkers found all {len(DAMAGE)} planted violations")


if __name__ == "__main__":
    run()
