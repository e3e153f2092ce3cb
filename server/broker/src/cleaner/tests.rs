//! Tests of the cleaner on real logs, without its threads.

use std::collections::BTreeMap;
use std::path::Path;

use config::{Configs, TopicSettings};
use metadata::image::texts;
use model::LeaderEpoch;
use model::record_batch::{BatchBuilder, BatchOptions};
use protocol::Text;
use storage::Origin;

use super::*;
use crate::fixture::{broker, lead};
use crate::settings::log_options;

/// A compacted partition whose sealed segment has `keys` keys, `rounds` times each.
fn partition(broker: &Arc<Broker>, topic: &str, keys: u32, rounds: u32) -> Arc<Partition> {
    let overrides = BTreeMap::from([(Text::from("cleanup.policy"), Text::from("compact"))]);
    let settings = TopicSettings::resolve(&texts(&overrides), &broker.settings());
    let options = log_options(&settings, &broker.settings(), 0.0);
    let now = broker.clock().now();
    let role = storage::AppendAs::Leader {
        epoch: LeaderEpoch::new(0),
        origin: Origin::Client,
    };
    lead(broker, topic, options, |log| {
        for round in 0..rounds {
            let mut builder = BatchBuilder::new(BatchOptions::default());
            for key in 0..keys {
                let (key, value) = (key.to_be_bytes(), round.to_be_bytes());
                builder.append(now, Some(&key), Some(&value), &[]).unwrap();
            }
            log.append(&builder.build().unwrap(), role, now).unwrap();
        }
        log.roll(now).unwrap();
    })
}

/// Damages the first batch of the topic `bad`.
fn spoil(root: &Path) {
    let log = root.join("bad-0/00000000000000000000.log");
    let mut bytes = std::fs::read(&log).unwrap();
    bytes[70] ^= 1;
    std::fs::write(&log, bytes).unwrap();
}

fn size(partition: &Arc<Partition>) -> u64 {
    partition.with_replica(|replica| replica.log().size_bytes())
}

/// Runs one iteration of a cleaner thread and returns the topic it selected.
fn turn(cleaner: &Cleaner) -> Option<String> {
    let job = cleaner.take()?;
    clean(cleaner, &job);
    cleaner.give_back(&job.partition);
    Some(job.partition.topic().to_string())
}

#[test]
fn what_is_dirty_is_cleaned_once_and_recorded() {
    let temporary = tempfile::tempdir().unwrap();
    let broker = broker(temporary.path());
    let cleaner = Cleaner::new(broker.clone());
    let partition = partition(&broker, "a", 10, 8);
    let before = size(&partition);
    assert_eq!(turn(&cleaner).as_deref(), Some("a"));
    assert!(size(&partition) * 4 < before, "{before}");
    assert_eq!(turn(&cleaner), None);
    let text = std::fs::read_to_string(temporary.path().join("cleaner-offset-checkpoint")).unwrap();
    assert_eq!(text, "0\n1\na 0 80\n");
    let figures = cleaner.figures();
    assert_eq!((figures.rounds, figures.records_removed, figures.cleaning), (1, 70, 0));
}

#[test]
fn a_log_that_cannot_be_cleaned_is_left_alone_and_others_are_not() {
    let temporary = tempfile::tempdir().unwrap();
    let broker = broker(temporary.path());
    let cleaner = Cleaner::new(broker.clone());
    let (bad, good) = (partition(&broker, "bad", 10, 8), partition(&broker, "good", 10, 2));
    let before = (size(&bad), size(&good));
    spoil(temporary.path());
    let mut turns: Vec<String> = std::iter::from_fn(|| turn(&cleaner)).take(5).collect();
    turns.sort();
    assert_eq!(turns, ["bad", "good"]);
    assert_eq!(size(&bad), before.0);
    assert!(size(&good) < before.1);
    let figures = cleaner.figures();
    assert_eq!((figures.failures, figures.uncleanable, figures.rounds), (1, 1, 1));
}

#[test]
fn two_threads_do_not_take_the_same_partition() {
    let temporary = tempfile::tempdir().unwrap();
    let broker = broker(temporary.path());
    let cleaner = Cleaner::new(broker.clone());
    partition(&broker, "a", 10, 8);
    let job = cleaner.take().unwrap();
    assert!(cleaner.take().is_none());
    cleaner.give_back(&job.partition);
    assert!(cleaner.take().is_some());
}

#[test]
fn nothing_is_kept_of_a_topic_that_is_gone() {
    let temporary = tempfile::tempdir().unwrap();
    let broker = broker(temporary.path());
    let cleaner = Cleaner::new(broker.clone());
    let bad = partition(&broker, "bad", 10, 8);
    spoil(temporary.path());
    assert_eq!(turn(&cleaner).as_deref(), Some("bad"));
    assert_eq!(cleaner.figures().uncleanable, 1);
    broker.partitions().remove_topic(bad.topic_id());
    bad.delete();
    let figures = cleaner.figures();
    assert_eq!((figures.failures, figures.uncleanable), (1, 0));
}

#[test]
fn progress_says_how_much_is_dirty_and_what_the_last_round_did() {
    let temporary = tempfile::tempdir().unwrap();
    let broker = broker(temporary.path());
    let cleaner = Cleaner::new(broker.clone());
    let partition = partition(&broker, "a", 10, 8);
    let size = size(&partition);
    let progress = || cleaner.progress(partition.topic()).remove(&partition.index()).unwrap();
    let before = progress();
    let backlog = before.backlog.unwrap();
    assert_eq!((before.state, before.last_round), (CompactionState::Due, None));
    assert_eq!((backlog.first_dirty, backlog.end), (Offset::ZERO, Offset::new(80)));
    assert_eq!((backlog.cleanable_bytes, backlog.clean_bytes), (size, 0));
    let job = cleaner.take().unwrap();
    assert_eq!(progress().state, CompactionState::Cleaning);
    clean(&cleaner, &job);
    cleaner.give_back(&job.partition);
    let after = progress();
    let (backlog, round) = (after.backlog.unwrap(), after.last_round.unwrap());
    assert_eq!(after.state, CompactionState::Idle);
    assert_eq!((backlog.first_dirty, backlog.cleanable_bytes), (Offset::new(80), 0));
    assert_eq!((round.bytes_before, round.records_removed), (size, 70));
    assert_eq!(round.bytes_after, backlog.clean_bytes);
}

#[test]
fn progress_says_why_a_log_cannot_be_cleaned_and_is_silent_of_what_is_not_compacted() {
    let temporary = tempfile::tempdir().unwrap();
    let broker = broker(temporary.path());
    let cleaner = Cleaner::new(broker.clone());
    let bad = partition(&broker, "bad", 10, 8);
    spoil(temporary.path());
    turn(&cleaner);
    let progress = cleaner.progress(bad.topic()).remove(&bad.index()).unwrap();
    let CompactionState::Uncleanable(reason) = progress.state else {
        panic!("{:?}", progress.state)
    };
    assert!(reason.contains("the batch at offset 0 is corrupt"), "{reason}");
    bad.delete();
    let progress = cleaner.progress(bad.topic()).remove(&bad.index()).unwrap();
    assert_eq!(progress.backlog, None);
    let plain = partition(&broker, "plain", 10, 8);
    let settings = TopicSettings::resolve(&Configs::new(), &broker.settings());
    let options = log_options(&settings, &broker.settings(), 0.0);
    plain.reconfigure(options);
    assert!(cleaner.progress(plain.topic()).is_empty());
    assert!(cleaner.progress(&TopicName::new("unknown").unwrap()).is_empty());
}

#[test]
fn threads_end_when_they_are_told_to() {
    let temporary = tempfile::tempdir().unwrap();
    let broker = broker(temporary.path());
    let cleaner = Cleaner::new(broker.clone());
    partition(&broker, "a", 10, 8);
    cleaner.start();
    cleaner.stop();
    assert_eq!(cleaner.figures().cleaning, 0);
    assert!(cleaner.take().is_none(), "nothing begins after the end");
}
