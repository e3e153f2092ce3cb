"""The samples of earlier runs, from which a run resumes."""

import dataclasses
import json
import pathlib

from tests.bench.nexmark.queries import Query
from tests.bench.nexmark.usage import Sample


@dataclasses.dataclass(frozen=True)
class SavedSamples:
    """A file with a line of JSON for each sample. Lines are only added.

    A sample counts only while its side and query have the identity that it was saved with.
    """

    path: pathlib.Path
    # By side, then by query.
    identities: dict[str, dict[str, str]]

    def add(self, query: Query, side: str, sample: Sample) -> None:
        line = {"query": query.name, "events": query.events, "side": side, "identity": self.identities[side][query.name]}
        self.path.parent.mkdir(parents=True, exist_ok=True)
        with open(self.path, "a") as file:
            file.write(json.dumps(line | {"sample": sample}) + "\n")

    def current(self) -> list[tuple[Query, str, Sample]]:
        lines = map(json.loads, self.path.read_text().splitlines()) if self.path.exists() else []
        return [
            (Query(line["query"], line["events"]), line["side"], line["sample"])
            for line in lines
            if line["identity"] == self.identities[line["side"]].get(line["query"])
        ]

    def of(self, query: Query, side: str) -> list[Sample]:
        return [sample for *key, sample in self.current() if key == [query, side]]

    def missing(self, wanted: list[Query], sides: list[str], rounds: int) -> list[tuple[Query, str]]:
        """The runs that are still needed, round by round."""
        counts = {(query, side): len(self.of(query, side)) for query in wanted for side in sides}
        return [run for turn in range(rounds) for run, count in counts.items() if count <= turn]
