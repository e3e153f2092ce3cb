//! One case for each kind of edit: the text that is replaced, its replacement, and what the plan says.

use super::*;
use crate::compile::tests::stages;
use crate::file::Pipeline;

const STATELESS: &str = "\
from: in
to: out
steps:
  - filter: value.a > 0
  - wasm: { name: w, module: plain, config: { text: a } }
  - route: [{ when: value.b, to: b }]
  - key: value.k
";

const WINDOWED: &str = "\
from: in
to: out
time: value.at
idle_after: 10s
max_future: 1h
steps:
  - filter: value.a > 0
  - key: value.k + \" x\"
  - aggregate:
      name: per-minute
      window: { type: tumbling, size: 1m, grace: 10s }
      emit: final
      fields: { n: count(), total: sum(value.a) }
  - lookup: { topic: l, key: key, as: l }
";

const IN_PLACE: &str = "\
from: in
to: out
steps:
  - filter: value.a > 0
  - aggregate:
      window: { type: calendar, unit: day }
      emit: interval
      emit_interval: 1s
      fields: { n: count() }
";

const CHAIN: &str = "\
from: in
to: out
steps:
  - dedupe: { by: value.id, within: 1h }
  - join: { topic: t, key: value.id, before: 1m, grace: 1s, as: t }
  - wasm: { module: stores, config: { text: a } }
";

fn compiled(text: &str) -> Vec<(ProcessorName, Deployment)> {
    stages(&Pipeline::parse("p", text.as_bytes()).unwrap_or_else(|errors| panic!("{text}\n{errors:#?}")))
}

fn edit(text: &str, old: &str, new: &str) -> Edit {
    assert_eq!(text.matches(old).count(), 1, "{old}");
    let mut current = compiled(text);
    // Stored processors come in no particular order.
    current.reverse();
    compare(&current, &compiled(&text.replace(old, new)))
}

#[test]
fn an_edit_that_changes_no_processor_is_none() {
    for (old, new) in [
        ("steps:", "# a comment\nsteps:"),
        ("size: 1m", "size: 60 seconds"),
        ("value.a > 0", "'value.a > 0'"),
        ("to: out", "to: out\nstart: earliest\nguarantee: exactly_once"),
    ] {
        assert_eq!(edit(WINDOWED, old, new), Edit::None, "{new}");
    }
    let mut running = compiled(WINDOWED);
    for (_, deployment) in &mut running {
        (deployment.version, deployment.paused, deployment.first_partitions) = (7, true, Some(3));
    }
    assert_eq!(compare(&running, &compiled(WINDOWED)), Edit::None);
}

#[test]
fn a_change_at_the_end_of_a_long_step_is_shown() {
    let text = STATELESS.replace("value.k", &format!("[{}value.k]", "value.a, ".repeat(20)));
    let shown = "step `key: …value.k]` becomes `key: …value.j]`".to_owned();
    assert_eq!(edit(&text, "value.k", "value.j"), Edit::KeepsState(vec![shown]));
}

#[test]
fn edits_that_keep_the_state_say_what_changes() {
    let filter = "  - filter: value.a > 0\n";
    for (text, old, new, expected) in [
        (
            STATELESS,
            "a > 0",
            "a > 1",
            "step `filter: value.a > 0` becomes `filter: value.a > 1`",
        ),
        (STATELESS, "value.k", "value.j", "becomes `key: value.j`"),
        (STATELESS, "module: plain", "module: plain-2", "step `wasm: w` changes"),
        (STATELESS, "text: a", "text: b", "step `wasm: w` changes"),
        (STATELESS, "to: b", "to: c", "becomes `route: to c when value.b`"),
        (
            STATELESS,
            "steps:",
            "time: value.at\nsteps:",
            "`time` changes from timestamp to value.at",
        ),
        (
            STATELESS,
            "  - route: [{ when: value.b, to: b }]\n  - key: value.k",
            "  - key: value.k\n  - route: [{ when: value.b, to: b }]",
            "the order of steps without state changes",
        ),
        (WINDOWED, filter, "", "step `filter: value.a > 0` is removed"),
        (
            WINDOWED,
            "steps:",
            "steps:\n  - remove: [b]",
            "step `remove: b` is added",
        ),
        (
            WINDOWED,
            "steps:",
            "steps:\n  - map: value.inner",
            "stay as the old steps made them",
        ),
        (
            WINDOWED,
            "steps:",
            "steps:\n  - route: [{ when: value.b, to: b }]",
            "`route: to b when value.b` is added",
        ),
        (
            WINDOWED,
            "steps:",
            "steps:\n  - wasm: { module: plain }",
            "step `wasm: wasm` is added",
        ),
        (
            WINDOWED,
            "as: l }",
            "as: l }\n  - key: value.n",
            "step `key: value.n` is added",
        ),
        (WINDOWED, "topic: l", "topic: m", "becomes `lookup: m by key as l`"),
        (WINDOWED, "value.k + ", "value.k+", "becomes `key: value.k+\" x\"`"),
        (
            WINDOWED,
            "value.at",
            "value .at",
            "only the way in which the steps are written",
        ),
        (
            WINDOWED,
            "to: out",
            "to: out\nallow: late",
            "`allow` changes from [] to [late]",
        ),
        (WINDOWED, "to: out", "to: other", "`to` changes from out to other"),
        (
            WINDOWED,
            "steps:",
            "guarantee: at_least_once\nsteps:",
            "from exactly_once to at_least_once",
        ),
        (
            WINDOWED,
            "steps:",
            "late_topic: late\nsteps:",
            "`late_topic` changes from none to late",
        ),
        (
            WINDOWED,
            "idle_after: 10s",
            "idle_after: 1m",
            "`idle_after` changes from 10s to 1m",
        ),
        (
            WINDOWED,
            "max_future: 1h",
            "max_future: none",
            "`max_future` changes from 1h to none",
        ),
        (
            WINDOWED,
            "steps:",
            "start: latest\nsteps:",
            "no effect without a replay",
        ),
        (WINDOWED, "grace: 10s", "grace: 1m", "its grace changes from 10s to 1m"),
        (
            WINDOWED,
            "n: count(), total: sum(value.a)",
            "mean: sum( value.a ) / count()",
            "the fields of step",
        ),
        (IN_PLACE, filter, "", "is removed"),
        (
            IN_PLACE,
            "emit_interval: 1s",
            "emit_interval: 5s",
            "changes from 1s to 5s",
        ),
        (
            CHAIN,
            "within: 1h",
            "within: 2h",
            "`within` of step dedupe changes from 1h to 2h",
        ),
        (CHAIN, "as: t", "as: u", "`as` of step join changes from t to u"),
        (
            CHAIN,
            "  - join:",
            "  - remove: [b]\n  - join:",
            "step join keeps its state",
        ),
        (
            CHAIN,
            "module: stores",
            "module: stores-2",
            "the code of step wasm changes",
        ),
        (CHAIN, "text: a", "text: b", "the config of step wasm changes"),
    ] {
        let edit = edit(text, old, new);
        let is_said = matches!(&edit, Edit::KeepsState(changes) if changes.iter().any(|it| it.contains(expected)));
        assert!(is_said, "{old} -> {new}: {edit:?}");
    }
}

#[test]
fn edits_that_need_a_replay_name_the_step_and_the_cause() {
    let dedupe = "  - dedupe: { by: value.id, within: 1h }\n";
    let join = "  - join: { topic: t, key: value.id, before: 1m, grace: 1s, as: t }\n";
    let (ordered, swapped) = (format!("{dedupe}{join}"), format!("{join}{dedupe}"));
    for (text, old, new, expected) in [
        (STATELESS, "from: in", "from: other", "the pipeline loses its position"),
        (STATELESS, "module: plain", "module: stores", "step w is new"),
        (
            WINDOWED,
            "size: 1m",
            "size: 5m",
            "step per-minute loses its state, because its window changes from 1m to 5m",
        ),
        (
            WINDOWED,
            "tumbling",
            "sliding",
            "its window type changes from tumbling to sliding",
        ),
        (WINDOWED, "tumbling", "hopping, advance: 1m", "its window type changes"),
        (WINDOWED, "grace: 10s", "grace: 5s", "its grace changes from 10s to 5s"),
        (
            WINDOWED,
            "1m, grace: 10s",
            "2m, grace: 20s",
            "its window changes from 1m to 2m",
        ),
        (
            WINDOWED,
            "emit: final",
            "emit: update",
            "its emit mode changes from final to update",
        ),
        (
            WINDOWED,
            "from: in",
            "from: other",
            "per-minute loses its state, because `from` changes from in to other",
        ),
        (
            WINDOWED,
            "time: value.at\n",
            "",
            "`time` changes from value.at to timestamp",
        ),
        (WINDOWED, "value.k", "value.j", "the `key` before it changes"),
        (WINDOWED, "\" x\"", "\"x\"", "the `key` before it changes"),
        (WINDOWED, "  - key: value.k + \" x\"\n", "", "to none"),
        (
            WINDOWED,
            "steps:",
            "steps:\n  - key: value.j",
            "the `key` before it changes",
        ),
        (WINDOWED, "sum(value.a)", "sum(value.b)", "it now needs"),
        (
            WINDOWED,
            "name: per-minute",
            "name: other",
            "step per-minute loses its state, because no step",
        ),
        (
            WINDOWED,
            "as: l }",
            "as: l }\n  - dedupe: { by: key, within: 1h }",
            "step dedupe is new",
        ),
        (
            WINDOWED,
            "fields: { n: count(), total: sum(value.a) }",
            "module: sums\n      config: { required: a }",
            "to an aggregate with a module",
        ),
        (
            IN_PLACE,
            "steps:",
            "steps:\n  - key: value.k",
            "changes from none to value.k",
        ),
        (
            IN_PLACE,
            "steps:",
            "steps:\n  - wasm: { module: plain }",
            "move to other partitions",
        ),
        (IN_PLACE, "unit: day", "unit: week", "its unit changes from day to week"),
        (
            IN_PLACE,
            "unit: day",
            "unit: day, time_zone: Asia/Tokyo",
            "its time zone changes from UTC to Asia/Tokyo",
        ),
        (
            CHAIN,
            "by: value.id",
            "by: [value.id]",
            "step dedupe loses its state, because its `by` changes",
        ),
        (
            CHAIN,
            "  - join:",
            "  - key: value.k\n  - join:",
            "step join loses its state, because the `key`",
        ),
        (CHAIN, "topic: t", "topic: u", "its topic changes from t to u"),
        (CHAIN, "key: value.id, ", "", "its `key` changes from value.id to none"),
        (CHAIN, "as: t", "as: t, time: value.at", "the time of its topic changes"),
        (
            CHAIN,
            "as: t",
            "as: t, kind: left",
            "its kind changes from inner to left",
        ),
        (CHAIN, "before: 1m", "before: 2m", "its `before` changes from 1m to 2m"),
        (
            CHAIN,
            "before: 1m",
            "history: 1h",
            "its join type changes from stream-stream to stream-table",
        ),
        (CHAIN, "grace: 1s", "grace: 2s", "its grace changes from 1s to 2s"),
        (CHAIN, "module: stores", "module: plain", "step wasm loses its state"),
        (CHAIN, dedupe, "", "step dedupe loses its state"),
        (
            CHAIN,
            ordered.as_str(),
            swapped.as_str(),
            "the order of the steps with state changes",
        ),
        (
            CHAIN,
            "dedupe: { by: value.id, within: 1h }",
            "wasm: { name: dedupe, module: stores }",
            "from dedupe to wasm",
        ),
    ] {
        let edit = edit(text, old, new);
        let is_said = matches!(&edit, Edit::NeedsReplay(causes) if causes.iter().any(|it| it.contains(expected)));
        assert!(is_said, "{old} -> {new}: {edit:?}");
    }
}

#[test]
fn a_new_route_does_not_change_the_routes_after_it() {
    let added = "step `route: to a when value.a` is added".to_owned();
    let edit = edit(STATELESS, "steps:", "steps:\n  - route: [{ when: value.a, to: a }]");
    assert_eq!(edit, Edit::KeepsState(vec![added]));
}

#[test]
fn a_pipeline_with_a_missing_processor_needs_a_replay() {
    let wanted = compiled(CHAIN);
    for index in 0..wanted.len() {
        let mut current = wanted.clone();
        current.remove(index);
        assert!(matches!(compare(&current, &wanted), Edit::NeedsReplay(_)), "{index}");
    }
}

#[test]
fn code_changes_with_its_config_but_not_with_its_line() {
    let text = STATELESS.replace("module: plain", "code: a");
    let compiled = |text: &str| stages(&Pipeline::parse("p", text.as_bytes()).unwrap());
    let changed = Edit::KeepsState(vec!["step `wasm: w` changes".to_owned()]);

    assert_eq!(
        compare(&compiled(&text), &compiled(&text.replace("text: a", "text: b"))),
        changed
    );
    assert_ne!(compare(&compiled(&text), &compiled(&format!("\n{text}"))), changed);
}
