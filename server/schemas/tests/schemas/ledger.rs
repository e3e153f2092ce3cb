//! What a broker concludes from its ledger after a restart.

use schemas::store::{Ledger, Reading, Record};
use serde_json::json;

use crate::topic::Topic;

fn register(topic: &mut Topic, subject: &str) -> i32 {
    let schema = json!({"type": "fixed", "name": "F", "size": subject.len()});
    topic.register(subject, json!({ "schema": schema })).unwrap().id
}

/// Returns the number of lost schemas.
fn update(ledger: &mut Ledger, topic: &Topic, (id, start_offset, end_offset): (&str, i64, i64)) -> usize {
    let topic_id = id.to_owned();
    ledger.update(
        &topic.store,
        Reading {
            topic_id,
            start_offset,
            end_offset,
        },
    );
    ledger.missing(&topic.store, true)
}

fn three_schemas() -> (Ledger, Topic) {
    let (mut ledger, mut topic) = <(Ledger, Topic)>::default();
    assert_eq!(["a", "bb", "ccc"].map(|it| register(&mut topic, it)), [1, 2, 3]);
    assert_eq!(update(&mut ledger, &topic, ("old", 0, 3)), 0);
    (ledger, topic)
}

fn restarted(ledger: &Ledger, records: &[Record]) -> Topic {
    let mut topic = Topic {
        store: ledger.new_store(),
        ..Topic::default()
    };
    topic.append(records.iter().cloned());
    topic
}

#[test]
fn a_loss_lasts_until_the_same_ids_are_back() {
    for (kept, (id, start, end)) in [(0..0, ("new", 0, 7)), (0..2, ("old", 0, 2)), (1..3, ("old", 1, 7))] {
        let (mut ledger, before) = three_schemas();
        let (lost, mut topic) = (3 - kept.len(), restarted(&ledger, &before.records[kept]));
        assert_eq!(update(&mut ledger, &topic, (id, start, end)), lost);
        assert_eq!(register(&mut topic, "dddd"), 4);
        assert_eq!(update(&mut ledger, &topic, (id, start, end + 1)), lost);
        assert_eq!(ledger.missing(&ledger.new_store(), false), 4);
        topic.append(before.records);
        assert_eq!(update(&mut ledger, &topic, (id, start, end + 4)), 0);
    }
}

#[test]
fn a_permanent_deletion_that_a_stopped_broker_has_missed_is_no_loss() {
    let (mut ledger, mut topic) = three_schemas();
    for is_permanent in [false, true] {
        topic.change(|it| it.delete_subject("ccc", is_permanent)).unwrap();
    }
    for _ in 0..2 {
        let found = restarted(&ledger, &topic.compacted().records);
        assert_eq!(update(&mut ledger, &found, ("old", 0, 6)), 0);
    }
}

#[test]
fn a_backup_that_replaces_a_newer_version_is_a_loss_too() {
    let (mut ledger, backup) = three_schemas();
    let mut topic = restarted(&ledger, &[]);
    assert_eq!(
        (register(&mut topic, "a"), update(&mut ledger, &topic, ("new", 0, 1))),
        (4, 3)
    );
    topic.append(backup.records);
    assert_eq!(update(&mut ledger, &topic, ("new", 0, 4)), 1);
}

#[test]
fn permanent_deletions_during_a_loss_do_not_prolong_it() {
    let (mut ledger, backup) = three_schemas();
    let mut topic = restarted(&ledger, &backup.records[..1]);
    register(&mut topic, "dddd");
    for _ in 0..2 {
        assert_eq!(update(&mut ledger, &topic, ("new", 0, 2)), 2);
    }
    for (subject, is_permanent) in [("a", false), ("a", true), ("dddd", false), ("dddd", true)] {
        topic.change(|it| it.delete_subject(subject, is_permanent)).unwrap();
    }
    assert_eq!(update(&mut ledger, &topic, ("new", 0, 7)), 2);
    topic.append(backup.records.into_iter().skip(1));
    assert_eq!(update(&mut ledger, &topic, ("new", 0, 9)), 0);
}

#[test]
fn the_stored_form_stays() {
    let stored = json!({
        "read": {"topic_id": "old", "start_offset": 0, "end_offset": 3},
        "overwritten": 0,
        "contexts": {".": {"all": {"highest": 3, "count": 3}, "before_loss": null, "missing": 0}},
    });
    assert_eq!(serde_json::from_value::<Ledger>(stored).unwrap(), three_schemas().0);
}
