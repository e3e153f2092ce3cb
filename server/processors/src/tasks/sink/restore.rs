//! Finds where the task of a sink goes on, and takes its partition over from the earlier tasks.

use client::{FetchLimits, Isolation, ProducerOptions, Start};
use deployment::records::{From, decode_value, names_topic};
use deployment::sink::{COMMIT_KEY, SinkCommit, SinkPosition};
use model::causes::describe;
use model::{LeaderEpoch, Offset};

use super::super::halt::Halt;
use super::super::landmarks::{Landmark, LandmarkReader};
use super::super::parts::producer_options;
use super::{SinkTask, Subject};

pub(super) const GONE: &str = "the receiver has answered 410, which asks for no more requests";

impl SinkTask {
    /// It ends with a commit, so that an earlier task cannot commit any more, and a new sink keeps its start.
    pub(super) async fn restore(&mut self) -> Result<(), Halt> {
        let subject = self.subject.clone();
        let Subject {
            parts,
            deployment,
            input,
            ..
        } = &*subject;
        let changelog = self.task_log.partition.clone();
        let remedy = subject.way_to_start_over();
        parts
            .prepare_changelog(deployment, &changelog, subject.changelog_id, &remedy)
            .await?;
        self.epoch = parts
            .prepare_on_worker(input, &changelog.topic)
            .await?
            .unwrap_or(self.epoch);

        // A task that is no longer the owner must not fence the one that is.
        self.last_commit().await?;
        self.take_over_transactions().await?;

        // If the changelog grows after this, the commit below fails.
        let end = parts
            .client
            .position(&parts.context, &changelog, Start::Latest, Isolation::ReadUncommitted);
        self.task_log.end = end.await.map_err(again)?;
        self.committed = match self.last_commit().await? {
            Some(commit) => commit,
            None => subject.first_commit().await?,
        };
        self.committed.note_restore(&subject.sink, self.epoch.get());
        self.show_commit();
        subject.check_input(&self.committed).await?;

        self.append(self.committed.clone()).await?;
        // An operator who skips the record takes the 410 to be about that record.
        let is_skipped = subject.skipped_offset() == Some(self.committed.position.first_unfinished());
        if self.committed.gone_in_version == Some(deployment.version) && !is_skipped {
            return Err(Halt::Stop(GONE.to_owned()));
        }
        Ok(())
    }

    async fn last_commit(&self) -> Result<Option<SinkCommit>, Halt> {
        let parts = &self.subject.parts;
        let changelog = &self.task_log.partition;
        let limits = FetchLimits::default();
        let fetched = parts
            .client
            .fetch(&parts.context, changelog, Start::Last(1), &limits)
            .await;
        let Some(record) = fetched.map_err(again)?.records.pop() else {
            return Ok(None);
        };

        let value = record.value.filter(|_| record.key.as_deref() == Some(COMMIT_KEY));
        let commit = value.and_then(|value| decode_value::<SinkCommit>(&value).ok());
        let Some(commit) = commit.filter(|commit| commit.position.is_valid()) else {
            let remedy = self.subject.way_to_start_over();
            return Err(Halt::Stop(format!(
                "the last record of {changelog} is not the position of a sink; {remedy}"
            )));
        };

        if !names_topic(&commit.input_id, self.subject.input_id) {
            return Err(self.subject.other_input());
        }
        if commit.task_epoch > self.epoch.get() {
            return Err(Halt::Again("another node has taken the task over".to_owned()));
        }
        Ok(Some(commit))
    }

    async fn take_over_transactions(&mut self) -> Result<(), Halt> {
        let Subject {
            parts,
            name,
            deployment,
            input,
            ..
        } = &*self.subject;
        parts.check_assigned(name, input)?;

        let options = ProducerOptions {
            inherited_topics: deployment
                .outputs()
                .cloned()
                .chain([name.dead_letter_topic()])
                .collect(),
            ..producer_options()
        };
        let producer = self
            .task_log
            .fence(&name.transactional_id(input.partition), options)
            .await;
        self.task_log.use_transactions(producer.map_err(again)?);
        Ok(())
    }
}

impl Subject {
    async fn first_commit(&self) -> Result<SinkCommit, Halt> {
        let partition = self.input.partition;
        let locate = |start, isolation| {
            self.parts
                .client
                .locate(&self.parts.context, &self.input, start, isolation)
        };

        let located = match (
            self.deployment.start_of(partition),
            self.deployment.first_offset(0, partition),
        ) {
            (From::Latest, Some(offset)) => Ok((offset, None)),
            // A transaction that is open now commits after the sink was applied, so all of it counts.
            (From::Latest, None) => locate(Start::Latest, Isolation::ReadCommitted).await,
            (From::Time(time), _) => locate(Start::Time(time), Isolation::ReadUncommitted).await,
            (From::Earliest, _) => locate(Start::Earliest, Isolation::ReadUncommitted).await,
            (From::Offset(offset), _) => {
                let earliest = locate(Start::Earliest, Isolation::ReadUncommitted).await;
                earliest.map(|(earliest, _)| (offset.max(earliest), None))
            }
        };
        let (offset, epoch) = located.map_err(again)?;

        Ok(SinkCommit {
            input_epoch: epoch.map(LeaderEpoch::get),
            position: SinkPosition {
                next: offset.get(),
                unfinished: Vec::new(),
            },
            started_ms: Some(client::clock::now().millis()),
            ..SinkCommit::default()
        })
    }

    /// Whether the input still has the records that the commit speaks of. Otherwise the task would pass over new ones.
    async fn check_input(&self, commit: &SinkCommit) -> Result<(), Halt> {
        self.check_landmark(commit).await?;
        let Some(epoch) = commit.input_epoch.and_then(LeaderEpoch::from_wire) else {
            return Ok(());
        };

        let next = Offset::new(commit.position.next);
        match self
            .parts
            .client
            .check_position(&self.parts.context, &self.input, next, epoch)
            .await
        {
            Err(client::Error::OutOfRange {
                truncated_to: Some(end),
                ..
            }) => Err(self.truncated_input(end)),
            // The first read finds out what was deleted.
            Ok(()) | Err(client::Error::OutOfRange { .. }) => Ok(()),
            Err(error) => Err(again(error)),
        }
    }

    /// The landmark for the next commit. Only an input without an id needs one.
    pub(super) async fn renewed_landmark(&self, commit: &SinkCommit) -> Result<Option<String>, Halt> {
        if !self.input_id.is_zero() {
            return Ok(None);
        }

        let [renewed, _] = self.landmark_reader().renewed([landmark_of(commit), None]).await?;
        self.check_landmark(commit).await?;
        Ok(renewed.map(|landmark| landmark.to_string()))
    }

    async fn check_landmark(&self, commit: &SinkCommit) -> Result<(), Halt> {
        if self.landmark_reader().is_replaced([landmark_of(commit), None]).await? {
            return Err(self.other_input());
        }
        Ok(())
    }

    fn landmark_reader(&self) -> LandmarkReader<'_> {
        LandmarkReader {
            client: &self.parts.client,
            owner: &self.owner,
            inputs: std::slice::from_ref(&self.input),
        }
    }

    fn other_input(&self) -> Halt {
        Halt::Stop(format!(
            "topic {} was deleted and created again; {}",
            self.input.topic,
            self.way_to_start_over()
        ))
    }

    pub(super) fn truncated_input(&self, end: Offset) -> Halt {
        Halt::Stop(format!(
            "{} has lost its records from offset {end} on, so the task would pass over new ones; {}",
            self.input,
            self.way_to_start_over()
        ))
    }
}

fn landmark_of(commit: &SinkCommit) -> Option<Landmark> {
    Landmark::parse(commit.landmark.as_ref()?)
}

pub(super) fn again(error: client::Error) -> Halt {
    Halt::Again(describe(&error))
}
