//! The five requests to a share coordinator, each for one partition, and their responses.

use model::ErrorCode;
use protocol::messages::{
    delete_share_group_state_request as delete, initialize_share_group_state_request as initialize,
    read_share_group_state_request as read, read_share_group_state_response,
    read_share_group_state_summary_request as summary, write_share_group_state_request as write,
};
use protocol::{Request, Response, Text};

use super::state::{StoredState, state_batches, stored_state};
use crate::PartitionId;

/// A group and a partition.
pub type ShareKey = (Text, PartitionId);

#[derive(Clone, Debug)]
pub enum StateRequest {
    Initialize {
        state_epoch: i32,
        start: i64,
    },
    /// Also fences the earlier leaders.
    Read {
        leader_epoch: i32,
    },
    Write(StoredState),
    Delete,
    /// Reads all but the states of the records.
    Summary,
}

impl StateRequest {
    #[must_use]
    #[rustfmt::skip]
    pub fn to_wire(&self, (group_id, (topic_id, partition)): &ShareKey) -> Request {
        macro_rules! request {
            ($module:ident::$request:ident, $topic:ident, {$($field:ident: $value:expr),*}) => {{
                let partitions = vec![$module::PartitionData { partition: *partition, $($field: $value,)* ..Default::default() }];
                let topics = vec![$module::$topic { topic_id: *topic_id, partitions, ..Default::default() }];
                $module::$request { group_id: group_id.clone(), topics, ..Default::default() }.into()
            }};
        }
        match self {
            Self::Initialize { state_epoch, start } => {
                request!(initialize::InitializeShareGroupStateRequest, InitializeStateData, { state_epoch: *state_epoch, start_offset: *start })
            }
            Self::Read { leader_epoch } => request!(read::ReadShareGroupStateRequest, ReadStateData, { leader_epoch: *leader_epoch }),
            Self::Write(it) => request!(write::WriteShareGroupStateRequest, WriteStateData, {
                state_epoch: it.state_epoch, leader_epoch: it.leader_epoch, start_offset: it.start,
                delivery_complete_count: it.finished, state_batches: state_batches!(it, write)
            }),
            Self::Delete => request!(delete::DeleteShareGroupStateRequest, DeleteStateData, {}),
            Self::Summary => request!(summary::ReadShareGroupStateSummaryRequest, ReadStateSummaryData, {}),
        }
    }

    /// Reads the first partition of a request.
    pub(super) fn from_wire(request: &Request) -> Option<(ShareKey, Self)> {
        macro_rules! first {
            ($($api:ident($it:ident) => $value:expr,)+) => {
                match request {
                    $(Request::$api(request) => {
                        let topic = request.topics.first()?;
                        let $it = topic.partitions.first()?;
                        Some(((request.group_id.clone(), (topic.topic_id, $it.partition)), $value))
                    })+
                    _ => None,
                }
            };
        }
        first! {
            InitializeShareGroupState(it) => Self::Initialize { state_epoch: it.state_epoch, start: it.start_offset },
            ReadShareGroupState(it) => Self::Read { leader_epoch: it.leader_epoch },
            WriteShareGroupState(it) => {
                Self::Write(stored_state!(it, state_epoch: state_epoch, leader_epoch: leader_epoch, finished: delivery_complete_count))
            },
            DeleteShareGroupState(it) => Self::Delete,
            ReadShareGroupStateSummary(it) => Self::Summary,
        }
    }
}

/// The state in a response, which is empty unless the request reads.
///
/// # Errors
/// The coordinator's. INVALID_REQUEST means that the group has no state for the partition.
pub fn outcome(response: &Response) -> Result<StoredState, ErrorCode> {
    macro_rules! first {
        ($($api:ident($it:ident) => $value:expr,)+) => {
            match response {
                $(Response::$api(response) => response.results.iter().flat_map(|it| &it.partitions).next().map(|$it| ($it.error_code, $value)),)+
                _ => None,
            }
        };
    }
    let first = first! {
        InitializeShareGroupState(it) => StoredState::default(),
        WriteShareGroupState(it) => StoredState::default(),
        DeleteShareGroupState(it) => StoredState::default(),
        ReadShareGroupState(it) => stored_state!(it, state_epoch: state_epoch),
        ReadShareGroupStateSummary(it) => StoredState {
            state_epoch: it.state_epoch, leader_epoch: it.leader_epoch, start: it.start_offset, finished: it.delivery_complete_count,
            ..Default::default()
        },
    };
    match first.and_then(|(code, state)| Some((ErrorCode::from_code(code)?, state))) {
        Some((ErrorCode::None, state)) => Ok(state),
        other => Err(other.map_or(ErrorCode::UnknownServerError, |it| it.0)),
    }
}

/// Completes the response to a request that reads.
pub(super) fn add_state(response: &mut Response, state: &StoredState) {
    match response {
        Response::ReadShareGroupState(response) => {
            for it in response.results.iter_mut().flat_map(|it| &mut it.partitions) {
                (it.state_epoch, it.start_offset) = (state.state_epoch, state.start);
                it.state_batches = state_batches!(state, read_share_group_state_response);
            }
        }
        Response::ReadShareGroupStateSummary(response) => {
            for it in response.results.iter_mut().flat_map(|it| &mut it.partitions) {
                (it.state_epoch, it.start_offset) = (state.state_epoch, state.start);
                (it.leader_epoch, it.delivery_complete_count) = (state.leader_epoch.max(0), state.finished);
            }
        }
        _ => {}
    }
}
