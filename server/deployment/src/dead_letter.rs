//! The headers of dead letters, and the records by which they are redriven. See docs/processing/processors.md.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::record_batch::{Headers, Record};
use model::{TopicId, TopicName};
use serde::{Deserialize, Serialize};

use crate::operation::{JoinSpec, TimeSource, WindowSpec};
use crate::pipeline::DeployedPipeline;
use crate::placement::Placement;
use crate::records::Deployment;
use crate::running::Deployed;
use crate::stage::{Stage, StateAction};

pub const PREFIX: &[u8] = b"dead-letter.";
/// The first header after those of the original.
pub const TOPIC: &str = "dead-letter.topic";
pub const PARTITION: &str = "dead-letter.partition";
pub const OFFSET: &str = "dead-letter.offset";
pub const WINDOW_START: &str = "dead-letter.window.start";
pub const WINDOW_END: &str = "dead-letter.window.end";
pub const OUTPUT: &str = "dead-letter.output";
pub const MODULE: &str = "dead-letter.module";
pub const PROCESSOR: &str = "dead-letter.processor";
pub const VERSION: &str = "dead-letter.version";
pub const REASON: &str = "dead-letter.reason";
/// Holds the original timestamp if the dead-letter topic rejected the record.
pub const TIMESTAMP: &str = "dead-letter.timestamp";
/// Names the parts of the original that were omitted because the dead-letter topic rejected them.
pub const OMITTED: &str = "dead-letter.omitted";
pub const LATE_PREFIX: &[u8] = b"late.";
/// On a record in the late topic, after its own headers: its origin, and why it was late.
pub const LATE_TOPIC: &str = "late.topic";
pub const LATE_PARTITION: &str = "late.partition";
pub const LATE_OFFSET: &str = "late.offset";
pub const LATE_PROCESSOR: &str = "late.processor";
pub const LATE_REASON: &str = "late.reason";
/// On a rekey's copy of a record from a fast clock: `TIMESTAMP,ARRIVAL`, the copy's timestamp and the arrival of the original.
pub const REKEY_ARRIVAL: &str = "rekey.arrival";
/// On a redriven copy: its [`RedriveTarget`].
pub const REDRIVE_TARGET: &str = "redrive.target";
/// On a redriven copy: the offset of the rejected record, in the same partition.
pub const REDRIVE_OFFSET: &str = "redrive.offset";

/// Offsets by partition.
pub type Offsets = BTreeMap<i32, i64>;

/// How far a processor's dead letters have been redriven.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct RedriveProgress {
    /// The id of the dead-letter topic. The offsets mean nothing in a recreated topic.
    pub topic_id: String,
    /// The first dead letters that have not been handled.
    pub next: Offsets,
    pub unconfirmed: Option<UnconfirmedRedrive>,
}

/// A redrive that has begun. Any part of its copies may be in the input topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnconfirmedRedrive {
    /// It covers the dead letters below these offsets.
    pub until: Offsets,
    /// The end offsets of the input before each attempt.
    pub attempts: Vec<Offsets>,
}

/// The state that a redriven copy is meant for. Any other processor has read the original, and so has a processor that
/// was created again under the same name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RedriveTarget {
    pub input: TopicId,
    pub changelog: TopicId,
}

impl RedriveTarget {
    #[must_use]
    pub fn encode(self) -> String {
        format!("{}:{}", self.input, self.changelog)
    }

    #[must_use]
    pub fn of(record: &Record) -> Option<Self> {
        let header = record.headers.iter().rfind(|header| header.key == REDRIVE_TARGET)?;
        Self::decode(header.value.as_ref()?)
    }

    fn decode(value: &[u8]) -> Option<Self> {
        let (input, changelog) = std::str::from_utf8(value).ok()?.split_once(':')?;
        Some(RedriveTarget {
            input: input.parse().ok()?,
            changelog: changelog.parse().ok()?,
        })
    }
}

/// The redriven copies that a reader of one topic skips. It has read their originals, and a key may have had a newer value since.
///
/// A copy that a client has passed on to another topic is an ordinary record there.
#[derive(Clone, Default)]
pub struct SkippedCopies {
    topic_id: TopicId,
    /// Asked at each copy with another id, because a reader can start before the restore of its topic has set the earlier ids.
    source_of_ids: Option<(Arc<dyn Placement>, TopicName)>,
    own: Option<RedriveTarget>,
}

impl SkippedCopies {
    /// All copies in the topic.
    #[must_use]
    pub fn all(placement: &Arc<dyn Placement>, topic: &TopicName, topic_id: TopicId) -> Self {
        SkippedCopies {
            topic_id,
            source_of_ids: Some((placement.clone(), topic.clone())),
            own: None,
        }
    }

    /// Keeps the copies that are meant for the processor or the sink with this changelog.
    #[must_use]
    pub fn except_for(self, changelog: TopicId) -> Self {
        let own = Some(RedriveTarget {
            input: self.topic_id,
            changelog,
        });
        SkippedCopies { own, ..self }
    }

    #[inline]
    #[must_use]
    pub fn contains(&self, record: &Record) -> bool {
        !record.headers.is_empty() && RedriveTarget::of(record).is_some_and(|target| self.contains_target(target))
    }

    /// Like [`SkippedCopies::contains`], for the headers of a borrowed record.
    #[inline]
    #[must_use]
    pub fn contains_headers(&self, headers: Headers<'_>) -> bool {
        let header = headers.filter(|header| header.key == REDRIVE_TARGET.as_bytes()).last();
        let target = header.and_then(|header| RedriveTarget::decode(header.value?));
        target.is_some_and(|target| self.contains_target(target))
    }

    fn contains_target(&self, target: RedriveTarget) -> bool {
        let is_of_topic = target.input == self.topic_id || self.is_earlier_id(target.input);
        is_of_topic && Some(target) != self.own
    }

    fn is_earlier_id(&self, id: TopicId) -> bool {
        let source = self.source_of_ids.as_ref();
        source.is_some_and(|(placement, topic)| placement.layout().restored_ids(topic.as_str()).contains(&id))
    }
}

/// Stream time has moved on since the originals came. Even the rejected records have advanced it.
const LATE_COPIES: &str = "The dead letters keep their event times, so they can be late";

impl Deployed {
    /// Says so if this processor can drop redriven copies as late.
    #[must_use]
    pub fn redrive_warning(&self) -> Option<String> {
        let name = &self.name;
        self.deployment
            .drops_late_records()
            .then(|| format!("{LATE_COPIES}, and processor {name} then drops them. A replay gives complete results."))
    }
}

impl DeployedPipeline {
    /// Names the first step that can drop redriven copies as late.
    #[must_use]
    pub fn redrive_warning(&self) -> Option<String> {
        let deployments = self.stages.iter().map(|stage| &stage.deployment);
        let step = deployments
            .filter(|deployment| deployment.drops_late_records())
            .find_map(|deployment| deployment.stage.as_ref()?.state.as_ref())?;
        Some(format!(
            "{LATE_COPIES} for step {} ({}), which then drops them. `millstream pipeline replay {}` gives complete results.",
            step.index + 1,
            step.kind(),
            self.name
        ))
    }
}

impl Deployment {
    /// Whether it drops a record whose event time is too far behind stream time, as that of a redriven copy often is.
    fn drops_late_records(&self) -> bool {
        let operation = &self.operation;
        let state = self.stage.as_ref().and_then(|stage| stage.state.as_ref());
        let keeps_time =
            state.is_some_and(|state| matches!(state.action, StateAction::Dedupe { .. } | StateAction::Sort { .. }));
        let has_windows = !matches!(operation.window, None | Some(WindowSpec::Global {}));
        let has_history = operation.table.as_ref().is_some_and(|table| table.history_ms.is_some());
        let joins_by_time = matches!(
            operation.join,
            Some(
                JoinSpec::StreamStream { .. }
                    | JoinSpec::StreamTable {
                        history_ms: Some(_),
                        ..
                    }
            )
        );

        operation.time != TimeSource::Processing && (keeps_time || has_windows || has_history || joins_by_time)
    }

    /// Whether each record of its input replaces the row of its key, even if the topic is not compacted.
    #[must_use]
    pub fn reads_rows(&self) -> bool {
        let operation = &self.operation;
        self.stage.as_ref().is_some_and(Stage::writes_rows)
            || operation.table.as_ref().is_some_and(|table| table.history_ms.is_none())
            || matches!(operation.join, Some(JoinSpec::TableTable { .. }))
    }
}
