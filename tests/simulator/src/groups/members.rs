//! A consumer group and a share group whose members stall, vanish, restart, resubscribe and repeat their requests, while topics grow.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use coordinator::group::{GroupConfig, ShareWork};
use coordinator::{GroupShard, Token, TopicLookup};
use metadata::Entropy;
use protocol::messages::consumer_group_describe_request::ConsumerGroupDescribeRequest;
use protocol::{Response, Text};

use super::classic_client::{CLASSIC_TOPIC, Phase};
use super::client::{CONSUMER_GROUP, Client, Protocol, SHARE_GROUP};
use super::fault;
use super::hosted::{Hosted, SESSION_TIMEOUT, Topics, id_of};
use crate::world::World;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
const SUBSCRIPTIONS: [&str; 5] = ["a", "ab", "abc", "abc", "bc"];

pub(super) struct Members {
    config: GroupConfig,
    coordinator: Hosted<GroupShard>,
    topics: Topics,
    clients: Vec<Client>,
    classic_percent: usize,
    /// The request that describes the group after the last failover, and the epochs that its members had been told by then.
    told_epochs: Option<(Token, BTreeMap<Text, i32>)>,
    pub(super) taken: u64,
}

impl Members {
    pub(super) fn new(world: &mut World) -> Self {
        let config = GroupConfig {
            initial_rebalance_delay: Duration::from_millis(300),
            assignors: vec![world.random.pick(&["uniform", "range"])],
            ..Default::default()
        };
        let classic_percent = world.random.pick(&[0, 0, 40, 75]);
        Members {
            coordinator: Hosted::new(GroupShard::new(config.clone())),
            config,
            topics: Topics([6, 2, 0]),
            clients: (0..3 + world.random.below(4))
                .map(|slot| start(world, slot, classic_percent))
                .collect(),
            classic_percent,
            told_epochs: None,
            taken: 0,
        }
    }

    pub(super) fn step(&mut self, world: &mut World) {
        self.topics.0[1 + world.random.below(2)] += i32::from(fault(world, 10));
        if fault(world, 10) {
            self.coordinator.compact();
        }
        if fault(world, 15) {
            self.fail_over(world);
        }
        let work = self.coordinator.runner.shard().share_work(SHARE_GROUP);
        if work != ShareWork::default() && world.random.percent(30) {
            self.coordinator.input(world, |shard, now, effects| {
                shard.share_work_done(&SHARE_GROUP.into(), &work, now, effects)
            });
        }
        self.coordinator.step(world, &self.topics);
        for slot in 0..self.clients.len() {
            self.disturb(world, slot);
            self.act(world, slot);
        }
        self.check_owners(world);
        self.check_epochs(world);
    }

    /// Whether the members of each group read exactly the partitions of their topics.
    pub(super) fn are_settled(&self) -> bool {
        [false, true].into_iter().all(|shares| {
            let clients = || {
                self.clients
                    .iter()
                    .filter(|it| (it.protocol == Protocol::Share) == shares)
            };
            let wanted = clients()
                .flat_map(Client::topic_names)
                .flat_map(|name| (0..self.topics.partitions(&name)).map(move |it| (id_of(&name), it)));
            BTreeSet::from_iter(wanted) == clients().flat_map(|it| &it.owned).copied().collect()
                && clients().all(|it| it.epoch > 0)
        })
    }

    fn fail_over(&mut self, world: &mut World) {
        self.coordinator.fail_over(world, GroupShard::new(self.config.clone()));
        let request = ConsumerGroupDescribeRequest {
            group_ids: vec![CONSUMER_GROUP.into()],
            ..Default::default()
        };
        let members = self.clients.iter().filter(|it| it.protocol == Protocol::Consumer);
        let told = members.map(|it| (it.id.clone(), it.epoch)).collect();
        self.told_epochs = Some((self.coordinator.send(world, 0, request.into()), told));
    }

    fn disturb(&mut self, world: &mut World, slot: usize) {
        let client = &mut self.clients[slot];
        let is_modern = client.protocol != Protocol::Classic;
        if fault(world, 4) {
            client.acts_at = world.now.plus(world.random.millis(0..9000));
        }
        if is_modern && fault(world, 8) {
            (client.topics, client.is_known) = (world.random.pick(&SUBSCRIPTIONS), false);
        }
        if fault(world, 8) {
            if is_modern && world.random.percent(70) {
                client.epoch = if client.instance_id.is_some() { -2 } else { -1 };
                self.coordinator.send(world, client.connection + 1, client.request());
            }
            *client = start(world, slot, self.classic_percent);
        }
    }

    fn act(&mut self, world: &mut World, slot: usize) {
        let (client, now) = (&mut self.clients[slot], world.now);
        let is_classic = client.protocol == Protocol::Classic;
        if now < client.acts_at {
            return;
        }
        if client.safe_until.is_some_and(|it| it <= now) && !(is_classic && client.awaited.is_some()) {
            client.lose();
        }
        if world.random.percent(25) {
            client.owned.retain(|it| client.assignment.contains(it));
        }
        let Some((token, sent_at)) = client.awaited else {
            return client.awaited = Some((self.coordinator.send(world, client.connection, client.request()), now));
        };
        let timeout = if is_classic && !matches!(client.phase, Phase::Working) {
            SESSION_TIMEOUT
        } else {
            REQUEST_TIMEOUT
        };
        if now.since(sent_at) > timeout {
            // The classic protocol does not protect a member from its own late requests.
            if is_classic {
                self.coordinator.cancel(token);
            }
            (client.awaited, client.is_known, client.connection) = (None, false, client.connection + 1);
        } else if let Some(response) = self.coordinator.receive(token, now) {
            let before = client.owned.len();
            (client.awaited, client.acts_at) = (None, now.plus(world.random.millis(0..500)));
            if client.safe_until.is_some_and(|it| it <= now) && !matches!(client.phase, Phase::Working) {
                (client.epoch, client.safe_until) = (0, None);
            }
            match is_classic {
                true => client.on_classic(response, sent_at, &self.topics),
                false => client.on_heartbeat(response, sent_at),
            }
            self.taken += client.owned.len().saturating_sub(before) as u64;
        }
    }

    /// A member cannot notice by itself that the coordinator has lost its epoch: it is fenced, and starts again at 0.
    fn check_epochs(&mut self, world: &World) {
        let Some((token, told)) = &self.told_epochs else { return };
        let Some(Response::ConsumerGroupDescribe(response)) = self.coordinator.receive(*token, world.now) else {
            return;
        };
        // A static member that has left has a negative epoch.
        for member in response
            .groups
            .iter()
            .flat_map(|it| &it.members)
            .filter(|it| it.member_epoch >= 0)
        {
            let (id, epoch) = (&member.member_id, member.member_epoch);
            assert!(
                told.get(id) <= Some(&epoch),
                "a failover takes the epoch of member {id} back to {epoch}"
            );
        }
    }

    fn check_owners(&self, world: &World) {
        let mut owners = BTreeMap::new();
        for client in self
            .clients
            .iter()
            .filter(|it| it.protocol != Protocol::Share && it.safe_until > Some(world.now))
        {
            for partition in &client.owned {
                if let Some(other) = owners.insert(partition, &client.id) {
                    panic!("partition {partition:?} has two owners: {other} and {}", client.id);
                }
            }
        }
    }
}

fn start(world: &mut World, slot: usize, classic_percent: usize) -> Client {
    let (random, acts_at) = (&mut world.random, world.now);
    let protocol = match random.percent(20) {
        true => Protocol::Share,
        false if random.percent(classic_percent) => {
            return Client {
                protocol: Protocol::Classic,
                topics: CLASSIC_TOPIC,
                ..Default::default()
            };
        }
        false => Protocol::Consumer,
    };
    Client {
        protocol,
        id: format!("m{}", random.next_u64()).into(),
        instance_id: (protocol == Protocol::Consumer && slot < 2).then(|| format!("instance-{slot}").into()),
        topics: random.pick(&SUBSCRIPTIONS),
        uses_pattern: random.percent(30),
        acts_at: acts_at.plus(random.millis(0..1500)),
        ..Default::default()
    }
}
