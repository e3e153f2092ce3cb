//! What a broker tells the controller about its logs, for elections.

use metadata::{Image, LogReports};

use crate::node::Broker;

/// Reports the logs of the partitions that have no leader in `image`, which the broker has applied.
pub(crate) fn log_reports(broker: &Broker, image: &Image) -> LogReports {
    // No log is open before the image has this process's registration.
    if image
        .cluster
        .broker(broker.id())
        .is_none_or(|it| it.epoch.get() != broker.epoch())
    {
        return LogReports::default();
    }
    LogReports::collect(image, broker.id(), |topic, index| {
        let partition = broker.partitions().get(topic, index).filter(|it| !it.is_offline())?;
        let in_sync_epoch = broker.directories().in_sync_epoch_of(&partition.topic_partition());
        partition.with_replica(|replica| replica.summary(in_sync_epoch))
    })
}
