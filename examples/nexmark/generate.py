#!/usr/bin/env python3
"""Writes the events of an auction site to DIRECTORY, as one file for each topic. A line is KEY:VALUE, or only a bid's value.

The same number of events always gives the same files. Of 50 events, one is a person, three are auctions and 46 are bids.
"""

import argparse
import contextlib
import json
import pathlib
import random
from collections.abc import Iterator, Sequence
from typing import NamedTuple, TypeVar

Item = TypeVar("Item")
Value = dict[str, int | str]

# The site is busy for a minute around each full hour, so that a few events cover short windows, all hours and several days.
FIRST_BURST_MS = 1_740_787_170_000  # 2025-02-28T23:59:30Z
BURSTS = 26
BURST_MS = 60_000
HOUR_MS = 3_600_000
# A coarse clock gives equal times, and times on the bounds of windows.
TICK_MS = 500
# One event in ten is delayed. The pipelines allow for four seconds.
DELAYED_SHARE = 0.1
DELAYS_MS = (1, 250, 500, 1000, 2999, 3000)

ROUND_EVENTS = 50
AUCTIONS_PER_ROUND = 3
# The ids soon pass LABEL_KEYS, where q13 starts again at the first label.
FIRST_ID = 9950
ACTIVE_PERSONS = 1000
ACTIVE_AUCTIONS = 100
# An event can name a person or an auction that appears only later.
IDS_AHEAD = 5
# The hot person and the hot auction change after this many new ones.
HOT_SPAN = 20
HOT_SELLER_SHARE = 0.75
HOT_BIDDER_SHARE = 0.75
HOT_AUCTION_SHARE = 0.5
LABEL_KEYS = 10_000

FIRST_NAMES = ("Ada", "Bea", "Chidi", "Dmitri", "Eun-ji", "Farah", "Göran", "Hana")
LAST_NAMES = ("Abara", "Berg", "Costa", "Dubois", "Endo", "Fischer", "García")
CITIES = (("Salem", "OR"), ("Nampa", "ID"), ("Fresno", "CA"), ("Tacoma", "WA"), ("Reno", "NV"), ("Provo", "UT"))
WORDS = ("antique", "bicycle", "clock", "desk", "easel", "flute", "globe", "harp", "ice", "jug", "kite", "lamp")
BIG_CHANNELS = ("Apple", "Google", "Facebook", "Baidu")
SMALL_CHANNELS = 200
CATEGORIES = range(10, 15)


class Event(NamedTuple):
    topic: str
    key: str | None
    value: Value
    # When the event reaches the broker. The value's `ts` is when it happened.
    arrival_ms: int


class Site:
    def __init__(self) -> None:
        # Only `random()` gives the same numbers in every version of Python.
        self._random = random.Random(1).random
        self._persons = 0
        self._auctions = 0
        self._texts = [" ".join(self._pick(WORDS) for _ in range(number % 12)) for number in range(1000)]

    def events(self, count: int) -> Iterator[Event]:
        """Yields the events in the order of their arrival."""
        for number in range(count):
            burst, busy_ms = divmod(number * BURSTS * BURST_MS // count, BURST_MS)
            arrival_ms = FIRST_BURST_MS + burst * HOUR_MS + busy_ms // TICK_MS * TICK_MS
            time_ms = arrival_ms
            if self._random() < DELAYED_SHARE:
                time_ms -= self._pick(DELAYS_MS)

            place = number % ROUND_EVENTS
            if place == 0:
                person = self._person(time_ms)
                yield Event("persons", str(person["id"]), person, arrival_ms)
            elif place <= AUCTIONS_PER_ROUND:
                auction = self._auction(time_ms)
                yield Event("auctions", str(auction["id"]), auction, arrival_ms)
            else:
                yield Event("bids", None, self._bid(time_ms), arrival_ms)

    def _person(self, time_ms: int) -> Value:
        person_id = FIRST_ID + self._persons
        self._persons += 1

        city, state = self._pick(CITIES)
        return {
            "id": person_id,
            "name": f"{self._pick(FIRST_NAMES)} {self._pick(LAST_NAMES)}",
            "email": f"person-{person_id}@example.com",
            "card": f"0000 0000 0000 {self._below(10_000):04}",
            "city": city,
            "state": state,
            "ts": time_ms,
            "extra": self._pick(self._texts),
        }

    def _auction(self, time_ms: int) -> Value:
        auction_id = FIRST_ID + self._auctions
        self._auctions += 1

        initial_bid = self._price()
        # Some auctions end within a few ticks, while they still get bids.
        length_ms = self._pick((TICK_MS, 10 * TICK_MS, HOUR_MS)) * (1 + self._below(10))
        return {
            "id": auction_id,
            "item": self._pick(WORDS),
            "description": self._pick(self._texts),
            "initial_bid": initial_bid,
            "reserve": initial_bid + self._price(),
            "ts": time_ms,
            "expires": time_ms + length_ms,
            "seller": self._id(self._persons, ACTIVE_PERSONS, HOT_SELLER_SHARE),
            "category": self._pick(CATEGORIES),
            "extra": self._pick(self._texts),
        }

    def _bid(self, time_ms: int) -> Value:
        number = self._below(SMALL_CHANNELS)
        channel = self._pick(BIG_CHANNELS) if self._random() < 0.5 else f"channel-{number}"
        query = self._pick(("", f"&channel_id={number}", f"&channel_id={number}&page=2", f"&old_channel_id={number}"))
        return {
            "auction": self._id(self._auctions, ACTIVE_AUCTIONS, HOT_AUCTION_SHARE),
            "bidder": self._id(self._persons, ACTIVE_PERSONS, HOT_BIDDER_SHARE),
            "price": self._price(),
            "channel": channel,
            "url": f"https://example.com/{self._pick(WORDS)}/{self._pick(WORDS)}/{self._pick(WORDS)}/item?view=1{query}",
            "ts": time_ms,
            "extra": self._pick(self._texts),
        }

    def _id(self, existing: int, active: int, hot_share: float) -> int:
        if self._random() < hot_share:
            return FIRST_ID + (existing - 1) // HOT_SPAN * HOT_SPAN

        oldest = max(0, existing - active)
        return FIRST_ID + oldest + self._below(existing - oldest + IDS_AHEAD)

    def _price(self) -> int:
        """From 100 to 90,000,000. Most prices are round, so many are equal."""
        price: int = (1 + self._below(9)) * 10 ** (2 + self._below(6))
        if self._random() < 0.25:
            return price - self._below(price // 10)
        return price

    def _pick(self, items: Sequence[Item]) -> Item:
        return items[self._below(len(items))]

    def _below(self, limit: int) -> int:
        return int(self._random() * limit)


def labels() -> Iterator[Event]:
    """The table of q13. Every seventh key has no row."""
    for key in range(LABEL_KEYS):
        if key % 7 != 0:
            yield Event("labels", str(key), {"text": f"label {key}"}, FIRST_BURST_MS)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("directory", type=pathlib.Path)
    parser.add_argument("--events", type=int, default=100_000, help="the number of events (default: 100000)")
    options = parser.parse_args()

    options.directory.mkdir(parents=True, exist_ok=True)
    encode = json.JSONEncoder(separators=(",", ":")).encode
    with contextlib.ExitStack() as stack:
        files = {
            topic: stack.enter_context(open(options.directory / f"{topic}.txt", "w"))
            for topic in ("persons", "auctions", "bids", "labels")
        }
        for events in (labels(), Site().events(options.events)):
            for event in events:
                prefix = "" if event.key is None else f"{event.key}:"
                files[event.topic].write(f"{prefix}{encode(event.value)}\n")


if __name__ == "__main__":
    main()
