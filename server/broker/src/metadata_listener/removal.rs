//! Deletes the replicas of deleted topics, and those that a reassignment has moved to other brokers.

use metadata::image::TopicImage;
use model::PartitionIndex;
use model::causes::describe;
use tracing::{error, warn};

use crate::components::Components;

/// Stops and deletes this broker's replicas of `topic`, which is from the previous image, where `goes` holds.
pub(super) fn remove_replicas(components: &Components, topic: &TopicImage, goes: impl Fn(PartitionIndex) -> bool) {
    let broker = &components.broker;
    let mut names = Vec::new();
    for (index, partition) in &topic.partitions {
        if !partition.replicas.contains(&broker.id()) || !goes(*index) {
            continue;
        }
        components.coordinators.stop(&topic.name, *index);
        if let Some(running) = broker.partitions().remove(topic.id, *index) {
            running.delete();
        }
        names.push(topic.name.partition(*index));
    }
    if names.is_empty() {
        return;
    }
    components
        .fetchers
        .follow(names.iter().map(|name| ((topic.id, name.partition), None)));
    if let Err(error) = broker.directories().forget(&names, topic.id) {
        warn!(topic = %topic.name, error = describe(&error), "cannot remove the checkpoint entries of deleted replicas");
    }
    for name in &names {
        if let Err(error) = broker.directories().delete(name, topic.id, broker.clock().monotonic()) {
            error!(partition = %name, error = describe(&error), "cannot delete the log");
        }
    }
}
