//! Balancing never changes a partition's replication factor, and drops a replica that is in sync only for a new one that is.
//! When it has ended, no dead broker has a replica that another broker could take.

use metadata::Image;
use metadata::image::PartitionImage;
use model::BrokerId;

use crate::scenario::TOPIC;

/// Compares two successive images of a period in which only the planners move replicas.
pub(crate) fn check_change(before: &Image, after: &Image) {
    for (old, new) in partitions(before).zip(partitions(after)) {
        assert_eq!(
            old.replicas.len() - old.adding_replicas.len(),
            new.replicas.len() - new.adding_replicas.len(),
            "balancing changes the replication factor: {old:?} becomes {new:?}"
        );

        // An image can span several changes, such as the end of a move and a crash of its new replica.
        if new.partition_epoch.get() > old.partition_epoch.get() + 1 {
            continue;
        }

        let is_new = |id: &&BrokerId| !old.replicas.contains(id) || old.adding_replicas.contains(id);
        let dropped = old.in_sync_replicas.iter().filter(|id| !new.replicas.contains(id));
        let dropped = dropped.filter(|id| after.cluster.is_active(**id));
        assert!(
            dropped.count() <= new.in_sync_replicas.iter().filter(is_new).count(),
            "balancing lowers the number of in-sync replicas: {old:?} becomes {new:?}"
        );
    }
}

pub(crate) fn check_end(image: &Image, dead: Option<BrokerId>) {
    let live = image.cluster.brokers.len() - usize::from(dead.is_some());
    for partition in partitions(image).filter(|partition| partition.leader.is_some()) {
        assert!(!partition.is_reassigning(), "a move never ends: {partition:?}");
        assert!(
            partition.replicas.len() > live || !partition.replicas.iter().any(|id| Some(*id) == dead),
            "a dead broker keeps its replica: {partition:?}"
        );
    }
}

fn partitions(image: &Image) -> impl Iterator<Item = &PartitionImage> {
    image
        .topics
        .by_name(TOPIC)
        .into_iter()
        .flat_map(|topic| topic.partitions.values().map(AsRef::as_ref))
}
