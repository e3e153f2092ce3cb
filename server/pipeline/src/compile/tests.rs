//! The processors of each shape of pipeline, and the rules for modules.

use deployment::allowance::Allowance;
use deployment::records::{Guarantee, decode_value, encode_value};
use plugin::{Descriptor, Parameter, World};
use serde_json::{Value, json};

use super::*;
use crate::file::script::SCRIPT_PREFIX;
use crate::file::summary::of_action;
use crate::file::{NAME_LENGTH_MAX, NESTING_MAX};

const COUNT: &str = "- aggregate: { window: { type: tumbling, size: 1m }, emit: final, fields: { n: count() } }";
const DELAY: &str = "- delay: { until: timestamp }";
const DEDUPE: &str = "- dedupe: { by: value.id, within: 1h }";

/// The modules of the tests, by their paths.
fn module(path: &str) -> Option<ModuleInfo> {
    let (id, world, stores, parameters): (u8, World, &[&str], &[&str]) = match path {
        "plain" => (1, World::Processor, &[], &["text"]),
        "plain-2" => (2, World::Transform, &[], &["text"]),
        "stores" => (3, World::Processor, &["seen"], &["text"]),
        "stores-2" => (4, World::Processor, &["seen"], &["text"]),
        "sums" => (5, World::WindowAggregator, &[], &["required"]),
        "keyed" => (6, World::KeyedAggregator, &[], &[]),
        "optionally-keyed" => (7, World::KeyedAggregator, &[], &["key_field", "time_field"]),
        _ if path.starts_with(SCRIPT_PREFIX) => (8, World::Processor, &[], &["text"]),
        _ => return None,
    };
    let parameter = |name: &&str| Parameter {
        name: (*name).to_owned(),
        doc: "a setting".to_owned(),
        fallback: None,
        required: *name == "required",
        secret: false,
    };
    Some(ModuleInfo {
        digest: Digest::new([id; 32]),
        size_bytes: 1,
        world,
        descriptor: Descriptor {
            stores: stores.iter().map(|name| (*name).to_owned()).collect(),
            parameters: parameters.iter().map(parameter).collect(),
            ..Descriptor::default()
        },
    })
}

pub(crate) fn stages(pipeline: &Pipeline) -> Vec<(ProcessorName, Deployment)> {
    compile(pipeline, &module).unwrap().stages
}

fn compiled(settings: &str, steps: &[&str]) -> Result<Compiled, Vec<FileError>> {
    let text = format!("from: in\nto: out\nsteps:\n{}\n{settings}", steps.join("\n"));
    let pipeline = Pipeline::parse("p", text.as_bytes()).unwrap_or_else(|errors| panic!("{text}\n{errors:#?}"));
    compile(&pipeline, &module)
}

/// Each stage as `NAME: INPUT > STEPS > OUTPUT`, with the index of each step and its step with state in brackets.
fn drawing(steps: &[&str]) -> Vec<String> {
    let line = |(name, deployment): (ProcessorName, Deployment)| {
        let stage = deployment.stage.unwrap();
        let word = |step: &stage::Step| format!("{}{}", of_action(&step.action, &[]).0, step.index);
        let state = stage
            .state
            .iter()
            .map(|state| format!("[{}{}]", state.name, state.index));
        let words = stage
            .before
            .iter()
            .map(word)
            .chain(state)
            .chain(stage.after.iter().map(word));
        let words = Vec::from_iter(words).join(" ");
        let writer = stage.writes_as.map(|index| format!(" as {index}")).unwrap_or_default();
        format!("{name}: {} > {words} > {}{writer}", deployment.input, deployment.output)
    };
    compiled("", steps).unwrap().stages.into_iter().map(line).collect()
}

fn last_stage(step: &str) -> Deployment {
    compiled("", &["- key: key_json.k", step])
        .unwrap()
        .stages
        .pop()
        .unwrap()
        .1
}

#[test]
fn records_are_repartitioned_only_where_a_step_with_state_needs_it() {
    let cases: [(&[&str], &[&str]); 8] = [
        (
            &["- filter: value.a", "- key: value.k"],
            &["p.source: in > filter0 key1 > out"],
        ),
        (
            &["- filter: value.a", COUNT, "- key: value.n"],
            &["p.aggregate: in > filter0 aggregate1 [aggregate1] key2 > out"],
        ),
        (
            &["- key: value.k", "- filter: value.a", COUNT],
            &[
                "p.source: in > key0 filter1 aggregate2 > p.aggregate.repartition as 0",
                "p.aggregate: p.aggregate.repartition > [aggregate2] > out",
            ],
        ),
        (
            &["- wasm: { module: plain }", "- wasm: { module: plain }", COUNT],
            &[
                "p.source: in > wasm0 wasm1 aggregate2 > p.aggregate.repartition as 0",
                "p.aggregate: p.aggregate.repartition > [aggregate2] > out",
            ],
        ),
        (&["- wasm: { name: w, module: stores }"], &["p.w: in > [w0] > out"]),
        (
            &[DEDUPE, "- remove: [id]", COUNT],
            &[
                "p.source: in > dedupe0 > p.dedupe.repartition as 0",
                "p.dedupe: p.dedupe.repartition > [dedupe0] remove1 aggregate2 > p.aggregate.repartition as 0",
                "p.aggregate: p.aggregate.repartition > [aggregate2] > out",
            ],
        ),
        (
            &["- join: { name: j, topic: t, as: t }"],
            &[
                "p.source: in > join0 > p.j.repartition as 0",
                "p.j.right: t > join0 > p.j.repartition as 1",
                "p.j: p.j.repartition > [j0] > out",
            ],
        ),
        (
            &[COUNT, "- wasm: { module: stores }"],
            &[
                "p.aggregate: in > aggregate0 [aggregate0] > p.wasm.repartition as 0",
                "p.wasm: p.wasm.repartition > [wasm1] > out",
            ],
        ),
    ];
    for (steps, expected) in cases {
        assert_eq!(drawing(steps), expected);
    }
}

#[test]
fn each_setting_reaches_the_stages_that_need_it() {
    let settings = "start: latest\ntime: value.at\nidle_after: 5s\nlate_topic: late\nguarantee: at_least_once\n\
                    allow: [unmatched, late, late]";
    let steps = [
        "- lookup: { topic: l, key: key, as: l }",
        "- join: { name: a, topic: t, as: t, grace: 1s, history: 1h, time: timestamp }",
        "- join: { name: b, topic: s, as: s, before: 1m, grace: 2s }",
    ];
    let compiled = compiled(settings, &steps).unwrap();
    let line = |(name, it): &(ProcessorName, Deployment)| {
        assert_eq!(it.guarantee, Guarantee::AtLeastOnce);
        assert_eq!(it.allow, [Allowance::Late, Allowance::Unmatched]);
        assert_eq!(&decode_value::<Deployment>(&encode_value(it)).unwrap(), it);
        let source = match &it.stage.as_ref().unwrap().source {
            Source::Topic { time } => format!("{time:?}"),
            Source::Repartition { writers, .. } => {
                Vec::from_iter(writers.iter().map(|it| format!("{}<{}", it.processor, it.input))).join("+")
            }
        };
        let (idle, late) = (it.operation.idle_after_ms, it.late_topic.is_some());
        format!("{name} {} {source} {:?} {idle:?} {late}", it.from, it.max_future_ms)
    };
    assert_eq!(
        Vec::from_iter(compiled.stages.iter().map(line)),
        [
            "p.source latest Some(\"value.at\") Some(61000) None false",
            "p.a.right earliest None Some(61000) None false",
            "p.a earliest p.source<in+p.a.right<t None Some(5000) true",
            "p.b.right latest Some(\"value.at\") Some(62000) None false",
            "p.b earliest p.a<p.a.repartition+p.b.right<s None Some(5000) true",
        ]
    );
    let names = |topics: &[TopicName]| Vec::from_iter(topics.iter().map(TopicName::to_string));
    assert_eq!(names(&compiled.inputs), ["in", "l", "t", "s"]);
    assert_eq!(names(&compiled.outputs), ["out", "late"]);
    assert_eq!(
        names(&compiled.repartition_topics),
        ["p.a.repartition", "p.b.repartition"]
    );
}

#[test]
fn routes_share_the_outputs_of_their_stage() {
    let steps = [
        "- route: [{ when: value.a, to: a }, { when: value.b, to: b }]",
        COUNT,
        "- route: [{ when: value.c, to: c }, { when: value.d, to: a }]",
    ];
    let (_, deployment) = compiled("", &steps).unwrap().stages.remove(0);
    assert_eq!(
        Vec::from_iter(deployment.outputs().map(TopicName::as_str)),
        ["out", "a", "b", "c"]
    );
    let last = &deployment.stage.as_ref().unwrap().after[0].action;
    assert_eq!(
        of_action(last, &deployment.extra_outputs).1,
        "to c when value.c, to a when value.d"
    );
}

#[test]
fn each_window_has_its_operation_and_the_weakest_order_that_is_correct() {
    let global = json!({"type": "global"});
    let tumbling = json!({"type": "tumbling", "size_ms": 60_000, "grace_ms": 0});
    let cases: [(&str, &str, Value, Order); 8] = [
        ("type: global", "count()", global.clone(), Order::Arrival),
        ("type: global", "last(value.a)", global, Order::Strict),
        (
            "type: tumbling, size: 1 min",
            "sum(value.a)",
            tumbling.clone(),
            Order::Time,
        ),
        ("type: tumbling, size: 60s", "first(value.a)", tumbling, Order::Strict),
        (
            "type: hopping, size: 1h30m, advance: 90s, grace: 500ms",
            "count()",
            json!({"type": "hopping", "size_ms": 5_400_000, "advance_ms": 90_000, "grace_ms": 500}),
            Order::Time,
        ),
        (
            "type: calendar, unit: week",
            "count()",
            json!({"type": "calendar", "unit": "week", "time_zone": "UTC", "grace_ms": 0}),
            Order::Time,
        ),
        (
            "type: sliding, size: 1d",
            "count()",
            json!({"type": "sliding", "size_ms": 86_400_000, "grace_ms": 0}),
            Order::Strict,
        ),
        (
            "type: session, gap: 1s, grace: 2s",
            "count()",
            json!({"type": "session", "gap_ms": 1_000, "grace_ms": 2_000}),
            Order::Strict,
        ),
    ];
    for (window, field, stored, expected) in cases {
        let deployment = last_stage(&format!(
            "- aggregate: {{ window: {{ {window} }}, fields: {{ n: {field} }} }}"
        ));
        let operation = serde_json::to_value(&deployment.operation).unwrap();
        assert_eq!(operation, json!({"window": stored, "emit": "update"}));
        let source = deployment.stage.unwrap().source;
        assert!(
            matches!(source, Source::Repartition { order, .. } if order == expected),
            "{window} {field}"
        );
    }
}

#[test]
fn the_type_of_a_join_follows_from_its_fields() {
    for (fields, expected) in [
        (
            "key: value.id",
            json!({"type": "stream-table", "with": "t", "kind": "inner", "grace_ms": 0}),
        ),
        (
            "after: 1s, kind: outer",
            json!({"type": "stream-stream", "with": "t", "kind": "outer", "before_ms": 0, "after_ms": 1_000, "grace_ms": 0}),
        ),
        (
            "type: table-table, kind: left",
            json!({"type": "table-table", "with": "t", "kind": "left"}),
        ),
    ] {
        let deployment = last_stage(&format!("- join: {{ topic: t, as: t, {fields} }}"));
        assert_eq!(serde_json::to_value(&deployment.operation.join).unwrap(), expected);
    }
}

#[test]
fn a_module_with_state_is_the_module_of_its_processor() {
    let deployment = last_stage("- aggregate: { window: { type: global }, module: sums, config: { required: 007 } }");
    assert_eq!(deployment.module, Some(Digest::new([5; 32])));
    assert_eq!(deployment.config["required"], "007");
    let source = deployment.stage.unwrap().source;
    assert!(matches!(
        source,
        Source::Repartition {
            order: Order::Strict,
            ..
        }
    ));
}

#[test]
fn the_state_of_a_built_in_step_can_be_queried() {
    assert_eq!(last_stage(DEDUPE).stores(None), ["kept"]);
    assert_eq!(last_stage(COUNT).stores(None).len(), 1);
}

#[test]
fn a_module_must_fit_its_step() {
    let aggregate = |fields: &str| format!("- aggregate: {{ window: {{ type: global }}, module: {fields} }}");
    let wasm = |fields: &str| format!("- wasm: {{ module: {fields} }}");
    let key = || "- key: offset".to_owned();
    for (steps, expected) in [
        (vec![wasm("missing")], Some("is not uploaded")),
        (
            vec![wasm("sums")],
            Some("is a window-aggregator, but `wasm` needs a transform"),
        ),
        (vec![aggregate("plain")], Some("needs a window aggregator")),
        (vec![aggregate("sums")], Some("needs `required` in `config`")),
        (
            vec![aggregate("sums, config: { requierd: 1 }")],
            Some("did you mean `required`"),
        ),
        (vec![aggregate("keyed")], None),
        (vec![aggregate("optionally-keyed")], None),
        (
            vec![key(), aggregate("optionally-keyed, config: { key_field: a }")],
            Some("use a `key` step"),
        ),
        (
            vec![aggregate("optionally-keyed, config: { time_field: a }")],
            Some("the pipeline's `time`"),
        ),
        (
            vec![DELAY.to_owned(), wasm("stores")],
            Some("cannot follow the `delay`"),
        ),
        (vec![DELAY.to_owned(), wasm("plain")], None),
        (vec![wasm("stores"), wasm("stores")], Some("needs a `name`")),
        (vec![wasm("plain"), key()], None),
        (vec![wasm("stores"), key()], Some("offset")),
    ] {
        let steps = Vec::from_iter(steps.iter().map(String::as_str));
        let errors = compiled("", &steps).err().unwrap_or_default();
        assert_eq!(errors.len(), usize::from(expected.is_some()), "{steps:?}: {errors:?}");
        let is_reported = |part: &str| errors[0].message.contains(part) && errors[0].line == 3 + steps.len();
        assert!(expected.is_none_or(is_reported), "{steps:?}: {errors:?}");
    }
}

#[test]
fn the_longest_names_and_the_deepest_objects_can_be_stored() {
    let name = "n".repeat(NAME_LENGTH_MAX);
    let deep = format!("{}1{}", "{ a: ".repeat(NESTING_MAX), " }".repeat(NESTING_MAX));
    let text = format!("from: in\nto: out\nsteps:\n- join: {{ name: {name}, topic: t, as: t, key: {deep} }}");
    let stages = stages(&Pipeline::parse(&name, text.as_bytes()).unwrap());
    assert_eq!(stages.len(), 3);
    for (_, deployment) in stages {
        assert_eq!(
            decode_value::<Deployment>(&encode_value(&deployment)).unwrap(),
            deployment
        );
    }
}

#[test]
fn code_in_place_of_a_module_is_a_plugin_and_may_change_keys() {
    let script = drawing(&["- script: a", COUNT]);
    assert!(script.len() == 1 && script[0].contains("script0"), "{script:?}");
    assert_eq!(
        drawing(&["- wasm: { code: a }", COUNT]),
        drawing(&["- wasm: { module: plain }", COUNT])
    );

    let errors = compiled("", &["- aggregate: { window: { type: global }, code: a }"]).unwrap_err();
    assert!(errors[0].message.starts_with("the code is a "), "{errors:?}");
}
