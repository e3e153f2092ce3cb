"""Edits a released OpenAPI document to show that the comparison tells breaking changes from compatible ones."""

import copy
import functools

from tests.released.comparison import normalized, openapi_differences

TOPICS = "paths /api/v1/topics"
READ = "paths /api/v1/topics/{topic}/records get"
SCHEMAS = "components schemas"
INPUT, OUTPUT = f"{SCHEMAS} CreateTopic", f"{SCHEMAS} TopicCreated"
TEXT = {"type": "string"}
REMOVED = object()


def plus(item):
    return lambda items: [*items, item]


def without_first(items):
    return items[1:]


# Each edit is a place in the document and its new value, or a function of the old value.
BREAKING = {
    "route removed": (TOPICS, REMOVED),
    "method removed": (f"{TOPICS} post", REMOVED),
    "operation renamed": (f"{READ} operationId", "read"),
    "operation moved to another tag": (f"{READ} tags", ["topics"]),
    "authentication required": (f"{READ} security", [{"token": []}]),
    "authentication required everywhere": ("security", [{"token": []}]),
    "status removed": (f"{TOPICS} post responses 201", REMOVED),
    "response type removed": (f"{READ} responses 200 content text/event-stream", REMOVED),
    "response schema replaced": (f"{READ} responses 200 content application/json schema $ref", "#/components/schemas/Topics"),
    "request type removed": (f"{TOPICS} post requestBody content application/json", REMOVED),
    "required body added": (f"{READ} requestBody", {"required": True}),
    "parameter renamed": (f"{READ} parameters limit name", "count"),
    "parameter moved": (f"{READ} parameters limit in", "header"),
    "parameter now required": (f"{READ} parameters limit required", True),
    "required parameter added": (f"{READ} parameters", plus({"name": "new", "in": "query", "required": True})),
    "parameter given another enum": (f"{READ} parameters key_format schema", {"$ref": "#/components/schemas/Emit"}),
    "maximum lowered": (f"{READ} parameters limit schema maximum", 5),
    "schema removed": (OUTPUT, REMOVED),
    "input field removed": (f"{INPUT} properties partitions", REMOVED),
    "input field now required": (f"{INPUT} required", plus("partitions")),
    "input no longer nullable": (f"{INPUT} properties partitions type", "integer"),
    "minimum raised": (f"{INPUT} properties partitions minimum", 2),
    "pattern added": (f"{INPUT} properties name pattern", "^[a-z]+$"),
    "pattern narrowed": (f"{SCHEMAS} ProcessorSpec properties from pattern", "^(earliest|latest)$"),
    "untyped input given a type": (f"{SCHEMAS} NewRecord properties value type", "object"),
    "unknown input fields forbidden": (f"{SCHEMAS} ProcessorWindow additionalProperties", False),
    "enum value removed": (f"{SCHEMAS} Format enum", without_first),
    "output field removed": (f"{OUTPUT} properties name", REMOVED),
    "output field named like a keyword removed": (f"{SCHEMAS} Problem properties title", REMOVED),
    "output field now optional": (f"{OUTPUT} required", without_first),
    "output now nullable": (f"{OUTPUT} properties name type", ["string", "null"]),
    "output integer widened": (f"{OUTPUT} properties partitions format", "int64"),
    "output variant added": (f"{SCHEMAS} ProducedRecord properties error oneOf", plus(TEXT)),
}
COMPATIBLE = {
    "route added": ("paths /new", {"get": {"responses": {}}}),
    "summary changed": (f"{READ} summary", "New"),
    "optional parameter added": (f"{READ} parameters", plus({"name": "new", "in": "query"})),
    "response type added": (f"{READ} responses 200 content text/csv", {"schema": TEXT}),
    "maximum raised": (f"{READ} parameters limit schema maximum", 10**9),
    "optional input field added": (f"{INPUT} properties new", TEXT),
    "input type widened": (f"{INPUT} properties partitions type", plus("string")),
    "enum value added": (f"{SCHEMAS} Format enum", plus("new")),
    "output field added": (f"{OUTPUT} properties new", TEXT),
}


def cases(document):
    document = normalized(document)

    def is_reported(edit):
        return any(openapi_differences(document, _edited(document, *edit)))

    yield "breaking", [f"not reported: {name}" for name, edit in BREAKING.items() if not is_reported(edit)]
    yield "compatible", [f"reported: {name}" for name, edit in COMPATIBLE.items() if is_reported(edit)]


def _edited(document, place, value):
    edited = copy.deepcopy(document)
    *parents, name = place.split()
    parent = functools.reduce(_member, parents, edited)
    if value is REMOVED:
        del parent[name]
    else:
        parent[name] = value(parent[name]) if callable(value) else value
    assert edited != document, f"the edit of {place} changes nothing"
    return edited


def _member(parent, name):
    return parent[name] if isinstance(parent, dict) else next(item for item in parent if item["name"] == name)
