//! The cluster's sources, as this node knows them. The gateway takes their webhooks, and [`crate::changes`] changes them.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use client::CallContext;
use connector::{KeyRule, Sender};
use deployment::ProcessorName;
use deployment::source::Source;
use model::causes::describe;
use model::{ErrorCode, Fault, FaultCode, Timestamp, TopicName};

use crate::connections::Outside;
use crate::error::{Error, Refusal};
use crate::owner;
use crate::plugins::Plugins;

/// With so many dead letters in a row, a source has a fault.
const REJECTED_IN_A_ROW_MIN: u64 = 10;

pub struct DeployedSource {
    pub name: ProcessorName,
    pub source: Source,
    /// Writes the records.
    pub owner: CallContext,
    /// `Err` if only a later release can read the expression.
    pub key: Result<Option<KeyRule>, String>,
    /// They are kept across versions.
    counts: Arc<Mutex<SourceCounts>>,
}

/// The requests that this node has answered since it started.
#[derive(Clone, Default)]
pub struct SourceCounts {
    /// In the order of [`Outcome::ALL`].
    requests: [u64; Outcome::ALL.len()],
    rejected_in_a_row: u64,
    pub last_stored: Option<Timestamp>,
    /// The latest request with another outcome. The reason quotes nothing of it.
    pub last_failure: Option<(Timestamp, String)>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Stored,
    /// It is stored as a dead letter.
    Rejected,
    Unverified,
    TooLarge,
    Failed,
}

impl Outcome {
    pub const ALL: [Outcome; 5] = [
        Outcome::Stored,
        Outcome::Rejected,
        Outcome::Unverified,
        Outcome::TooLarge,
        Outcome::Failed,
    ];

    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Outcome::Stored => "stored",
            Outcome::Rejected => "rejected",
            Outcome::Unverified => "unverified",
            Outcome::TooLarge => "too_large",
            Outcome::Failed => "failed",
        }
    }
}

impl SourceCounts {
    #[must_use]
    pub fn of(&self, outcome: Outcome) -> u64 {
        self.requests[outcome as usize]
    }
}

impl DeployedSource {
    pub(crate) fn new(name: ProcessorName, source: Source, earlier: Option<&DeployedSource>) -> Self {
        let key = source.key.as_deref().map(KeyRule::new).transpose();
        DeployedSource {
            name,
            owner: owner::context_of(source.owner.as_ref()),
            key: key.map_err(|error| format!("the key is invalid: {}", error.message)),
            counts: earlier.map(|earlier| earlier.counts.clone()).unwrap_or_default(),
            source,
        }
    }

    #[must_use]
    pub fn counts(&self) -> SourceCounts {
        self.lock().clone()
    }

    pub fn count_stored(&self) {
        let mut counts = self.lock();
        counts.requests[Outcome::Stored as usize] += 1;
        counts.rejected_in_a_row = 0;
        counts.last_stored = Some(client::clock::now());
    }

    pub fn count_failure(&self, outcome: Outcome, reason: String) {
        let mut counts = self.lock();
        counts.requests[outcome as usize] += 1;
        counts.rejected_in_a_row += u64::from(outcome == Outcome::Rejected);
        counts.last_failure = Some((client::clock::now(), reason));
    }

    fn topics(&self) -> [TopicName; 2] {
        [self.source.to.clone(), self.name.dead_letter_topic()]
    }

    fn lock(&self) -> MutexGuard<'_, SourceCounts> {
        self.counts.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Plugins {
    /// All sources, sorted by name.
    pub fn sources(&self) -> Vec<Arc<DeployedSource>> {
        self.deployments.sources()
    }

    pub fn find_source(&self, name: &ProcessorName) -> Result<Arc<DeployedSource>, Error> {
        let found = self.deployments.source(name);
        found.ok_or_else(|| Error::new(Refusal::UnknownSource, format!("source {name} does not exist")))
    }

    /// What verifies a webhook of the source, or why this node cannot take one.
    pub fn admit_to_source(&self, deployed: &DeployedSource) -> Result<Arc<Sender>, String> {
        let DeployedSource { name, source, .. } = deployed;
        owner::check_source_rights(&self.client, name, source).map_err(|error| describe(&error))?;
        self.sender_of(source)
    }

    /// Why the webhooks that this node gets may not reach the source's topic.
    pub async fn source_obstacle(&self, deployed: &DeployedSource) -> Option<String> {
        let mut missing = Vec::new();
        for topic in deployed.topics() {
            let found = self.client.describe_topic(&self.context, &topic).await;
            if found.is_err_and(|error| error.code() == ErrorCode::UnknownTopicOrPartition) {
                missing.push(topic);
            }
        }
        self.obstacle_given(deployed, |topic| missing.contains(topic))
    }

    /// Each node reports its own, because their connections can differ.
    pub(crate) fn source_faults(&self) -> impl Iterator<Item = Fault> {
        let node = self.placement.node();
        let layout = self.placement.layout();

        self.sources().into_iter().filter_map(move |deployed| {
            // A worker knows only the topics of its tasks.
            let is_missing = |topic: &TopicName| !self.placement.is_worker() && layout.topic(topic.as_str()).is_none();
            let cause = self.obstacle_given(&deployed, is_missing)?;

            let detail = format!("Source {} fails on node {node}: {cause}.", deployed.name);
            let remedy = "Remove the cause, or apply the source again. Then redrive its dead letters, and let the sender repeat what has failed.";
            Some(Fault::of_cluster(FaultCode::SourceFailed, detail, remedy).caused_by(&[node]))
        })
    }

    fn obstacle_given(&self, deployed: &DeployedSource, is_missing: impl Fn(&TopicName) -> bool) -> Option<String> {
        if let Err(cause) = self.admit_to_source(deployed) {
            return Some(cause);
        }
        if let Some(topic) = deployed.topics().into_iter().find(is_missing) {
            return Some(format!("topic {topic} does not exist"));
        }

        let count = deployed.lock().rejected_in_a_row;
        let letters = deployed.name.dead_letter_topic();
        (count >= REJECTED_IN_A_ROW_MIN).then(|| format!("its last {count} webhooks became dead letters in {letters}"))
    }

    pub(crate) fn sender_of(&self, source: &Source) -> Result<Arc<Sender>, String> {
        let name = &source.connection;
        match self.connections.get(name) {
            Some(Outside::Sender(sender)) if sender.suits(source.verify) => Ok(sender),
            Some(Outside::Sender(_)) => Err(format!(
                "`verify: standard` needs a secret in base64, and {name}.secrets has none"
            )),
            Some(_) => Err(format!(
                "connection {name} has a URL, and a source needs one with only `secrets`"
            )),
            None => Err(format!(
                "{name}.secrets is missing from the node's millstream.connections.file"
            )),
        }
    }
}
