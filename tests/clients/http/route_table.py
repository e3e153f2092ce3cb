"""Checks that every route is tested, from the requests that the cases made, and writes ROUTES.md."""

import collections
import pathlib
import re

from tests.clients.http import routes

FILE = pathlib.Path(__file__).with_name("ROUTES.md")
# The corpus reaches every route, but does not check what a successful request does.
CORPUS = "bad_input_cases."
# Routes that fail on a node without security, with the status that a case must get instead.
EXPECTED_FAILURES = {
    r".* /v3/clusters/{cluster}/acls(:batch)?": 400,
    r".* /api/v1/acls(/remove)?": 403,
    r"POST /api/v1/(login|tokens)|GET /api/v1/login/.*": 409,
    r"DELETE /api/v1/tokens/.*": 404,
}
HEAD = """# Routes and their tests

`tests/clients/http/run --write-table` generates this table from the requests of a full run. Every full run fails if a
route has no row, if the row's case gets no successful response from it, or if the bad-input corpus skips it.

"Cases" counts the cases that got a successful response. "Errors" lists the statuses seen, including the corpus. The routes
for ACLs, logins and tokens fail on this node, so their refusal counts as success. `tests/cluster/http_logins.py` tests them with logins.

| Route | Main case | Cases | Errors |
|---|---|---|---|
"""


def is_expected_failure(route, status):
    return any(status == expected and re.fullmatch(pattern, str(route)) for pattern, expected in EXPECTED_FAILURES.items())


class RouteTable:
    def __init__(self):
        self.successes = collections.defaultdict(collections.Counter)
        self.errors = collections.defaultdict(set)
        self.call_counts = {}
        self.in_corpus, self.undocumented = set(), set()

    def add(self, case, calls):
        self.call_counts[case] = len(calls)
        for method, target, status in calls:
            path = re.sub(r"^/kafka(?=/v3/)|^/contexts/[^/]+(?=/)|\?.*", "", target)
            route = routes.find(method, path) or routes.find(method, path.rstrip("/"))
            if status >= 400:
                self.errors[route].add(status)
            if case.startswith(CORPUS):
                self.in_corpus.add(route)
            elif route and (status < 400 or is_expected_failure(route, status)):
                self.successes[route][case] += 1
            elif status < 400 and method not in ("HEAD", "OPTIONS") and not path.startswith("/ui/"):
                self.undocumented.add(f"{method} {path}")

    def write(self):
        rows = []
        for route in routes.all_routes():
            cases = self.successes[route]
            main = max(cases, key=lambda case: cases[case] / self.call_counts[case], default="none")
            rows.append(f"| `{route}` | {main} | {len(cases)} | {' '.join(map(str, sorted(self.errors[route])))} |\n")
        FILE.write_text(HEAD + "".join(rows))

    def every_route_is_tested(self):
        listed = dict(re.findall(r"^\| `(.+?)` \| (\S+)", FILE.read_text(), re.MULTILINE))
        gaps = [f"{request} succeeds, but is not documented" for request in sorted(self.undocumented)]
        for route in routes.all_routes():
            case = listed.pop(str(route), None)
            if not self.successes[route]:
                gaps.append(f"{route}: no case gets a successful response")
            elif case not in self.successes[route]:
                gaps.append(f"{route}: {FILE.name} is out of date; run the suite with --write-table")
            if route not in self.in_corpus:
                gaps.append(f"{route}: the corpus does not reach it")
        gaps += [f"{route}: in {FILE.name}, but not a route" for route in listed]
        assert not gaps, "\n".join(gaps)
