//! Copies rejected records from the dead-letter topic to the end of the processor's input, each once.
//!
//! A redrive holds the deployment lock and has three steps:
//!
//! 1. It records which dead letters it covers and where the input ends.
//! 2. It writes the copies.
//! 3. It records that these dead letters are done.
//!
//! If step 3 is missing, the next redrive covers the same dead letters and leaves out the copies that it finds in the input.
//! A worker makes steps 2 and 3 one transaction, and needs no step 1.
//!
//! A copy that is rejected again becomes a new dead letter. A redrive stops there until the processor has a new version,
//! so repeated requests cannot form a loop.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use client::admin::ConfigResource;
use client::log_bounds::{Bounds, partitions_of};
use client::{CallContext, Client, ProduceRecord};
use deployment::ProcessorName;
use deployment::dead_letter::{Offsets, RedriveProgress, RedriveTarget, UnconfirmedRedrive};
use deployment::pipeline::PipelineName;
use deployment::running::Deployed;
use model::{ErrorCode, TopicName, TopicPartition};

use super::backlog::{Backlog, Scan};
use super::letter::{Letter, copied_offset};
use crate::changes::{Copies, Writer};
use crate::counter::Counter;
use crate::error::{Error, Refusal};
use crate::plugins::Plugins;
use crate::written::written_bounds;

/// The most dead letters of one request, and their size.
pub const LETTERS_MAX: usize = 10_000;
pub(super) const LETTER_BYTES_MAX: usize = 16 << 20;
/// How far after the start of an unconfirmed attempt its copies are looked for, in each partition.
const SEARCHED_OFFSETS_MAX: i64 = 1_000_000;
/// The most unconfirmed attempts that are remembered. Attempts without a copy in the input are forgotten.
const ATTEMPTS_MAX: usize = 16;

pub struct RedriveOptions {
    /// The most dead letters, up to [`LETTERS_MAX`].
    pub limit: usize,
    pub skips_right_side: bool,
    pub is_dry_run: bool,
}

/// The result of a redrive, in numbers of dead letters.
#[derive(Default)]
pub struct Redriven {
    pub sent: usize,
    pub skipped: usize,
    pub remaining: i64,
    pub held: i64,
    pub held_because: Option<Hold>,
    /// See [`Plugins::redrive_warning`].
    pub warning: Option<String>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Hold {
    RejectedAgain,
    RightSide,
}

impl Plugins {
    /// For a processor or a sink.
    pub async fn redrive(
        self: Arc<Self>,
        context: CallContext,
        name: ProcessorName,
        options: RedriveOptions,
    ) -> Result<Redriven, Error> {
        let plugins = self.clone();
        // It keeps the deployment lock until all copies are acknowledged.
        let work = self.detach(async move {
            let mut writer = Writer::begin(&plugins).await?;
            let deployed = plugins
                .processor(&name)
                .ok_or_else(|| Error::unknown_processor(&name))?;
            check_stage(&deployed)?;
            check_upsert(&deployed)?;

            let mut redrive =
                Redrive::plan(&plugins, &context, &deployed, options.limit, options.skips_right_side).await?;
            if redrive.outcome.sent > 0 {
                check_table(&deployed)?;
            }
            if redrive.outcome.sent > 0 || redrive.outcome.remaining > 0 {
                redrive.outcome.warning = plugins.redrive_warning(&deployed);
            }
            if options.is_dry_run {
                Ok(redrive.outcome)
            } else {
                redrive.apply(&mut writer).await
            }
        });
        work.await
    }

    /// Says so if the processor, or a stage of its pipeline, can drop redriven copies as late.
    #[must_use]
    pub fn redrive_warning(&self, deployed: &Deployed) -> Option<String> {
        let name = deployed.deployment.pipeline();
        match name.and_then(|name| self.pipeline(&PipelineName::new(name).ok()?)) {
            Some(pipeline) => pipeline.redrive_warning(),
            None => deployed.redrive_warning(),
        }
    }
}

/// The work of one request.
pub(crate) struct Redrive<'a> {
    plugins: &'a Plugins,
    context: &'a CallContext,
    deployed: &'a Deployed,
    target: RedriveTarget,
    input: Bounds,
    progress: RedriveProgress,
    intent: UnconfirmedRedrive,
    /// The partitions and offsets of the rejected records that have a copy.
    copied: BTreeSet<(i32, i64)>,
    copies: Vec<ProduceRecord>,
    size_bytes: usize,
    skips_right_side: bool,
    pub(crate) outcome: Redriven,
}

impl<'a> Redrive<'a> {
    /// Selects up to `limit` dead letters. Changes nothing.
    pub(crate) async fn plan(
        plugins: &'a Plugins,
        context: &'a CallContext,
        deployed: &'a Deployed,
        limit: usize,
        skips_right_side: bool,
    ) -> Result<Self, Error> {
        let client = &plugins.client;
        let input = client.describe_topic(context, &deployed.deployment.input).await?;
        check_input(client, &plugins.context, &input.name).await?;
        let changelog = client.describe_topic(context, &deployed.name.changelog_topic()).await?;
        let Backlog { pending, mut progress } = Backlog::find(plugins, context, &deployed.name).await?;
        let earlier = progress.unconfirmed.take();
        let mut redrive = Redrive {
            plugins,
            context,
            deployed,
            target: RedriveTarget {
                input: input.id,
                changelog: changelog.id,
            },
            input: written_bounds(client, context, &partitions_of(&input)).await?,
            progress,
            intent: UnconfirmedRedrive::default(),
            copied: BTreeSet::new(),
            copies: Vec::new(),
            size_bytes: 0,
            // An unconfirmed request has already decided about the dead letters that it covers.
            skips_right_side: skips_right_side || earlier.is_some(),
            outcome: Redriven::default(),
        };
        if let Some(earlier) = &earlier {
            for attempt in &earlier.attempts {
                redrive.find_copies(attempt).await?;
            }
        }
        let mut counter = Counter::new(client, context);
        for (partition, offsets) in pending {
            let index = partition.partition.get();
            let (end, limit) = match &earlier {
                Some(earlier) => (earlier.until.get(&index).copied().unwrap_or(0), LETTERS_MAX),
                None => (offsets.end, limit),
            };
            let (next, hold) = redrive
                .select(&partition, offsets.start..end.clamp(offsets.start, offsets.end), limit)
                .await?;
            redrive.outcome.held_because = redrive.outcome.held_because.max(hold);
            let count = counter.count(&partition, next..offsets.end, |_| true).await.records;
            let left = if hold.is_some() {
                &mut redrive.outcome.held
            } else {
                &mut redrive.outcome.remaining
            };
            *left += count;
            redrive
                .intent
                .until
                .extend((next > offsets.start).then_some((index, next)));
        }
        redrive.progress.unconfirmed = earlier;
        Ok(redrive)
    }

    /// Writes the copies. The plan must have been made during the turn of `writer`.
    pub(crate) async fn apply(mut self, writer: &mut Writer<'_>) -> Result<Redriven, Error> {
        let Deployed { name, deployment, .. } = self.deployed;
        if !self.copies.is_empty() && self.plugins.placement.is_worker() {
            self.progress.unconfirmed = None;
            self.progress.next.append(&mut self.intent.until);
            let copies = Copies {
                caller: self.context,
                input: &deployment.input,
                records: self.copies,
            };
            Box::pin(writer.write_redrive_with(name, &self.progress, copies)).await?;
            return Ok(self.outcome);
        }
        if !self.copies.is_empty() {
            let written: BTreeSet<_> = self.copies.iter().filter_map(|copy| copy.partition).collect();
            self.input.retain(|name, _| written.contains(&name.partition));
            self.intent.attempts.truncate(ATTEMPTS_MAX - 1);
            self.intent.attempts.push(ends(&self.input));
            self.progress.unconfirmed = Some(self.intent.clone());
            writer.write_redrive(name, &self.progress).await?;
            let producer = self.plugins.producer.for_caller(self.context);
            let sending = producer.send(&deployment.input, self.copies);
            let outcomes = writer.keep_turn_during(sending).await?;
            if let Some(cause) = outcomes.into_iter().find_map(Result::err) {
                return Err(Error::RedriveIncomplete {
                    input: deployment.input.clone(),
                    cause,
                });
            }
        }
        if self.progress.unconfirmed.take().is_some() || !self.intent.until.is_empty() {
            self.progress.next.append(&mut self.intent.until);
            writer.write_redrive(name, &self.progress).await?;
        }
        Ok(self.outcome)
    }

    async fn find_copies(&mut self, attempt: &Offsets) -> Result<(), Error> {
        let known = self.copied.len();
        for (partition, log) in &self.input {
            let index = partition.partition.get();
            let Some(&from) = attempt.get(&index) else { continue };
            // Copies that wait for replication may still be committed. The scan waits for them, or fails.
            let end = self.plugins.client.log_end_offset(self.context, partition).await?.get();
            let offsets = from.max(log.start)..from.saturating_add(SEARCHED_OFFSETS_MAX).min(end);
            // Copies are in no transaction, but they may be behind one that is open.
            let mut scan = Scan::new(&self.plugins.client, self.context, partition, offsets).uncommitted();
            while let Some(record) = scan.next().await? {
                self.copied
                    .extend(copied_offset(&record, self.target).map(|offset| (index, offset)));
            }
        }
        if self.copied.len() > known {
            self.intent.attempts.push(attempt.clone());
        }
        Ok(())
    }

    /// Returns the first offset that was not selected, and why it is held.
    async fn select(
        &mut self,
        partition: &TopicPartition,
        offsets: Range<i64>,
        limit: usize,
    ) -> Result<(i64, Option<Hold>), Error> {
        let (mut next, earlier_bytes) = (offsets.start, self.size_bytes);
        let mut scan = Scan::new(&self.plugins.client, self.context, partition, offsets.clone());
        while self.outcome.sent + self.outcome.skipped < limit && self.size_bytes < LETTER_BYTES_MAX {
            let Some(record) = scan.next().await? else {
                return Ok((offsets.end, None));
            };
            let letter = Letter::new(&record);
            if RedriveTarget::of(&record) == Some(self.target)
                && letter.version() == Some(self.deployed.deployment.version)
            {
                return Ok((next, Some(Hold::RejectedAgain)));
            }
            if !self.skips_right_side && self.is_of_right_side(&letter) {
                return Ok((next, Some(Hold::RightSide)));
            }
            match self.copy(&letter) {
                Some(copy) => self.copies.push(copy),
                None => self.outcome.skipped += 1,
            }
            self.outcome.sent = self.copies.len();
            (next, self.size_bytes) = (record.offset.get() + 1, earlier_bytes + scan.size_bytes);
        }
        Ok((next, None))
    }

    fn is_of_right_side(&self, letter: &Letter<'_>) -> bool {
        let side = |topic| self.deployed.deployment.inputs().position(|it| it.as_str() == topic);
        !letter.is_result() && letter.source().is_some_and(|(topic, ..)| side(topic) == Some(1))
    }

    /// A task may write a dead letter again after a crash. Only the first is copied.
    fn copy(&mut self, letter: &Letter<'_>) -> Option<ProduceRecord> {
        let (copy, (topic, partition, offset)) = letter.copy(self.target).zip(letter.source())?;
        let is_of_input = topic == self.deployed.deployment.input.as_str() && (partition as usize) < self.input.len();
        (is_of_input && self.copied.insert((partition, offset))).then_some(copy)
    }
}

/// Marks the dead letters of a deleted processor as done before one of the same name starts with an empty state. The new one
/// may read the originals.
pub(crate) async fn dismiss_inherited(
    plugins: &Plugins,
    context: &CallContext,
    writer: &mut Writer<'_>,
    name: &ProcessorName,
) -> Result<(), Error> {
    match plugins.client.describe_topic(context, &name.changelog_topic()).await {
        Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => {}
        found => return Ok(found.map(drop)?),
    }
    let topic = match plugins.client.describe_topic(context, &name.dead_letter_topic()).await {
        Err(error) if error.code() == ErrorCode::UnknownTopicOrPartition => return Ok(()),
        found => found?,
    };
    // The last transaction of the earlier processor may not have its markers yet.
    let mut pending = written_bounds(&plugins.client, context, &partitions_of(&topic)).await?;
    let mut progress = Backlog::progress(plugins, name, &topic);
    Backlog::cut(&mut pending, &progress);
    if pending.is_empty() {
        return Ok(());
    }
    progress.next.extend(ends(&pending));
    progress.unconfirmed = None;
    writer.write_redrive(name, &progress).await
}

/// A copy would lack its place in the order of a repartition topic, which only the topic's writers can give.
fn check_stage(Deployed { name, deployment, .. }: &Deployed) -> Result<(), Error> {
    let Some(stage) = deployment.stage.as_ref().filter(|it| it.is_repartitioned()) else {
        return Ok(());
    };
    let detail = format!(
        "processor {name} reads a repartition topic, whose records must keep their order and time; correct pipeline {} and replay it",
        stage.pipeline
    );
    Err(Error::new(Refusal::RepartitionedInput, detail))
}

fn check_table(Deployed { name, deployment, .. }: &Deployed) -> Result<(), Error> {
    if !deployment.reads_rows() {
        return Ok(());
    }
    let remedy = match deployment.pipeline() {
        Some(pipeline) => format!("correct pipeline {pipeline} and replay it"),
        None => "write the current value of each key again".to_owned(),
    };
    let detail = format!("processor {name} reads a table, so copies of old records would replace newer rows; {remedy}");
    Err(Error::new(Refusal::CompactedInput, detail))
}

/// Only the database knows which later records belong to the same row.
fn check_upsert(Deployed { name, deployment, .. }: &Deployed) -> Result<(), Error> {
    if !deployment.upserts() {
        return Ok(());
    }
    let detail = format!(
        "sink {name} has `upsert`, so copies of old records would replace newer rows; {}",
        deployment::sink::way_to_resend(name)
    );
    Err(Error::new(Refusal::CompactedInput, detail))
}

/// In a compacted topic, the copy of an old record would replace the newest record of its key.
pub(super) async fn check_input(client: &Client, context: &CallContext, input: &TopicName) -> Result<(), Error> {
    let keys = ["cleanup.policy".to_owned()];
    let entries = client
        .describe_configs(context, &ConfigResource::Topic(input.clone()), Some(&keys))
        .await?;
    if entries
        .iter()
        .filter_map(|it| it.value.as_ref())
        .any(|policy| policy.contains("compact"))
    {
        let detail = format!(
            "topic {input} is compacted, so copies of old records would replace newer ones; write the current value of each key again"
        );
        return Err(Error::new(Refusal::CompactedInput, detail));
    }
    Ok(())
}

fn ends(bounds: &Bounds) -> Offsets {
    bounds
        .iter()
        .map(|(name, offsets)| (name.partition.get(), offsets.end))
        .collect()
}
