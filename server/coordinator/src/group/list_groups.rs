//! ListGroups, versions 0–5: lists the partition's groups. Version 4 adds a state filter and version 5 a type filter.
//! Filters are case-insensitive.

use protocol::Text;
use protocol::messages::list_groups_request::ListGroupsRequest;
use protocol::messages::list_groups_response::{ListGroupsResponse, ListedGroup};

use super::shard::GroupShard;

const CLASSIC: &str = "classic";

impl GroupShard {
    pub(super) fn list_groups(&self, request: &ListGroupsRequest) -> ListGroupsResponse {
        let classic = self.groups.iter().filter(|(_, group)| group.is_stored());
        let classic = classic.map(|(id, it)| {
            (
                id,
                it.protocol_type.clone().unwrap_or_default(),
                it.state().name(),
                CLASSIC,
            )
        });
        let modern = self
            .modern
            .iter()
            .map(|(id, it)| (id, it.kind.name().into(), it.state(), it.kind.name()));
        let groups = classic
            .chain(modern)
            .filter(|(.., state, kind)| passes(&request.states_filter, state) && passes(&request.types_filter, kind));
        let groups = groups.map(|(group_id, protocol_type, state, kind)| ListedGroup {
            group_id: group_id.clone(),
            protocol_type,
            group_state: state.into(),
            group_type: kind.into(),
            ..ListedGroup::default()
        });
        ListGroupsResponse {
            groups: groups.collect(),
            ..ListGroupsResponse::default()
        }
    }
}

fn passes(filter: &[Text], value: &str) -> bool {
    filter.is_empty() || filter.iter().any(|wanted| wanted.trim().eq_ignore_ascii_case(value))
}
