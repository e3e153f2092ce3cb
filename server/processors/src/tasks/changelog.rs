//! Stores a task's changelog in a topic, with one batch per commit.
//!
//! A header of the progress record holds the id of the input topic. The position is valid only for that id, because a
//! recreated topic has different records at the same offsets. For a join, the id is derived from those of both inputs.
//!
//! Another header of that record holds its tally, because release 0.2.0 refuses a longer value.
//!
//! A header of a commit's last record holds the latest leader epoch that the task has seen in each input, or -1. It shows
//! whether an input has lost records that the task has read. With `exactly_once`, another header of that record holds the task's
//! epoch. It tells the next task, before that restores, who may have a transaction open. In a cluster without topic ids, a third
//! one holds the [landmarks](super::landmarks).
//!
//! A commit is appended only at the offset up to which its task knows the changelog. Of two tasks that both believe they
//! own a partition, the slower one is refused and must restore. The one with the lower epoch then finds itself fenced.

use bytes::Bytes;
use deployment::records::names_topic;
use model::record_batch::{BatchBuilder, BatchOptions, Record};
use model::{LeaderEpoch, Timestamp, TopicId};
use streams::changelog::{ChangelogError, ChangelogKey, Progress};
use streams::{ChangelogRecord, Commit, TaskEpoch, TaskOptions};

use super::landmarks::{Landmark, Landmarks};

const INPUT_TOPIC_ID: &str = "input.topic.id";
const TALLY: &str = "tally";
const INPUT_EPOCHS: &str = "input.leader.epochs";
const LANDMARKS: [&str; 2] = ["input.landmark", "right.landmark"];
const TRANSACTIONAL_EPOCH: &str = "transactional.task.epoch";
/// Estimates for the size of a batch, so that it is not moved while it grows.
const RECORD_OVERHEAD_BYTES: usize = 12;
const HEADERS_BYTES: usize = 256;

/// The latest leader epoch seen in the input, and in the right side of a join.
pub(super) type Epochs = [Option<LeaderEpoch>; 2];

/// The ids of a task's topics. A topic recreated with the same name has a different id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Ids {
    pub(super) changelog: TopicId,
    pub(super) input: TopicId,
}

/// One id for the inputs of a task. It is the topic's own if there is only one.
pub(crate) fn input_id(left: TopicId, right: Option<TopicId>) -> TopicId {
    let number = |id: TopicId| u128::from_be_bytes(*id.as_bytes());
    // The rotation tells the sides apart, also in a join of a topic with itself.
    TopicId::from_bytes((number(left) ^ right.map_or(0, number).rotate_left(1)).to_be_bytes())
}

/// Encodes a commit.
pub(super) fn batch(
    input: TopicId,
    epochs: Epochs,
    landmarks: Landmarks,
    transactional_epoch: Option<TaskEpoch>,
    now: Timestamp,
    commit: &Commit,
) -> Result<Bytes, model::record_batch::BatchError> {
    let progress = ChangelogKey::Progress.encode();
    let id = input.to_string();
    let mut builder = BatchBuilder::new(BatchOptions::default());
    let record_bytes =
        |(key, value): (&[u8], Option<&[u8]>)| RECORD_OVERHEAD_BYTES + key.len() + value.map_or(0, <[u8]>::len);
    builder.reserve(HEADERS_BYTES + commit.changelog().map(record_bytes).sum::<usize>());
    let epochs = epochs
        .map(|epoch| epoch.map_or(-1, LeaderEpoch::get).to_string())
        .join(",");
    let own_epoch = transactional_epoch.map(|epoch| epoch.get().to_string());
    let mut last_headers = vec![(INPUT_EPOCHS, Some(epochs.as_bytes()))];
    last_headers.extend(
        own_epoch
            .as_ref()
            .map(|epoch| (TRANSACTIONAL_EPOCH, Some(epoch.as_bytes()))),
    );

    let landmarks = landmarks.map(|landmark| landmark.as_ref().map(Landmark::to_string));
    for (name, landmark) in LANDMARKS.into_iter().zip(&landmarks) {
        if let Some(landmark) = landmark {
            last_headers.push((name, Some(landmark.as_bytes())));
        }
    }

    for (index, (key, value)) in commit.changelog().enumerate() {
        let count = if index + 1 == commit.record_count() {
            last_headers.len()
        } else {
            0
        };
        let epochs = &last_headers[..count];
        if key == progress {
            let mut value = value.map(Bytes::copy_from_slice);
            let tally = value.as_mut().and_then(Progress::split_off_tally);
            let mut headers = vec![(INPUT_TOPIC_ID, Some(id.as_bytes()))];
            headers.extend(
                tally
                    .as_deref()
                    .map(|tally| (TALLY, Some(tally)))
                    .into_iter()
                    .chain(epochs.iter().copied()),
            );
            builder.append(now, Some(key), value.as_deref(), &headers)?;
        } else {
            builder.append(now, Some(key), value, epochs)?;
        }
    }
    builder.build()
}

/// Decodes a changelog record and the input topic id in its header.
pub(super) fn read(record: Record) -> Result<(ChangelogRecord, Option<Bytes>), ChangelogError> {
    let header = |name: &str| {
        record
            .headers
            .iter()
            .find(|it| it.key == name.as_bytes())?
            .value
            .clone()
    };
    let key = record.key.ok_or(ChangelogError::NoKey)?;
    let value = match (record.value, header(TALLY)) {
        (Some(value), Some(tally)) => Some([value, tally].concat().into()),
        (value, _) => value,
    };
    Ok((ChangelogRecord { key, value }, header(INPUT_TOPIC_ID)))
}

/// Decodes the epochs in the last record of a commit. Releases before 0.3.0 wrote none.
pub(super) fn epochs(last: &Record) -> Option<Epochs> {
    let (left, right) = header_text(last, INPUT_EPOCHS)?.split_once(',')?;
    Some([left, right].map(|epoch| LeaderEpoch::from_wire(epoch.parse().ok()?)))
}

pub(super) fn landmarks(last: &Record) -> Landmarks {
    LANDMARKS.map(|name| Landmark::parse(header_text(last, name)?))
}

/// The epoch of the task that wrote a commit, if it had `exactly_once`.
pub(super) fn transactional_epoch(last: &Record) -> Option<TaskEpoch> {
    header_text(last, TRANSACTIONAL_EPOCH)?.parse().ok().map(TaskEpoch::new)
}

fn header_text<'a>(record: &'a Record, name: &str) -> Option<&'a str> {
    let header = record.headers.iter().find(|header| header.key == name.as_bytes())?;
    std::str::from_utf8(header.value.as_deref()?).ok()
}

/// Whether the topic id in a progress record matches `input`. A record from before the cluster had topic ids matches any, and its
/// landmarks decide.
pub(super) fn is_of(named: &[u8], input: TopicId) -> bool {
    std::str::from_utf8(named).is_ok_and(|named| names_topic(named, input))
}

/// `None` unless `record` is a valid progress record.
pub(crate) fn progress_of(record: &Record) -> Option<Progress> {
    read_progress(record).map(|(progress, _)| progress)
}

/// Also returns the topic id that the record names.
fn read_progress(record: &Record) -> Option<(Progress, Option<Bytes>)> {
    if record.key != Some(ChangelogKey::Progress.encode()) {
        return None;
    }
    let (record, named) = read(record.clone()).ok()?;
    Some((Progress::decode(record.value?).ok()?, named))
}

/// Whether a task with these options and this input can take over kept state. `None` unless `record` is a progress record.
pub(crate) fn check_kept(record: &Record, options: &TaskOptions, input: TopicId) -> Option<Result<(), &'static str>> {
    let (progress, named) = read_progress(record)?;
    Some(if progress.adopted_by(options).is_none() {
        Err("the kept state is for another kind of processor, or for other window, join, table or emit settings")
    } else if named.is_some_and(|named| !is_of(&named, input)) {
        Err("the kept state is for another input, or the input was deleted and recreated")
    } else {
        Ok(())
    })
}
