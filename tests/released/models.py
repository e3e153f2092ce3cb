"""Computes what each kind of processor must write, by the rules of the manual. Times are in minutes.

A model takes the rows of a processor's inputs in the order of their arrival. It knows nothing of restarts.
"""

import collections
import itertools

Row = collections.namedtuple("Row", "topic key time value")


def with_stream_time(rows):
    return zip(rows, itertools.accumulate((row.time for row in rows), max))


# A window model maps (key, start, end) to the sum after each update. None withdraws a session.


def aligned_windows(rows, bounds, grace):
    updates = collections.defaultdict(list)
    for row, now in with_stream_time(rows):
        for start, end in bounds:
            if start <= row.time < end and now < end + grace:
                sums = updates[row.key, start, end]
                sums.append(sum(sums[-1:]) + row.value["amount"])
    return updates


def global_window(rows):
    updates = collections.defaultdict(list)
    for row in rows:
        sums = updates[row.key, None, None]
        sums.append(sum(sums[-1:]) + row.value["amount"])
    return updates


def sliding_windows(rows, size, grace, millisecond):
    updates, kept = collections.defaultdict(list), collections.defaultdict(list)
    for row, now in with_stream_time(rows):
        kept[row.key].append(row)
        for start in {start for other in kept[row.key] for start in (other.time - size, other.time + millisecond)}:
            total = sum(other.value["amount"] for other in kept[row.key] if start <= other.time <= start + size)
            window = row.key, start, start + size
            if total and now <= start + size + grace and updates[window][-1:] != [total]:
                updates[window].append(total)
    return updates


def sessions(rows, gap, grace):
    updates = collections.defaultdict(list)
    for row, now in with_stream_time(rows):
        replaced = [
            (key, first, last)
            for (key, first, last), sums in updates.items()
            if key == row.key and sums[-1] and now <= last + gap + grace and first - gap <= row.time <= last + gap
        ]
        times = [row.time, *(time for _, *bounds in replaced for time in bounds)]
        if now <= max(times) + gap + grace:
            total = row.value["amount"] + sum(updates[session][-1] for session in replaced)
            for session in replaced:
                updates[session].append(None)
            updates[row.key, min(times), max(times)].append(total)
    return updates


def last_results(updates):
    return {window: sums[-1:] for window, sums in updates.items() if sums[-1] is not None}


# The other models yield the key, the time and the value of each result.


def copies(rows):
    return [(row.key, row.time, row.value) for row in rows]


def late_for_tumbling(rows, size, grace):
    return copies(row for row, now in with_stream_time(rows) if now >= row.time - row.time % size + size + grace)


def first_of_each_key(rows, within):
    forgotten_at = {}
    for row, now in with_stream_time(rows):
        if row.key not in forgotten_at:
            forgotten_at[row.key] = row.time + within
            yield row.key, row.time, row.value
        forgotten_at = {key: time for key, time in forgotten_at.items() if time > now}


def table(rows):
    """Not results, but the content of the table."""
    return {key: value for key, value in {row.key: row.value for row in rows}.items() if value is not None}


def by_time(rows):
    return sorted(rows, key=lambda row: row.time)


def group_size_changes(rows, field):
    groups = {}
    for row in rows:
        old, new = groups.get(row.key), row.value and row.value[field]
        groups[row.key] = new
        changes = [(new, 0)] if old == new else [(old, -1), (new, 1)]
        yield from ((group, row.time, change) for group, change in changes if group)


def stream_table_join(rows, left, kind):
    for index, row in enumerate(rows):
        if row.topic == left and row.value:
            partner = table(other for other in rows[:index] if other.topic != left).get(row.key)
            if partner or kind == "left":
                yield row.key, row.time, [row.value, partner]


def stream_history_join(rows, left):
    """A left join whose grace period covers every row that is out of order."""
    for row in rows:
        if row.topic == left and row.value:
            known = by_time(other for other in rows if other.topic != left and other.time <= row.time)
            yield row.key, row.time, [row.value, table(known).get(row.key)]


def stream_stream_join(rows, left, kind, before, after):
    """The grace period must cover every row that is out of order."""
    lefts, rights = ([row for row in rows if row.value and (row.topic == left) == side] for side in (True, False))
    pairs = [(a, b) for a in lefts for b in rights if a.key == b.key and a.time - before <= b.time <= a.time + after]
    paired = [row for pair in pairs for row in pair]
    yield from ((a.key, max(a.time, b.time), [a.value, b.value]) for a, b in pairs)
    if kind != "inner":
        yield from ((row.key, row.time, [row.value, None]) for row in lefts if row not in paired)
    if kind == "outer":
        yield from ((row.key, row.time, [None, row.value]) for row in rights if row not in paired)


def table_table_join(rows, left, kind):
    exists = {"inner": all, "left": lambda values: values[0], "outer": any}[kind]
    latest = collections.defaultdict(lambda: [None, None])
    for row in rows:
        sides = latest[row.key]
        existed = exists(sides)
        sides[row.topic != left] = row if row.value else None
        time = max(each.time for each in (row, *sides) if each)
        if exists(sides):
            yield row.key, time, [each and each.value for each in sides]
        elif existed:
            yield row.key, time, None
