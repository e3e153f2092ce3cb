//! Executes a commit: writes results and dead letters, and then the changelog batch once they are all acknowledged.
//!
//! A result that the output topic rejects permanently (too large or invalid) becomes a dead letter, so that it cannot
//! block its partition. A permanently rejected dead letter is retried without its content, and finally dropped and
//! logged. All other errors are treated as transient: the task is restored and repeats the step.

use client::conditional::{Append, ConditionalBatch};
use client::{Outcome, ProduceRecord, RecordError};
use model::{ErrorCode, Offset, PartitionIndex, TopicName};
use plugin::logs::Level;
use streams::{ChangelogRecord, Commit, DeadLetterSource, Refusal, Refused, ResultRow};

use super::changelog;
use super::dead_letters::{self, own_headers};
use super::run::{Halt, Job};
use crate::errors::describe;

/// The maximum number of dropped rows logged individually per commit.
const REFUSALS_LOGGED_MAX: usize = 10;
/// The maximum attempts to write a dead letter. It is reduced after each rejection.
const LETTER_ATTEMPTS_MAX: usize = 3;

/// The result of a commit.
pub(super) struct Committed {
    /// The changelog's end offset.
    pub(super) end: Offset,
    /// The number of results that the output topic rejected.
    pub(super) refused: u64,
}

impl Job {
    pub(super) async fn carry_out(&mut self, commit: Commit) -> Result<Committed, Halt> {
        let Commit {
            results,
            dead_letters,
            refusals,
            changelog,
            ..
        } = commit;
        let sender = self.sender();
        let mut letters: Vec<ProduceRecord> = dead_letters.iter().map(|letter| sender.letter(letter)).collect();
        for letter in &dead_letters {
            let fields = match letter.source {
                DeadLetterSource::Row(offset) => vec![("offset".to_owned(), offset.to_string())],
                DeadLetterSource::Window(window) => {
                    self.place.results().reject(&letter.reason);
                    vec![("window".to_owned(), window.start.millis().to_string())]
                }
            };
            self.log(Level::Warn, format!("dead letter: {}", letter.reason), fields);
        }
        let before = letters.len();
        self.deliver(results, &mut letters).await?;
        let refused = letters.len() - before;
        self.deliver_letters(letters).await?;
        let end = self.append(&changelog).await?;
        self.log_refusals(&refusals);
        self.place.note_skipped(&refusals);
        Ok(Committed {
            end,
            refused: refused as u64,
        })
    }

    /// Appends to the changelog as one batch and returns its new end offset.
    pub(super) async fn append(&mut self, records: &[ChangelogRecord]) -> Result<Offset, Halt> {
        let parts = &self.parts;
        let now = parts.broker.clock().now();
        let batch = ConditionalBatch {
            partition: self.changelog.clone(),
            topic_id: self.ids.changelog,
            offset: self.changelog_end,
            batch: changelog::batch(self.ids.input, now, records).map_err(|error| Halt::Again(describe(&error)))?,
        };
        let reason = match parts.client.append_at(&parts.context, &batch).await {
            Ok(Append::Committed) => {
                let count = i64::try_from(records.len()).expect("a batch's records are bounded");
                self.changelog_end = batch.offset.plus(count);
                return Ok(self.changelog_end);
            }
            Ok(Append::Conflict) => format!("it no longer ends at offset {}", batch.offset),
            Err(error) => describe(&error),
        };
        Err(Halt::Again(format!("cannot append to {}: {reason}", self.changelog)))
    }

    /// Writes results to the output topic. Permanently rejected results become dead letters.
    async fn deliver(&self, results: Vec<ResultRow>, letters: &mut Vec<ProduceRecord>) -> Result<(), Halt> {
        if results.is_empty() {
            return Ok(());
        }
        let sender = self.sender();
        let output = &self.deployment.output;
        let partitions = self.partitions(output).await?;
        let fits = |result: &ResultRow| result.partition.is_none_or(|partition| partition.get() < partitions);
        let (results, astray): (Vec<_>, Vec<_>) = results.into_iter().partition(fits);
        for result in astray {
            let partition = result.partition.map_or(-1, PartitionIndex::get);
            let reason = format!("topic {output} has no partition {partition}");
            letters.push(self.refuse(&sender, &result, &reason));
        }
        let records = results.iter().map(record).collect();
        for (outcome, result) in self.send(output, records).await?.into_iter().zip(&results) {
            let Err(error) = outcome else {
                self.place.results().accept();
                continue;
            };
            if !is_caused_by_record(&error) {
                return Err(Halt::Again(format!("cannot write to {output}: {error}")));
            }
            letters.push(self.refuse(&sender, result, &format!("topic {output} rejected the record: {error}")));
        }
        Ok(())
    }

    fn refuse(&self, sender: &dead_letters::Sender, result: &ResultRow, reason: &str) -> ProduceRecord {
        self.log(Level::Warn, format!("dead letter: {reason}"), Vec::new());
        self.place.results().reject(reason);
        sender.refused_result(result, reason)
    }

    async fn deliver_letters(&self, mut letters: Vec<ProduceRecord>) -> Result<(), Halt> {
        let topic = self.name.dead_letter_topic();
        for _ in 0..LETTER_ATTEMPTS_MAX {
            if letters.is_empty() {
                return Ok(());
            }
            let partitions = self.partitions(&topic).await?;
            let partition = self.partition().get().checked_rem(partitions).unwrap_or(0);
            for letter in &mut letters {
                letter.partition = Some(PartitionIndex::new(partition));
            }
            let outcomes = self.send(&topic, letters.clone()).await?;
            let mut again = Vec::new();
            for (outcome, letter) in outcomes.into_iter().zip(letters) {
                match outcome {
                    Ok(_) => {}
                    Err(error) if is_caused_by_record(&error) => again.push(dead_letters::reduced(letter, error.code)),
                    Err(error) => return Err(Halt::Again(format!("cannot write to {topic}: {error}"))),
                }
            }
            letters = again;
        }
        for letter in letters {
            let fields = dead_letters::fields(&letter);
            self.log(
                Level::Error,
                format!("topic {topic} rejected a dead letter; the record is lost"),
                fields,
            );
        }
        Ok(())
    }

    async fn send(&self, topic: &TopicName, records: Vec<ProduceRecord>) -> Result<Vec<Outcome>, Halt> {
        let sent = self.parts.producer.send(topic, records).await;
        sent.map_err(|error| Halt::Again(format!("cannot write to {topic}: {}", describe(&error))))
    }

    async fn partitions(&self, topic: &TopicName) -> Result<i32, Halt> {
        let parts = &self.parts;
        let found = parts.client.topic(&parts.context, topic).await;
        let found = found.map_err(|error| Halt::Again(format!("cannot write to {topic}: {}", describe(&error))))?;
        Ok(i32::try_from(found.partitions.len()).unwrap_or(i32::MAX))
    }

    fn sender(&self) -> dead_letters::Sender {
        dead_letters::Sender {
            processor: self.name.clone(),
            version: self.deployment.version,
            module: self.deployment.module,
            input: self.deployment.input.clone(),
            output: self.deployment.output.clone(),
            partition: self.partition(),
        }
    }

    fn log_refusals(&self, refusals: &[Refusal]) {
        for refusal in refusals.iter().take(REFUSALS_LOGGED_MAX) {
            let message = match refusal.why {
                Refused::NullKey => "skipped a row without a key".to_owned(),
                Refused::Late { windows, of } => format!("late record: {windows} of its {of} windows already closed"),
            };
            let fields = vec![("offset".to_owned(), refusal.offset.to_string())];
            self.log(Level::Warn, message, fields);
        }
        if let Some(more) = refusals.len().checked_sub(REFUSALS_LOGGED_MAX).filter(|more| *more > 0) {
            self.log(
                Level::Warn,
                format!("{more} more rows were late or had no key"),
                Vec::new(),
            );
        }
    }
}

fn record(result: &ResultRow) -> ProduceRecord {
    ProduceRecord {
        partition: result.partition,
        timestamp: Some(result.timestamp),
        key: result.key.clone(),
        value: result.value.clone(),
        headers: own_headers(&result.headers),
    }
}

/// Whether the record itself caused the error, so that a retry would fail again.
fn is_caused_by_record(error: &RecordError) -> bool {
    let own = matches!(
        error.code,
        ErrorCode::MessageTooLarge
            | ErrorCode::RecordListTooLarge
            | ErrorCode::InvalidRecord
            | ErrorCode::InvalidTimestamp
    );
    own && !error.outcome_open
}
