//! What healing and balancing need from a cluster: its settings, its state in the terms of `balancer`, and limited moves.

use balancer::{Broker, Cluster, Disk, Partition};

use super::configs::{ConfigChange, ConfigResource};
use super::moves::{Factor, Move};
use super::probe::Values;
use super::state::{BrokerState, ClusterState};
use crate::{CallContext, Client, Error};

pub(super) const BALANCE_KEYS: [&str; 4] = [
    "millstream.balance.mode",
    "millstream.balance.dead.after.ms",
    "millstream.balance.bytes.per.second",
    "millstream.balance.max.disk.percent",
];
const THROTTLED: &str = "millstream.balance.throttled";

/// A broker's settings of healing and balancing.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BalanceKeys {
    /// `off`, `heal` or `even`.
    pub mode: String,
    pub dead_after_ms: u64,
    pub bytes_per_second: u64,
    pub disk_percent_max: u8,
}

impl BalanceKeys {
    /// `None` for Apache Kafka and earlier releases.
    pub(super) fn from_values(values: &Values) -> Option<Self> {
        let [mode, dead_after, rate, disk_percent] = BALANCE_KEYS.map(|key| values.get(key));
        Some(BalanceKeys {
            mode: mode?.clone(),
            dead_after_ms: dead_after?.parse().ok()?,
            bytes_per_second: rate?.parse().ok()?,
            disk_percent_max: disk_percent?.parse().ok()?,
        })
    }
}

impl ClusterState {
    /// The settings of the running broker with the lowest id, which is the planner. `None` unless all running brokers have them.
    #[must_use]
    pub fn balance_keys(&self) -> Option<&BalanceKeys> {
        let running = self.brokers.keys().filter(|id| self.is_running(**id));
        let all: Option<Vec<&BalanceKeys>> = running.map(|id| self.settings.get(id)?.balance.as_ref()).collect();
        all?.first().copied()
    }

    #[must_use]
    pub fn for_balancer(&self) -> Cluster {
        let brokers = self.brokers.iter().map(|(id, state)| {
            let broker = Broker {
                rack: state.node.rack.clone(),
                is_running: self.is_running(*id),
                is_cordoned: self.is_cordoned(*id),
                disk: fullest_disk(state),
            };
            (*id, broker)
        });

        let partitions = self.partitions.iter().map(|(name, state)| {
            let partition = Partition {
                has_leader: state.leader.is_some(),
                replicas: state.replicas.clone(),
                in_sync: state.in_sync.clone(),
                adding: state.adding.clone(),
                removing: state.removing.clone(),
                log_bytes: state.logs.iter().map(|(id, log)| (*id, log.size_bytes)).collect(),
            };
            (name.clone(), partition)
        });

        Cluster {
            brokers: brokers.collect(),
            partitions: partitions.collect(),
        }
    }
}

fn fullest_disk(broker: &BrokerState) -> Option<Disk> {
    let online = broker
        .directories
        .iter()
        .flatten()
        .filter(|directory| !directory.offline);
    let disks = online.filter_map(|directory| {
        let total_bytes = directory.total_bytes.filter(|bytes| *bytes > 0)?;
        Some(Disk {
            total_bytes,
            used_bytes: total_bytes.saturating_sub(directory.usable_bytes?),
        })
    });
    disks.max_by_key(|disk| u128::from(disk.used_bytes) * 1000 / u128::from(disk.total_bytes))
}

impl From<&balancer::Move> for Move {
    fn from(planned: &balancer::Move) -> Self {
        Move {
            partition: planned.partition.clone(),
            from: planned.from.clone(),
            to: planned.to.clone(),
        }
    }
}

impl Client {
    /// Starts `moves` at `millstream.balance.bytes.per.second`. The planner lifts that limit when nothing moves any more.
    ///
    /// The limit is set with the rights of `limiter`.
    ///
    /// # Errors
    /// If the controller refuses a move, such as one whose partition has got another replication factor since the plan. Other moves
    /// may have started.
    pub async fn start_balancing(
        &self,
        context: &CallContext,
        limiter: &CallContext,
        moves: &[Move],
    ) -> Result<(), Error> {
        let copies = |planned: &Move| planned.to.iter().any(|id| !planned.from.contains(id));
        if moves.iter().any(copies) {
            let limit = ConfigChange::Set(THROTTLED.to_owned(), true.to_string());
            self.alter_configs(limiter, &ConfigResource::BrokerDefault, &[limit], false)
                .await?;
        }
        self.start_reassignments(context, moves, Factor::Kept).await
    }

    /// Lifts the limit of [`Client::start_balancing`].
    ///
    /// # Errors
    /// An error from the controller or from [`Client::call`].
    pub async fn end_balancing(&self, context: &CallContext) -> Result<(), Error> {
        let change = ConfigChange::Unset(THROTTLED.to_owned());
        self.alter_configs(context, &ConfigResource::BrokerDefault, &[change], false)
            .await
    }
}
