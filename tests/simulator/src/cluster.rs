//! One run: builds the cluster and routes events to its parts.

mod backup_recovery;
mod balanced_ending;
mod endings;

use std::collections::BTreeMap;
use std::time::Duration;

use model::BrokerId;
use protocol::Response;
use raft::SendError;

use crate::admin::{self, Admin};
use crate::backups::bucket::Bucket;
use crate::backups::messages::BackupInput;
use crate::checkers::ended_transactions::EndedTransactions;
use crate::checkers::{Checkers, liveness};
use crate::event::{BrokerCall, Event, Input, Outcome, Part, Sender};
use crate::faults::Faults;
use crate::network::Network;
use crate::node::Node;
use crate::scenario::Scenario;
use crate::surroundings::Surroundings;
use crate::transactions::Producers;
use crate::workload::Workload;
use crate::world::{Trace, World};

const FAULT_PERIOD: Duration = Duration::from_secs(30);
/// The time in which the cluster must recover. It includes the end of pauses and of delayed messages.
const RECOVERY_MAX: Duration = Duration::from_secs(30);
const RECOVERY_CHECK_INTERVAL: Duration = Duration::from_millis(500);

struct Cluster {
    scenario: Scenario,
    nodes: BTreeMap<BrokerId, Node>,
    around: Surroundings,
    faults: Faults,
    admin: Admin,
    producers: Producers,
    /// While this is set, it collects the responses that tell a follower to truncate, and they do not arrive.
    held_truncations: Option<Vec<Event>>,
}

/// How much the workloads have done.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(crate) struct Totals {
    pub(crate) committed: u64,
    pub(crate) aborted: u64,
    pub(crate) results: i64,
    pub(crate) taken: u64,
    pub(crate) delivered: u64,
    pub(crate) moves: u64,
    pub(crate) points: usize,
    pub(crate) swept: u64,
}

impl Totals {
    pub(crate) fn add(&mut self, other: Totals) {
        self.committed += other.committed;
        self.aborted += other.aborted;
        self.results += other.results;
        self.taken += other.taken;
        self.delivered += other.delivered;
        self.moves += other.moves;
        self.points += other.points;
        self.swept += other.swept;
    }
}

/// Runs one seed and returns the hash of its trace, and its totals.
pub(crate) fn run(seed: u64, trace: Trace) -> (u64, Totals) {
    let mut cluster = Cluster::new(seed, trace);
    cluster.run_for(FAULT_PERIOD);
    cluster.heal();
    cluster.recover();
    if cluster.scenario.backups.is_some() {
        cluster.recover_backups();
    }
    if cluster.may_balance(seed) {
        cluster.balance_among_faults();
    } else {
        cluster.end();
    }
    let checkers = &cluster.around.checkers;
    let totals = Totals {
        committed: checkers.transactions.count(true),
        aborted: checkers.transactions.count(false),
        results: checkers.results.last.records,
        moves: cluster.admin.balancing.as_ref().map_or(0, |balancing| balancing.moves),
        points: checkers.whole_points.len(),
        swept: checkers.named_objects.deleted,
        ..Totals::default()
    };
    (cluster.around.world.trace_hash(), totals)
}

impl Cluster {
    fn new(seed: u64, trace: Trace) -> Self {
        let mut world = World::new(seed, trace);
        let scenario = Scenario::draw(seed, &mut world.random);
        world.note(format_args!("{scenario:?}"));
        let nodes = scenario
            .ids()
            .into_iter()
            .map(|id| (id, Node::new(id, &scenario, &mut world)))
            .collect();
        // The first fault may come before the cluster is founded.
        for event in scenario
            .ids()
            .into_iter()
            .map(Event::Start)
            .chain([Event::Fault, Event::Admin])
            .chain(scenario.transacts.then_some(Event::Supervise))
        {
            let delay = world
                .random
                .millis(0..if matches!(event, Event::Fault) { 1500 } else { 300 });
            world.schedule(delay, event);
        }
        let around = Surroundings {
            network: Network::new(&mut world.random),
            bucket: scenario
                .backups
                .map(|_| Bucket::new(&mut world.random))
                .unwrap_or_default(),
            checkers: Checkers::new(scenario.durability),
            workload: Workload::default(),
            readers: BTreeMap::new(),
            cleaned_to: BTreeMap::new(),
            is_quiet: false,
            has_one_key: false,
            unheard: Vec::new(),
            dead: None,
            doomed_leaders: 0,
            has_operator: true,
            world,
        };
        Cluster {
            scenario,
            nodes,
            around,
            faults: Faults::default(),
            admin: Admin::default(),
            producers: Producers::default(),
            held_truncations: None,
        }
    }

    fn run_for(&mut self, duration: Duration) {
        let end = self.around.world.now.plus(duration);
        while !self.has_lost_records()
            && let Some(event) = self.around.world.next_until(end)
        {
            self.handle(event);
        }
    }

    /// Whether an election has lost records that no running replica had. That ends the run.
    fn has_lost_records(&self) -> bool {
        self.around.checkers.complete_leader.has_lost_records
    }

    fn handle(&mut self, event: Event) {
        let Cluster {
            scenario,
            nodes,
            around,
            ..
        } = self;
        match event {
            Event::Request { to, call, request } => {
                let node = node(nodes, to);
                match &node.process {
                    Some(process) => node.handle(process.id, Input::Request(call, request), around),
                    None if node.has_power => around.network.respond(&mut around.world, call, Err(SendError::Refused)),
                    None => {}
                }
            }
            Event::Outcome { call, outcome } => {
                let Some(sender) = around.network.close(call) else {
                    return;
                };
                around.world.note(format_args!(
                    "{call:?} ends: {:?}",
                    outcome.as_ref().map(|it| it.api_key())
                ));
                match (sender, &mut self.held_truncations) {
                    (Sender::Process(id, part), Some(held)) if orders_truncation(part, &outcome) => {
                        held.push(Event::Input(id, Input::Response(part, outcome)))
                    }
                    (Sender::Process(id, part), _) => {
                        node(nodes, id.node).handle(id, Input::Response(part, outcome), around)
                    }
                    (Sender::Admin(write), _) => admin::on_outcome(write, &outcome, around),
                }
            }
            Event::Input(id, input) => node(nodes, id.node).handle(id, input, around),
            Event::Ask(to, ticket, ask) => {
                let node = node(nodes, to);
                if let Some(process) = &node.process {
                    node.handle(process.id, Input::Ask(ticket, ask), around);
                }
            }
            Event::BackupAsk(to, caller, ask) => {
                let node = node(nodes, to);
                if let Some(process) = &node.process {
                    node.handle(process.id, Input::Backup(BackupInput::Ask(caller, ask)), around);
                }
            }
            Event::Bucket(caller, request) => around.apply_to_bucket(caller, *request),
            Event::Producer(instance, answer) => self.producers.handle(instance, answer, nodes, around),
            Event::Supervise => self.producers.supervise(nodes, around),
            Event::Start(id) => node(nodes, id).start(scenario, around),
            Event::Exit(id) => node(nodes, id.node).exit(id, around),
            Event::Reconnect => around.network.cuts.clear(),
            Event::Fault if around.world.is_healed => {}
            Event::Fault => self.faults.inject(nodes, scenario, around),
            Event::Admin => self.admin.act(nodes, scenario, around),
        }
    }

    fn heal(&mut self) {
        self.around.world.note(format_args!("healing"));
        (self.around.world.is_healed, self.around.doomed_leaders) = (true, 0);
        self.around.network.cuts.clear();
        self.around.network.transaction_trouble = 0;
        for node in self.nodes.values_mut() {
            node.disk.crash_at_call(u64::MAX);
            node.start(&self.scenario, &mut self.around);
        }
    }

    fn recover(&mut self) {
        let deadline = self.around.world.now.plus(RECOVERY_MAX);
        let committed = self.around.checkers.committed_prefix.end();
        let acknowledged = self.around.checkers.acknowledged_metadata.clone();
        let before = self.around.checkers.acknowledgements();
        let transactions = EndedTransactions::since(&self.around.checkers);
        loop {
            self.run_for(RECOVERY_CHECK_INTERVAL);
            if self.has_lost_records() {
                return;
            }
            let (scenario, dead) = (&self.scenario, self.around.dead);
            let nodes: Vec<_> = self.nodes.values().filter_map(Node::quorum).collect();
            let has_new_write = self.around.checkers.acknowledged_metadata != acknowledged;
            let now = self.around.checkers.acknowledgements();
            let partitions = liveness::check_partitions(&self.around.checkers.image, scenario, dead, &before, &now);
            let partitions = partitions.and_then(|()| transactions.check(&self.around.checkers, scenario, dead));
            match liveness::check(&nodes, scenario, dead, committed, has_new_write).and(partitions) {
                Ok(()) => return nodes.iter().for_each(|node| acknowledged.check(node)),
                Err(problem) => assert!(self.around.world.now < deadline, "no recovery: {problem}"),
            }
        }
    }
}

fn orders_truncation(part: Part, outcome: &Outcome) -> bool {
    let (Part::Broker(BrokerCall::Fetch(_)), Ok(Response::Fetch(response))) = (part, outcome.as_deref()) else {
        return false;
    };
    let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
    partitions.any(|partition| partition.diverging_epoch.end_offset >= 0)
}

fn node(nodes: &mut BTreeMap<BrokerId, Node>, id: BrokerId) -> &mut Node {
    nodes.get_mut(&id).expect("every id has a node")
}
