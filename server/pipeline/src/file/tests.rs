//! Files as people write them. In a file with mistakes, `§` marks each place at which an error must point.

mod mistakes;
mod schema;

use super::*;
use crate::compile::tests::stages;

const EXAMPLE: &str = "\
topics:
  orders: { partitions: 6 }
  countries: { partitions: 1, replication_factor: 3, configs: { cleanup.policy: compact, retention.ms: -1 } }

pipelines:
  # Revenue per country.
  revenue: # for the dashboard
    from: orders
    start: earliest
    time: timestamp(value.order.placed_at)
    idle_after: 10s
    steps:
      - filter: value.order.total > 0 # no refunds
      - key: value.order.customer.country

      - aggregate:
          name: per-minute
          window: { type: tumbling, size: 1m, grace: 10s }
          emit: final
          fields:
            orders: count()
            revenue: sum(value.order.total)
      - lookup: { topic: countries, key: key, as: country }
      - map:
          country: value.country.name
          minute: window.start
          revenue: value.revenue
    to: revenue-by-country

  # A plain copy.
  copy: { from: orders, to: archive }
";

fn file(text: &str) -> File {
    File::parse(text.as_bytes()).unwrap()
}

/// A pipeline with these lines as its steps.
fn with_steps(steps: &str) -> String {
    format!("from: in\nto: out\nsteps:\n{steps}\n")
}

fn pipeline(text: &str) -> Pipeline {
    Pipeline::parse("p", text.as_bytes()).unwrap_or_else(|errors| panic!("{text}\n{errors:#?}"))
}

fn assert_same(one: &Pipeline, other: &Pipeline) {
    assert_eq!(stages(one), stages(other), "{}", other.text);
}

fn utf16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

#[test]
fn the_example_is_read() {
    let file = file(EXAMPLE);
    let topic = |name: &str| TopicName::new(name).unwrap();
    let configs = [("cleanup.policy", "compact"), ("retention.ms", "-1")];
    let countries = TopicSpec {
        name: topic("countries"),
        partitions: Some(1),
        replication_factor: Some(3),
        configs: configs.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
    };
    assert_eq!(file.topics[1], countries);
    let revenue = &file.pipelines[0];
    assert_eq!(
        (revenue.from(), revenue.to()),
        (&topic("orders"), &topic("revenue-by-country"))
    );
    assert_eq!(revenue.guarantee(), Guarantee::ExactlyOnce);
    assert_eq!(revenue.warnings(), Vec::<String>::new());
    let steps = revenue.steps();
    let line = |step: &StepInfo| format!("{} {} {}: {}", step.index, step.line, step.kind, step.summary);
    assert_eq!(
        Vec::from_iter(steps.iter().map(line)),
        [
            "0 13 filter: value.order.total > 0",
            "1 14 key: value.order.customer.country",
            "2 16 aggregate: tumbling 1m: orders, revenue",
            "3 23 lookup: countries by key as country",
            "4 24 map: {country: value.country.name, minute: window.start, revenue: value.revenue}",
        ]
    );
    assert_eq!(
        (steps[1].name.as_deref(), steps[2].name.as_deref()),
        (None, Some("per-minute"))
    );
    assert_eq!(steps[3].topics, [topic("countries")]);
}

#[test]
fn the_way_in_which_a_file_is_saved_makes_no_difference() {
    let expected = file(EXAMPLE);
    let marked = format!("\u{feff}{}", EXAMPLE.replace('\n', "\r\n"));
    let variants = [
        marked.clone().into_bytes(),
        utf16(&marked, u16::to_le_bytes),
        utf16(&marked, u16::to_be_bytes),
        utf16(EXAMPLE, u16::to_le_bytes),
        EXAMPLE.replace('\n', "\r").into_bytes(),
        EXAMPLE.trim_end().as_bytes().to_vec(),
        format!("---\n{EXAMPLE}...\n").into_bytes(),
        format!("{}---\n", EXAMPLE.replace("pipelines:", "---\npipelines:")).into_bytes(),
        EXAMPLE.replace("size: 1m", "size: 1 minute").into_bytes(),
        EXAMPLE.replace("# no refunds", "\t# “no”\u{a0}refunds").into_bytes(),
    ];
    for bytes in variants {
        let read = File::parse(&bytes).unwrap();
        assert_eq!(read.topics, expected.topics);
        assert_eq!(read.pipelines.len(), 2);
        assert_same(&read.pipelines[0], &expected.pipelines[0]);
    }
}

#[test]
fn json_gives_the_same_pipeline_as_yaml() {
    let json = "{\n\t\"from\":\"in\",\n\t\"to\":\t\"out\",\n\t\"steps\":[{\"filter\":\ttrue},\n\
                \t\t{\"set\":{\"a\":\"\\\"\\u00e4\\ud83d\\ude00\\\"\",\"n\":-1.50}}]\n}";
    let yaml = with_steps("- filter: true\n- set: { a: '\"ä\u{1f600}\"', n: -1.50 }");
    assert_same(&pipeline(json), &pipeline(&yaml));
}

#[test]
fn the_text_of_a_pipeline_is_its_own_lines_with_their_comments() {
    let file = file(EXAMPLE);
    let text = &file.pipelines[0].text;
    assert!(
        text.starts_with("# Revenue per country.\n# for the dashboard\nfrom: orders\n"),
        "{text}"
    );
    assert!(
        text.contains("\n  - filter: value.order.total > 0 # no refunds\n"),
        "{text}"
    );
    assert!(text.ends_with("\nto: revenue-by-country\n"), "{text}");
    let written = "# mine\r\npipelines:\r\n  p: { from: a, to: b }";
    assert_eq!(pipeline(written).text, written);
}

#[test]
fn the_text_of_a_pipeline_means_the_same_on_its_own() {
    let aliases = "\
pipelines:
  a: &a
    from: in
    to: a
    steps:
      - &paid
        filter: |
          value.status == 'paid'
            && value.total > 0
      - map: { tags: [value.a, [], '\"x: #y\"'], none: {}, deep: [{ a: 1, b: 2 }] }
  b:
    <<: *a
    to: b
  c:
    from: in
    to: c
    steps: [*paid]
";
    let json = r#"{"pipelines": {
        "a": {
            "from": "in", "to": "out", "steps": [{"set": {"a.b": "\"x\"", "n": 1}}]
        }
    }}"#;
    for text in [EXAMPLE, aliases, json] {
        for original in file(text).pipelines {
            let alone = Pipeline::parse(&original.name, original.text.as_bytes());
            assert_same(&original, &alone.unwrap());
        }
    }
    assert_eq!(file(aliases).pipelines[1].to().as_str(), "b");
}

#[test]
fn each_module_is_listed_once() {
    let steps = "- wasm: { module: a.wasm }\n- wasm: { module: a.wasm }\n\
                 - aggregate: { window: { type: global }, module: b.wasm }";
    assert_eq!(pipeline(&with_steps(steps)).modules(), ["a.wasm", "b.wasm"]);
}

#[test]
fn warnings_name_what_may_surprise() {
    let closing = "- aggregate: { window: { type: tumbling, size: 1m }, emit: final, fields: { n: count() } }";
    let join = |fields: &str| format!("- join: {{ topic: t, as: t, {fields} }}");
    for (settings, steps, expected) in [
        ("", closing.to_owned(), Some("the last window waits")),
        ("idle_after: 1s", closing.to_owned(), None),
        ("idle_after: 1s", String::new(), Some("`idle_after` has no effect")),
        ("late_topic: late", String::new(), Some("`late_topic` has no effect")),
        ("", join("kind: inner"), Some("use `lookup`")),
        ("", join("after: 1m"), None),
        ("", join("after: 1m, kind: left"), Some("holds results back")),
        ("time: value.at", join("after: 1m"), Some("its own `time`")),
        ("time: value.at", join("after: 1m, time: timestamp"), None),
    ] {
        let warnings = pipeline(&format!("{settings}\n{}", with_steps(&steps))).warnings();
        assert_eq!(warnings.len(), usize::from(expected.is_some()), "{steps}: {warnings:?}");
        assert!(expected.is_none_or(|part| warnings[0].contains(part)), "{warnings:?}");
    }
}

#[test]
fn a_damaged_file_is_read_or_has_errors_within_its_lines() {
    let mut insertions = ["\"", "{", "]", "\t", "!", "\u{a0}", ": ", "\n", "&", ",", "ä"]
        .into_iter()
        .cycle();
    for (at, _) in EXAMPLE.char_indices().step_by(3) {
        let (before, after) = EXAMPLE.split_at(at);
        for text in [
            before.to_owned(),
            format!("{before}{}{after}", insertions.next().unwrap()),
        ] {
            if let Err(errors) = File::parse(text.as_bytes()) {
                // A value that is missing at the very end is noticed on the line after it.
                let lines = 1..=text.split('\n').count() + 1;
                assert!(!errors.is_empty(), "{text}");
                assert!(
                    errors.iter().all(|it| lines.contains(&it.line) && it.column > 0),
                    "{text}\n{errors:?}"
                );
            }
        }
    }
}
