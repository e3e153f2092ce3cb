"""What the host does for a module in any language: calls that are taken back, large records, secrets and removed settings."""

import json

from tests.clients.http.api import call, case, read, topic, values, write
from tests.clients.http.pipeline_api_cases import millstream, settled
from tests.clients.http.processors import Processor, everything, send, source
from tests.clients.http.script_cases import pipeline_file, upload

FORWARDING = """
import { transform } from "millstream";
export default transform({ name: "forwarding", parameters: PARAMETERS, transform: (row, output) => output.forward(row) });
"""


def forwarding(*secrets):
    parameters = {name: {"doc": "", "secret": name in secrets} for name in ("old", "new", "open")}
    return upload(FORWARDING.replace("PARAMETERS", json.dumps(parameters)))


@case
def a_step_forgets_the_records_of_a_call_in_which_a_later_step_traps():
    first_only = "const seen = new Set(); export default ({ value }) => seen.has(value) ? undefined : (seen.add(value), value)"
    trapping = "({ value }) => value === 3 ? new Uint8Array(80 << 20).length : value"
    input_topic = topic()
    write(input_topic, [{"value": number} for number in range(6)])

    with pipeline_file(input_topic) as (name, _):
        steps = [{"script": first_only}, {"script": trapping}]
        call("PUT", f"/api/v1/pipelines/{name}", {"from": input_topic, "steps": steps, "to": f"{name}-out"}, ok=201)
        settled(name)
        assert values(read(f"{name}-out")) == [0, 1, 2, 4, 5]


@case
def a_large_record_gets_more_than_the_call_time():
    code = """import { transform } from "millstream";
        export default transform({ name: "endless", transform() { for (;;); } });"""
    name = source()
    with Processor(name, module=upload(code), call_time_ms=1) as processor:
        send(name, ("k", "x" * (25 << 10), 1))
        [letter] = everything(processor.wait().dead_letters)
        # A debug build multiplies the call time by 20.
        assert any(f"more than {limit} ms" in str(letter["headers"]) for limit in (101, 120)), letter["headers"]


@case
def the_previous_version_hides_what_either_module_declares_secret():
    config = {"old": "first-secret", "new": "second-secret", "open": "shown"}
    with Processor(source(), module=forwarding("old"), config=config) as processor:
        upgrade = processor.specification | {"module": forwarding("new"), "config": {"new": config["new"]}}
        changed = call("PUT", processor.path, upgrade, ok=200)
        assert changed.json["previous"]["config"] == {"open": "shown"}, changed.json

        for answer in (changed, call("GET", processor.path, ok=200), call("GET", "/api/v1/processors", ok=200)):
            assert config["old"] not in answer.text and config["new"] not in answer.text, answer.text


@case
def deploying_again_lists_what_it_removes_and_the_way_back():
    name = source()
    module = forwarding("old")
    with Processor(name, module=module, config={"open": "shown"}) as processor:
        options = ["--module", module, "--input", name, "--output-topic", processor.output, "--from", "earliest"]
        _, said = millstream("wasm", "deploy", processor.name, *options)
        assert "removed: --config open" in said and f"wasm rollback {processor.name}" in said, said

        millstream("wasm", "rollback", processor.name)
        assert call("GET", processor.path, ok=200).json["config"] == {"open": "shown"}
