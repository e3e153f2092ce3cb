//! Writes the results, dead letters and changelog batches of a task.
//!
//! A result that the output topic rejects permanently (too large or invalid) becomes a dead letter, so that it cannot
//! block its partition. A permanently rejected dead letter is retried without its content, and finally dropped and
//! logged. A changelog that is too small for a commit stops the task. The task waits for a missing topic. After any
//! other error, it is restored and repeats the step.

use std::time::Duration;

use bytes::Bytes;
use client::{Filled, Outcome, ProduceRecord, Producer, RecordError, RecordSlot};
use deployment::Deployment;
use deployment::running::TaskPhase;
use deployment::table::PIPELINE_HEADER;
use model::causes::describe;
use model::{ErrorCode, Offset, PartitionIndex, Timestamp, TopicName};
use plugin::logs::Level;
use plugin::schemas::SCHEMA_HEADER;
use plugin::{Header, Window};
use security::quotas::QuotaKind;
use streams::emit::window_headers;
use streams::task::STAGE_HEADER;
use streams::{Commit, DeadLetter, DeadLetterSource, Delivery, Emit, Refusal, Refused, ResultRow};
use tracing::warn;

use super::changelog;
use super::dead_letters::{self, own_headers};
use super::halt::Halt;
use super::refused_rows;
use super::restore::COMMIT_BYTES_MIN;
use super::run::Job;
use super::task_log::CommitError;

/// The maximum number of dropped rows logged individually per step.
const REFUSALS_LOGGED_MAX: usize = 10;
/// The maximum attempts to write a dead letter. It is reduced after each rejection.
const LETTER_ATTEMPTS_MAX: usize = 3;
/// A larger commit is encoded on the blocking pool, so that it does not delay clients.
const INLINE_RECORDS_MAX: usize = 10_000;
const MISSING_TOPIC_PAUSE: Duration = Duration::from_millis(500);

/// The results for one output, after the plugins of its topic.
struct Outgoing<'a> {
    topic: &'a TopicName,
    results: Vec<ResultRow>,
    /// For the results that the plugins have refused.
    letters: Vec<ProduceRecord>,
}

impl Job {
    /// Waits until all records are acknowledged. Returns the output of each result that could not be written.
    pub(super) async fn deliver(&mut self, delivery: Delivery, emit: Option<Emit>) -> Result<Vec<u32>, Halt> {
        if delivery.has_records() {
            self.task_log.begin_transaction();
        }
        let Delivery {
            results,
            mut dead_letters,
            late,
            refusals,
            mut progress,
        } = delivery;
        if let Some(budget) = self.budget(QuotaKind::ProducedBytes) {
            budget.charge(
                results
                    .iter()
                    .flat_map(|it| it.key.iter().chain(&it.value))
                    .map(|it| it.len())
                    .sum(),
            );
        }
        self.stage.sample(&results);
        let late = self.late_records(late, &mut dead_letters).await?;
        self.restore_stored(&mut dead_letters).await?;
        let sender = self.sender();
        let mut letters: Vec<ProduceRecord> = dead_letters.iter().map(|letter| sender.letter(letter)).collect();
        for letter in &dead_letters {
            let fields = match letter.source {
                DeadLetterSource::Row(offset) => vec![("offset".to_owned(), offset.to_string())],
                DeadLetterSource::Result(offset) => {
                    self.entry.results().reject(&letter.reason);
                    Vec::from_iter(offset.map(|offset| ("offset".to_owned(), offset.to_string())))
                }
                DeadLetterSource::Window(window) => {
                    self.entry.results().reject(&letter.reason);
                    vec![("window".to_owned(), window.start.millis().to_string())]
                }
            };
            self.log(Level::Warn, format!("dead letter: {}", letter.reason), fields);
        }
        let before = letters.len();
        let (results, misfits) = self.encode(results).await?;
        for (result, mut reason) in misfits {
            plugin::error::shorten(&mut reason);
            let record = ResultEncoder::new(&self.deployment, emit).record(&result);
            letters.push(self.refuse(&result, record, &self.deployment.output, &reason));
        }
        // All plugins run before the first write. Otherwise each retry for one that cannot run would repeat the other outputs.
        let mut outputs = Vec::new();
        for (topic, results) in self.by_output(results) {
            outputs.push(self.outgoing(topic, results, emit).await?);
        }
        let mut refused = Vec::new();
        for (index, output) in (0..).zip(outputs) {
            letters.extend(output.letters);
            self.deliver_results(output.topic, output.results, emit, &mut progress, &mut letters)
                .await?;
            refused.resize(letters.len() - before, index);
        }
        if let Some(header) = progress {
            self.deliver_progress(&header).await?;
        }
        self.deliver_letters(&self.name.dead_letter_topic(), letters).await?;
        if let Some(topic) = &self.deployment.late_topic {
            self.deliver_letters(topic, late).await?;
        }
        self.outputs.refused += refused.len() as u64;
        self.log_refusals(&refusals);
        self.entry.note_skipped(&refusals);
        Ok(refused)
    }

    /// Appends to the changelog as one batch, and commits the open transaction. Returns the changelog's new end offset.
    pub(super) async fn append(&mut self, commit: Commit) -> Result<Offset, Halt> {
        Box::pin(self.renew_landmarks()).await?;
        let landmarks = self.inputs.landmarks;

        let count = i64::try_from(commit.record_count()).expect("a batch's records are bounded");
        let input = self.ids.input;
        let epochs = self.inputs.epochs;
        let now = client::clock::now();
        let is_large = commit.record_count() > INLINE_RECORDS_MAX;
        let transactional_epoch = self.deployment.is_exactly_once().then(|| self.epoch());
        let encode = move || changelog::batch(input, epochs, landmarks, transactional_epoch, now, &commit);
        let encoded = if is_large {
            self.on_pool(encode).await?
        } else {
            encode()
        };
        let batch = encoded.map_err(|error| Halt::Again(describe(&error)))?;
        let size_bytes = batch.len();

        match self.task_log.commit(batch, count).await {
            Ok(()) => Ok(self.task_log.end),
            // A retry would write the same results again, and fail again.
            Err(CommitError::Append(partition, error))
                if is_too_large(error.code()) && self.commit_bytes_max() < COMMIT_BYTES_MIN =>
            {
                Err(Halt::Stop(format!(
                    "{partition} does not accept a commit of {size_bytes} bytes: set its max.message.bytes and segment.bytes to at least \
                     1048576, then resume the processor"
                )))
            }
            Err(error) => Err(Halt::Again(describe(&error))),
        }
    }

    /// The producer for results, dead letters and late records. The task handles those that their topic rejects.
    fn output_producer(&self) -> Producer {
        match self.task_log.transactional_producer() {
            Some(producer) => producer.for_caller(&self.owner),
            None => self.parts.producer.for_caller(&self.owner),
        }
    }

    /// Groups results by topic, keeping their order.
    fn by_output(&self, results: Vec<ResultRow>) -> Vec<(&TopicName, Vec<ResultRow>)> {
        if self.deployment.extra_outputs.is_empty() {
            return vec![(&self.deployment.output, results)];
        }
        let mut groups: Vec<_> = self.deployment.outputs().map(|output| (output, Vec::new())).collect();
        for result in results {
            groups[result.output as usize].1.push(result);
        }
        groups
    }

    async fn outgoing<'a>(
        &self,
        topic: &'a TopicName,
        results: Vec<ResultRow>,
        emit: Option<Emit>,
    ) -> Result<Outgoing<'a>, Halt> {
        let mut letters = Vec::new();
        if results.is_empty() || !self.writes_through_plugins(topic) {
            return Ok(Outgoing {
                topic,
                results,
                letters,
            });
        }

        let mut encoder = ResultEncoder::new(&self.deployment, emit);
        let records: Vec<ProduceRecord> = results.iter().map(|result| encoder.record(result)).collect();
        let has_schema = results[0].output == 0 && self.outputs.encoder.is_some();
        let drafts = self.apply_plugins(topic, records, has_schema).await?;

        let is_table = self.deployment.writes_table();
        let mut accepted = Vec::with_capacity(results.len());
        for (mut result, mut draft) in results.into_iter().zip(drafts) {
            if let Some(misfit) = &draft.misfit {
                let mut reason = misfit.to_string();
                plugin::error::shorten(&mut reason);
                letters.push(self.refuse(&result, encoder.record(&result), topic, &reason));

                let Some(deletion) = refused_rows::deletion(&result).filter(|_| is_table) else {
                    continue;
                };
                let mut drafts = self
                    .apply_plugins(topic, vec![encoder.record(&deletion)], has_schema)
                    .await?;
                // If the key is what they refuse, the output has never had the row.
                let Some(of_deletion) = drafts.pop().filter(|draft| draft.misfit.is_none()) else {
                    continue;
                };
                draft = of_deletion;
            }

            if !draft.record.headers.iter().any(|header| header.key == SCHEMA_HEADER) {
                result.headers.retain(|header| header.name != SCHEMA_HEADER);
            }
            result.key = draft.record.key;
            result.value = draft.record.value;
            result.partition = draft.record.partition;
            accepted.push(result);
        }
        Ok(Outgoing {
            topic,
            results: accepted,
            letters,
        })
    }

    /// The records for the late topic. A row that its plugins refuse becomes a dead letter.
    async fn late_records(
        &self,
        rows: Vec<DeadLetter>,
        dead_letters: &mut Vec<DeadLetter>,
    ) -> Result<Vec<ProduceRecord>, Halt> {
        let topic = match &self.deployment.late_topic {
            Some(topic) if !rows.is_empty() => topic,
            _ => return Ok(Vec::new()),
        };
        let records: Vec<ProduceRecord> = rows.iter().map(|row| self.sender().late(row)).collect();
        let drafts = self.apply_plugins(topic, records, false).await?;

        let mut accepted = Vec::new();
        for (mut row, draft) in rows.into_iter().zip(drafts) {
            if let Some(misfit) = draft.misfit {
                row.reason = misfit.to_string();
                plugin::error::shorten(&mut row.reason);
                dead_letters.push(row);
            } else {
                accepted.push(draft.record);
            }
        }
        Ok(accepted)
    }

    /// Writes results to an output topic. Permanently rejected results become dead letters.
    ///
    /// Clears `progress` if its records were written in the same batches, which saves a replicated write for each partition.
    async fn deliver_results(
        &self,
        output: &TopicName,
        results: Vec<ResultRow>,
        emit: Option<Emit>,
        progress: &mut Option<Header>,
        letters: &mut Vec<ProduceRecord>,
    ) -> Result<(), Halt> {
        if results.is_empty() {
            return Ok(());
        }
        let mut encoder = ResultEncoder::new(&self.deployment, emit);
        let partitions = self.partitions(output).await?;
        let mut results = ResultRow::place(results, &self.deployment, partitions);

        let is_astray = |result: &mut ResultRow| result.partition.is_some_and(|it| it.get() >= partitions);
        for result in results.extract_if(.., is_astray) {
            let partition = result.partition.map_or(-1, PartitionIndex::get);
            let reason = format!("topic {output} has no partition {partition}");
            letters.push(self.refuse(&result, encoder.record(&result), output, &reason));
        }

        // Without a transaction, readers could see the progress although a result has failed.
        let trailing = match progress {
            Some(header) if *output == self.deployment.output && self.task_log.has_transactions() => {
                progress_records(header, partitions)
            }
            _ => Vec::new(),
        };
        let producer = self.output_producer();
        let sent = producer.send_each(output, results.len() + trailing.len(), |index, slot| {
            match results.get(index) {
                Some(result) => encoder.fill(result, slot),
                None => slot.fill_with(&trailing[index - results.len()]),
            }
        });
        let mut outcomes = sent.await.map_err(|error| cannot_send(output, &error))?;
        if !trailing.is_empty() && outcomes.split_off(results.len()).iter().all(Result::is_ok) {
            *progress = None;
        }

        // Only the outcomes after the last accepted result count as consecutive rejections.
        let last_accepted = outcomes.iter().rposition(Result::is_ok);
        for (index, (outcome, result)) in outcomes.iter().zip(&results).enumerate() {
            match outcome {
                Ok(_) if Some(index) == last_accepted => self.entry.results().accept(),
                Ok(_) => {}
                Err(error) if is_caused_by_record(error) => {
                    let reason = format!("topic {output} rejected the record: {error}");
                    letters.push(self.refuse(result, encoder.record(result), output, &reason));
                }
                Err(error) => return Err(cannot_write(output, error.code, error)),
            }
        }

        if outcomes.iter().any(Result::is_err) && self.deployment.writes_table() {
            let deletions = refused_rows::deletions_after(&results, |index| outcomes[index].is_ok());
            self.deliver_deletions(output, deletions.iter().map(|row| encoder.record(row)).collect())
                .await?;
        }
        Ok(())
    }

    /// The topic may refuse these too. Their rows already have dead letters.
    async fn deliver_deletions(&self, output: &TopicName, deletions: Vec<ProduceRecord>) -> Result<(), Halt> {
        if deletions.is_empty() {
            return Ok(());
        }

        let mut errors = self.send(output, deletions).await?.into_iter().filter_map(Result::err);
        match errors.find(|error| !is_caused_by_record(error)) {
            Some(error) => Err(cannot_write(output, error.code, error)),
            None => Ok(()),
        }
    }

    /// Writes a stage's progress record to every partition of its repartition topic.
    async fn deliver_progress(&self, header: &Header) -> Result<(), Halt> {
        let output = &self.deployment.output;
        let records = progress_records(header, self.partitions(output).await?);
        let outcomes = self.send(output, records).await?;
        match outcomes.into_iter().find_map(Result::err) {
            Some(error) => Err(cannot_write(output, error.code, error)),
            None => Ok(()),
        }
    }

    fn refuse(&self, result: &ResultRow, mut record: ProduceRecord, output: &TopicName, reason: &str) -> ProduceRecord {
        let is_sealed = result.output == 0 && self.deployment.stage.as_ref().is_some_and(|it| it.writes_as.is_some());
        record.headers.pop_if(|header| is_sealed && header.key == STAGE_HEADER);
        self.log(Level::Warn, format!("dead letter: {reason}"), Vec::new());
        let step = self
            .deployment
            .stage
            .as_ref()
            .and_then(|it| it.sender_of(result.output));
        let blamed = step.map(|(index, kind)| deployment::stage::blame(index, kind, reason));
        self.entry.results().reject(blamed.as_deref().unwrap_or(reason));
        self.sender().refused_result(result, record, output, reason)
    }

    async fn deliver_letters(&self, topic: &TopicName, mut letters: Vec<ProduceRecord>) -> Result<(), Halt> {
        if letters.is_empty() {
            return Ok(());
        }

        let partitions = self.partitions(topic).await?;
        let partition = self.partition().get().checked_rem(partitions).unwrap_or(0);
        for letter in &mut letters {
            letter.partition = letter.partition.or(Some(PartitionIndex::new(partition)));
        }
        for letter in send_letters(&self.output_producer(), topic, letters).await? {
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
        let sent = self.output_producer().send(topic, records).await;
        sent.map_err(|error| cannot_send(topic, &error))
    }

    /// Waits while the topic is missing. A restore would write the uncommitted results again at each retry. An open
    /// transaction must not wait, and its abort takes those results back.
    async fn partitions(&self, topic: &TopicName) -> Result<i32, Halt> {
        let (parts, mut commands, mut has_waited) = (&self.parts, self.commands.clone(), false);
        loop {
            commands.mark_unchanged();
            let error = match parts.client.topic(&parts.context, topic).await {
                Ok(found) => {
                    if has_waited {
                        self.entry.set_phase(TaskPhase::Running);
                    }
                    return Ok(i32::try_from(found.partitions.len()).unwrap_or(i32::MAX));
                }
                Err(error) => error,
            };
            let reason = write_failure(topic, error.code(), describe(&error));
            let may_wait = self.may_run() && !self.task_log.is_in_transaction();
            if error.code() != ErrorCode::UnknownTopicOrPartition || !may_wait {
                return Err(Halt::Again(reason));
            }
            if !std::mem::replace(&mut has_waited, true) {
                warn!(plugin = %self.name, partition = %self.partition(), reason, "task waits for a topic");
                self.log(Level::Warn, reason.clone(), Vec::new());
                self.entry.set_phase(TaskPhase::BackingOff { reason });
            }
            // The next round handles both the end of the pause and a command.
            drop(tokio::time::timeout(MISSING_TOPIC_PAUSE, commands.changed()).await);
        }
    }

    fn sender(&self) -> dead_letters::Sender<'_> {
        dead_letters::Sender {
            processor: &self.name,
            deployment: &self.deployment,
            partition: self.partition(),
        }
    }

    fn log_refusals(&self, refusals: &[Refusal]) {
        for refusal in refusals.iter().take(REFUSALS_LOGGED_MAX) {
            let message = match refusal.why {
                Refused::NullKey => "skipped a record without a key".to_owned(),
                Refused::NullValue => "skipped a record without a value".to_owned(),
                Refused::Late { .. } if self.deployment.operation.window.is_none() => {
                    "skipped a late record".to_owned()
                }
                Refused::Late { windows, of } => format!("late record: {windows} of its {of} windows already closed"),
            };
            let fields = vec![("offset".to_owned(), refusal.offset.to_string())];
            self.log(Level::Warn, message, fields);
        }
        if let Some(more) = refusals.len().checked_sub(REFUSALS_LOGGED_MAX).filter(|more| *more > 0) {
            self.log(
                Level::Warn,
                format!("{more} more records were late or had no key or value"),
                Vec::new(),
            );
        }
    }
}

/// Converts results to records. Consecutive results of a window share its headers.
struct ResultEncoder {
    emit: Option<Emit>,
    last: Option<(Window, Vec<Header>)>,
    /// Set if the results for the first output are the rows of a table.
    pipeline: Option<Header>,
}

impl ResultEncoder {
    fn new(deployment: &Deployment, emit: Option<Emit>) -> Self {
        let pipeline = deployment.pipeline().filter(|_| deployment.writes_table());
        let pipeline = pipeline.map(|name| Header {
            name: PIPELINE_HEADER.into(),
            value: Some(Bytes::copy_from_slice(name.as_bytes())),
        });

        ResultEncoder {
            emit,
            last: None,
            pipeline,
        }
    }

    fn headers<'a>(&'a mut self, result: &'a ResultRow) -> impl Iterator<Item = &'a Header> + Clone {
        let mut of_window: &[Header] = &[];
        if let Some((window, emit)) = result.window.zip(self.emit) {
            self.last.take_if(|(last, _)| *last != window);
            let new = || (window, window_headers(window, emit).to_vec());
            of_window = &self.last.get_or_insert_with(new).1;
        }
        let pipeline = self.pipeline.as_ref().filter(|_| result.output == 0);
        of_window
            .iter()
            .chain(result.headers.iter().filter(|header| ResultRow::is_written(header)))
            .chain(pipeline)
    }

    fn fill(&mut self, result: &ResultRow, slot: RecordSlot<'_>) -> Filled {
        let headers = self.headers(result).map(|it| (it.name.as_bytes(), it.value.as_deref()));
        let (key, value) = (result.key.as_deref(), result.value.as_deref());
        slot.fill(result.partition, timestamp_of(result), key, value, headers)
    }

    fn record(&mut self, result: &ResultRow) -> ProduceRecord {
        ProduceRecord {
            partition: result.partition,
            timestamp: timestamp_of(result),
            key: result.key.clone(),
            value: result.value.clone(),
            headers: own_headers(&Vec::from_iter(self.headers(result).cloned())),
        }
    }
}

/// A transform passes on records that have no timestamp.
fn timestamp_of(result: &ResultRow) -> Option<Timestamp> {
    Timestamp::from_wire(result.timestamp.millis())
}

/// Returns the letters that the topic does not take even without their content.
pub(super) async fn send_letters(
    producer: &Producer,
    topic: &TopicName,
    mut letters: Vec<ProduceRecord>,
) -> Result<Vec<ProduceRecord>, Halt> {
    for _ in 0..LETTER_ATTEMPTS_MAX {
        if letters.is_empty() {
            break;
        }

        let sent = producer.send(topic, letters.clone()).await;
        let mut again = Vec::new();
        for (outcome, letter) in sent
            .map_err(|error| cannot_send(topic, &error))?
            .into_iter()
            .zip(letters)
        {
            match outcome {
                Ok(_) => {}
                Err(error) if is_caused_by_record(&error) => again.push(dead_letters::reduced(letter, error.code)),
                Err(error) => return Err(cannot_write(topic, error.code, error)),
            }
        }
        letters = again;
    }
    Ok(letters)
}

pub(super) fn cannot_send(topic: &TopicName, error: &client::Error) -> Halt {
    cannot_write(topic, error.code(), describe(error))
}

pub(super) fn cannot_write(topic: &TopicName, code: ErrorCode, error: impl std::fmt::Display) -> Halt {
    Halt::Again(write_failure(topic, code, error))
}

/// One for each partition.
fn progress_records(header: &Header, partitions: i32) -> Vec<ProduceRecord> {
    let headers = own_headers(std::slice::from_ref(header));
    let record = |partition| ProduceRecord {
        partition: Some(PartitionIndex::new(partition)),
        headers: headers.clone(),
        ..ProduceRecord::default()
    };
    (0..partitions).map(record).collect()
}

fn write_failure(topic: &TopicName, code: ErrorCode, error: impl std::fmt::Display) -> String {
    match code {
        ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId => {
            format!("cannot write to {topic}: the topic does not exist; create it, or deploy the processor again")
        }
        _ => format!("cannot write to {topic}: {error}"),
    }
}

/// Whether the record itself caused the error, so that a retry would fail again.
pub(super) fn is_caused_by_record(error: &RecordError) -> bool {
    let is_invalid = matches!(error.code, ErrorCode::InvalidRecord | ErrorCode::InvalidTimestamp);
    (is_invalid || is_too_large(error.code)) && !error.outcome_open
}

fn is_too_large(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge)
}
