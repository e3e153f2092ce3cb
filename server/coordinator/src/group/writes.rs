//! Tracks uncommitted writes and the actions that follow their commit or failure.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use model::{ErrorCode, Offset, ProducerId};
use protocol::{Response, Text};

use super::classic::group::ClassicGroup;
use super::classic::member::MemberId;
use super::classic::static_rejoin::StaticRejoin;
use super::modern::group::Kind;
use super::modern::records::Change;
use super::records::GroupRecord;
use super::transactional_offsets::OffsetKey;
use crate::shard::{Effect, Producer, Token, WriteId};

/// What happens when a write commits, after its records are applied.
#[derive(Debug)]
pub(super) enum AfterCommit {
    Nothing,
    /// If the write fails, the response carries the error.
    Respond(Token, Box<Response>),
    /// Makes the group visible.
    Create(Text),
    /// Sends the assignments and makes the group stable. If the write fails, the members get the error and rejoin.
    Assign {
        group_id: Text,
        assignments: BTreeMap<MemberId, Bytes>,
    },
    /// Sends the static member its new id.
    Rejoin(Box<StaticRejoin>),
    /// Commits or drops the offsets of a producer's transaction.
    EndTransaction {
        producer: ProducerId,
        commits: bool,
    },
}

/// What has changed ahead of a write's commit, by group, in the order of the changes.
pub(super) type Undo = Vec<(Text, Before)>;

#[derive(Debug)]
pub(super) enum Before {
    /// `None` if the group did not exist.
    Classic(Option<Box<ClassicGroup>>),
    Modern(Kind, Change),
}

#[derive(Debug)]
pub(super) struct Write {
    pub(super) id: WriteId,
    /// The offset after the last record, once appended.
    end: Option<Offset>,
    pub(super) records: Vec<GroupRecord>,
    /// The producer whose transaction the records belong to.
    pub(super) producer: Option<Producer>,
    pub(super) then: AfterCommit,
    pub(super) undo: Undo,
}

/// The uncommitted writes, in log order.
#[derive(Debug, Default)]
pub(super) struct Writes {
    issued: u64,
    in_flight: VecDeque<Write>,
    /// Writes that could not be encoded. They are rolled back before the current call returns.
    unencodable: Vec<WriteId>,
}

impl Writes {
    pub(super) fn len(&self) -> usize {
        self.in_flight.len()
    }

    /// Requests an append of `records`. An encoding error fails the write ([`Writes::take_unencodable`]).
    pub(super) fn append(
        &mut self,
        records: Vec<GroupRecord>,
        then: AfterCommit,
        undo: Undo,
        effects: &mut Vec<Effect>,
    ) -> WriteId {
        self.request_append(records, None, then, undo, effects)
    }

    /// Like [`Writes::append`], for offsets in a transaction.
    pub(super) fn append_transactional(
        &mut self,
        producer: Producer,
        records: Vec<GroupRecord>,
        token: Token,
        response: Response,
        effects: &mut Vec<Effect>,
    ) {
        let then = AfterCommit::Respond(token, Box::new(response));
        self.request_append(records, Some(producer), then, Undo::new(), effects);
    }

    /// Tracks a marker that is already in the log, so that it takes effect in its order.
    pub(super) fn note_marker(&mut self, producer: ProducerId, commits: bool, end: Offset) {
        self.wait_for(end, AfterCommit::EndTransaction { producer, commits });
    }

    /// Responds when the pending writes are committed. There must be one.
    pub(super) fn respond_after_all(&mut self, token: Token, response: Response) {
        self.wait_for(Offset::ZERO, AfterCommit::Respond(token, response.into()));
    }

    pub(super) fn latest(&self) -> WriteId {
        WriteId(self.issued)
    }

    /// Whether this write or an earlier one is not committed yet.
    pub(super) fn is_pending(&self, id: WriteId) -> bool {
        self.in_flight.front().is_some_and(|oldest| oldest.id <= id)
    }

    fn wait_for(&mut self, end: Offset, then: AfterCommit) {
        self.issued += 1;
        self.in_flight.push_back(Write {
            id: WriteId(self.issued),
            end: Some(end),
            records: Vec::new(),
            producer: None,
            then,
            undo: Undo::new(),
        });
    }

    fn request_append(
        &mut self,
        records: Vec<GroupRecord>,
        producer: Option<Producer>,
        then: AfterCommit,
        undo: Undo,
        effects: &mut Vec<Effect>,
    ) -> WriteId {
        self.issued += 1;
        let id = WriteId(self.issued);
        let encoded: Result<Vec<_>, _> = records.iter().map(GroupRecord::encode).collect();
        match encoded {
            Ok(records) => effects.push(Effect::Append {
                write: id,
                records,
                producer,
            }),
            Err(_) => self.unencodable.push(id),
        }
        self.in_flight.push_back(Write {
            id,
            end: None,
            records,
            producer,
            then,
            undo,
        });
        id
    }

    pub(super) fn take_unencodable(&mut self) -> Option<WriteId> {
        self.unencodable.pop()
    }

    pub(super) fn appended(&mut self, id: WriteId, end: Offset) {
        if let Some(write) = self.in_flight.iter_mut().rev().find(|write| write.id == id) {
            (write.end, write.undo) = (Some(end), Undo::new());
        }
    }

    pub(super) fn failed(&mut self, id: WriteId) -> Option<Write> {
        let at = self.in_flight.iter().rposition(|write| write.id == id)?;
        self.in_flight.remove(at)
    }

    /// Takes the oldest write if it is entirely below the high watermark.
    pub(super) fn next_committed(&mut self, high_watermark: Offset) -> Option<Write> {
        let end = self.in_flight.front()?.end?;
        if end > high_watermark {
            return None;
        }
        self.in_flight.pop_front()
    }

    pub(super) fn take_all(&mut self) -> VecDeque<Write> {
        std::mem::take(&mut self.in_flight)
    }

    /// Whether a tombstone for the group is pending.
    pub(super) fn will_delete(&self, group_id: &str) -> bool {
        let tombstone = |record: &GroupRecord| match record {
            GroupRecord::Group {
                group_id: of,
                value: None,
            }
            | GroupRecord::Modern {
                group_id: of,
                change: Change::Epoch(None),
                ..
            } => **of == *group_id,
            _ => false,
        };
        self.in_flight.iter().flat_map(|write| &write.records).any(tombstone)
    }

    /// The offsets that are not committed yet, each with whether it belongs to a transaction.
    pub(super) fn offsets(&self) -> impl Iterator<Item = (OffsetKey, bool)> {
        self.in_flight.iter().flat_map(|write| {
            write.records.iter().filter_map(|record| match record {
                GroupRecord::Offset {
                    group_id,
                    topic,
                    partition,
                    value: Some(_),
                } => Some(((group_id.clone(), topic.clone(), *partition), write.producer.is_some())),
                _ => None,
            })
        })
    }
}

/// Converts the prepared response of a failed write to an error response.
pub(super) fn fail(response: Response, error: ErrorCode) -> Response {
    let error_code = error.code();
    macro_rules! only_error {
        ($response:ident) => {{
            std::mem::take(&mut $response);
            $response.error_code = error_code;
            $response.into()
        }};
    }
    match response {
        Response::JoinGroup(mut it) => only_error!(it),
        Response::SyncGroup(mut it) => only_error!(it),
        Response::Heartbeat(mut it) => only_error!(it),
        Response::LeaveGroup(mut it) => only_error!(it),
        Response::OffsetDelete(mut it) => only_error!(it),
        Response::ConsumerGroupHeartbeat(mut it) => only_error!(it),
        Response::ShareGroupHeartbeat(mut it) => only_error!(it),
        Response::AlterShareGroupOffsets(mut it) => only_error!(it),
        Response::DeleteShareGroupOffsets(mut it) => only_error!(it),
        Response::OffsetCommit(mut response) => {
            for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                partition.error_code = error_code;
            }
            response.into()
        }
        Response::TxnOffsetCommit(mut response) => {
            for partition in response.topics.iter_mut().flat_map(|topic| &mut topic.partitions) {
                partition.error_code = error_code;
            }
            response.into()
        }
        Response::DeleteGroups(mut response) => {
            for result in &mut response.results {
                result.error_code = error_code;
            }
            response.into()
        }
        other => other,
    }
}
