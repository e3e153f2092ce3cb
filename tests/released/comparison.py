"""Compares recorded values with current ones. Each function yields one line per incompatible change."""

import copy
import re

# A changed pattern must accept each of these that the old pattern accepts. There must be at least one.
PATTERN_SAMPLES = ("earliest", "latest", "offset:0", f"offset:{2**63 - 1}", "time:0", "time:1704067200000")
PROSE = {"description", "summary", "title", "example", "examples"}
# The members of these objects are names, not keywords: a field may be called `title` or `required`.
NAME_MAPS = {"properties", "parameters", "headers", "schemas"}
LOWER_BOUNDS = {"minimum", "exclusiveMinimum", "minItems", "minLength"}
UPPER_BOUNDS = {"maximum", "exclusiveMaximum", "maxItems", "maxLength"}
CONSTRAINTS = LOWER_BOUNDS | UPPER_BOUNDS | {"enum", "const", "pattern", "type", "security"}


def differences(old, new, path=""):
    """Objects may gain members. Everything else must be equal."""
    if isinstance(old, dict) and isinstance(new, dict):
        for name, value in old.items():
            if name in new:
                yield from differences(value, new[name], f"{path}/{name}")
            else:
                yield f"{path}/{name} is missing"
    elif isinstance(old, list) and isinstance(new, list):
        if len(old) != len(new):
            yield f"{path}: expected {len(old)} items, found {len(new)}"
        for index, pair in enumerate(zip(old, new, strict=False)):
            yield from differences(*pair, f"{path}/{index}")
    elif old != new:
        yield f"{path}: expected {old!r}, found {new!r}"


def missing(old, new, path):
    return [f"{path}: {item} is missing" for item in old if item not in new]


def normalized(document):
    """Removes the differences between releases in how they describe the same bytes on the wire."""
    document = copy.deepcopy(document)
    for operation in (operation for route in document["paths"].values() for operation in route.values()):
        for response in operation["responses"].values():
            if others := response.pop("x-other-content", None):
                response["content"] |= others

        # Releases up to 0.3.0 describe a module as a list of integers, which no node has accepted.
        operation.get("requestBody", {}).get("content", {}).get("application/wasm", {}).pop("schema", None)
    return document


def openapi_differences(old, new):
    """Changes that break a client generated from `old`. Descriptions may change."""
    old, new = normalized(old), normalized(new)
    schemas, new_schemas = old["components"]["schemas"], new["components"]["schemas"]
    operations = [operation for route in old["paths"].values() for operation in route.values()]
    inputs = _referenced([[each.get("requestBody"), each.get("parameters")] for each in operations], schemas, set())
    outputs = _referenced([each["responses"] for each in operations], schemas, set())
    # The empty requirement admits a client without a login.
    yield from missing(old.get("security", [{}]), new.get("security", [{}]), "security")
    yield from _compare(_inline_enums(old["paths"], schemas), _inline_enums(new["paths"], new_schemas), "paths", True)
    yield from missing(schemas, new_schemas, "schemas")
    for name in sorted(schemas.keys() & new_schemas.keys()):
        if name in inputs:
            yield from _compare(schemas[name], new_schemas[name], name, True)
        if name in outputs or name not in inputs:
            yield from _compare(schemas[name], new_schemas[name], name, False)


def _referenced(value, schemas, names):
    """Adds the names of all schemas that `value` uses, directly or indirectly."""
    if isinstance(value, dict):
        name = value.get("$ref", "").rpartition("/")[2]
        if name and name not in names:
            names.add(name)
            _referenced(schemas[name], schemas, names)
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            _referenced(item, schemas, names)
    return names


def _inline_enums(value, schemas):
    """A parameter may move to an enum of another name, if that has all the old values."""
    if isinstance(value, list):
        return [_inline_enums(item, schemas) for item in value]
    if not isinstance(value, dict):
        return value
    target = schemas.get(value.get("$ref", "").rpartition("/")[2], {})
    return target if "enum" in target else {name: _inline_enums(item, schemas) for name, item in value.items()}


def _by_name(members):
    return {f"{each['in']}:{each['name']}": each for each in members} if isinstance(members, list) else members


def _required(value):
    """The required parts of an operation, a parameter, a body or a schema."""
    required = value.get("required") or []
    names = {"the value"} if required is True else set(required)
    names |= {name for name, each in _by_name(value.get("parameters", [])).items() if each.get("required")}
    return names | ({"the body"} if value.get("requestBody", {}).get("required") else set())


def _compare(old, new, path, is_input):
    if not (isinstance(old, dict) and isinstance(new, dict)):
        yield from differences(old, new, path)
        return
    if is_input:
        yield from (f"{path}: {name} is now required" for name in _required(new) - _required(old))
        added = (new.keys() - old.keys()) & CONSTRAINTS
        if new.get("additionalProperties") is False and "additionalProperties" not in old:
            added.add("additionalProperties")
        yield from (f"{path}: new constraint {keyword}" for keyword in added)
    else:
        yield from (f"{path}: {name} is now optional" for name in _required(old) - _required(new))
    for keyword in sorted(old.keys() - PROSE - {"required"}):
        before, after, inner = old[keyword], new.get(keyword), f"{path} {keyword}"
        if keyword in LOWER_BOUNDS | UPPER_BOUNDS:
            if is_input and after is not None and (after > before if keyword in LOWER_BOUNDS else after < before):
                yield f"{inner}: narrowed from {before} to {after}"
        elif keyword not in new:
            yield f"{inner} is missing"
        elif keyword in NAME_MAPS:
            before, after = _by_name(before), _by_name(after)
            yield from missing(before, after, inner)
            for name in sorted(before.keys() & after.keys()):
                yield from _compare(before[name], after[name], f"{path} {name}", is_input)
        elif keyword == "type" and is_input:
            yield from missing(*([types] if isinstance(types, str) else types for types in (before, after)), inner)
        elif keyword == "pattern" and is_input and before != after:
            samples = [sample for sample in PATTERN_SAMPLES if re.search(before, sample)]
            if not samples or not all(re.search(after, sample) for sample in samples):
                yield f"{inner}: {after} may reject values that {before} accepts"
        elif keyword == "enum":
            yield from missing(before, after, inner)
        elif keyword in ("oneOf", "anyOf", "allOf"):
            if len(after) > len(before) and is_input == (keyword == "allOf"):
                yield f"{inner}: a part was added"
            for index, part in enumerate(before):
                if all(any(_compare(part, candidate, inner, is_input)) for candidate in after):
                    yield f"{inner}: part {index} has changed"
        else:
            yield from _compare(before, after, inner, is_input and keyword != "responses")
