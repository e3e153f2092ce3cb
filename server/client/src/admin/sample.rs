//! Collects a [`ClusterSample`]: the offsets and retention of all topics, and the members and offsets of all groups.
//!
//! Each broker gets a few bulk requests, never one for each topic or group. Logs are read only to tell whether a
//! group has [caught up](Client::caught_up). Nothing is retried: what a broker does not answer is left out, and the next sample
//! asks again.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use bytes::Bytes;
use model::{BrokerId, GroupId, LeaderEpoch, Offset, TopicName, TopicPartition};
use protocol::Response;
use protocol::messages::consumer_group_describe_request::ConsumerGroupDescribeRequest;
use protocol::messages::describe_groups_request::DescribeGroupsRequest;
use protocol::messages::describe_log_dirs_request::DescribeLogDirsRequest;
use protocol::messages::list_groups_request::ListGroupsRequest;
use protocol::messages::list_groups_response::ListedGroup;
use protocol::messages::offset_fetch_request::{OffsetFetchRequest, OffsetFetchRequestGroup};
use protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use tokio::task::JoinSet;

use super::configs::ConfigResource;
use super::groups::{GroupDescription, SHARE, classic_group, committed, consumer_group};
use super::node_report::NodeReport;
use super::offsets::{OffsetSpec, probe_offsets};
use super::probe::{Session, partition_from, values_from, values_request};
use super::reported_faults::FAULTS_TAG;
use super::share_groups::{ShareProgress, progress_from, progress_request};
use super::state::ClusterState;
use crate::{CallContext, CaughtUp, Client, Error, Isolation};

/// The most topics or groups in one request. It bounds the size of a response and the time that a broker spends on it.
const NAMES_PER_REQUEST_MAX: usize = 2000;
/// How many past leader epochs of a partition a sample looks up. Each costs a request.
const EPOCHS_PER_PARTITION_MAX: usize = 32;
/// A group that is further behind and still commits has records to read, or stops committing by the next sample.
const MOVING_LAG_CHECKED_MAX: i64 = 16;
const RETENTION_KEYS: [&str; 3] = ["cleanup.policy", "retention.ms", "retention.bytes"];
pub(crate) const OFFSETS_TOPIC: &str = "__consumer_offsets";

/// What [`Client::sample_cluster`] found.
#[derive(Clone, Debug, Default)]
pub struct ClusterSample {
    pub state: ClusterState,
    pub retention: BTreeMap<TopicName, Retention>,
    pub starts: BTreeMap<TopicPartition, Offset>,
    /// The high watermarks.
    pub ends: BTreeMap<TopicPartition, Offset>,
    pub groups: BTreeMap<GroupId, GroupSample>,
    /// The share groups. `None` if the progress of one could not be read.
    pub queues: BTreeMap<GroupId, Option<Vec<ShareProgress>>>,
    pub caught_up: CaughtUp,
    /// The end offsets of the past leader epochs that groups have committed in.
    pub epoch_ends: BTreeMap<TopicPartition, BTreeMap<LeaderEpoch, Offset>>,
    /// Whether every coordinator answered. Only then is a missing group a deleted one.
    pub has_all_groups: bool,
    pub reports: BTreeMap<BrokerId, NodeReport>,
    /// Whether a broker runs a release before 0.3.0.
    pub has_older_release: bool,
}

/// How long a topic keeps its records. A limit of -1 means none.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Retention {
    pub cleanup_policy: Option<String>,
    pub ms: Option<i64>,
    pub bytes: Option<i64>,
}

/// A group with its committed offsets, sorted by partition.
#[derive(Clone, Debug)]
pub struct GroupSample {
    pub description: GroupDescription,
    pub committed: Vec<(TopicPartition, Commit)>,
}

#[derive(Clone, Copy, Debug)]
pub struct Commit {
    pub offset: Offset,
    /// The committed leader epoch. If the client commits none, the partition's epoch when a sample first had this offset.
    pub epoch: Option<LeaderEpoch>,
}

impl Client {
    /// Samples all topics and groups. Works while brokers are down. `previous` has the groups of the previous sample.
    ///
    /// # Errors
    /// If no broker answers.
    pub async fn sample_cluster(
        &self,
        context: &CallContext,
        previous: &BTreeMap<GroupId, GroupSample>,
    ) -> Result<ClusterSample, Error> {
        let state = self.cluster_state(context).await?;
        let mut asked = JoinSet::new();
        for (&id, broker) in state.brokers.iter().filter(|(id, _)| state.is_running(**id)) {
            let led = state.partitions.iter().filter(|(_, it)| it.leader == Some(id));
            let session = Session::new(self, context, self.route_to(&broker.node));
            asked.spawn(sample_broker(session, id, led.map(|(name, _)| name.clone()).collect()));
        }
        let mut coordinators = state
            .partitions
            .iter()
            .filter(|(name, _)| name.topic.as_str() == OFFSETS_TOPIC);
        let entry = Session::new(self, context, self.any_broker(None).await?);
        let mut sample = ClusterSample {
            has_all_groups: coordinators.all(|(_, it)| it.leader.is_some_and(|id| state.is_running(id))),
            retention: retention(entry, state.topic_ids.keys().cloned().collect()).await,
            state,
            ..ClusterSample::default()
        };
        while let Some(part) = asked.join_next().await {
            let mut part = part.unwrap_or_default();
            sample.has_all_groups &= part.has_all_groups;
            sample.has_older_release |= part.has_older_release;
            sample.starts.append(&mut part.starts);
            sample.ends.append(&mut part.ends);
            sample.groups.append(&mut part.groups);
            sample.queues.append(&mut part.queues);
            sample.reports.append(&mut part.reports);
        }
        let mut asked = JoinSet::new();
        for (id, epochs) in sample.date_commits(previous) {
            if let Some(broker) = sample.state.brokers.get(&id).filter(|_| sample.state.is_running(id)) {
                asked.spawn(epoch_ends(
                    Session::new(self, context, self.route_to(&broker.node)),
                    epochs,
                ));
            }
        }
        for (name, epoch, end) in asked.join_all().await.into_iter().flatten() {
            sample.epoch_ends.entry(name).or_default().insert(epoch, end);
        }
        sample.caught_up = self.caught_up(sample.doubtful_lags(previous)).await;
        Ok(sample)
    }
}

type Epochs = BTreeSet<(TopicPartition, LeaderEpoch)>;

impl ClusterSample {
    /// The ranges from a committed offset to the end that may have no records.
    fn doubtful_lags(&self, previous: &BTreeMap<GroupId, GroupSample>) -> Vec<(TopicPartition, Range<Offset>)> {
        let mut unread = Vec::new();
        for (id, group) in &self.groups {
            let before = previous.get(id).map_or(&[][..], |it| &it.committed);
            for (name, commit) in &group.committed {
                let Some(&end) = self.ends.get(name).filter(|end| commit.offset < **end) else {
                    continue;
                };
                let found = before.binary_search_by(|(of, _)| of.cmp(name));
                let is_moving = found.is_ok_and(|at| before[at].1.offset != commit.offset);
                if !is_moving || end.since(commit.offset) <= MOVING_LAG_CHECKED_MAX {
                    unread.push((name.clone(), commit.offset..end));
                }
            }
        }
        unread
    }

    /// Gives each commit an epoch, and returns those that have ended by leader.
    fn date_commits(&mut self, previous: &BTreeMap<GroupId, GroupSample>) -> BTreeMap<BrokerId, Epochs> {
        let mut ended = BTreeMap::<_, Epochs>::new();
        for (id, group) in &mut self.groups {
            let before = previous.get(id).map_or(&[][..], |it| &it.committed);
            for (name, commit) in &mut group.committed {
                let Some(partition) = self.state.partitions.get(name) else {
                    continue;
                };
                let before = before.binary_search_by(|(of, _)| of.cmp(name)).map(|at| before[at].1);
                let unchanged = before.ok().filter(|it| it.offset == commit.offset);
                commit.epoch = commit.epoch.or(unchanged.map_or(partition.leader_epoch, |it| it.epoch));
                if let Some((leader, epoch)) = partition.leader.zip(commit.epoch)
                    && commit.epoch < partition.leader_epoch
                {
                    ended.entry(leader).or_default().insert((name.clone(), epoch));
                }
            }
        }
        ended
    }
}

async fn epoch_ends(mut session: Session, epochs: Epochs) -> Vec<(TopicPartition, LeaderEpoch, Offset)> {
    // A request names each partition once.
    let mut rounds = Vec::<BTreeMap<TopicPartition, LeaderEpoch>>::new();
    for (name, epoch) in epochs {
        match rounds.iter().position(|round| !round.contains_key(&name)) {
            Some(at) => drop(rounds[at].insert(name, epoch)),
            None if rounds.len() < EPOCHS_PER_PARTITION_MAX => rounds.push(BTreeMap::from([(name, epoch)])),
            None => {}
        }
    }
    let mut found = Vec::new();
    for round in rounds {
        let mut topics = BTreeMap::<_, Vec<_>>::new();
        for (name, epoch) in &round {
            topics.entry(&name.topic).or_default().push(OffsetForLeaderPartition {
                partition: name.partition.get(),
                current_leader_epoch: -1,
                leader_epoch: epoch.get(),
                ..Default::default()
            });
        }
        let topics = topics.into_iter().map(|(name, partitions)| OffsetForLeaderTopic {
            topic: name.as_str().into(),
            partitions,
            ..Default::default()
        });
        let request = OffsetForLeaderEpochRequest {
            replica_id: -1,
            topics: topics.collect(),
            ..Default::default()
        };
        let Some(Response::OffsetForLeaderEpoch(response)) = session.ask(request.into()).await else {
            break;
        };
        for topic in &response.topics {
            found.extend(
                topic
                    .partitions
                    .iter()
                    .filter(|row| row.error_code == 0)
                    .filter_map(|row| {
                        let (name, epoch) = round.get_key_value(&partition_from(&topic.topic, row.partition)?)?;
                        Some((name.clone(), *epoch, Offset::from_wire(row.end_offset)?))
                    }),
            );
        }
    }
    found
}

/// The groups come last, because a coordinator's answer may wait for replication.
async fn sample_broker(mut session: Session, id: BrokerId, led: Vec<TopicPartition>) -> ClusterSample {
    let report = report(&mut session).await;
    let mut part = ClusterSample {
        has_older_release: report.as_ref().is_some_and(|(_, has_faults)| !has_faults),
        reports: report.map(|(report, _)| (id, report)).into_iter().collect(),
        starts: probe_offsets(&mut session, &led, OffsetSpec::Earliest, Isolation::ReadUncommitted).await,
        ends: probe_offsets(&mut session, &led, OffsetSpec::Latest, Isolation::ReadUncommitted).await,
        ..ClusterSample::default()
    };
    if let Some(Response::ListGroups(mut listed)) = session.ask(ListGroupsRequest::default().into()).await {
        let queues = listed
            .groups
            .iter()
            .filter(|it| it.group_type.eq_ignore_ascii_case(SHARE));
        let queues = Vec::from_iter(queues.filter_map(|it| GroupId::new(&it.group_id)));
        // Share groups and streams groups have other requests.
        listed
            .groups
            .retain(|it| !it.group_id.is_empty() && (is_classic(it) || is_consumer(it)));
        for chunk in listed.groups.chunks(NAMES_PER_REQUEST_MAX) {
            part.groups.extend(groups(&mut session, id, chunk).await);
        }
        part.has_all_groups = listed.error_code == 0 && part.groups.len() == listed.groups.len();
        for chunk in queues.chunks(NAMES_PER_REQUEST_MAX) {
            part.queues.extend(chunk.iter().map(|id| (id.clone(), None)));
            if let Some(Response::DescribeShareGroupOffsets(response)) =
                session.ask(progress_request(chunk).into()).await
            {
                let rows = response.groups.iter();
                part.queues
                    .extend(rows.filter_map(|it| Some((GroupId::new(&it.group_id)?, progress_from(it).ok()))));
            }
        }
    }
    part
}

/// Also returns whether the node reports its faults, as all do since 0.3.0.
async fn report(session: &mut Session) -> Option<(NodeReport, bool)> {
    let mut request = DescribeLogDirsRequest {
        topics: Some(Vec::new()),
        ..Default::default()
    };
    request.unknown_tagged_fields.push(NodeReport::TAG, Bytes::new());
    request.unknown_tagged_fields.push(FAULTS_TAG, Bytes::new());
    let Response::DescribeLogDirs(response) = session.ask(request.into()).await? else {
        return None;
    };
    let fields = response.unknown_tagged_fields;
    let report = NodeReport::decode(fields.get(NodeReport::TAG)?)?;
    Some((report, fields.get(FAULTS_TAG).is_some()))
}

async fn retention(mut session: Session, topics: Vec<TopicName>) -> BTreeMap<TopicName, Retention> {
    let mut found = BTreeMap::new();
    for chunk in topics.chunks(NAMES_PER_REQUEST_MAX) {
        let request = values_request(chunk.iter().cloned().map(ConfigResource::Topic), &RETENTION_KEYS);
        let mut described = session.ask(request).await.map(values_from).unwrap_or_default();
        found.extend(chunk.iter().filter_map(|name| {
            let values = described.get_mut(name.as_str())?;
            let [cleanup_policy, ms, bytes] = RETENTION_KEYS.map(|key| values.remove(key));
            let [ms, bytes] = [ms, bytes].map(|text| text?.parse().ok());
            Some((
                name.clone(),
                Retention {
                    cleanup_policy,
                    ms,
                    bytes,
                },
            ))
        }));
    }
    found
}

async fn groups(session: &mut Session, coordinator: BrokerId, listed: &[ListedGroup]) -> Vec<(GroupId, GroupSample)> {
    let mut described = descriptions(session, listed).await;
    let groups = listed.iter().map(|it| OffsetFetchRequestGroup {
        group_id: it.group_id.clone(),
        topics: None,
        ..Default::default()
    });
    let request = OffsetFetchRequest {
        groups: groups.collect(),
        ..Default::default()
    };
    let Some(Response::OffsetFetch(response)) = session.ask(request.into()).await else {
        return Vec::new();
    };
    let found = response
        .groups
        .iter()
        .filter(|row| row.error_code == 0)
        .filter_map(|row| {
            let (id, mut description) = described.remove_entry(&*row.group_id)?;
            description.coordinator = Some(coordinator);
            let committed = committed(&id, row)
                .ok()?
                .into_iter()
                .map(|(name, it)| {
                    (
                        name,
                        Commit {
                            offset: it.offset,
                            epoch: it.leader_epoch,
                        },
                    )
                })
                .collect();
            Some((id, GroupSample { description, committed }))
        });
    found.collect()
}

async fn descriptions(session: &mut Session, listed: &[ListedGroup]) -> BTreeMap<GroupId, GroupDescription> {
    let [groups, group_ids] = [is_classic, is_consumer].map(|is_wanted| {
        listed
            .iter()
            .filter(|it| is_wanted(it))
            .map(|it| it.group_id.clone())
            .collect::<Vec<_>>()
    });
    let classic = DescribeGroupsRequest {
        groups,
        ..Default::default()
    };
    let consumer = ConsumerGroupDescribeRequest {
        group_ids,
        ..Default::default()
    };
    let mut found = Vec::new();
    if let Some(Response::DescribeGroups(response)) = session.ask(classic.into()).await {
        let rows = response.groups.iter().filter(|row| row.error_code == 0);
        found.extend(rows.filter_map(|row| Some(classic_group(&GroupId::new(&row.group_id)?, row))));
    }
    if !consumer.group_ids.is_empty()
        && let Some(Response::ConsumerGroupDescribe(response)) = session.ask(consumer.into()).await
    {
        let rows = response.groups.iter().filter(|row| row.error_code == 0);
        found.extend(rows.filter_map(|row| Some(consumer_group(&GroupId::new(&row.group_id)?, row))));
    }
    found.into_iter().map(|group| (group.id.clone(), group)).collect()
}

fn is_classic(group: &ListedGroup) -> bool {
    group.group_type.is_empty() || group.group_type.eq_ignore_ascii_case("classic")
}

fn is_consumer(group: &ListedGroup) -> bool {
    group.group_type.eq_ignore_ascii_case("consumer")
}
