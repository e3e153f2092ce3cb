//! Why replicas that should move do not.

use std::collections::BTreeSet;

use model::fault::brokers;
use model::{BrokerId, Fault, FaultCode, TopicPartition};

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Obstacle {
    /// These brokers run Apache Kafka or an earlier release, and would not limit the rate of the moves.
    ForeignBrokers(BTreeSet<BrokerId>),
    /// So many brokers are more likely cut off than lost, and the others may not have room for their replicas.
    TooManyDown(BTreeSet<BrokerId>),
    /// Every open broker has a replica of these partitions already.
    NoSpareBroker(Vec<TopicPartition>),
    /// These brokers should get replicas, but have no room.
    FullDisks(BTreeSet<BrokerId>),
    /// The moves of these partitions come no closer to their end.
    StalledMoves(Vec<TopicPartition>),
}

impl Obstacle {
    #[must_use]
    pub fn fault(&self) -> Fault {
        let (detail, remedy) = match self {
            Obstacle::ForeignBrokers(ids) => (
                format!(
                    "No replica moves by itself, because Apache Kafka or an earlier release runs on {}.",
                    brokers(ids)
                ),
                "Run `millstream cluster drain` for a dead broker, or `millstream cluster balance`. Or set \
                 millstream.balance.mode=off until all brokers are upgraded.",
            ),
            Obstacle::TooManyDown(ids) => (
                format!(
                    "The replicas of {} are not replaced, because over a third of the brokers are down.",
                    brokers(ids)
                ),
                "Start the brokers, or run `millstream cluster drain` for each one that is lost.",
            ),
            Obstacle::NoSpareBroker(partitions) => (
                format!(
                    "No running broker can replace a dead replica in {}. Each has a replica already, or is cordoned.",
                    counted(partitions)
                ),
                "Start the dead broker, or add a new one.",
            ),
            Obstacle::FullDisks(ids) => (
                format!(
                    "Replicas cannot move to {}, because a disk would be fuller than millstream.balance.max.disk.percent.",
                    brokers(ids)
                ),
                "Add a broker, enlarge the disks, lower retention, or raise that limit.",
            ),
            Obstacle::StalledMoves(partitions) => (
                format!("The new replicas of {} do not catch up.", counted(partitions)),
                "Check the brokers that `millstream cluster moves` lists. If producers write faster than the move copies, \
                 raise millstream.balance.bytes.per.second or the move's throttle. `millstream cluster moves --cancel` ends \
                 the moves.",
            ),
        };

        let fault = Fault::of_cluster(FaultCode::BalanceBlocked, detail, remedy);
        match self {
            Obstacle::NoSpareBroker(partitions) | Obstacle::StalledMoves(partitions) => {
                fault.affecting(partitions.clone())
            }
            Obstacle::ForeignBrokers(_) | Obstacle::TooManyDown(_) | Obstacle::FullDisks(_) => fault,
        }
    }
}

fn counted(partitions: &[TopicPartition]) -> String {
    match partitions.len() {
        1 => "1 partition".to_owned(),
        count => format!("{count} partitions"),
    }
}
