//! Tests which processors meet repeated results.

use std::ops::Range;
use std::sync::Arc;

use model::Timestamp;

use super::*;
use crate::records::{decode_value, encode_value};

#[derive(Default)]
struct Cluster {
    deployed: Vec<Deployed>,
    histories: Histories,
    /// Other topics are empty. `None` for a topic without a leader.
    logs: BTreeMap<&'static str, Option<Range<i64>>>,
}

impl Cluster {
    /// `text` is a name, an input, an output, and optionally a start position and more JSON fields.
    fn deploy(&mut self, text: &str, is_fresh: bool) {
        let words = Vec::from_iter(text.split(' '));
        let (from, more) = (words.get(3).unwrap_or(&"earliest"), words.get(4).unwrap_or(&""));
        let (name, input, output) = (ProcessorName::new(words[0]).unwrap(), words[1], words[2]);
        let json =
            format!(r#"{{{more}"version":1,"input":"{input}","output":"{output}","from":"{from}","paused":false}}"#);
        let next: Deployment = decode_value(json.as_bytes()).unwrap();
        let topics = next
            .read_topics()
            .chain(next.written_topics())
            .map(|(_, it)| it.clone());
        let offsets = topics.chain([name.dead_letter_topic()]).filter_map(|topic| {
            let log = self.logs.get(topic.as_str()).cloned().unwrap_or(Some(0..0))?;
            let (starts, ends) = (vec![0, log.start], vec![0, log.end]);
            Some((topic, TopicOffsets { starts, ends }))
        });
        self.change(&name, Some(&next), is_fresh.then(|| offsets.collect()));
        let (deployment, since) = (Arc::new(next), Timestamp::from_millis(0));
        self.deployed.push(Deployed {
            name,
            deployment,
            since,
        });
    }

    fn change(
        &mut self,
        name: &ProcessorName,
        next: Option<&Deployment>,
        fresh_start: Option<BTreeMap<TopicName, TopicOffsets>>,
    ) {
        Change {
            has_results: true,
            loses_times: false,
            has_deleted_rows: false,
            name,
            next,
            fresh_start,
        }
        .apply(&mut self.histories, &self.deployed);
        self.deployed.retain(|it| it.name != *name);
    }

    fn start(&mut self, processors: &[&str]) -> &mut Self {
        processors.iter().for_each(|it| self.deploy(it, true));
        self
    }

    fn delete(&mut self, name: &str) -> &mut Self {
        self.change(&ProcessorName::new(name).unwrap(), None, None);
        self
    }

    fn fill(&mut self, topic: &'static str, offsets: Range<i64>) -> &mut Self {
        self.logs.insert(topic, Some(offsets));
        self
    }

    /// The affected readers. A question mark stands for an uncertain finding.
    fn readers(&self) -> String {
        let readers = self.deployed.iter().filter_map(|it| {
            let mut inputs = it.deployment.inputs();
            let repeats = inputs.find_map(|input| self.histories.get(input)?.repeats_for(&it.name, &it.deployment))?;
            Some(format!("{}{}", it.name, if repeats.is_certain { "" } else { "?" }))
        });
        Vec::from_iter(readers).join(" ")
    }
}

/// `copy` has written ten records to `a`, which `count` reads.
fn pipeline() -> Cluster {
    let mut cluster = Cluster::default();
    cluster.start(&["copy in a", "count a b"]).fill("a", 0..10);
    cluster
}

#[test]
fn a_replay_affects_the_readers_of_each_written_topic_that_has_records() {
    let source = r#"p in a earliest "extra_outputs":["b","empty"],"late_topic":"c","#;
    let mut cluster = Cluster::default();
    cluster.start(&[
        source,
        "first a o1",
        "extra b o2",
        "late c o3",
        "dead p-dead-letter o4",
        "none empty o5",
    ]);
    for topic in ["a", "b", "c", "p-dead-letter"] {
        cluster.fill(topic, 0..1);
    }
    assert_eq!(cluster.start(&[source]).readers(), "first extra late dead?");
}

#[test]
fn repeats_reach_all_processors_downstream_and_outlast_those_between() {
    let mut cluster = pipeline();
    cluster.start(&["before b c", "copy in a", "after c d"]);
    assert_eq!(cluster.readers(), "count before after");
    cluster.start(&["copy in other"]).delete("count").delete("after");
    assert_eq!(cluster.delete("copy").start(&["last d e"]).readers(), "before last");
    cluster.deploy("last d moved", false);
    assert_eq!(cluster.start(&["new moved f"]).readers(), "before last new");
}

#[test]
fn a_replay_back_into_an_earlier_output_repeats_its_results() {
    let mut cluster = pipeline();
    assert_eq!(cluster.start(&["copy in other"]).readers(), "");
    assert_eq!(cluster.start(&["copy in a"]).readers(), "count");
}

#[test]
fn a_shared_output_has_repeats_only_if_a_writer_starts_over_or_has_the_same_input() {
    let mut cluster = pipeline();
    assert_eq!(cluster.start(&["second in2 a"]).readers(), "");
    assert_eq!(cluster.delete("second").start(&["renamed in2 a"]).readers(), "count");
    assert_eq!(pipeline().start(&["twin in a"]).readers(), "count?");
    let mut cluster = pipeline();
    cluster.start(&["second in2 a"]).delete("second");
    assert_eq!(cluster.start(&["third in3 a"]).readers(), "count?");
}

#[test]
fn repeats_are_uncertain_after_a_table_unless_another_path_brings_them_too() {
    let table = r#"sizes a deltas earliest "table":{"count_by":"town"},"#;
    let mut cluster = pipeline();
    cluster.start(&[table, "sum deltas totals", "copy in a"]);
    assert_eq!(cluster.readers(), "count sizes sum?");
    assert_eq!(
        cluster.start(&["more b deltas", "copy in a"]).readers(),
        "count sizes sum more"
    );
}

#[test]
fn a_kept_state_with_another_key_field_mixes_the_output() {
    for (field, expected) in [("x", None), ("y", Some(Mixture::Settings))] {
        let rekey = |field: &str| format!(r#"p in a earliest "rekey":{{"field":"{field}"}},"#);
        let mut cluster = Cluster::default();
        cluster.start(&[&rekey("x")]).delete("p").deploy(&rekey(field), false);
        assert_eq!(cluster.histories[&TopicName::new("a").unwrap()].mixture, expected);
    }
}

#[test]
fn a_kept_state_and_a_start_at_the_end_repeat_nothing() {
    let mut cluster = pipeline();
    cluster.delete("copy").deploy("copy in a", false);
    assert_eq!(cluster.start(&["copy in a latest"]).readers(), "");
    assert_eq!(cluster.start(&["copy in a offset:10"]).readers(), "count?");
}

#[test]
fn a_reader_that_starts_after_the_earlier_results_is_unaffected_until_the_next_replay() {
    let join = r#"join x j latest "join":{"type":"stream-table","kind":"left","with":"a"},"#;
    let mut cluster = pipeline();
    cluster.start(&["copy in a", "tail a t latest", join]).fill("a", 9..20);
    assert_eq!(cluster.start(&["count a b2"]).readers(), "join count");
    assert_eq!(cluster.fill("a", 10..20).start(&["count a b3"]).readers(), "join");
    assert_eq!(
        cluster.fill("a", 20..20).start(&["copy in a"]).readers(),
        "tail join count"
    );
}

#[test]
fn unknown_offsets_and_records_of_unknown_origin_are_an_uncertain_finding() {
    let mut cluster = pipeline();
    cluster.logs.insert("a", None);
    assert_eq!(cluster.start(&["copy in a"]).readers(), "count?");
    assert_eq!(
        Cluster::default()
            .fill("a", 0..1)
            .start(&["copy in a", "count a b"])
            .readers(),
        "count?"
    );
}

#[test]
fn a_loop_of_processors_is_followed_once() {
    assert_eq!(pipeline().start(&["back b a", "copy in a"]).readers(), "count back");
}

#[test]
fn the_stored_form_stays() {
    let repeats = r#"{"processor":"p","origin":"a","is_certain":true,"ends":[4,0],"unaffected":["q"]}"#;
    let id = TopicId::from_bytes([5; 16]);
    let stored = format!(
        r#"{{"topic_id":"{id}","has_earlier_run":true,"repeats":{repeats},"abandoned_by":null,"mixture":"runs"}}"#
    );
    assert_eq!(
        encode_value(&decode_value::<StoredHistory>(stored.as_bytes()).unwrap()),
        stored
    );
}

#[test]
fn an_output_that_does_not_match_the_new_settings_is_marked_until_a_replay() {
    for (first, second, expected) in [
        (
            r#"p in a earliest "rekey":{"field":"x"},"#,
            r#"p in a earliest "rekey":{"field":"y"},"#,
            Some(Mixture::Settings),
        ),
        (
            "p in a",
            r#"p in a earliest "time":"field:at","#,
            Some(Mixture::Settings),
        ),
        (
            r#"p in a earliest "time":"field:at","#,
            r#"p in a earliest "time":"field:at:ms","#,
            None,
        ),
        ("p in a latest", "p in a", Some(Mixture::Start)),
        ("p in b", "p in a", Some(Mixture::Runs)),
    ] {
        let (mut cluster, output) = (Cluster::default(), TopicName::new("a").unwrap());
        cluster.start(&["p in a", first]).deploy(second, false);
        assert_eq!(
            (
                cluster.histories[&output].mixture,
                &cluster.histories[&output].abandoned_by
            ),
            (expected, &None)
        );
        assert_eq!(cluster.start(&[second]).histories[&output].mixture, None);
    }
}
