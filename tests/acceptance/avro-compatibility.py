#!/usr/bin/env -S sh -c 'exec "${0%/*}/../python" "$0" "$@"'
"""Compares the registry's verdicts on random pairs of Avro schemas with those of Apache Avro's SchemaCompatibility.

The schemas of a pair are mutations of one another. The first differences of each kind are reduced to small pairs.
Needs Java 17 and Maven.
"""

import argparse
import collections
import contextlib
import copy
import dataclasses
import hashlib
import itertools
import json
import pathlib
import random
import subprocess
import sys
import tempfile

from tests.harness import server as harness

HERE = pathlib.Path(__file__).resolve().parent
DEFAULTS = {"null": None, "boolean": True, "int": 1, "long": 1, "float": 1.5, "double": 1.5, "bytes": "a", "string": "a"}
PROMOTIONS = [["int", "long", "float", "double"], ["bytes", "string"]]
LOGICAL_TYPES = {"int": ["date", "time-millis"], "long": ["timestamp-millis", "time-micros"], "string": ["uuid"], "bytes": ["decimal"]}
NAMED, NAMESPACES, SYMBOLS = ("record", "enum", "fixed"), ["", "", "shop", "shop.old"], "ABCDE"
# How often a type is changed, in comparison with the other kinds.
WEIGHTS = {"enum": 6, "fixed": 4, "union": 3, "record": 2, "field": 2}
READERS_PER_WRITER, DEPTH_MAX = 5, 3
REDUCTIONS_MAX = 200
INVALID_SCHEMA = 42201
# Each verdict must have this share, or the pairs would test little.
SHARE_MIN = 0.25


@dataclasses.dataclass(eq=False)
class Type:
    """A named type can be a child of several others, and of itself. A record's children have the kind `field`."""

    kind: str
    children: list = dataclasses.field(default_factory=list)
    name: str = ""
    namespace: str = ""
    aliases: list = dataclasses.field(default_factory=list)
    symbols: list = dataclasses.field(default_factory=list)
    size: int = 2
    has_default: bool = False
    logical_type: str | None = None

    @property
    def full_name(self):
        return f"{self.namespace}.{self.name}".lstrip(".")

    def walk(self, seen):
        if self not in seen:
            seen.append(self)
            for child in self.children:
                child.walk(seen)
        return seen

    def branches(self):
        """A union holds no union, and only one type of each kind or name."""
        return list({it.full_name or it.kind: it for it in self.children if it.kind != "union"}.values())

    def default(self, outer=()):
        """Raises LookupError if no finite value exists."""
        if self in outer:
            raise LookupError
        if self.kind == "record":
            return {it.name: it.children[0].default((*outer, self)) for it in self.children}
        if self.kind in ("union", "enum"):
            return self.symbols[0] if self.kind == "enum" else self.branches()[0].default(outer)
        return (DEFAULTS | {"array": [], "map": {}, "fixed": "a" * self.size})[self.kind]

    def printed(self, defined, namespace=""):
        if self.kind == "union":
            return [it.printed(defined, namespace) for it in self.branches()]
        if self.kind in ("array", "map"):
            return {"type": self.kind, "items" if self.kind == "array" else "values": self.children[0].printed(defined, namespace)}
        if self.kind in DEFAULTS:
            precision = {"precision": self.size + 2, "scale": self.size} if self.logical_type == "decimal" else {}
            return {"type": self.kind, "logicalType": self.logical_type, **precision} if self.logical_type else self.kind
        if self in defined:
            return self.name if self.namespace == namespace else self.full_name
        defined.append(self)
        found = {"name": self.name, "type": self.kind} | ({"aliases": self.aliases} if self.aliases else {})
        if self.kind == "field":
            found["type"] = self.children[0].printed(defined, namespace)
            with contextlib.suppress(LookupError):
                found |= {"default": self.children[0].default()} if self.has_default else {}
            return found
        if self.namespace != namespace:
            found["namespace"] = self.namespace
        if self.kind == "record":
            return found | {"fields": [it.printed(defined, self.namespace) for it in self.children]}
        if self.kind == "enum":
            return found | {"symbols": self.symbols} | ({"default": self.symbols[0]} if self.has_default else {})
        return found | {"size": self.size}


class Generator:
    def __init__(self, seed):
        self.dice, self.numbers = random.Random(seed), itertools.count()

    def pairs(self):
        """Yields a writer's and a reader's schema, as JSON values."""
        while True:
            self.numbers = itertools.count()
            family = [self.new([], 0, "record" if self.dice.random() < 0.8 else None)]
            for _ in range(READERS_PER_WRITER):
                family.append(self.mutated(self.dice.choice(family)))
            writer, *readers = (it.printed([]) for it in self.dice.sample(family, len(family)))
            yield from ((writer, it) for it in readers if it != writer)

    def new(self, named, depth, kind=None):
        dice = self.dice
        if named and not kind and dice.random() < 0.15:
            return dice.choice(named)
        nested = ["record", "union", "union", "array", "map"] * 2 * (depth < DEPTH_MAX)
        made = Type(kind or dice.choice([*DEFAULTS, "enum", "enum", "fixed", *nested]), has_default=dice.random() < 0.5)
        if made.kind in (*NAMED, "field"):
            made.name = f"{made.kind}{next(self.numbers)}"
        if made.kind in NAMED:
            made.namespace, made.symbols = dice.choice(NAMESPACES), dice.sample(SYMBOLS, dice.randint(1, 3))
            named.append(made)
        if made.kind == "record":
            made.children = [self.new(named, depth, "field") for _ in range(dice.randint(1, 3))]
        elif made.kind in ("field", "array", "map", "union"):
            made.children = [self.new(named, depth + 1) for _ in range(dice.randint(1, 4) if made.kind == "union" else 1)]
        return made

    def mutated(self, original):
        holder = Type("array", [copy.deepcopy(original)])
        for _ in range(self.dice.randint(1, 2)):
            types = holder.walk([])
            [chosen] = self.dice.choices(types, [WEIGHTS.get(it.kind, 1) for it in types])
            self.change(chosen, [it for it in types if it.kind in NAMED])
        return holder.children[0]

    def change(self, it, named):
        dice = self.dice
        at = dice.randrange(len(it.children) or 1)
        changes = {
            "record": ["add", "add", "remove", "shuffle", "rename", "move"],
            "field": ["default", "rename", "rename", "replace", "wrap", "unwrap", "alias"],
            "enum": ["default", "symbols", "symbols", "rename", "move"],
            "fixed": ["resize", "rename", "move"],
            "union": ["add", "add", "remove", "shuffle", "copy"],
            "array": ["replace", "wrap", "unwrap"],
            "map": ["replace", "wrap", "unwrap"],
        }
        match dice.choice(changes.get(it.kind, ["promote", "promote", "logical"])):
            case "add":
                it.children.insert(at, self.new(named, DEPTH_MAX - 1, "field" if it.kind == "record" else None))
            case "remove":
                del it.children[at : at + 1]
            case "shuffle":
                dice.shuffle(it.children)
            case "copy" if it.children and it.children[at].kind in NAMED:
                # Both branches then match the same type of the other schema.
                twin = dataclasses.replace(it.children[at], namespace=f"copy{next(self.numbers)}")
                twin.children, twin.aliases = [dataclasses.replace(field) for field in twin.children], []
                self.change(twin, named)
                it.children.insert(dice.randint(0, len(it.children)), twin)
            case "rename":
                it.aliases = it.aliases + dice.choice([[], [it.name], [it.full_name]])
                it.name = f"{it.kind}{next(self.numbers)}"
            case "alias":
                it.aliases = [*it.aliases, f"field{dice.randrange(8)}"]
            case "move":
                it.aliases, it.namespace = it.aliases + dice.choice([[], [it.full_name]]), dice.choice(NAMESPACES)
            case "default":
                it.has_default = not it.has_default
            case "symbols":
                it.symbols = dice.sample(SYMBOLS, dice.randint(1, len(SYMBOLS)))
            case "resize":
                it.size += 1
            case "replace":
                it.children = [self.new(named, DEPTH_MAX - 1)]
            case "wrap" if it.children[0].kind != "union":
                it.children = [Type("union", dice.sample([Type("null"), *it.children], 2))]
            case "unwrap" if it.children[0].kind == "union" and it.children[0].children:
                it.children = [dice.choice(it.children[0].children)]
            case "promote":
                it.kind, it.logical_type = dice.choice(next((row for row in PROMOTIONS if it.kind in row), list(DEFAULTS))), None
            case "logical":
                it.logical_type, it.size = dice.choice([None, *LOGICAL_TYPES.get(it.kind, [])]), dice.randint(1, 3)


class Judges:
    """A verdict is `compatible`, `incompatible` or `invalid`. Avro's also names the first reason."""

    def __init__(self, node, java):
        self.java, self.subjects = java, {}
        self.connection = node.http_connection()

    def avro(self, pair):
        print(*map(json.dumps, pair), sep="\t", file=self.java.stdin, flush=True)
        verdict = self.java.stdout.readline().strip()
        assert verdict, f"Avro has failed on {json.dumps(pair)}"
        return verdict

    def ours(self, pair):
        writer, reader = map(json.dumps, pair)
        subject = hashlib.sha256(writer.encode()).hexdigest()
        if subject not in self.subjects:
            self.subjects[subject] = self.post(f"/subjects/{subject}/versions", writer)
        found = self.subjects[subject] and self.post(f"/compatibility/subjects/{subject}/versions/1", reader)
        return "invalid" if not found else "compatible" if found["is_compatible"] else "incompatible"

    def post(self, path, schema):
        self.connection.request("POST", path, json.dumps({"schema": schema}), {"content-type": "application/json"})
        found = json.load(self.connection.getresponse())
        assert found.get("error_code") in (None, INVALID_SCHEMA), f"{path} returned {found} for {schema}"
        return None if "error_code" in found else found

    def both(self, pair):
        """A pair on which Avro throws is not compared."""
        theirs = self.avro(pair)
        return theirs, theirs if theirs == "invalid" else self.ours(pair)

    def reduced(self, pair, verdicts):
        for _ in range(REDUCTIONS_MAX):
            writers, readers = (dict(smaller(it)) for it in pair)
            candidates = [(it, readers[step]) for step, it in writers.items() if step in readers]
            candidates += [(it, pair[1]) for it in writers.values()] + [(pair[0], it) for it in readers.values()]
            candidates.sort(key=lambda it: len(json.dumps(it)))
            found = next((it for it in candidates if self.avro(it) == verdicts[0] and self.ours(it) == verdicts[1]), None)
            if not found:
                break
            pair = found
        return pair


def smaller(value):
    """Yields a name for each step that removes a part of a JSON value, and the result."""
    keys = list(value) if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else []
    if keys:
        yield ("int",), "int"
    for key in keys:
        rest = copy.copy(value)
        del rest[key]
        yield ("remove", key), rest
        yield ("keep", key), value[key]
        if key == "fields":
            yield from ((("field", at), it.get("type")) for at, it in enumerate(value[key]))
        for step, part in smaller(value[key]):
            changed = copy.copy(value)
            changed[key] = part
            yield (key, *step), changed


def compare(judges, options):
    """Returns the number of failures."""
    counts, differences = collections.Counter(), collections.defaultdict(list)
    # Few pairs are invalid, so twice as many are enough.
    for pair in itertools.islice(Generator(options.seed).pairs(), 2 * options.pairs):
        theirs, ours = judges.both(pair)
        counts[theirs] += 1
        if ours != theirs.split()[0]:
            differences[theirs, ours].append(pair)
        if counts.total() - counts["invalid"] == options.pairs:
            break
    print(*(f"{count:6} {verdict}" for verdict, count in sorted(counts.items())), sep="\n")
    for verdicts, pairs in differences.items():
        print(f"FAILED {len(pairs)} pairs are {verdicts[0]} for Avro, and {verdicts[1]} for the registry")
        shortest = sorted(pairs, key=lambda it: len(json.dumps(it)))[: options.reduce]
        for writer, reader in (judges.reduced(it, verdicts) for it in shortest):
            print(f"  writer {json.dumps(writer)}\n  reader {json.dumps(reader)}\n")
    compared, failed = counts.total() - counts["invalid"], sum(map(len, differences.values()))
    assert min(counts["compatible"], compared - counts["compatible"]) >= SHARE_MIN * options.pairs, "a verdict is too rare"
    print(f"{compared - failed} passed, {failed} failed")
    return failed


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pairs", type=int, default=10_000, help="default: 10000")
    parser.add_argument("--seed", type=int, default=1, help="default: 1")
    parser.add_argument("--reduce", type=int, default=3, help="differences of each kind to reduce (default: 3)")
    options = parser.parse_args()
    jars = subprocess.check_output([harness.TESTS / "peers/avro/fetch"], text=True).strip()
    command = ["java", "-Dslf4j.internal.verbosity=ERROR", "-cp", f"{jars}/*", HERE / "AvroVerdicts.java"]
    with (
        tempfile.TemporaryDirectory(prefix="millstream-avro-") as directory,
        subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as java,
    ):
        node = harness.Millstream(directory)
        try:
            return 1 if compare(Judges(node.start(), java), options) else 0
        finally:
            node.kill()


if __name__ == "__main__":
    sys.exit(main())
