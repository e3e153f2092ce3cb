//! What the deployments demand of a write to a topic. The broker asks, and the plugin runtime answers.

use std::pin::Pin;
use std::sync::Arc;

use model::{TopicId, TopicName};
use plugin::Validator;

use crate::placement::NextChange;
use crate::running::DeploymentError;

/// An empty topic that is created before the cluster's first validator is bound. A starting broker sees it in the
/// metadata, and so knows whether it must read the bindings before it accepts writes.
pub const VALIDATORS_TOPIC: &str = "__millstream_validators";

/// The cluster's own topics must stay writable, so that a validator can be loaded, replaced and unbound.
#[must_use]
pub fn can_have_validator(topic: &TopicName) -> bool {
    !topic.as_str().starts_with("__millstream_")
        && !["__consumer_offsets", "__transaction_state", "__share_group_state"].contains(&topic.as_str())
}

/// What a broker asks the plugin runtime before it appends a batch.
pub trait WriteRules: Send + Sync {
    fn validator(&self, topic: &TopicName, id: TopicId) -> Binding;

    /// Whether a deployed processor keeps its state in the topic. The records in a repartition topic count as state.
    fn is_changelog(&self, topic: &TopicName) -> bool;

    /// The next change of bindings or modules.
    fn next_change(&self) -> NextChange;
}

/// What a node knows about the validator of a topic.
pub enum Binding {
    /// The deployments topic has not been read to its end.
    Unknown,
    Absent,
    Bound(Arc<dyn BoundValidator>),
}

/// Resolves to the permit that a caller of [`BoundValidator::with`] holds.
pub type Admission = Pin<Box<dyn Future<Output = Box<dyn Send>> + Send>>;

/// The instances of one topic's validator.
pub trait BoundValidator: Send + Sync {
    /// Whether this node has read the module yet.
    fn has_module(&self) -> bool;

    fn admit(&self) -> Admission;

    /// Runs `work` once with an instance. Blocks on the disk and may compile the module.
    ///
    /// # Errors
    /// If no instance starts.
    fn with(&self, work: &mut dyn FnMut(&mut dyn Validator)) -> Result<(), DeploymentError>;
}
