//! Each mistake has one error, which says where it is and what to do.

use super::{pipeline, with_steps};
use crate::file::error::ERRORS_MAX;
use crate::file::{
    FIELDS_MAX, FILE_BYTES_MAX, File, FileError, NAME_LENGTH_MAX, NESTING_MAX, PIPELINES_MAX, Pipeline, ROUTES_MAX,
    STEPS_MAX,
};

const GLOBAL: &str = "window: { type: global }, fields: { n: count() }";
const FINAL: &str = "window: { type: tumbling, size: 1m }, emit: final, fields: { n: count() }";

fn errors_of_pipeline(text: &str) -> Vec<FileError> {
    Pipeline::parse("p", text.as_bytes()).err().unwrap_or_default()
}

fn errors_of_file(text: &str) -> Vec<FileError> {
    File::parse(text.as_bytes()).err().unwrap_or_default()
}

/// Checks that the errors are at the marks, and that each contains `part`.
fn check(marked: &str, part: &str, read: fn(&str) -> Vec<FileError>) -> Vec<FileError> {
    let mut marks = Vec::new();
    for (number, line) in (1_usize..).zip(marked.lines()) {
        for (at, _) in line.match_indices('§') {
            marks.push((number, line[..at].chars().filter(|it| *it != '§').count() + 1));
        }
    }
    let errors = read(&marked.replace('§', ""));
    let places = Vec::from_iter(errors.iter().map(|error| (error.line, error.column)));
    assert_eq!(places, marks, "{marked}\n{errors:#?}");
    assert!(
        errors.iter().all(|it| it.message.contains(part)),
        "{marked}\n{errors:#?}"
    );
    errors
}

fn check_steps(marked: &str, part: &str) -> Vec<FileError> {
    check(&with_steps(marked), part, errors_of_pipeline)
}

/// Checks the corrected line, and that the file is valid with it.
fn check_correction(marked: &str, part: &str, corrected: &str) {
    let error = check(marked, part, errors_of_pipeline).remove(0);
    assert_eq!(error.corrected_line.as_deref(), Some(corrected), "{marked}");
    let mut lines: Vec<&str> = marked.lines().collect();
    lines[error.line - 1] = corrected;
    pipeline(&lines.join("\n"));
}

#[test]
fn the_traps_of_yaml_show_the_corrected_line() {
    for (marked, part, corrected) in [
        ("- filter: §!value.deleted", "negation", "- filter: '!value.deleted'"),
        (
            "- filter: §!has(value.a) && value.b # c",
            "negation",
            "- filter: '!has(value.a) && value.b' # c",
        ),
        (
            "- filter: §!(value.a || value.b)",
            "negation",
            "- filter: '!(value.a || value.b)'",
        ),
        (
            "- key: [value.a, §!value.b]",
            "negation",
            "- key: [value.a, '!value.b']",
        ),
        ("- key: §value.a ? 1 : 2", "`: `", "- key: 'value.a ? 1 : 2'"),
        ("- key: §value.a ? 'x' : 'y'", "`: `", "- key: \"value.a ? 'x' : 'y'\""),
        (
            "- map: { a: §value.a ? 1 : 2 }",
            "`: `",
            "- map: { a: 'value.a ? 1 : 2' }",
        ),
        ("- key:\n  - §value.a ? 1 : 2", "`: `", "  - 'value.a ? 1 : 2'"),
        (r#"- key: §value.a + ": ""#, "`: `", r#"- key: 'value.a + ": "'"#),
        (
            "- map: { a: §value.a[0], b: 1 }",
            "bracket",
            "- map: { a: 'value.a[0]', b: 1 }",
        ),
        (
            r#"- map: { a: §value.a + "x,y" }"#,
            "comma",
            r#"- map: { a: 'value.a + "x,y"' }"#,
        ),
        (
            "- aggregate:\n    window: { type: global }\n    fields: { p: §percentile(value.x, 0.99) }",
            "comma",
            "    fields: { p: 'percentile(value.x, 0.99)' }",
        ),
        (
            "- map: {\n    a: §value.a.exists(x, x > 1),\n    b: 1 }",
            "comma",
            "    a: 'value.a.exists(x, x > 1)',",
        ),
        (r#"- key: §"a" + value.x"#, "closing quote", r#"- key: '"a" + value.x'"#),
        (
            r#"- filter: §value.a == "no #1""#,
            "comment",
            r#"- filter: 'value.a == "no #1"'"#,
        ),
        (
            "- filter: §[1,2].exists(x, x == value.a)",
            "leading bracket",
            "- filter: '[1,2].exists(x, x == value.a)'",
        ),
        (
            "- explode: §[value.a, value.b]",
            "as a list",
            "- explode: '[value.a, value.b]'",
        ),
        (
            r#"- set: { status: §"paid" }"#,
            "for text",
            r#"- set: { status: '"paid"' }"#,
        ),
        ("- key: §'in progress' # c", "for text", r#"- key: '"in progress"' # c"#),
        (
            r#"- set: { code: §"404" }"#,
            "leave out the quotes",
            r#"- set: { code: '"404"' }"#,
        ),
        (r#"- set: { note: §"" }"#, "for text", r#"- set: { note: '""' }"#),
        (
            "- set: { day: §2026-01-31 }",
            "for text",
            r#"- set: { day: '"2026-01-31"' }"#,
        ),
        (
            "- filter: §'value.s == 'x''",
            "closing quote",
            r#"- filter: "value.s == 'x'""#,
        ),
        ("- set: { §a:1 }", "space after a colon", "- set: { a: 1 }"),
    ] {
        check_correction(&with_steps(marked), part, corrected);
    }
    check_correction(
        "{\"from\": \"in\", \"to\": \"out\", \"steps\": [\n{\"key\": §\"paid\"}]}",
        "for text",
        r#"{"key": "\"paid\""}]}"#,
    );
}

#[test]
fn typing_and_pasting_mistakes_show_the_corrected_line() {
    for (marked, part, corrected) in [
        ("- §fliter: value.a", "did you mean `filter`", "- filter: value.a"),
        ("- §Filter: value.a", "did you mean `filter`", "- filter: value.a"),
        (
            "- dedupe: { by: key, §withn: 1h }",
            "did you mean `within`",
            "- dedupe: { by: key, within: 1h }",
        ),
        (
            "- join: { topic: t, as: t, kind: §'innr' }",
            "did you mean `inner`",
            "- join: { topic: t, as: t, kind: 'inner' }",
        ),
        ("- filter: value.a\n  §key: value.b", "second step", "- key: value.b"),
        ("§\t- filter: value.a", "tabs", "  - filter: value.a"),
        ("- filter:§\tvalue.a", "not a tab", "- filter: value.a"),
        ("- filter:§\u{a0}value.a", "U+00A0", "- filter: value.a"),
        (
            "- filter: value.a == §“x”",
            "curly quote",
            r#"- filter: value.a == "x""#,
        ),
        ("- key: §“x” + value.a", "curly quote", r#"- key: '"x" + value.a'"#),
        ("§– filter: value.a", "dash", "- filter: value.a"),
    ] {
        check_correction(&with_steps(marked), part, corrected);
    }
    pipeline(&with_steps("- filter: value.a == \"“x”\u{a0}–\""));
}

#[test]
fn an_error_in_an_expression_points_at_its_character() {
    for marked in [
        "- filter: value.a == \"ä\" && §vlaue.b",
        "- filter: 'value.a == ''x'' && §vlaue.b'",
        r#"- filter: "value.a == \"\u00e4\" &&\n §vlaue.b""#,
        "- filter: value.a &&\n    §vlaue.b",
        "- filter: >\n    value.a &&\n\n      §vlaue.b",
        "- map: { a: [1, §vlaue.b] }",
    ] {
        check_steps(marked, "value");
    }
    check_steps("- filter: 'value.a == §“x”'", "curly quote");
    check_steps("- key: §paid", r#"for text, write '"paid"'"#);
}

#[test]
fn a_variable_exists_only_where_it_has_a_value() {
    let join = "- join: { topic: t, as: t, key: offset }";
    for (steps, part) in [
        ("- key: §window.start".to_owned(), "window"),
        (format!("- aggregate: {{ {GLOBAL} }}\n- key: §window.start"), "window"),
        (
            format!("- aggregate: {{ {FINAL} }}\n{join}\n- key: §window.start"),
            "window",
        ),
        (format!("- aggregate: {{ {FINAL} }}\n- key: §offset"), "offset"),
        (
            "- dedupe: { by: offset, within: 1h }\n- key: §partition".to_owned(),
            "partition",
        ),
    ] {
        check_steps(&steps, part);
    }
    let kept = format!("- aggregate: {{ {FINAL} }}\n- dedupe: {{ by: window.end, within: 1h }}\n- key: window.start");
    pipeline(&with_steps(&kept));
}

#[test]
fn invalid_steps_are_refused() {
    for (marked, part) in [
        ("- §filter:value.a", "a space after the colon"),
        ("- §filter:", "expected an expression"),
        ("- §zzzzzzzz: 1\n- key: window.start", "expected one of filter, map"),
        ("- lookup:\n  §topic: t\n  key: key", "indent it further"),
        ("- set: §{}", "at least one field"),
        ("- set:\n    a: 1\n    §a: 2", "already set on line 5"),
        ("- set: { order: 1, §order.total: 1 }", "overlaps `order`"),
        ("- set: { §order..total: 1 }", "an empty part"),
        ("- set:\n    §items[0].price: 1", "the items of a list"),
        ("- lookup: { topic: t, key: key, as: §a.b }", "top-level field"),
        ("- sort: §{}", "needs `grace`"),
        ("- sort: { grace: 1s }\n- key: §offset", "step with state"),
        (
            "- join: { topic: t, type: table-table, as: t }\n- §sort: { grace: 1s }",
            "a late change",
        ),
        ("- headers: §{}", "at least one header"),
        ("- headers: { §window.start: null }", "reserved"),
        ("- filter: §{ tombstones: drop }", "needs `when`"),
        ("- filter: { when: true, tombstones: §keep }", "pass, drop"),
        ("- key: value.Store §ID", r#"value["Store ID"]"#),
        ("- wasm: { module: m, memory: §128 }", "a size from 1MiB to 4GiB"),
        ("- wasm: { module: m, call_time: §1h }", "between 1ms and 30s"),
        ("- remove: [a, §value.secret]", "write secret"),
        ("- remove: §a, b", "as a list"),
        ("- route: §{ when: true, to: t }", "must be a list"),
        ("- route: [§{ to: t }]", "needs `when`"),
        ("- route: [{ when: true, to: §a/b }]", "topic name"),
        ("- lookup: §{ topic: t, key: key }", "needs `as`"),
        ("- wasm: §a.wasm", "must be a mapping"),
        ("- wasm: { module: a, config: { b: §[1] } }", "single value"),
        ("- dedupe: { by: key, within: §60 }", "needs a unit, such as 60s"),
        ("- dedupe: { by: key, within: §1.5h }", "1h30m"),
        ("- dedupe: { by: key, within: §0s }", "between 1ms and"),
        ("- dedupe: { by: key, §within_ms: 5 }", "use `within` with a unit"),
        ("- dedupe: { by: key, within: 1h, name: §a.b }", "the name of a step"),
        ("- dedupe: { by: key, within: 1h, name: §source }", "reserved"),
        ("- aggregate: §{ fields: { n: count() } }", "needs a `window`"),
        (
            "- aggregate: §{ window: { type: global } }",
            "needs `fields`, `code` or a `module`",
        ),
        (
            "- aggregate: { window: { type: global }, fields: { n: count() }, §module: a }",
            "cannot be combined",
        ),
        (
            "- join: { topic: t, as: t, kind: §outer }",
            "`kind` must be inner or left",
        ),
        ("- join: §{ topic: t, as: t, grace: 1s }", "`history` must be set"),
        ("- join: §{ topic: t, as: t, type: stream-stream }", "needs `before`"),
        (
            "- join: { topic: t, as: t, after: 1s, §history: 1h }",
            "does not apply to a stream-stream join",
        ),
    ] {
        check_steps(marked, part);
    }
}

#[test]
fn invalid_windows_are_refused_in_the_words_of_the_file() {
    for (marked, part) in [
        ("window: §{ type: tumbling }", "needs `size`"),
        ("window: §{ size: 1m }", "needs `type`"),
        (
            "window: { type: global, §grace: 1s }",
            "does not apply to a global window",
        ),
        (
            "window: { type: hopping, size: 1m, advance: §2m }",
            "advance of 2m: must be between 1ms and the window size of 1m",
        ),
        (
            "window: { type: hopping, size: 1d, advance: §1s }",
            "puts each record in more than 1000 windows",
        ),
        (
            "window: { type: calendar, unit: day, time_zone: §Mars }",
            "unknown time zone",
        ),
        (
            "window: { type: global }, emit: §final",
            "`emit` must be update or interval",
        ),
        (
            "§window: { type: global }, emit: interval",
            "`emit_interval` is required",
        ),
        (
            "window: { type: global }, emit_interval: §1s",
            "`emit_interval` is allowed only",
        ),
        (
            "window: { type: global }, emit: interval, emit_interval: §2d",
            "between 1ms and 1d",
        ),
    ] {
        let lines = marked.replace("}, ", "}\n    ").replace("interval, ", "interval\n    ");
        check_steps(
            &format!("- aggregate:\n    {lines}\n    fields: {{ n: count() }}"),
            part,
        );
    }
}

#[test]
fn steps_that_would_give_wrong_results_together_are_refused() {
    let second = format!("- §aggregate: {{ name: second, {GLOBAL} }}");
    let dedupe = "dedupe: { by: key, within: 1h }";
    for between in [
        "",
        "- key: value.n",
        "- dedupe: { by: key, within: 1h }",
        "- wasm: { module: a }",
    ] {
        check_steps(
            &format!("- aggregate: {{ {GLOBAL} }}\n{between}\n{second}"),
            "count records twice",
        );
    }
    for (steps, part) in [
        (
            format!("- join: {{ topic: t, as: t, type: table-table }}\n{second}"),
            "count records twice",
        ),
        (format!("- {dedupe}\n- §{dedupe}"), "needs a `name`"),
        (
            format!("- {dedupe}\n- aggregate: {{ name: §dedupe, {GLOBAL} }}"),
            "line 4 is already called `dedupe`",
        ),
    ] {
        check_steps(&steps, part);
    }
}

#[test]
fn a_delay_needs_a_time_and_is_the_last_step_with_state() {
    let delay = "delay: { until: value.at }";
    for later in [
        "dedupe: { by: key, within: 1h }",
        "sort: { grace: 1s }",
        "table: {}",
        "delay: { name: second, until: timestamp }",
        &format!("aggregate: {{ {GLOBAL} }}"),
    ] {
        check_steps(
            &format!("- {delay}\n- key: value.id\n- §{later}"),
            "cannot follow the `delay` on line 4",
        );
    }

    for (steps, part) in [
        (format!("- table: {{}}\n- §{delay}"), "`delay` cannot follow `table`"),
        (
            format!("- join: {{ topic: t, as: t, type: table-table }}\n- §{delay}"),
            "could overtake",
        ),
        (
            "- delay: { until: §duration(\"1h\") }".to_owned(),
            "timestamp + duration(\"1h\")",
        ),
        ("- delay: { until: §24h }".to_owned(), "timestamp + duration(\"24h\")"),
        ("- delay: { until: offset }\n- key: §offset".to_owned(), "offset"),
    ] {
        check_steps(&steps, part);
    }
}

#[test]
fn steps_that_would_leave_outdated_rows_around_a_join_of_tables_are_refused() {
    let join = "join: { topic: t, as: t, type: table-table }";
    for (step, part) in [
        ("filter: value.active", "? value : null"),
        ("route: [{ when: value.active, to: other }]", "another pipeline"),
        ("explode: value.items", "another pipeline"),
        ("key: { id: value.id }", "a deletion has no value"),
    ] {
        check_steps(
            &format!("- §{step}\n- dedupe: {{ by: value.id, within: 1h }}\n- {join}"),
            part,
        );
        check_steps(&format!("- {join}\n- §{step}"), part);
        check_steps(&format!("- {step}\n- aggregate: {{ {GLOBAL} }}\n- {join}"), "");
    }
    check_steps(
        "- §join: { topic: t, as: t, type: table-table, key: value.id }",
        "a deletion has no value",
    );
    check_steps(
        "- key: key_json.id\n- join: { topic: t, as: t, type: table-table, key: key_json.id }",
        "",
    );
}

#[test]
fn invalid_pipelines_are_refused() {
    for (marked, part) in [
        ("§", "empty"),
        ("§from: in", "needs `to`"),
        ("§form: in\nto: out", "did you mean `from`"),
        ("from: in\n§to out\nstart: latest", "with a space after the colon"),
        ("from: in\nto: out\n§from: other", "already set on line 1"),
        ("from: in\nto: out\nstart: §yesterday", "expected earliest, latest"),
        (
            "from: in\nto: out\nguarantee: §exactly-once",
            "did you mean `exactly_once`",
        ),
        ("from: in\nto: out\nsteps: [{ key: key }§\n", "is closed"),
        ("from: in\nto: out\n---\n§from: other", "second document"),
        ("from: in\nto: o§\0ut", "NUL"),
        ("from: in\nto: §in", "loop"),
        (
            "from: in\nto: §t\nsteps: [{ lookup: { topic: t, key: key, as: t } }]",
            "loop",
        ),
        (
            "from: in\nto: out\nsteps: [{ route: [{ when: true, to: §in }] }]",
            "loop",
        ),
        (
            "from: in\nto: out\nsteps: [{ route: [{ when: true, to: §out }] }]",
            "another topic",
        ),
        ("from: in\nto: out\nlate_topic: §out", "their own topic"),
        ("from: in\nto: §__consumer_offsets", "internal topic"),
        ("from: in\nto: §p.a.repartition", "reserved"),
        ("from: §p.source-dead-letter\nto: p.out", "reserved"),
        ("pipelines:\n  §q: { from: in, to: out }", "expected the pipeline `p`"),
        (
            "pipelines:\n  p: { from: in, to: out }\n  §q: { from: in, to: out }",
            "expected one pipeline",
        ),
        (
            "§topics: {}\npipelines:\n  p: { from: in, to: out }",
            "millstream apply",
        ),
    ] {
        check(marked, part, errors_of_pipeline);
    }
    let latin = Pipeline::parse("p", b"from: in\nto: out # caf\xe9").unwrap_err();
    assert_eq!(
        latin[0].to_string(),
        "line 2, column 14: this character is not UTF-8; save the file as UTF-8"
    );
}

#[test]
fn invalid_files_are_refused() {
    for (marked, part) in [
        ("§# nothing yet", "neither"),
        ("§from: in\nto: out", "under `pipelines:`"),
        ("§pipeline: {}", "did you mean `pipelines`"),
        ("topics:\n  a: { partitions: §0 }", "from 1 to"),
        ("topics:\n  §__a:", "internal"),
        ("topics:\n  a:\n---\ntopics:\n  §a:", "already set on line 2"),
        ("pipelines:\n  §a.b: { from: in, to: out }", "the name of a pipeline"),
        ("pipelines:\n  a: { from: x, to: §y }\n  b: { from: y, to: §x }", "loop"),
        (
            "pipelines:\n  a: { from: x, to: §b.source-changelog }\n  b: { from: y, to: z }",
            "the pipeline b",
        ),
    ] {
        check(marked, part, errors_of_file);
    }
}

#[test]
fn independent_errors_are_all_reported() {
    let marked = "\
§form: in
to: out
idle_after: §10
steps:
  - filter: §!value.a
  - key: §value.a ? 1 : 2
  - map: { a: §vlaue.a, b: §\"paid\" }
  - §agregate: {}
  - dedupe: { by: window.start, within: §soon }
  - filter:§\u{a0}value.a
";
    check(marked, "", errors_of_pipeline);
}

#[test]
fn limits_are_exact_and_named() {
    type Sample = fn(usize) -> String;
    fn of_steps(steps: String) -> String {
        format!("pipelines: {{ p: {{ from: in, to: out, steps: [{steps}] }} }}")
    }
    fn repeated(count: usize, item: fn(usize) -> String) -> String {
        Vec::from_iter((0..count).map(item)).join(", ")
    }
    let samples: [(usize, Sample); 6] = [
        (PIPELINES_MAX, |count| {
            format!(
                "pipelines: {{ {} }}",
                repeated(count, |it| format!("p{it}: {{ from: a, to: b }}"))
            )
        }),
        (STEPS_MAX, |count| {
            of_steps(repeated(count, |_| "{ remove: a }".to_owned()))
        }),
        (FIELDS_MAX, |count| {
            of_steps(format!(
                "{{ map: {{ {} }} }}",
                repeated(count, |it| format!("a{it}: 1"))
            ))
        }),
        (ROUTES_MAX, |count| {
            of_steps(repeated(count, |it| {
                format!("{{ route: [{{ when: true, to: t{it} }}] }}")
            }))
        }),
        (NESTING_MAX, |count| {
            of_steps(format!("{{ map: {}1{} }}", "[".repeat(count), "]".repeat(count)))
        }),
        (NAME_LENGTH_MAX, |count| {
            format!("pipelines: {{ {}: {{ from: a, to: b }} }}", "p".repeat(count))
        }),
    ];
    for (limit, sample) in samples {
        assert_eq!(errors_of_file(&sample(limit)).first(), None);
        let errors = errors_of_file(&sample(limit + 1));
        assert!(
            errors.len() == 1 && errors[0].message.contains(&limit.to_string()),
            "{errors:?}"
        );
    }
    check(
        &format!("§{}", "#".repeat(FILE_BYTES_MAX + 1)),
        "256 KiB",
        errors_of_file,
    );
    assert_eq!(
        errors_of_pipeline(&with_steps(&"- x: 1\n".repeat(STEPS_MAX))).len(),
        ERRORS_MAX
    );
}
