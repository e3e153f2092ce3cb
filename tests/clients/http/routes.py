"""Lists the routes: the native ones from the OpenAPI document, and REST v2 and v3 from docs/reference/rest-proxy.md."""

import dataclasses
import functools
import re

from tests.clients.http.api import call
from tests.harness import server

PARAMETER = re.compile(r"\{(\w+)\}")
PROXY_ROW = re.compile(r"^\| `(GET|POST|PUT|PATCH|DELETE) (/[^`?]*)", re.MULTILINE)


@dataclasses.dataclass(frozen=True)
class Route:
    method: str
    path: str
    # From the OpenAPI document. Empty for v2 and v3.
    operation: dict = dataclasses.field(default_factory=dict, compare=False)

    def __str__(self):
        return f"{self.method} {self.path}"

    @property
    def is_registry(self):
        """Whether it belongs to Confluent's Schema Registry API."""
        return "schemas" in self.operation.get("tags", []) and not self.path.startswith("/api/")

    @functools.cached_property
    def pattern(self):
        return re.compile("[^/]+".join(map(re.escape, PARAMETER.split(self.path)[::2])))


@functools.cache
def document():
    return call("GET", "/openapi.json", ok=200).json


@functools.cache
def all_routes():
    paths = document()["paths"]
    native = [Route(method.upper(), path, operation) for path in paths for method, operation in paths[path].items()]
    proxy = [Route(*row) for row in PROXY_ROW.findall((server.ROOT / "docs/reference/rest-proxy.md").read_text())]
    assert proxy, "docs/reference/rest-proxy.md has no table of routes"
    return list(dict.fromkeys(native + proxy))


@functools.cache
def find(method, path):
    """The route that serves a request, or None. A fixed segment wins over a parameter."""
    matches = [route for route in all_routes() if route.method == method and route.pattern.fullmatch(path)]
    return min(matches, key=lambda route: route.path.count("{"), default=None)


def resolve(schema):
    """Follows references, and takes the first alternative that is not null."""
    if "$ref" in schema:
        return resolve(document()["components"]["schemas"][schema["$ref"].rpartition("/")[2]])
    if "oneOf" in schema:
        return resolve(next(it for it in schema["oneOf"] if it.get("type") != "null"))
    return schema


def types(schema):
    """The JSON types that a schema allows. Empty if it allows all."""
    named = resolve(schema).get("type", [])
    return [named] if isinstance(named, str) else named
