//! Performs an atomic write as one Kafka transaction, and says truthfully how it has ended.
//!
//! The commit is requested only after every step has succeeded. Any earlier error therefore means that nothing takes effect,
//! even if the abort fails too.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use client::group_member::{Commit, MemberGeneration};
use client::{CallContext, TransactionError, TransactionalProducer};
use futures_util::future::join_all;
use model::causes::describe;
use model::{ErrorCode, GroupId, Offset, TopicName, TopicPartition};
use tokio::time::timeout;

use super::{AtomicWritten, TopicWritten};
use crate::consumers::{CommitTurn, PendingWrite};
use crate::gateway::Shared;
use crate::idempotency::{Answer, TransactionalKey};
use crate::problem::{Code, Problem, RecordProblem};
use crate::producer_pool::WRITES_WAIT_MAX;
use crate::routes::consumers::shown;
use crate::routes::produce::records::ProducedRecord;
use crate::streaming_produce::{self, Drafted, Settled};

/// A coordinator takes the offsets of a transaction that names no member from any group. It takes those of a member without a
/// generation only while the group is empty.
const NO_MEMBER: &str = "http-without-consumer";

/// A request that has passed all checks.
pub(crate) struct Write {
    pub(crate) caller: CallContext,
    pub(crate) records: Vec<(TopicName, Vec<Drafted>)>,
    pub(crate) offsets: Option<GroupOffsets>,
    pub(crate) consumer: Option<PendingWrite>,
    /// A response that replaces the list of offsets. Its reader has none to wait for, so it is sent when the records can be read.
    pub(crate) summary: Option<Answer>,
}

pub(crate) struct GroupOffsets {
    pub(super) group: GroupId,
    pub(super) offsets: BTreeMap<TopicPartition, Offset>,
    /// The first records that the results come from.
    pub(super) starts: Vec<(TopicPartition, Offset)>,
}

/// What the steps of one transaction share.
struct Steps<'a> {
    producer: &'a TransactionalProducer,
    caller: &'a CallContext,
    offsets: Option<&'a GroupOffsets>,
    turn: Option<&'a CommitTurn<'a>>,
}

/// Performs the write, unless a request with the same key has.
pub(crate) async fn perform(
    gateway: &Shared,
    write: Result<Write, Problem>,
    key: Option<TransactionalKey>,
) -> Result<Response, Problem> {
    let Some(mut key) = key else {
        return Ok(run(gateway, write?, None).await?.into_response());
    };
    if let Some(response) = key.first_response().await? {
        return Ok(response);
    }
    let ended = run(gateway, write?, Some(&mut key)).await;
    match ended {
        Ok(answer) => Ok(answer.into_response()),
        // The cause may be a concurrent request with this key, and an unknown outcome may be known by now.
        Err(problem) => key.first_response().await?.ok_or(problem),
    }
}

async fn run(gateway: &Shared, write: Write, mut key: Option<&mut TransactionalKey>) -> Result<Answer, Problem> {
    let Write {
        caller,
        records,
        offsets,
        consumer,
        summary,
    } = write;
    let turn = match (&consumer, &offsets) {
        (Some(consumer), Some(offsets)) => Some(consumer.take_turn(&offsets.starts, &offsets.offsets).await?),
        _ => None,
    };
    let pool = &gateway.transactional_producers;
    let producer = pool.take(&subject(&records, offsets.as_ref())).await?;
    let steps = Steps {
        producer: producer.get(),
        caller: &caller,
        offsets: offsets.as_ref(),
        turn: turn.as_ref(),
    };
    let awaited_id = summary.is_some().then(|| producer.number());
    let written = tokio::select! {
        written = timeout(WRITES_WAIT_MAX, steps.write(records, summary, key.as_deref_mut())) => written,
        never = pool.keep_shedding(producer.get()) => match never {},
    };
    let problem = match written.unwrap_or_else(|_| Err(aborted("its writes were not acknowledged in time"))) {
        Err(problem) => {
            producer.abort().await;
            problem
        }
        Ok(answer) => match producer.commit().await {
            Ok(()) | Err(TransactionError::AlreadyCommitted) => {
                turn.iter().for_each(CommitTurn::note_committed);
                key.iter().for_each(|key| key.note_committed());
                if let Some(number) = awaited_id {
                    pool.await_markers(number).await;
                }
                return Ok(answer);
            }
            Err(TransactionError::OutcomeUnknown(cause)) => {
                turn.iter().for_each(CommitTurn::note_unknown_outcome);
                return Err(outcome_unknown(&describe(&cause), key.is_some()));
            }
            Err(TransactionError::Aborted(cause) | TransactionError::Fenced(cause)) => aborted(&describe(&cause)),
        },
    };
    if let Some(key) = key {
        key.release().await;
    }
    Err(problem)
}

/// Names what a write may have to wait for: its topics and its group.
fn subject(records: &[(TopicName, Vec<Drafted>)], offsets: Option<&GroupOffsets>) -> String {
    let mut names = Vec::from_iter(records.iter().map(|(topic, _)| topic.as_str()));
    names.sort_unstable();
    names.extend(offsets.map(|offsets| offsets.group.as_str()));
    names.join(" ")
}

impl Steps<'_> {
    /// Adds everything to the transaction, and returns the response for its commit.
    async fn write(
        &self,
        records: Vec<(TopicName, Vec<Drafted>)>,
        summary: Option<Answer>,
        mut key: Option<&mut TransactionalKey>,
    ) -> Result<Answer, Problem> {
        let as_node = self.producer.producer();
        if let Some(key) = &mut key {
            key.claim(as_node).await?;
        }
        let as_caller = as_node.for_caller(self.caller);
        let (topics, drafts): (Vec<TopicName>, Vec<Vec<Drafted>>) = records.into_iter().unzip();
        let mut sends = Vec::new();
        for (topic, drafts) in topics.iter().zip(drafts) {
            sends.push(streaming_produce::send(&as_caller, topic, drafts));
        }
        let (sent, offsets_sent) = tokio::join!(join_all(sends), self.send_offsets());
        let written = AtomicWritten {
            writes: judge(&topics, sent, offsets_sent.err())?,
            committed: self.offsets.map(|it| shown(it.offsets.clone())).unwrap_or_default(),
        };
        let answer = summary.unwrap_or_else(|| {
            Answer(
                StatusCode::OK,
                serde_json::to_vec(&written).expect("results are plain data"),
            )
        });
        if let Some(key) = key {
            key.store(as_node, &answer).await?;
        }
        Ok(answer)
    }

    async fn send_offsets(&self) -> Result<(), Problem> {
        let Some(GroupOffsets { group, offsets, .. }) = self.offsets else {
            return Ok(());
        };
        if let Some(turn) = self.turn {
            let sent = self
                .producer
                .send_offsets(self.caller, group, Some(&turn.member), &turn.commit);
            return sent.await.map_err(|error| Problem::from(turn.refusal(error)));
        }
        let member = MemberGeneration {
            member_id: NO_MEMBER.to_owned(),
            generation: -1,
            instance_id: None,
        };
        let commit = Commit {
            offsets: offsets.clone(),
            ..Commit::default()
        };
        match self
            .producer
            .send_offsets(self.caller, group, Some(&member), &commit)
            .await
        {
            Err(error) if error.ends_generation() => {
                let detail = format!("group {group} has members, so only they can commit; name one as `consumer`");
                Err(Problem::conflict("non_empty_group", detail))
            }
            sent => sent.map_err(Problem::from),
        }
    }
}

/// Returns where the records are, or the error that has failed the transaction.
fn judge(
    topics: &[TopicName],
    sent: Vec<Result<Vec<Settled>, Problem>>,
    of_offsets: Option<Problem>,
) -> Result<Vec<TopicWritten>, Problem> {
    let (mut written, mut problems) = (Vec::new(), Vec::new());
    for (topic, outcomes) in topics.iter().zip(sent) {
        match outcomes {
            Ok(outcomes) => {
                problems.extend(record_failure(topic, &outcomes));
                written.push(TopicWritten {
                    topic: topic.to_string(),
                    offsets: outcomes.into_iter().map(ProducedRecord::from).collect(),
                });
            }
            Err(problem) => problems.push(problem.in_topic(topic)),
        }
    }
    problems.extend(of_offsets);
    match problems.into_iter().min_by_key(|it| is_consequence(it.code())) {
        None => Ok(written),
        Some(problem) if is_consequence(problem.code()) => Err(aborted(problem.detail())),
        Some(problem) if problem.status() == StatusCode::SERVICE_UNAVAILABLE => Err(problem.retryable()),
        Some(problem) => Err(problem),
    }
}

/// The error for a topic with failed records. It leaves out those that have only failed with another.
pub(super) fn record_failure<T>(topic: &TopicName, outcomes: &[Result<T, RecordProblem>]) -> Option<Problem> {
    let errors = outcomes.iter().enumerate().filter_map(|(index, outcome)| {
        // Even a record that has reached the log is aborted.
        let error = RecordProblem {
            outcome_open: false,
            ..outcome.as_ref().err()?.clone()
        };
        Some((index, error))
    });
    let (consequences, causes): (Vec<_>, Vec<_>) = errors.partition(|(_, error)| is_consequence(error.code));
    let errors = if causes.is_empty() { consequences } else { causes };
    (!errors.is_empty()).then(|| Problem::none_written(errors).in_topic(topic))
}

/// Whether an error says only that the transaction has failed, has timed out or was aborted by an operator.
fn is_consequence(code: Code) -> bool {
    matches!(
        code,
        Code::Kafka(
            ErrorCode::TransactionAbortable
                | ErrorCode::InvalidTxnState
                | ErrorCode::InvalidProducerEpoch
                | ErrorCode::InvalidProducerIdMapping
                | ErrorCode::ProducerFenced
        )
    )
}

fn aborted(cause: &str) -> Problem {
    let detail = format!("the transaction is aborted, and nothing was written: {cause}");
    Problem::unavailable("transaction_aborted", detail)
}

/// The status is not 503, which clients and proxies repeat by themselves.
pub(super) fn outcome_unknown(cause: &str, has_key: bool) -> Problem {
    let advice = if has_key {
        "repeat the request with the same Idempotency-Key"
    } else {
        "check the topics before you repeat the request, and send an Idempotency-Key to make retries safe"
    };
    let detail = format!("either all or nothing was written: {cause}; {advice}");
    let problem = Problem::new(StatusCode::GATEWAY_TIMEOUT, "outcome_unknown", detail);
    if has_key { problem.retryable() } else { problem }
}

#[cfg(test)]
mod tests {
    use client::{Acknowledged, RecordError};
    use model::{PartitionIndex, Timestamp};
    use serde_json::{Value, json};

    use super::*;
    use model::ErrorCode::{InvalidRecord, ProducerFenced, RequestTimedOut, TransactionAbortable};

    fn outcome(code: &ErrorCode) -> Settled {
        if *code == ErrorCode::None {
            return Ok(Acknowledged {
                partition: PartitionIndex::new(0),
                offset: Offset::ZERO,
                timestamp: Timestamp::from_millis(0),
            });
        }
        Err(RecordProblem::from(RecordError {
            code: *code,
            message: None,
            partition: None,
            outcome_open: true,
        }))
    }

    /// Takes the results of the records for the topics `a` and `b`.
    fn refusal(codes: [&[ErrorCode]; 2], of_offsets: Option<Problem>) -> Value {
        let topics = ["a", "b"].map(|name| TopicName::new(name).unwrap());
        let sent = codes.iter().map(|it| Ok(it.iter().map(outcome).collect())).collect();
        serde_json::from_str(&judge(&topics, sent, of_offsets).err().unwrap().text()).unwrap()
    }

    #[test]
    fn a_refusal_names_the_record_that_has_caused_it() {
        let problem = refusal(
            [
                &[TransactionAbortable],
                &[ErrorCode::None, TransactionAbortable, InvalidRecord],
            ],
            None,
        );
        assert_eq!(
            (&problem["code"], &problem["topic"]),
            (&json!("invalid_record"), &json!("b"))
        );
        assert_eq!(problem["detail"], "topic b, record 2: INVALID_RECORD");
        assert_eq!(problem["errors"].as_array().unwrap().len(), 1);
    }

    #[test]
    fn refused_offsets_are_the_cause_of_the_records_that_fail_with_them() {
        let of_offsets = Problem::conflict("non_empty_group", "");
        assert_eq!(
            refusal([&[TransactionAbortable], &[]], Some(of_offsets))["code"],
            "non_empty_group"
        );
    }

    #[test]
    fn a_record_without_an_answer_is_known_not_to_be_written() {
        assert_eq!(
            refusal([&[RequestTimedOut], &[]], None)["errors"][0]["outcome_open"],
            false
        );
    }

    #[test]
    fn a_write_whose_producer_was_fenced_can_be_repeated() {
        let problem = refusal([&[ErrorCode::None], &[ProducerFenced]], None);
        assert_eq!(
            (&problem["code"], &problem["retryable"]),
            (&json!("transaction_aborted"), &json!(true))
        );
    }

    #[test]
    fn an_unknown_outcome_is_retryable_only_with_a_key() {
        let is_retryable = |has_key| outcome_unknown("", has_key).text().contains(r#""retryable":true"#);
        assert_eq!([true, false].map(is_retryable), [true, false]);
    }
}
