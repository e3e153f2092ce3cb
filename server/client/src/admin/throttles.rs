//! The rate limits of moves (KIP-73), in the keys that `kafka-reassign-partitions` uses.
//!
//! Each topic lists its throttled replicas, and each broker has one rate for all of them.

use std::collections::{BTreeMap, BTreeSet};

use model::{BrokerId, TopicName};

use super::configs::{CONFIG_TEXT_BYTES_MAX, ConfigChange, ConfigResource};
use super::moves::Move;
use super::probe::{values_from, values_request};
use super::state::{ClusterState, except};
use crate::{CallContext, Client, Error, Target};

pub(super) const THROTTLED_REPLICAS: [&str; 2] = [
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
];
const RATES: [&str; 2] = [
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
];

impl Client {
    pub(super) async fn set_throttles(
        &self,
        context: &CallContext,
        state: &ClusterState,
        moves: &[Move],
        rate: u64,
    ) -> Result<(), Error> {
        // The topics come first. If one is refused, no rate has been set that `clear_throttles` would not know of.
        for (topic, lists) in throttled_replicas(state, moves) {
            let changes =
                [0, 1].map(|side| ConfigChange::Set(THROTTLED_REPLICAS[side].to_owned(), lists[side].clone()));
            self.alter_configs_at(
                context,
                Target::AnyBroker,
                &ConfigResource::Topic(topic),
                &changes,
                false,
            )
            .await?;
        }

        let rates = RATES.map(|key| ConfigChange::Set(key.to_owned(), rate.to_string()));
        self.alter_running_brokers(context, state, &rates).await
    }

    /// Removes the throttles from the topics of `moves`, or from all topics. A topic that is still moving keeps its
    /// throttle. The brokers' rates go with the last one.
    ///
    /// # Errors
    /// An error from the controller or from [`Client::call`].
    pub async fn clear_throttles(&self, context: &CallContext, moves: Option<&[Move]>) -> Result<(), Error> {
        let state = self.planning_state(context).await?;
        let topics: BTreeSet<TopicName> = state.partitions.keys().map(|name| name.topic.clone()).collect();
        let request = values_request(topics.iter().cloned().map(ConfigResource::Topic), &THROTTLED_REPLICAS);
        let mut throttled = self
            .administer(context, Target::AnyBroker, request, |it| Ok(values_from(it)))
            .await?;
        throttled.retain(|_, values| !values.is_empty());
        let mut done = moves.map_or(topics, |moves| {
            moves.iter().map(|planned| planned.partition.topic.clone()).collect()
        });
        for (name, _) in state.partitions.iter().filter(|(_, partition)| partition.is_moving()) {
            done.remove(&name.topic);
        }
        done.retain(|topic| throttled.contains_key(topic.as_str()));
        let is_last = done.len() == throttled.len() && (moves.is_none() || !done.is_empty());
        for topic in done {
            let resource = ConfigResource::Topic(topic);
            self.alter_configs_at(context, Target::AnyBroker, &resource, &unset(THROTTLED_REPLICAS), false)
                .await?;
        }
        if is_last {
            self.alter_running_brokers(context, &state, &unset(RATES)).await?;
        }
        Ok(())
    }

    async fn alter_running_brokers(
        &self,
        context: &CallContext,
        state: &ClusterState,
        changes: &[ConfigChange],
    ) -> Result<(), Error> {
        for id in state.brokers.keys() {
            if state.is_running(*id) {
                self.alter_configs(context, &ConfigResource::Broker(*id), changes, false)
                    .await?;
            }
        }
        Ok(())
    }
}

fn unset(keys: [&str; 2]) -> [ConfigChange; 2] {
    keys.map(|key| ConfigChange::Unset(key.to_owned()))
}

/// The sending and the receiving replicas of each topic in `moves`, including those of its earlier moves. A list
/// that is too long for a configuration value becomes `*`.
fn throttled_replicas(state: &ClusterState, moves: &[Move]) -> BTreeMap<TopicName, [String; 2]> {
    let planned: BTreeMap<_, _> = moves.iter().map(|planned| (&planned.partition, &planned.to)).collect();
    let mut lists: BTreeMap<&TopicName, [Vec<String>; 2]> = moves
        .iter()
        .map(|it| (&it.partition.topic, Default::default()))
        .collect();
    for (name, partition) in &state.partitions {
        if let Some([leaders, followers]) = lists.get_mut(&name.topic)
            && (partition.is_moving() || planned.contains_key(name))
        {
            let from = partition.original();
            let to = planned.get(name).copied().unwrap_or(&partition.adding);
            let entry = |id: &BrokerId| format!("{}:{id}", name.partition);
            leaders.extend(from.iter().map(entry));
            followers.extend(except(to, &from).iter().map(entry));
        }
    }
    let text = |entries: Vec<String>| match entries.join(",") {
        text if text.len() > CONFIG_TEXT_BYTES_MAX => "*".to_owned(),
        text => text,
    };
    lists
        .into_iter()
        .map(|(topic, sides)| (topic.clone(), sides.map(text)))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::state::fixture::{cluster, ids};
    use crate::fake_node::partition;

    #[test]
    fn a_second_move_keeps_the_first_throttled() {
        let mut state = cluster("aaa", &[&[1, 2], &[1, 2], &[3]]);
        state.partitions.values_mut().next().unwrap().adding = ids(&[2]);
        let second = Move {
            partition: partition("t", 1),
            from: ids(&[1, 2]),
            to: ids(&[2, 3]),
        };
        assert_eq!(throttled_replicas(&state, &[second])["t"], ["0:1,1:1,1:2", "0:2,1:3"]);
    }
}
