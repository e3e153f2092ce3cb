//! Splits a request for several groups or transactional ids by coordinator partition and merges the responses.

use std::collections::BTreeMap;

use model::{ErrorCode, PartitionIndex, coordinator_partition};
use protocol::messages::add_partitions_to_txn_request::AddPartitionsToTxnRequest;
use protocol::messages::delete_groups_request::DeleteGroupsRequest;
use protocol::messages::describe_groups_request::DescribeGroupsRequest;
use protocol::messages::describe_transactions_request::DescribeTransactionsRequest;
use protocol::messages::offset_fetch_request::{OffsetFetchRequest, OffsetFetchRequestGroup};
use protocol::{Request, Response, Text};

/// The first OffsetFetch version that supports several groups.
const OFFSET_FETCH_GROUPS_VERSION: i16 = 8;
/// The first AddPartitionsToTxn version that supports several transactions.
const ADD_PARTITIONS_TRANSACTIONS_VERSION: i16 = 4;

/// Which partitions of a coordinator's topic a request has to reach.
#[derive(Debug, PartialEq)]
#[expect(clippy::large_enum_variant, reason = "it is taken apart at once")]
pub enum Targets {
    /// The parts of the request, each with its partition. Empty if the request names no key.
    Some(Vec<(PartitionIndex, Request)>),
    /// Every partition that this broker coordinates.
    AllLocal(Request),
}

/// # Panics
/// If `partitions` is not positive.
#[must_use]
pub fn split(request: Request, version: i16, partitions: i32) -> Targets {
    if let Request::AddPartitionsToTxn(request) = &request
        && version >= ADD_PARTITIONS_TRANSACTIONS_VERSION
    {
        // Each transaction is answered at its own time.
        let parts = request.transactions.iter().map(|transaction| {
            let part = AddPartitionsToTxnRequest {
                transactions: vec![transaction.clone()],
                ..Default::default()
            };
            (
                coordinator_partition(&transaction.transactional_id, partitions),
                part.into(),
            )
        });
        return Targets::Some(parts.collect());
    }
    if let Some(key) = key_of(&request, version) {
        return Targets::Some(vec![(coordinator_partition(key, partitions), request)]);
    }
    macro_rules! by_group {
        ($request:ident) => {
            by_partition(
                std::mem::take(&mut $request.group_ids),
                Text::clone,
                partitions,
                |ids| {
                    let mut part = $request.clone();
                    part.group_ids = ids;
                    part
                },
            )
        };
    }
    macro_rules! by_share_partition {
        ($request:ident) => {{
            let mut parts = Vec::new();
            for mut topic in std::mem::take(&mut $request.topics) {
                for it in std::mem::take(&mut topic.partitions) {
                    let key = crate::share::coordinator_key(&$request.group_id, (topic.topic_id, it.partition));
                    let (mut part, mut topic) = ($request.clone(), topic.clone());
                    topic.partitions.push(it);
                    part.topics.push(topic);
                    parts.push((coordinator_partition(&key, partitions), part.into()));
                }
            }
            Targets::Some(parts)
        }};
    }
    match request {
        Request::ConsumerGroupDescribe(mut it) => by_group!(it),
        Request::ShareGroupDescribe(mut it) => by_group!(it),
        Request::InitializeShareGroupState(mut it) => by_share_partition!(it),
        Request::ReadShareGroupState(mut it) => by_share_partition!(it),
        Request::WriteShareGroupState(mut it) => by_share_partition!(it),
        Request::DeleteShareGroupState(mut it) => by_share_partition!(it),
        Request::ReadShareGroupStateSummary(mut it) => by_share_partition!(it),
        Request::OffsetFetch(mut request) => {
            let groups = std::mem::take(&mut request.groups);
            let id = |group: &OffsetFetchRequestGroup| group.group_id.clone();
            by_partition(groups, id, partitions, |groups| OffsetFetchRequest {
                groups,
                ..request.clone()
            })
        }
        Request::DescribeGroups(mut request) => {
            let groups = std::mem::take(&mut request.groups);
            by_partition(groups, Text::clone, partitions, |groups| DescribeGroupsRequest {
                groups,
                ..request.clone()
            })
        }
        Request::DeleteGroups(mut request) => {
            let names = std::mem::take(&mut request.groups_names);
            by_partition(names, Text::clone, partitions, |groups_names| DeleteGroupsRequest {
                groups_names,
                ..request.clone()
            })
        }
        Request::DescribeTransactions(request) => by_partition(
            request.transactional_ids,
            Text::clone,
            partitions,
            |transactional_ids| DescribeTransactionsRequest {
                transactional_ids,
                ..Default::default()
            },
        ),
        request => Targets::AllLocal(request),
    }
}

/// The group or transactional id of a request that names one.
pub(crate) fn key_of(request: &Request, version: i16) -> Option<&Text> {
    Some(match request {
        Request::JoinGroup(it) => &it.group_id,
        Request::SyncGroup(it) => &it.group_id,
        Request::Heartbeat(it) => &it.group_id,
        Request::LeaveGroup(it) => &it.group_id,
        Request::OffsetCommit(it) => &it.group_id,
        Request::TxnOffsetCommit(it) => &it.group_id,
        Request::ConsumerGroupHeartbeat(it) => &it.group_id,
        Request::ShareGroupHeartbeat(it) => &it.group_id,
        Request::AlterShareGroupOffsets(it) => &it.group_id,
        Request::DeleteShareGroupOffsets(it) => &it.group_id,
        Request::OffsetDelete(it) => &it.group_id,
        Request::OffsetFetch(it) if version < OFFSET_FETCH_GROUPS_VERSION => &it.group_id,
        Request::InitProducerId(it) => it.transactional_id.as_ref()?,
        Request::AddPartitionsToTxn(it) if version < ADD_PARTITIONS_TRANSACTIONS_VERSION => {
            &it.v3_and_below_transactional_id
        }
        Request::AddPartitionsToTxn(it) => &it.transactions.first()?.transactional_id,
        Request::EndTxn(it) => &it.transactional_id,
        _ => return None,
    })
}

fn by_partition<Group, Part: Into<Request>>(
    groups: Vec<Group>,
    id: impl Fn(&Group) -> Text,
    partitions: i32,
    request: impl Fn(Vec<Group>) -> Part,
) -> Targets {
    let mut parts: BTreeMap<PartitionIndex, Vec<Group>> = BTreeMap::new();
    for group in groups {
        parts
            .entry(coordinator_partition(&id(&group), partitions))
            .or_default()
            .push(group);
    }
    let parts = parts
        .into_iter()
        .map(|(partition, groups)| (partition, request(groups).into()));
    Targets::Some(parts.collect())
}

/// Merges the partial responses to one request. A list keeps the first error.
#[must_use]
pub fn merge(answers: impl IntoIterator<Item = Response>) -> Option<Response> {
    answers.into_iter().reduce(|mut whole, part| {
        macro_rules! by_api {
            ($($api:ident $list:ident),+; $($listing:ident $listed:ident),+; $($state:ident),+) => {
                match (&mut whole, part) {
                    $((Response::$api(whole), Response::$api(part)) => whole.$list.extend(part.$list),)+
                    $((Response::$listing(whole), Response::$listing(part)) => {
                        if whole.error_code == ErrorCode::None.code() {
                            whole.error_code = part.error_code;
                        }
                        whole.$listed.extend(part.$listed);
                    })+
                    $((Response::$state(whole), Response::$state(part)) => for topic in part.results {
                        match whole.results.last_mut().filter(|it| it.topic_id == topic.topic_id) {
                            Some(last) => last.partitions.extend(topic.partitions),
                            None => whole.results.push(topic),
                        }
                    },)+
                    _ => {}
                }
            };
        }
        by_api! {
            OffsetFetch groups, DescribeGroups groups, ConsumerGroupDescribe groups, ShareGroupDescribe groups, DeleteGroups results,
            AddPartitionsToTxn results_by_transaction, DescribeTransactions transaction_states;
            ListGroups groups, ListTransactions transaction_states;
            InitializeShareGroupState, ReadShareGroupState, WriteShareGroupState, DeleteShareGroupState, ReadShareGroupStateSummary
        }
        whole
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::messages::describe_groups_response::{DescribeGroupsResponse, DescribedGroup};

    #[test]
    fn each_group_is_requested_from_its_partition_and_listed_once() {
        let groups: Vec<Text> = (0..20).map(|at| format!("group-{at}").into()).collect();
        let request = DescribeGroupsRequest {
            groups: groups.clone(),
            ..DescribeGroupsRequest::default()
        };
        let Targets::Some(parts) = split(request.into(), 6, 5) else {
            panic!("groups have partitions");
        };
        let answers = parts.into_iter().map(|(partition, request)| {
            let Request::DescribeGroups(request) = request else {
                panic!("{request:?} is another request");
            };
            assert!(
                request
                    .groups
                    .iter()
                    .all(|group_id| coordinator_partition(group_id, 5) == partition)
            );
            let groups = request.groups.into_iter().map(|group_id| DescribedGroup {
                group_id,
                ..DescribedGroup::default()
            });
            DescribeGroupsResponse {
                groups: groups.collect(),
                ..DescribeGroupsResponse::default()
            }
            .into()
        });
        let Some(Response::DescribeGroups(joined)) = merge(answers.collect::<Vec<_>>()) else {
            panic!("there is an answer");
        };
        let mut told: Vec<Text> = joined.groups.into_iter().map(|group| group.group_id).collect();
        told.sort();
        let mut groups = groups;
        groups.sort();
        assert_eq!(told, groups);
    }
}
