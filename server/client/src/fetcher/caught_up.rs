//! Finds the consumers that have nothing left to read although their offset is below the end of the partition.
//!
//! ```text
//!   ... record │ marker │ aborted │ aborted │ marker │
//!              ▲ committed offset                    ▲ high watermark: 4 offsets on, but the lag is 0
//! ```
//! Such a partition ends with a marker. One small Fetch request to each leader checks that, and only those partitions are
//! read from the committed offset. The findings are kept, so an idle partition is not read again, and a long run of aborted
//! records is passed over several calls.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use model::record_batch::BatchHeader;
use model::{BrokerId, ErrorCode, LeaderEpoch, Offset, TopicId, TopicPartition};
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout_at};

use super::fetch::PartitionFetch;
use super::{FetchLimits, Isolation};
use crate::{Boxed, CallContext, Client, Error, Target};

/// The time for one call.
const WAIT_MAX: Duration = Duration::from_secs(2);
/// How many offsets one call looks at. Once there are more findings than this, they are dropped.
const FINDINGS_MAX: usize = 100_000;
const PARTITIONS_PER_FETCH_MAX: usize = 500;
/// Enough for a marker. A leader leaves out or cuts a larger batch, except for the first in its response.
const MARKER_BYTES_MAX: usize = 256;
/// The sizes of the first and the largest fetch from a committed offset. Most searches end in the first batches.
const SEARCH_BYTES_FIRST: usize = 4 * 1024;
const SEARCH_BYTES_MAX: usize = 1024 * 1024;

/// For each partition, offsets that are followed only by markers and aborted records.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct CaughtUp(BTreeMap<TopicPartition, Range<Offset>>);

impl CaughtUp {
    /// Whether a consumer at `committed` has a lag of 0 although it is below the end.
    #[must_use]
    pub fn contains(&self, partition: &TopicPartition, committed: Offset) -> bool {
        self.0
            .get(partition)
            .is_some_and(|offsets| offsets.contains(&committed))
    }
}

impl FromIterator<(TopicPartition, Range<Offset>)> for CaughtUp {
    fn from_iter<I: IntoIterator<Item = (TopicPartition, Range<Offset>)>>(ranges: I) -> Self {
        CaughtUp(ranges.into_iter().collect())
    }
}

/// What earlier calls have found, by partition and committed offset.
#[derive(Default)]
pub(crate) struct Findings(Mutex<BTreeMap<(TopicPartition, Offset), Finding>>);

#[derive(Clone, Copy)]
struct Finding {
    /// Another topic or leader may have other records at the same offsets.
    log: (TopicId, Option<LeaderEpoch>),
    /// There is no record to read between the committed offset and this one.
    next: Offset,
    /// The consumer is behind while the partition ends here or earlier.
    behind_until: Offset,
}

struct Question {
    partition: TopicPartition,
    unread: Range<Offset>,
    finding: Finding,
}

impl Question {
    fn is_caught_up(&self) -> bool {
        self.finding.next >= self.unread.end
    }

    fn is_open(&self) -> bool {
        !self.is_caught_up() && self.finding.behind_until < self.unread.end
    }
}

impl Client {
    /// Takes the ranges from committed offsets to the high watermarks of their partitions, and finds those without a record
    /// to read. An open transaction counts as unread, and so does what cannot be checked within two seconds.
    ///
    /// The result reveals no record, so it needs no right to read the topics.
    pub fn caught_up(&self, mut unread: Vec<(TopicPartition, Range<Offset>)>) -> Boxed<'_, CaughtUp> {
        Box::pin(async move {
            let deadline = Instant::now() + WAIT_MAX;
            unread.retain(|(_, offsets)| !offsets.is_empty());
            unread.sort_by_key(|(_, offsets)| offsets.end.since(offsets.start));
            unread.truncate(FINDINGS_MAX);
            let mut by_leader: BTreeMap<BrokerId, Vec<Question>> = BTreeMap::new();
            for (partition, offsets) in unread {
                if let Ok(Ok((leader, question))) = timeout_at(deadline, self.question(partition, offsets)).await {
                    by_leader.entry(leader).or_default().push(question);
                }
            }
            let mut asked = JoinSet::new();
            for (leader, mut questions) in by_leader {
                let client = self.clone();
                asked.spawn(async move {
                    // The next call goes on with what is left.
                    let _ = timeout_at(deadline, client.answer(leader, &mut questions)).await;
                    questions
                });
            }
            let answered = asked.join_all().await;
            self.findings().keep(answered.into_iter().flatten().collect())
        })
    }

    async fn question(&self, partition: TopicPartition, unread: Range<Offset>) -> Result<(BrokerId, Question), Error> {
        let context = CallContext::node();
        let leader = self.leader(&context, &partition).await?;
        let topic = self.topic(&context, &partition.topic).await?;
        let log = (
            topic.id,
            topic.partition(partition.partition).and_then(|it| it.leader_epoch),
        );
        let known = self.findings().get(&partition, unread.start);
        let finding = known.filter(|it| it.log == log).unwrap_or(Finding {
            log,
            next: unread.start,
            behind_until: Offset::ZERO,
        });
        Ok((
            leader,
            Question {
                partition,
                unread,
                finding,
            },
        ))
    }

    async fn answer(&self, leader: BrokerId, questions: &mut [Question]) {
        for questions in questions.chunks_mut(PARTITIONS_PER_FETCH_MAX) {
            let ends = self.ends_with_marker(leader, questions).await;
            for question in questions {
                let end = question.unread.end;
                match ends.get(&question.partition) {
                    Some(&(checked, has_marker)) if checked == end && question.is_open() => {
                        if !has_marker {
                            question.finding.behind_until = end;
                        } else if question.finding.next.plus(1) == end {
                            question.finding.next = end;
                        } else if let Err(error) = self.search(question).await {
                            tracing::debug!(%error, "cannot look for unread records");
                        }
                    }
                    _ => {}
                }
            }
        }
    }

    /// Returns the end of each partition with an open question, and whether a marker is before it.
    async fn ends_with_marker(
        &self,
        leader: BrokerId,
        questions: &[Question],
    ) -> BTreeMap<TopicPartition, (Offset, bool)> {
        let (mut ends, mut wanted, mut found) = (BTreeMap::new(), Vec::new(), BTreeMap::new());
        for question in questions {
            if question.is_open() && !ends.contains_key(&question.partition) {
                ends.insert(question.partition.clone(), question.unread.end);
                wanted.push(PartitionFetch {
                    partition: question.partition.clone(),
                    position: question.unread.end.plus(-1),
                    epoch: None,
                    bytes_max: MARKER_BYTES_MAX,
                });
            }
        }
        if wanted.is_empty() {
            return found;
        }
        let limits = FetchLimits {
            bytes_max: usize::MAX,
            isolation: Isolation::ReadUncommitted,
            ..FetchLimits::default()
        };
        let context = CallContext::node();
        let answers = match self.fetch_from(&context, Target::Broker(leader), wanted, limits).await {
            Ok(answers) => answers,
            Err(error) => {
                for partition in ends.into_keys() {
                    self.invalidate_route(&Target::LeaderOf(partition), &error);
                }
                return found;
            }
        };
        for (partition, answer) in answers {
            let Some(&end) = ends.get(&partition) else { continue };
            let has_marker = match answer {
                // A new leader has yet to learn what is committed.
                Ok(answer) if answer.high_watermark < end => continue,
                Ok(answer) => BatchHeader::parse(&answer.records).is_ok_and(|it| it.attributes.is_control()),
                Err(error) if error.code() == ErrorCode::OffsetOutOfRange => false,
                Err(error) => {
                    self.invalidate_route(&Target::LeaderOf(partition), &error);
                    continue;
                }
            };
            found.insert(partition, (end, has_marker));
        }
        found
    }

    /// Reads on until it finds a record, the end or an open transaction.
    async fn search(&self, question: &mut Question) -> Result<(), Error> {
        let context = CallContext::node();
        let limits = FetchLimits {
            records_max: 1,
            bytes_max: SEARCH_BYTES_MAX,
            isolation: Isolation::ReadCommitted,
            ..FetchLimits::default()
        };
        let mut bytes_max = SEARCH_BYTES_FIRST;
        while question.is_open() {
            let position = question.finding.next;
            let wanted = PartitionFetch {
                partition: question.partition.clone(),
                position,
                epoch: None,
                bytes_max,
            };
            let answer = self.fetch_one(&context, wanted, Duration::ZERO, &limits).await?;
            let decoded = answer.decode::<Vec<_>>(&question.partition, position, &limits)?;
            match decoded.records.first() {
                Some(record) => (question.finding.next, question.finding.behind_until) = (record.offset, Offset::MAX),
                None if decoded.next == position => break,
                None => question.finding.next = decoded.next,
            }
            bytes_max = (bytes_max * 2).min(SEARCH_BYTES_MAX);
            // An in-process request may never wait, and the deadline would then not be noticed.
            tokio::task::yield_now().await;
        }
        Ok(())
    }
}

impl Findings {
    fn get(&self, partition: &TopicPartition, committed: Offset) -> Option<Finding> {
        let findings = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        findings.get(&(partition.clone(), committed)).copied()
    }

    /// Keeps the findings, and returns their result.
    fn keep(&self, questions: Vec<Question>) -> CaughtUp {
        let mut findings = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if findings.len() > FINDINGS_MAX {
            findings.clear();
        }
        let mut caught_up: BTreeMap<TopicPartition, Range<Offset>> = BTreeMap::new();
        for question in questions {
            // The ranges of a partition come in the order of their length.
            if question.is_caught_up() {
                caught_up.insert(question.partition.clone(), question.unread.clone());
            }
            findings.insert((question.partition, question.unread.start), question.finding);
        }
        CaughtUp(caught_up)
    }
}
