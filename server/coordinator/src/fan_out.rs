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
    match request {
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
    answers.into_iter().reduce(|whole, part| match (whole, part) {
        (Response::OffsetFetch(mut whole), Response::OffsetFetch(part)) => {
            whole.groups.extend(part.groups);
            whole.into()
        }
        (Response::DescribeGroups(mut whole), Response::DescribeGroups(part)) => {
            whole.groups.extend(part.groups);
            whole.into()
        }
        (Response::DeleteGroups(mut whole), Response::DeleteGroups(part)) => {
            whole.results.extend(part.results);
            whole.into()
        }
        (Response::ListGroups(mut whole), Response::ListGroups(part)) => {
            if whole.error_code == ErrorCode::None.code() {
                whole.error_code = part.error_code;
            }
            whole.groups.extend(part.groups);
            whole.into()
        }
        (Response::AddPartitionsToTxn(mut whole), Response::AddPartitionsToTxn(part)) => {
            whole.results_by_transaction.extend(part.results_by_transaction);
            whole.into()
        }
        (Response::DescribeTransactions(mut whole), Response::DescribeTransactions(part)) => {
            whole.transaction_states.extend(part.transaction_states);
            whole.into()
        }
        (Response::ListTransactions(mut whole), Response::ListTransactions(part)) => {
            if whole.error_code == ErrorCode::None.code() {
                whole.error_code = part.error_code;
            }
            whole.transaction_states.extend(part.transaction_states);
            whole.into()
        }
        (whole, _) => whole,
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
