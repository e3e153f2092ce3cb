//! Heals and evens out the cluster. `balancer` decides, and this task gives it the state and starts its moves.
//!
//! Every broker runs the task, and the unfenced one with the lowest id is the planner. Two brokers may briefly both take
//! themselves for it. That is harmless, because the controller checks each move and completes it only with the new replica in sync.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use balancer::{Cluster, Mode, Obstacle, Partition, Planner, Round, Settings};
use client::admin::Move;
use client::{CallContext, Client};
use config::{BalanceMode, BalanceSettings};
use metadata::Image;
use metadata::image::{BrokerRegistration, FeaturesImage};
use model::causes::describe;
use model::{BrokerId, FaultCode, Monotonic};
use tracing::{info, warn};

use crate::node::Broker;

/// How often the task looks at the metadata. A round also asks all brokers for their sizes, so it is rarer.
const IDLE_TICK: Duration = Duration::from_secs(1);
const BUSY_TICK: Duration = Duration::from_millis(100);
const ROUND_INTERVAL: Duration = Duration::from_secs(60);
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// How long the rate limit outlasts the last move. This covers the time between setting it and starting a move.
const THROTTLE_LINGER: Duration = Duration::from_secs(5);

/// Runs until it is dropped.
pub async fn keep_balanced(broker: Arc<Broker>, client: Client) {
    let mut term = None;
    loop {
        let image = broker.view().image;
        let mut brokers = image.cluster.brokers.values();
        let planner = brokers.find(|registration| !registration.fenced && can_balance(registration));

        if planner.is_some_and(|planner| planner.id == broker.id()) {
            let term = term.get_or_insert_with(|| Term::new(broker.clone(), client.clone()));
            term.tick(&image).await;
        } else if term.take().is_some() {
            broker.faults().set(FaultCode::BalanceBlocked, Vec::new());
        }

        drop(image);
        let is_busy = term.as_ref().is_some_and(|term| term.idle_since.is_none());
        tokio::time::sleep(if is_busy { BUSY_TICK } else { IDLE_TICK }).await;
    }
}

/// The time for which this broker is the planner without a break.
struct Term {
    broker: Arc<Broker>,
    client: Client,
    planner: Planner,
    /// What the last round began with.
    situation: Option<Situation>,
    round_due: Monotonic,
    /// `None` while a partition moves.
    idle_since: Option<Monotonic>,
}

/// A change in any of these brings the next round forward.
#[derive(PartialEq, Eq)]
struct Situation {
    settings: Settings,
    unfenced: BTreeSet<BrokerId>,
    dead: BTreeSet<BrokerId>,
    /// An operator may drain a broker between two ticks.
    fenced_replicas: usize,
    is_moving: bool,
}

impl Term {
    fn new(broker: Arc<Broker>, client: Client) -> Self {
        Term {
            idle_since: Some(broker.clock().monotonic()),
            broker,
            client,
            planner: Planner::default(),
            situation: None,
            round_due: Monotonic::default(),
        }
    }

    async fn tick(&mut self, image: &Image) {
        let now = self.broker.clock().monotonic();
        let balance = self.broker.settings().balance;
        let brokers = || image.cluster.brokers.values();
        self.planner
            .observe(brokers().map(|broker| (broker.id, broker.fenced)), now);

        let settings = planner_settings(&balance).filter(|_| brokers().len() > 1);
        let is_throttled = balance.throttle_bytes_per_second.is_some();
        let mut partitions = image.topics.iter().flat_map(|topic| topic.partitions.values());
        let is_moving = (settings.is_some() || is_throttled) && partitions.any(|partition| partition.is_reassigning());
        self.follow_throttle(is_throttled, is_moving, now).await;

        let Some(settings) = settings else {
            if self.situation.take().is_some() {
                self.report(&[]);
            }
            return;
        };
        let situation = Some(Situation {
            settings,
            unfenced: brokers()
                .filter(|broker| !broker.fenced)
                .map(|broker| broker.id)
                .collect(),
            dead: self.planner.dead_brokers(&settings, now),
            fenced_replicas: fenced_replicas(image),
            is_moving,
        });
        if situation == self.situation && now < self.round_due {
            return;
        }

        self.situation = situation;
        self.round_due = match self.round(&settings).await {
            Ok(Acted::Yes) => {
                self.idle_since = None;
                now
            }
            Ok(Acted::No) => now.plus(ROUND_INTERVAL),
            Err(error) => {
                warn!(
                    error = describe(&error),
                    "cannot plan or start moves of replicas; will retry"
                );
                self.broker.clock().monotonic().plus(RETRY_INTERVAL)
            }
        };
    }

    /// Lifts the rate limit once nothing moves, also if `cluster balance` or an earlier planner has set it.
    async fn follow_throttle(&mut self, is_throttled: bool, is_moving: bool, now: Monotonic) {
        if is_moving {
            self.idle_since = None;
        } else if !is_throttled || self.idle_since.is_none() {
            self.idle_since = Some(now);
        } else if self.idle_since.is_some_and(|since| now.since(since) >= THROTTLE_LINGER) {
            self.idle_since = Some(now);
            if let Err(error) = self.client.end_balancing(&CallContext::node()).await {
                warn!(
                    error = describe(&error),
                    "cannot lift the rate limit of balancing; will retry"
                );
            }
        }
    }

    async fn round(&mut self, settings: &Settings) -> Result<Acted, client::Error> {
        let context = &CallContext::node();
        let surveyed = self.client.planning_state(context).await?.for_balancer();
        let image = self.broker.view().image;
        let foreign = image.cluster.brokers.values().filter(|broker| !can_balance(broker));
        let foreign: BTreeSet<BrokerId> = foreign.map(|broker| broker.id).collect();

        let now = self.broker.clock().monotonic();
        let cluster = with_replicas_of(&image, surveyed);
        let Round {
            start,
            cancel,
            obstacles,
        } = self.planner.decide(&cluster, settings, &foreign, now);
        self.report(&obstacles);

        if !cancel.is_empty() {
            let mut moves = self.client.list_moves(context).await?;
            moves.retain(|running| cancel.binary_search(&running.partition).is_ok());
            warn!(partitions = moves.len(), "cancelling moves to dead brokers");
            self.client.cancel_listed_moves(context, &moves).await?;
        }

        for planned in &start {
            info!(
                topic = %planned.partition.topic,
                partition = %planned.partition.partition,
                from = ?planned.from,
                to = ?planned.to,
                reason = planned.reason.name(),
                "moving a partition"
            );
        }
        let moves: Vec<Move> = start.iter().map(Move::from).collect();
        self.client.start_balancing(context, context, &moves).await?;

        Ok(if cancel.is_empty() && moves.is_empty() {
            Acted::No
        } else {
            Acted::Yes
        })
    }

    fn report(&self, obstacles: &[Obstacle]) {
        let faults = obstacles.iter().map(Obstacle::fault).collect();
        self.broker.faults().set(FaultCode::BalanceBlocked, faults);
    }
}

/// Whether a round has started or cancelled a move. Small moves are over before the next tick, so that may see no change.
enum Acted {
    Yes,
    No,
}

fn fenced_replicas(image: &Image) -> usize {
    let fenced = image.cluster.brokers.values().filter(|broker| broker.fenced);
    let replicas_of = |id: BrokerId| {
        let partitions = image.topics.iter().flat_map(|topic| topic.partitions.values());
        partitions.filter(|partition| partition.replicas.contains(&id)).count()
    };
    fenced.map(|broker| replicas_of(broker.id)).sum()
}

fn planner_settings(balance: &BalanceSettings) -> Option<Settings> {
    let mode = match balance.mode {
        BalanceMode::Off => return None,
        BalanceMode::Heal => Mode::Heal,
        BalanceMode::Even => Mode::Even,
    };
    Some(Settings {
        mode,
        dead_after: balance.dead_after,
        moves_max: balance.moves_max,
        disk_percent_max: balance.disk_percent_max,
    })
}

/// Balancing came in the same release as this feature.
fn can_balance(broker: &BrokerRegistration) -> bool {
    broker.lists(FeaturesImage::PLUGIN)
}

/// A survey takes several requests, so a move that ends meanwhile looks like a further replica. An image is one instant.
fn with_replicas_of(image: &Image, mut surveyed: Cluster) -> Cluster {
    let mut measured = std::mem::take(&mut surveyed.partitions);
    for topic in image.topics.iter() {
        for (index, partition) in &topic.partitions {
            let name = topic.name.partition(*index);
            let current = Partition {
                has_leader: partition.leader.is_some(),
                replicas: partition.replicas.clone(),
                in_sync: partition.in_sync_replicas.clone(),
                adding: partition.adding_replicas.clone(),
                removing: partition.removing_replicas.clone(),
                log_bytes: measured.remove(&name).unwrap_or_default().log_bytes,
            };
            surveyed.partitions.insert(name, current);
        }
    }

    for (id, broker) in &mut surveyed.brokers {
        broker.is_running &= image.cluster.is_active(*id);
    }
    surveyed
}
