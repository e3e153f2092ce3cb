//! Fetches the rows of a task's inputs.
//!
//! A join merges two inputs by event time. It goes on with one alone only if the other was found at its end after those
//! rows had been fetched. A record therefore never overtakes an earlier one that was acknowledged before it was sent.
//!
//! An input that is behind an open transaction is not at its end, so the task is not idle. The other input's rows wait for the
//! transactions that were open when they had arrived. They do not wait for later ones, because a busy writer always has one open.

use std::ops::Range;
use std::time::Duration;

use client::{FetchLimits, Fetched, Isolation, LentRecords, Start};
use deployment::operation::TimeSource;
use model::causes::describe;
use model::{ErrorCode, LeaderEpoch, Monotonic, Offset, TopicPartition};
use plugin::logs::Level;
use security::quotas::QuotaKind;
use streams::Task;
use tracing::warn;

use super::changelog::Epochs;
use super::halt::Halt;
use super::landmarks::{LandmarkReader, Landmarks};
use super::queries::Query;
use super::rows::{Step, Steps};
use super::run::Job;
use super::step_size::StepSize;
use super::turns::{TaskTurn, need_turn};

/// How long one fetch waits for new rows.
pub(super) const FETCH_WAIT: Duration = Duration::from_secs(5);
/// The same for a task that [rests](Inputs::is_resting).
const RESTING_FETCH_WAIT: Duration = Duration::from_mins(5);
/// A fetch and its decoded records fit into a core's cache.
const FETCH_BYTES_MAX: usize = 256 << 10;
/// The maximum records per fetch. It only matters for large or compressed batches.
const FETCH_RECORDS_MAX: usize = 65_536;

/// What a task has fetched and not yet processed.
pub(super) struct Inputs {
    readers: Vec<Reader>,
    pub(super) turn: Option<TaskTurn>,
    /// The last read found nothing in a whole wait, and the task has no reason to wake up by itself.
    pub(super) is_resting: bool,
}

struct Reader {
    steps: Steps,
    step: Option<Step>,
    epoch: Option<LeaderEpoch>,
    /// Why its last fetch found nothing, unless an input has had new rows or the task has waited since.
    stop: Option<Stop>,
    /// The other input's rows wait until this one has been read up to here. `None` until its next fetch.
    awaited: Option<Offset>,
    /// The rows below this offset had arrived before the other input's `awaited` was taken.
    arrived: Offset,
    /// The offsets that were deleted unread, of which the task does not know yet.
    gaps: Vec<Range<Offset>>,
    /// Likewise, whether compaction has removed any.
    is_compacted: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stop {
    End,
    OpenTransaction,
}

impl Reader {
    fn is_held_back(&self) -> bool {
        self.step.is_none() && self.stop == Some(Stop::OpenTransaction)
    }

    fn holds_others_back(&self) -> bool {
        self.is_held_back() && self.awaited.is_none_or(|awaited| self.steps.fetch_position() < awaited)
    }
}

pub(super) enum Read {
    /// A step of each input that has rows.
    Rows(Vec<Step>),
    /// All inputs were at their end when the wait was over.
    Idle,
    /// An input was behind an open transaction when the wait was over.
    HeldBack,
    /// An input has reached a corrupt batch.
    Corrupt(String),
    /// A large fetch was dropped, because other tasks have all turns.
    NoTurn,
    Query(Query),
    /// A command or a request to close the windows has arrived, or the surroundings of a resting task have changed.
    Interrupted,
}

impl Inputs {
    pub(super) fn at(task: &Task, epochs: Epochs) -> Self {
        let reader = |(input, position): (u32, &Offset)| Reader {
            steps: Steps::new(input, task.options().partition, *position),
            step: None,
            epoch: epochs[input as usize],
            stop: None,
            awaited: None,
            arrived: *position,
            gaps: Vec::new(),
            is_compacted: false,
        };
        let mut readers: Vec<_> = (0..).zip(task.positions()).map(reader).collect();
        if readers.len() > 1 && matches!(task.options().time, TimeSource::Field(_)) {
            readers.iter_mut().for_each(|it| it.steps.look_past_tombstones());
        }
        Inputs {
            readers,
            turn: None,
            is_resting: false,
        }
    }

    /// Whether the next step needs no wait for producers or their transactions.
    pub(super) fn has_backlog(&self) -> bool {
        let has_rows = |reader: &Reader| reader.step.is_some() || reader.steps.has_more();
        self.readers.iter().any(has_rows) && !self.readers.iter().any(Reader::holds_others_back)
    }

    pub(super) fn epochs(&self) -> Epochs {
        [0, 1].map(|input| self.readers.get(input)?.epoch)
    }

    pub(super) fn report_gaps(&mut self, task: &mut Task) {
        for (input, reader) in self.readers.iter_mut().enumerate() {
            reader.gaps.drain(..).for_each(|gap| task.note_deleted(input, gap));
            if std::mem::take(&mut reader.is_compacted) {
                task.note_compacted();
            }
        }
    }

    /// Goes to where the reader of a repartition topic needs records.
    pub(super) fn follow(&mut self, task: &Task) {
        let (reader, wanted) = (&mut self.readers[0], task.read_position());
        reader.step.take_if(|step| !(step.start..step.next).contains(&wanted));
        if reader.step.is_none() && reader.steps.start() != wanted {
            (reader.steps, reader.stop) = (Steps::new(0, task.options().partition, wanted), None);
        }
    }

    /// Keeps the steps that the task has not finished.
    pub(super) fn put_back(&mut self, steps: Vec<Step>, task: &Task) {
        for step in steps {
            let input = step.batch.input() as usize;
            self.readers[input].step = (task.positions()[input] < step.next).then_some(step);
        }
    }
}

impl Job {
    /// Call it before each commit. A task whose inputs have ids needs no landmarks.
    pub(super) async fn renew_landmarks(&mut self) -> Result<(), Halt> {
        if !self.ids.input.is_zero() {
            self.inputs.landmarks = Landmarks::default();
            return Ok(());
        }

        let renewed = self.landmark_reader().renewed(self.inputs.landmarks).await?;
        self.check_landmarks().await?;
        self.inputs.landmarks = renewed;
        Ok(())
    }

    pub(super) async fn check_landmarks(&self) -> Result<(), Halt> {
        if self.landmark_reader().is_replaced(self.inputs.landmarks).await? {
            return Err(self.other_input());
        }
        Ok(())
    }

    fn landmark_reader(&self) -> LandmarkReader<'_> {
        LandmarkReader {
            client: &self.parts.client,
            owner: &self.owner,
            inputs: &self.inputs.partitions,
        }
    }

    /// Waits for rows, at most until the task's deadline.
    pub(super) async fn read(
        &self,
        inputs: &mut Inputs,
        deadline: Option<Monotonic>,
        size: &StepSize,
    ) -> Result<Read, Halt> {
        let mut commands = self.commands.clone();
        commands.mark_unchanged();
        if !self.may_run() {
            return Ok(Read::Interrupted);
        }
        let is_resting = inputs.is_resting;
        tokio::select! {
            biased;
            read = self.fill(inputs, deadline, size) => read,
            query = self.entry.queries.next() => Ok(Read::Query(query)),
            () = self.next_closing_request(), if self.deployment.stage.is_some() => Ok(Read::Interrupted),
            changed = commands.changed() => changed.map(|()| Read::Interrupted).map_err(|_| Halt::Asked(None)),
            () = self.next_disturbance(), if is_resting => Ok(Read::Interrupted),
        }
    }

    /// A series of changes wakes a resting task no more often than its fetches otherwise would.
    async fn next_disturbance(&self) {
        // The job keeps the board, which has the sender, so the wait cannot fail.
        let _ = self.surroundings.clone().changed().await;
        tokio::time::sleep(FETCH_WAIT).await;
    }

    async fn fill(&self, inputs: &mut Inputs, deadline: Option<Monotonic>, size: &StepSize) -> Result<Read, Halt> {
        let wait_max = if inputs.is_resting {
            RESTING_FETCH_WAIT
        } else {
            FETCH_WAIT
        };
        let Inputs { readers, turn, .. } = inputs;
        let mut has_waited = false;
        // Each round adds rows to a step or finds an input at its end.
        loop {
            let sides = readers.iter_mut().zip(&self.inputs.skipped_copies);
            for (reader, skipped) in sides.filter(|(reader, _)| reader.step.is_none()) {
                reader.step = reader.steps.next(size.rows(), size.bytes(), skipped);
            }
            let unknown = readers
                .iter()
                .position(|reader| reader.step.is_none() && reader.stop.is_none());
            let has_rows = readers.iter().any(|reader| reader.step.is_some());
            let is_held_back = readers.iter().any(Reader::is_held_back);
            let (input, fetched) = match (unknown, readers.as_slice()) {
                (None, _) if has_rows && !readers.iter().any(Reader::holds_others_back) => {
                    return Ok(Read::Rows(
                        readers.iter_mut().filter_map(|reader| reader.step.take()).collect(),
                    ));
                }
                (None, _) if has_waited => return Ok(if is_held_back { Read::HeldBack } else { Read::Idle }),
                (Some(input), [_, _]) => (input, self.fetch(input, &readers[input], Duration::ZERO).await),
                (_, waiting) => {
                    if has_rows {
                        // A transaction can stay open for minutes.
                        *turn = None;
                    }
                    has_waited = true;
                    let waited = self.wait_for_rows(waiting, deadline, wait_max).await;
                    // A transaction may have begun in the other input meanwhile.
                    readers.iter_mut().for_each(|reader| reader.stop = None);
                    waited
                }
            };
            if let Ok(fetched) = &fetched
                && turn.is_none()
                && need_turn(&fetched.records)
            {
                *turn = self.free_turn();
                if turn.is_none() {
                    self.entry.set_end(input, fetched.high_watermark);
                    return Ok(Read::NoTurn);
                }
            }

            match fetched {
                Err(error) if error.code() == ErrorCode::CorruptMessage => {
                    // The rows before the batch get their results first.
                    if !readers[input].steps.end_early() {
                        return Ok(Read::Corrupt(describe(&error)));
                    }
                }
                fetched => self.take(readers, input, fetched)?,
            }
        }
    }

    async fn wait_for_rows(
        &self,
        readers: &[Reader],
        deadline: Option<Monotonic>,
        wait_max: Duration,
    ) -> (usize, Result<Fetched<LentRecords>, client::Error>) {
        let now = client::clock::monotonic();
        // A fetch waits whole milliseconds, and must not return before the deadline.
        let wait = deadline
            .map_or(wait_max, |deadline| deadline.since(now) + Duration::from_micros(999))
            .min(wait_max);
        let fetch = |input: usize| async move { (input, self.fetch(input, &readers[input], wait).await) };
        // At least one does. Otherwise there would be nothing to wait for.
        let needs_rows = |input: usize| readers.get(input).is_some_and(|reader| reader.step.is_none());
        tokio::select! {
            fetched = fetch(0), if needs_rows(0) => fetched,
            fetched = fetch(1), if needs_rows(1) => fetched,
        }
    }

    async fn fetch(
        &self,
        input: usize,
        reader: &Reader,
        wait: Duration,
    ) -> Result<Fetched<LentRecords>, client::Error> {
        let limits = FetchLimits {
            records_max: FETCH_RECORDS_MAX,
            bytes_max: FETCH_BYTES_MAX,
            wait,
            isolation: Isolation::ReadCommitted,
            wants_arrivals: true,
            wants_producers: false,
        };
        let (parts, start) = (&self.parts, Start::Resume(reader.steps.fetch_position(), reader.epoch));
        parts
            .client
            .fetch_lent(&self.owner, &self.inputs.partitions[input], start, &limits)
            .await
    }

    fn take(
        &self,
        readers: &mut [Reader],
        input: usize,
        fetched: Result<Fetched<LentRecords>, client::Error>,
    ) -> Result<(), Halt> {
        let position = readers[input].steps.fetch_position();
        let stop = match &fetched {
            Ok(fetched) if fetched.is_held_back() => Stop::OpenTransaction,
            _ => Stop::End,
        };
        readers[input].is_compacted |= fetched.as_ref().is_ok_and(|fetched| fetched.has_gaps(position));
        let (records, next, end) = match fetched {
            Ok(Fetched {
                records,
                next,
                epoch,
                end,
                high_watermark,
                arrivals,
                ..
            }) => {
                if let Some(budget) = self.budget(QuotaKind::FetchedBytes) {
                    budget.charge(records.size_bytes());
                }
                readers[input].steps.add_arrivals(&arrivals);
                readers[input].epoch = epoch;
                readers[input].awaited.get_or_insert(high_watermark);
                if next > readers[input].arrived {
                    readers[input].arrived = end;
                    if let Some(other) = readers.get_mut(1 - input) {
                        other.awaited = None;
                    }
                }
                // The records of an open transaction count as lag.
                self.entry.set_end(input, high_watermark);
                (records, next, end)
            }
            // The state includes the lost records, so the task cannot just go back and read the new ones.
            Err(client::Error::OutOfRange {
                truncated_to: Some(end),
                log_end,
                ..
            }) => {
                self.entry.set_end(input, log_end);
                return Err(Halt::Stop(format!(
                    "{} has lost its records from offset {end} on, and the task has read up to offset {position}; it would \
                     skip new records, so replay the processor, best into a new output topic",
                    self.inputs.partitions[input]
                )));
            }
            Err(client::Error::OutOfRange { log_start, .. }) if position < log_start => {
                readers[input].epoch = None;
                readers[input].gaps.push(position..log_start);
                self.report_deleted(&self.inputs.partitions[input], position, log_start);
                (LentRecords::default(), log_start, log_start)
            }
            Err(client::Error::OutOfRange { log_end, .. }) => {
                self.entry.set_end(input, log_end);
                let input = &self.inputs.partitions[input];
                return Err(Halt::Again(format!("waiting for {input} to reach offset {position}")));
            }
            Err(error) => return Err(Halt::Again(describe(&error))),
        };
        readers[input].steps.add(records, next, end);
        if next > position {
            readers.iter_mut().for_each(|reader| reader.stop = None);
        } else {
            readers[input].stop = Some(stop);
        }
        Ok(())
    }

    fn report_deleted(&self, input: &TopicPartition, position: Offset, log_start: Offset) {
        let lost = log_start.since(position);
        warn!(plugin = %self.name, topic = %input.topic, partition = %input.partition, offset = %position, lost, "records were deleted before they were read");
        let text = format!("{lost} offsets starting at {position} were deleted before they were read");
        self.log(Level::Error, text, vec![("topic".to_owned(), input.topic.to_string())]);
    }

    /// Takes the current epoch of each input that has none yet, because it may be long until its next record. That is so after a
    /// start at a given offset, and after an upgrade.
    pub(super) async fn learn_epochs(&mut self, positions: Vec<Offset>) {
        let parts = &self.parts;
        for ((partition, position), known) in self
            .inputs
            .partitions
            .iter()
            .zip(positions)
            .zip(&mut self.inputs.epochs)
        {
            let end = parts
                .client
                .locate(&parts.context, partition, Start::Latest, Isolation::ReadUncommitted);
            if known.is_none()
                && let Ok((end, epoch)) = end.await
            {
                *known = epoch.filter(|_| position <= end);
            }
        }
    }
}
