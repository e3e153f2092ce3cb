//! Group APIs of the fake node. Each topic has a group of the same name, with offset 0 in its first partition.

use protocol::messages::describe_groups_request::DescribeGroupsRequest;
use protocol::messages::describe_groups_response::{DescribeGroupsResponse, DescribedGroup};
use protocol::messages::list_groups_response::{ListGroupsResponse, ListedGroup};
use protocol::messages::offset_fetch_request::OffsetFetchRequest;
use protocol::messages::offset_fetch_response::{
    OffsetFetchResponse, OffsetFetchResponseGroup, OffsetFetchResponseTopics,
};

pub(super) fn list<'a>(topics: impl Iterator<Item = &'a String>) -> ListGroupsResponse {
    let groups = topics.map(|name| ListedGroup {
        group_id: name.into(),
        ..Default::default()
    });
    ListGroupsResponse {
        groups: groups.collect(),
        ..Default::default()
    }
}

pub(super) fn describe(request: DescribeGroupsRequest) -> DescribeGroupsResponse {
    let groups = request.groups.into_iter().map(|group_id| DescribedGroup {
        group_id,
        ..Default::default()
    });
    DescribeGroupsResponse {
        groups: groups.collect(),
        ..Default::default()
    }
}

pub(super) fn offsets(request: OffsetFetchRequest) -> OffsetFetchResponse {
    let groups = request.groups.into_iter().map(|group| OffsetFetchResponseGroup {
        topics: vec![OffsetFetchResponseTopics {
            name: group.group_id.clone(),
            partitions: vec![Default::default()],
            ..Default::default()
        }],
        group_id: group.group_id,
        ..Default::default()
    });
    OffsetFetchResponse {
        groups: groups.collect(),
        ..Default::default()
    }
}
