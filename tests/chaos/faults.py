"""The faults. Each is a generator that injects its fault, yields descriptions of it, and heals it before it ends.

The exception is `dead_node`. Every other fault also works on the two nodes that it leaves.
"""

import dataclasses
import itertools
import random
import signal
import time

from tests.chaos.machines import BROKER_PORT, CONTROLLER_PORT, address
from tests.harness import server as harness
from tests.harness import slow_sync

# Ranges of seconds around the defaults of broker.session.timeout.ms (9 s) and replica.lag.time.max.ms (30 s).
WITHIN_SESSION = (0.5, 5)
BEYOND_SESSION = (12, 15)
BEYOND_REPLICA_LAG = (35, 50)
REFILL_SECONDS = 0.2


@dataclasses.dataclass
class Turn:
    """The choices for one fault."""

    dice: random.Random
    # The machines that are not dead. The victim is first.
    machines: list
    seconds_max: float

    def seconds(self, *ranges):
        return round(self.dice.uniform(*self.dice.choice([it for it in ranges if it[1] <= self.seconds_max])), 1)

    def any_seconds(self):
        return self.seconds(*[WITHIN_SESSION] * 3, *[BEYOND_SESSION] * 4, BEYOND_REPLICA_LAG)

    def victims(self):
        """Usually one, sometimes a majority."""
        return self.machines[: self.dice.choice((1, 1, 1, 2))]


def kill(turn):
    victims, seconds = turn.victims(), turn.seconds((0, 0), WITHIN_SESSION, WITHIN_SESSION, BEYOND_SESSION)
    yield f"{victims} for {seconds} s"
    for machine in victims:
        machine.kill()
    time.sleep(seconds)
    for machine in victims:
        machine.start()


def restart(turn):
    """After a clean stop a node trusts its checkpoints and snapshots, which a start after a crash rebuilds."""
    victims = turn.machines[: turn.dice.choice((1, len(turn.machines)))]
    yield f"SIGTERM to {victims}"
    for machine in victims:
        machine.process.terminate()
    for machine in victims:
        machine.wait_stopped()
    for machine in victims:
        machine.start()


def short_pause(turn):
    return _pause(turn.machines[0], turn.seconds(WITHIN_SESSION))


def long_pause(turn):
    return _pause(turn.machines[0], turn.seconds(BEYOND_SESSION))


def _pause(machine, seconds):
    yield f"{machine} for {seconds} s"
    machine.process.send_signal(signal.SIGSTOP)
    time.sleep(seconds)
    machine.process.send_signal(signal.SIGCONT)


def partition(turn):
    a, b, *_ = turn.machines
    every_pair = list(itertools.combinations(turn.machines, 2))
    shapes = [(f"{a} is isolated", [pair for pair in every_pair if a in pair])] * 2
    shapes += [(f"between {a} and {b}", [(a, b)]), ("every node is isolated", every_pair)]
    text, pairs = turn.dice.choice(shapes)
    return _drop(turn, text, pairs + [pair[::-1] for pair in pairs], "")


def one_way_partition(turn):
    """Dropping all packets in one direction stalls TCP in both. Dropping by port lets the other side still call."""
    a, *others = turn.machines
    direction, pairs = turn.dice.choice([("from", [(a, it) for it in others]), ("to", [(it, a) for it in others])])
    matches = {
        "packets": "",
        "requests": f"tcp dport {{ {BROKER_PORT}, {CONTROLLER_PORT} }}",
        "controller requests": f"tcp dport {CONTROLLER_PORT}",
        "replica fetches": f"tcp dport {BROKER_PORT}",
    }
    what = turn.dice.choice(list(matches))
    return _drop(turn, f"{what} {direction} {a} are dropped", pairs, matches[what])


def _drop(turn, text, pairs, match):
    """Pairs are (sender, receiver). Clients still reach every node, so a deposed leader keeps getting requests."""
    seconds = turn.any_seconds()
    yield f"{text} for {seconds} s"
    for machine in turn.machines:
        machine.link.drop([f"ip saddr {address(sender.id)} {match}" for sender, to in pairs if to is machine])
    time.sleep(seconds)
    for machine in turn.machines:
        machine.link.drop([])


def slow_disk(turn):
    victims, milliseconds, seconds = turn.victims(), turn.dice.choice((200, 500, 1000)), turn.seconds((4, 10))
    yield f"each sync of {victims} takes {milliseconds} ms for {seconds} s"
    for machine in victims:
        harness.wait_for(lambda: slow_sync.is_in(machine.process.pid), f"{machine} loads {slow_sync.LIBRARY.name}")
        machine.disk.delay_syncs(milliseconds)
    time.sleep(seconds)
    for machine in victims:
        machine.disk.delay_syncs(0)


def full_disk(turn):
    """A node releases its reserve when the disk is full. Half of the time, that space is taken too."""
    machine, takes_reserve = turn.machines[0], turn.dice.random() < 0.5
    seconds = turn.seconds(*[(5, 12)] * 5, BEYOND_REPLICA_LAG)
    yield f"{machine}{', including its reserve,' if takes_reserve else ''} for {seconds} s"
    machine.disk.fill()
    end = time.monotonic() + seconds
    while time.monotonic() < end:
        time.sleep(REFILL_SECONDS)
        if takes_reserve:
            machine.disk.fill()
    machine.disk.free()


def power_loss(turn):
    yield from _cut_power(turn, turn.machines[:1], turn.seconds(WITHIN_SESSION, BEYOND_SESSION))
    _restore_power(turn.machines[:1])


def total_power_loss(turn):
    yield from _cut_power(turn, turn.machines, turn.seconds((0, 2)))
    _restore_power(turn.machines)


def staggered_power_loss(turn):
    """The first node misses acknowledged records and is the first to return. It must not lead."""
    yield from _cut_power(turn, turn.machines[:1], turn.seconds(BEYOND_SESSION))
    yield from _cut_power(turn, turn.machines[1:], 0)
    _restore_power(turn.machines[:-1])
    time.sleep(turn.seconds((1, 4)))
    _restore_power(turn.machines[-1:])


def dead_node(turn):
    """All nodes lose power, and the first never returns. It may have led, and may have had the longest log."""
    yield from _cut_power(turn, turn.machines, turn.seconds((0, 2)))
    turn.machines[0].is_dead = True
    yield f"{turn.machines[0]} stays dead"
    _restore_power(turn.machines[1:])


def _cut_power(turn, victims, seconds):
    # A sync to the image takes microseconds. Slower ones make it likely that the cut finds unsynced records.
    for machine in victims:
        machine.disk.delay_syncs(turn.dice.choice((50, 150, 300)))
    time.sleep(turn.seconds((0.5, 1)))
    for machine in victims:
        machine.process.send_signal(signal.SIGSTOP)
    yield f"{victims} for {seconds} s"
    for machine in victims:
        machine.link.unplug()
        machine.kill()
        machine.disk.delay_syncs(0)
    yield f"unsynced log bytes lost: {[machine.disk.lose_page_cache() for machine in victims]}"
    time.sleep(seconds)


def _restore_power(victims):
    for machine in victims:
        machine.boot()
    for machine in victims:
        machine.start()


KINDS = {
    fault.__name__.replace("_", "-"): fault
    for fault in (
        kill, restart, short_pause, long_pause, partition, one_way_partition, slow_disk, full_disk, power_loss,
        total_power_loss, staggered_power_loss,
    )
}  # fmt: skip
ALL = {"dead-node": dead_node, **KINDS}
