//! Enforces the validator plugins of topics on the produce path (KIP-467).
//!
//! No batch is appended to a topic without the verdict of the validator that this broker knows for it. A broker that
//! has not read the deployments topic since startup knows no bindings. It then refuses writes with a retriable error,
//! but only if [`VALIDATORS_TOPIC`] exists. Other clusters do not depend on the deployments topic for their writes.

mod by_schema;
mod verdict;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use deployment::write_rules::{Binding, VALIDATORS_TOPIC, WriteRules, can_have_validator};
use model::{ErrorCode, TopicName};
use registry::Registry;
use storage::ValidatedBatch;
use tokio::sync::Semaphore;
use tokio::time::{Instant, timeout_at};

use crate::errors::Refusal;
use crate::node::Broker;
use crate::partitions::Partition;

/// The most batches that are judged at a time, across all topics.
const BATCHES_MAX: usize = 8;
/// How long a request waits for the bindings and modules to be read. Producers with `acks=0` would not retry.
const LOAD_WAIT_MAX: Duration = Duration::from_secs(2);

pub(crate) struct Validators {
    /// Set when the plugin runtime has started.
    rules: OnceLock<Arc<dyn WriteRules>>,
    registry: OnceLock<Arc<Registry>>,
    slots: Arc<Semaphore>,
}

/// The end of a request's wait for bindings and modules. Its first wait sets it.
#[derive(Default)]
pub(crate) struct LoadDeadline(Option<Instant>);

impl Default for Validators {
    fn default() -> Self {
        Validators {
            rules: OnceLock::new(),
            registry: OnceLock::new(),
            slots: Arc::new(Semaphore::new(BATCHES_MAX)),
        }
    }
}

impl Validators {
    pub(crate) fn attach(&self, rules: Arc<dyn WriteRules>) {
        self.rules.get_or_init(|| rules);
    }

    pub(crate) fn attach_registry(&self, registry: Arc<Registry>) {
        self.registry.get_or_init(|| registry);
    }

    /// Returns false if the partition is known to have no validator. In a cluster without validators it reads one flag.
    pub(crate) fn may_apply(&self, broker: &Broker, partition: &Partition) -> bool {
        match self.binding(partition) {
            Binding::Absent => false,
            Binding::Bound(_) => true,
            Binding::Unknown => broker.view().image.topics.by_name(VALIDATORS_TOPIC).is_some(),
        }
    }

    /// Whether a processor that this broker knows keeps its state in the topic.
    pub(crate) fn is_changelog(&self, topic: &TopicName) -> bool {
        self.rules.get().is_some_and(|rules| rules.is_changelog(topic))
    }

    /// Passes a batch to the topic's validator. `checked` and the result are the batch after the log's own validation,
    /// if that has been done.
    ///
    /// # Errors
    /// INVALID_RECORD with the refused records, or a retriable error if the validator cannot run.
    pub(crate) async fn judge(
        &self,
        broker: &Broker,
        partition: &Arc<Partition>,
        batch: &Bytes,
        checked: Option<ValidatedBatch>,
        deadline: &mut LoadDeadline,
    ) -> Result<Option<ValidatedBatch>, Refusal> {
        let not_read = || unavailable("this broker has not read the topic's plugins yet");
        let rules = self.rules.get().ok_or_else(not_read)?;
        let is_known = || !matches!(self.binding(partition), Binding::Unknown);
        deadline.wait(&**rules, is_known).await;
        let pool = match self.binding(partition) {
            Binding::Unknown => return Err(not_read()),
            Binding::Absent => return Ok(checked),
            Binding::Bound(pool) => pool,
        };
        deadline.wait(&**rules, || pool.has_module()).await;

        let permits = (pool.admit().await, self.slots.clone().acquire_owned().await);
        let (partition, batch) = (partition.clone(), batch.clone());
        let now = broker.clock().now();
        let work = tokio::task::spawn_blocking(move || {
            // The work goes on if the connection closes, so it owns the permits.
            let _permits = permits;
            let options = partition.options();
            // A corrupt batch must get the log's error, not a verdict on its garbled records.
            let checked = checked.map_or_else(|| ValidatedBatch::new(&batch, &options, now), Ok)?;
            let (topic, index) = (partition.topic(), partition.index());
            let mut judged = Ok(());
            let started = pool.with(&mut |validator| {
                judged = verdict::judge(validator, topic, index, &batch, options.decompression_limit);
            });
            match started.map_err(unavailable).and(judged) {
                // The log has an earlier attempt and will answer with its offsets. An error would make the producer
                // report records as lost that are in the topic.
                Err(_) if partition.has_batch(&batch) => Ok(Some(checked)),
                judged => judged.map(|()| Some(checked)),
            }
        });
        work.await.map_err(|_| unavailable("the call was aborted"))?
    }

    fn binding(&self, partition: &Partition) -> Binding {
        let binding = match self.rules.get() {
            Some(rules) => rules.validator(partition.topic(), partition.topic_id()),
            None => Binding::Unknown,
        };
        match binding {
            Binding::Unknown | Binding::Bound(_) if !can_have_validator(partition.topic()) => Binding::Absent,
            binding => binding,
        }
    }
}

impl LoadDeadline {
    async fn wait(&mut self, rules: &dyn WriteRules, is_loaded: impl Fn() -> bool) {
        while !is_loaded() {
            let deadline = *self.0.get_or_insert_with(|| Instant::now() + LOAD_WAIT_MAX);
            let change = rules.next_change();
            if is_loaded() || timeout_at(deadline, change).await.is_err() {
                return;
            }
        }
    }
}

/// Clients retry on this code, and know that the batch was not appended.
fn unavailable(reason: impl std::fmt::Display) -> Refusal {
    Refusal::new(
        ErrorCode::LeaderNotAvailable,
        format!("cannot validate the records: {reason}"),
    )
}
