//! Tells the node when a broker's process has ended, so that its partitions need not wait for its session to expire.
//!
//! Standby controllers watch too, because the broker that died is often the one beside the active controller.

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata::image::{BrokerEpoch, BrokerRegistration};
use model::BrokerId;
use network::{Liveness, ProcessWatch};
use tokio::sync::mpsc;
use tokio::task::JoinHandle;

use crate::handle::{Command, ControllerHandle};

/// Keeps one watch for each registration of another process.
pub(crate) async fn run(handle: ControllerHandle) {
    let options = &handle.options;
    let listener = options.controller.static_configs.get("inter.broker.listener.name");
    let listener = listener.map_or_else(|| "PLAINTEXT".to_owned(), |name| name.to_ascii_uppercase());
    let mut watches: BTreeMap<BrokerId, (BrokerEpoch, JoinHandle<()>)> = BTreeMap::new();
    let mut cluster = Arc::default();
    while let Some(image) = handle.image_when(|image| !Arc::ptr_eq(&image.cluster, &cluster)).await {
        cluster = image.cluster.clone();
        let is_replaced = |id: BrokerId, epoch| cluster.broker(id).is_none_or(|broker| broker.epoch != epoch);
        for (_, (_, task)) in watches.extract_if(.., |id, (epoch, _)| is_replaced(*id, *epoch)) {
            task.abort();
        }
        for broker in cluster
            .brokers
            .values()
            .filter(|broker| Some(broker.id) != options.controller.local_broker)
        {
            watches.entry(broker.id).or_insert_with(|| {
                let task = watch(
                    BrokerRegistration::clone(broker),
                    listener.clone(),
                    handle.commands.clone(),
                );
                (broker.epoch, tokio::spawn(task))
            });
        }
    }
}

async fn watch(broker: BrokerRegistration, listener: String, commands: mpsc::Sender<Command>) {
    let Some(endpoint) = broker.endpoint(&listener).or(broker.endpoints.first()) else {
        return;
    };
    let mut process = ProcessWatch::new(&endpoint.host, endpoint.port);
    loop {
        let command = match process.changed().await {
            Liveness::Listening => Command::BrokerReachable(broker.id),
            Liveness::Ended => {
                tracing::info!(broker_id = %broker.id, "a broker no longer accepts connections");
                Command::BrokerDead(broker.id, broker.epoch)
            }
        };
        if commands.send(command).await.is_err() {
            return;
        }
    }
}
