//! One partition of `__consumer_offsets`: routes requests, timers, commits and failures to the group that they concern.

use std::collections::{BTreeMap, BTreeSet};

use model::{ErrorCode, Monotonic, Offset, ProducerId};
use protocol::messages::heartbeat_response::HeartbeatResponse;
use protocol::{ApiKey, Request, Response, Text};

use super::classic::group::{CONSUMER_PROTOCOL, ClassicGroup, GroupState};
use super::classic::member::MemberId;
use super::classic::{Classic, Join, leave_refusal, sync_check, sync_refusal};
use super::config::{GROUPS_MAX, GroupConfig, WRITES_IN_FLIGHT_MAX};
use super::modern::group::{Kind, ModernGroup};
use super::offsets::Offsets;
use super::records::{GroupRecord, GroupSnapshot};
use super::transactional_offsets::TransactionalOffsets;
use super::writes::{AfterCommit, Before, Undo, Write, Writes, fail};
use crate::shard::{Call, Effect, Now, Record, ReplayError, Replayed, Shard, Token, WriteId, append_error, refusal};
use crate::timers::Timers;

/// Identifies a timer.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TimerKey {
    /// The session timeout of a member or a pending member id.
    Session(Text, MemberId),
    /// The deadline for a member of a consumer group to give up partitions, or to join and sync.
    Rebalance(Text, MemberId),
    /// The deadline for a group's members to join.
    Join(Text),
    /// The deadline for a group's members to sync.
    Sync(Text),
    /// The next check for expired offsets.
    OffsetExpiry,
}

pub(super) type Effects = Vec<Effect>;

/// One partition of `__consumer_offsets`.
#[derive(Debug)]
pub struct GroupShard {
    pub(super) config: GroupConfig,
    pub(super) groups: BTreeMap<Text, ClassicGroup>,
    /// No id is in both maps.
    pub(super) modern: BTreeMap<Text, ModernGroup>,
    pub(super) offsets: Offsets,
    pub(super) transactional_offsets: TransactionalOffsets,
    /// The newest connection on which each producer has sent offsets.
    pub(super) producer_connections: BTreeMap<ProducerId, u64>,
    pub(super) timers: Timers<TimerKey>,
    pub(super) writes: Writes,
}

impl GroupShard {
    #[must_use]
    pub fn new(config: GroupConfig) -> Self {
        GroupShard {
            config,
            groups: BTreeMap::new(),
            modern: BTreeMap::new(),
            offsets: Offsets::default(),
            transactional_offsets: TransactionalOffsets::default(),
            producer_connections: BTreeMap::new(),
            timers: Timers::new(),
            writes: Writes::default(),
        }
    }

    /// Borrows a group with the shard state that a request or timer can change.
    pub(super) fn classic<'a>(
        &'a mut self,
        group_id: &'a Text,
        now: Now,
        effects: &'a mut Effects,
    ) -> Option<Classic<'a>> {
        Some(Classic {
            group_id,
            group: self.groups.get_mut(group_id)?,
            config: &self.config,
            timers: &mut self.timers,
            writes: &mut self.writes,
            now,
            effects,
        })
    }

    /// Responds when the records are committed, or immediately if there are none.
    pub(super) fn answer_when_committed(
        &mut self,
        token: Token,
        response: Response,
        records: Vec<GroupRecord>,
        undo: Undo,
        effects: &mut Effects,
    ) {
        if records.is_empty() {
            respond(effects, token, response);
        } else {
            self.writes
                .append(records, AfterCommit::Respond(token, Box::new(response)), undo, effects);
        }
    }

    /// The partitions, by group, with an offset that is not committed or whose transaction is open. Deletion must write
    /// tombstones for them too, and expiry must skip them.
    pub(super) fn pending_offsets(&self) -> BTreeMap<Text, BTreeSet<(Text, i32)>> {
        let mut pending: BTreeMap<Text, BTreeSet<(Text, i32)>> = BTreeMap::new();
        let uncommitted = self.writes.offsets().map(|(key, _)| key);
        for (group_id, topic, partition) in uncommitted.chain(self.transactional_offsets.keys().cloned()) {
            pending.entry(group_id).or_default().insert((topic, partition));
        }
        pending
    }

    /// Appends a record that no request waits for, such as when the last member times out.
    fn append_own(&mut self, record: Option<GroupRecord>, effects: &mut Effects) {
        if let Some(record) = record {
            self.writes
                .append(vec![record], AfterCommit::Nothing, Undo::new(), effects);
        }
    }

    fn join(&mut self, join: &Join<'_>, group_id: &Text, token: Token, now: Now, effects: &mut Effects) {
        let is_new = !self.groups.contains_key(group_id);
        let checked = match join.check(&self.config) {
            Ok(()) if self.modern.get(group_id).is_some_and(|it| it.kind == Kind::Share) => {
                Err(ErrorCode::InconsistentGroupProtocol)
            }
            // Only a member without an id can create a group.
            Ok(()) if is_new && join.has_member_id() => Err(ErrorCode::UnknownMemberId),
            Ok(()) if is_new && self.groups.len() >= GROUPS_MAX => Err(ErrorCode::CoordinatorNotAvailable),
            checked => checked,
        };
        if let Err(error) = checked {
            respond(effects, token, join.refusal(error));
            return;
        }
        if is_new {
            self.groups.insert(group_id.clone(), ClassicGroup::new(Some(now.wall)));
        }
        let record = self
            .classic(group_id, now, effects)
            .and_then(|mut group| group.join(join));
        self.append_own(record, effects);
        if is_new {
            self.store_new_group(group_id, now, effects);
        }
    }

    /// Writes a new group's first record, which describes an empty group. Discards the group if its first join was
    /// rejected. It replaces a consumer group without members.
    fn store_new_group(&mut self, group_id: &Text, now: Now, effects: &mut Effects) {
        let Some(group) = self.groups.get_mut(group_id) else {
            return;
        };
        if group.members.is_empty() && group.pending_members.is_empty() {
            self.groups.remove(group_id);
            return;
        }
        // Without a type, old offsets would expire at once if this member never finished joining.
        let protocol_type = self
            .modern
            .contains_key(group_id)
            .then(|| Text::from(CONSUMER_PROTOCOL));
        group.protocol_type = group.protocol_type.take().or(protocol_type.clone());
        let record = GroupRecord::Group {
            group_id: group_id.clone(),
            value: Some(GroupSnapshot {
                protocol_type,
                generation: 0,
                protocol_name: None,
                leader: None,
                state_since: group.state_since(),
                members: Vec::new(),
            }),
        };
        let (mut records, mut undo) = self.take_modern(group_id, now).unwrap_or_default();
        records.push(record);
        undo.push((group_id.clone(), Before::Classic(None)));
        let write = self
            .writes
            .append(records, AfterCommit::Create(group_id.clone()), undo, effects);
        if let Some(group) = self.groups.get_mut(group_id) {
            group.creation = Some(write);
        }
    }

    fn dispatch(&mut self, token: Token, call: &Call<'_>, now: Now, effects: &mut Effects) {
        match call.request {
            Request::JoinGroup(request) => {
                self.join(&Join::new(request, call, token), &request.group_id, token, now, effects);
            }
            Request::SyncGroup(request) => {
                let checked = sync_check(request, call.version);
                match (checked, self.classic(&request.group_id, now, effects)) {
                    (Ok(()), Some(mut group)) => group.sync(request, token),
                    (Ok(()), None) => respond(effects, token, sync_refusal(ErrorCode::UnknownMemberId)),
                    (Err(error), _) => respond(effects, token, sync_refusal(error)),
                }
            }
            Request::Heartbeat(request) => {
                let result = match self.classic(&request.group_id, now, effects) {
                    _ if request.group_id.is_empty() => Err(ErrorCode::InvalidGroupId),
                    None => Err(ErrorCode::UnknownMemberId),
                    Some(mut group) => group.heartbeat(request),
                };
                let error_code = result.err().unwrap_or(ErrorCode::None).code();
                respond(
                    effects,
                    token,
                    HeartbeatResponse {
                        error_code,
                        ..HeartbeatResponse::default()
                    },
                );
            }
            Request::LeaveGroup(request) if request.group_id.is_empty() => {
                respond(
                    effects,
                    token,
                    refusal(call.request, call.version, ErrorCode::InvalidGroupId),
                );
            }
            Request::LeaveGroup(request) => match self.classic(&request.group_id, now, effects) {
                Some(mut group) => group.leave(request, call.version, token),
                None => respond(effects, token, leave_refusal(request, call.version)),
            },
            Request::OffsetCommit(request) => self.offset_commit(request, call, token, now, effects),
            Request::TxnOffsetCommit(request) => self.txn_offset_commit(request, call, token, now, effects),
            Request::OffsetDelete(request) => self.offset_delete(request, call, token, effects),
            Request::OffsetFetch(request) => respond(effects, token, self.offset_fetch(request, call)),
            Request::DescribeGroups(request) => {
                respond(effects, token, self.describe_groups(request, call.version));
            }
            Request::ListGroups(request) => respond(effects, token, self.list_groups(request)),
            Request::DeleteGroups(request) => self.delete_groups(request, token, now, effects),
            Request::ConsumerGroupDescribe(it) => respond(
                effects,
                token,
                self.describe_consumer_groups(&it.group_ids, call.topics),
            ),
            Request::ShareGroupDescribe(it) => {
                respond(effects, token, self.describe_share_groups(&it.group_ids, call.topics))
            }
            other => unreachable!("{} is no API of a group coordinator", other.api_key()),
        }
    }

    fn timer(&mut self, key: TimerKey, now: Now, effects: &mut Effects) {
        let record = match &key {
            TimerKey::Session(group_id, id) | TimerKey::Rebalance(group_id, id)
                if self.modern.contains_key(group_id) =>
            {
                return self.modern_member_timed_out(group_id, &id.clone().into(), now, effects);
            }
            TimerKey::Rebalance(..) => None,
            TimerKey::Session(group_id, member_id) => self
                .classic(group_id, now, effects)
                .and_then(|mut group| group.on_session_timeout(member_id)),
            TimerKey::Join(group_id) => self
                .classic(group_id, now, effects)
                .and_then(|mut group| group.on_join_timeout()),
            TimerKey::Sync(group_id) => self
                .classic(group_id, now, effects)
                .and_then(|mut group| group.on_sync_timeout()),
            TimerKey::OffsetExpiry => {
                self.expire_offsets(now, effects);
                None
            }
        };
        self.append_own(record, effects);
    }

    fn load(&mut self, record: &Record, transaction: Option<ProducerId>) -> Result<Replayed, ReplayError> {
        match GroupRecord::decode(record)? {
            Ok(record) => {
                self.apply(record, transaction, false);
                Ok(Replayed::Applied)
            }
            Err(record_type) => Ok(Replayed::Unknown { record_type }),
        }
    }

    /// Applies a committed record. A group record replaces the group only during loading (`live` is false). Afterwards,
    /// the state in memory is already newer.
    fn apply(&mut self, record: GroupRecord, transaction: Option<ProducerId>, live: bool) {
        if let (
            GroupRecord::Offset {
                group_id,
                topic,
                partition,
                value,
            },
            None,
        ) = (&record, transaction)
        {
            self.transactional_offsets
                .supersede(group_id, topic, *partition, value.is_none());
        }
        match record {
            GroupRecord::Offset {
                group_id,
                topic,
                partition,
                value: Some(value),
            } => {
                self.keep_committed_group(&group_id);
                match transaction {
                    Some(producer) => self
                        .transactional_offsets
                        .put(producer, (group_id, topic, partition), value),
                    None => self.offsets.put(group_id, topic, partition, value),
                }
            }
            GroupRecord::Offset {
                group_id,
                topic,
                partition,
                value: None,
            } => {
                self.offsets.remove(&group_id, &topic, partition);
            }
            GroupRecord::Group {
                group_id,
                value: Some(snapshot),
            } => {
                if !live {
                    self.modern.remove(&group_id);
                    self.groups.insert(group_id, ClassicGroup::from_snapshot(&snapshot));
                }
            }
            GroupRecord::Modern { .. } if live => {}
            GroupRecord::Modern { group_id, kind, change } => drop(self.apply_modern(&group_id, kind, change)),
            GroupRecord::Group { group_id, value: None } => {
                // The group may have been recreated since the deletion. Its first record then follows later in the log.
                if self.groups.get(&group_id).is_some_and(ClassicGroup::is_stored) {
                    self.groups.remove(&group_id);
                }
            }
        }
    }

    fn write_committed(&mut self, write: Write, now: Now, effects: &mut Effects) {
        for record in write.records {
            self.apply(record, write.producer.map(|it| it.id), true);
        }
        match write.then {
            AfterCommit::Nothing => {}
            AfterCommit::EndTransaction { producer, commits } => self.end_transaction(producer, commits),
            AfterCommit::Respond(token, response) => respond(effects, token, *response),
            AfterCommit::Create(group_id) => {
                if let Some(group) = self.groups.get_mut(&group_id) {
                    group.creation.take_if(|it| *it == write.id);
                }
            }
            AfterCommit::Assign { group_id, assignments } => {
                if let Some(mut group) = self.classic(&group_id, now, effects) {
                    group.assignment_committed(write.id, &assignments);
                }
            }
            AfterCommit::Rejoin(rejoin) => {
                if let Some(mut group) = self.classic(&rejoin.group_id, now, effects) {
                    group.static_rejoin_committed(&rejoin);
                }
            }
        }
    }

    fn write_failed(&mut self, write: Write, error: ErrorCode, now: Now, effects: &mut Effects) {
        self.undo(write.undo, error, now, effects);
        match write.then {
            AfterCommit::Respond(token, response) => respond(effects, token, fail(*response, error)),
            AfterCommit::Assign { group_id, .. } => {
                let record = self
                    .classic(&group_id, now, effects)
                    .and_then(|mut group| group.assignment_failed(write.id, error));
                self.append_own(record, effects);
            }
            AfterCommit::Nothing
            | AfterCommit::Create(_)
            | AfterCommit::Rejoin(_)
            | AfterCommit::EndTransaction { .. } => {}
        }
    }

    /// Undoes changes that will not be written. Members that have joined with them get `error`. Committed offsets are kept.
    pub(super) fn undo(&mut self, undo: Undo, error: ErrorCode, now: Now, effects: &mut Effects) {
        let group_ids = BTreeSet::from_iter(undo.iter().map(|it| it.0.clone()));
        for (group_id, before) in undo.into_iter().rev() {
            match before {
                Before::Modern(kind, change) => drop(self.apply_modern(&group_id, kind, change)),
                Before::Classic(before) => {
                    if let Some(mut group) = self.classic(&group_id, now, effects) {
                        group.go_back_to(before.as_deref(), error);
                    }
                    self.groups.remove(&group_id);
                    self.groups.extend(before.map(|it| (group_id, *it)));
                }
            }
        }
        for group_id in &group_ids {
            self.restore_timers(group_id, now, effects);
            if let Some(group) = self.modern.get_mut(group_id) {
                group.local.last_write = Some(self.writes.latest());
            } else if self.offsets.has_group(group_id) {
                self.keep_committed_group(group_id);
            }
        }
    }

    /// Starts the timers that the members of a group lack after loading, or after an undo.
    fn restore_timers(&mut self, group_id: &Text, now: Now, effects: &mut Effects) {
        for (id, member) in self.groups.get(group_id).into_iter().flat_map(|it| &it.members) {
            self.timers.set_if_absent(
                TimerKey::Session(group_id.clone(), id.clone()),
                now.monotonic.plus(member.session_timeout()),
            );
        }
        self.restore_modern_timers(group_id, now, effects);
    }

    /// Ensures that a group with offsets exists, unless its tombstone is pending. A join must then create a new group,
    /// which the tombstone does not delete.
    pub(super) fn keep_committed_group(&mut self, group_id: &Text) {
        if !self.has_group(group_id) && !self.writes.will_delete(group_id) {
            self.groups.insert(group_id.clone(), ClassicGroup::committed_to());
        }
    }

    /// Rolls back the writes that could not be encoded.
    fn settle(&mut self, now: Now, effects: &mut Effects) {
        while let Some(write) = self.writes.take_unencodable() {
            self.append_failed(write, ErrorCode::UnknownServerError, now, effects);
        }
    }
}

impl Shard for GroupShard {
    fn replay(&mut self, record: &Record) -> Result<Replayed, ReplayError> {
        self.load(record, None)
    }

    fn replay_transactional(&mut self, producer: ProducerId, record: &Record) -> Result<Replayed, ReplayError> {
        self.load(record, Some(producer))
    }

    fn replay_marker(&mut self, producer: ProducerId, commits: bool) {
        self.end_transaction(producer, commits);
    }

    fn loaded(&mut self, now: Now, effects: &mut Effects) {
        for group_id in Vec::from_iter(self.groups.keys().chain(self.modern.keys()).cloned()) {
            self.restore_timers(&group_id, now, effects);
        }
        let too_great = self
            .groups
            .iter()
            .filter(|(_, group)| group.members.len() > self.config.group_size_max);
        let too_great: Vec<Text> = too_great.map(|(group_id, _)| group_id.clone()).collect();
        for group_id in too_great {
            let record = self
                .classic(&group_id, now, effects)
                .and_then(|mut group| group.begin_rebalance());
            self.append_own(record, effects);
        }
        self.schedule_offset_expiry(now);
        self.settle(now, effects);
    }

    fn handle(&mut self, token: Token, call: Call<'_>, now: Now, effects: &mut Effects) {
        let only_reads = [
            ApiKey::ConsumerGroupDescribe,
            ApiKey::ShareGroupDescribe,
            ApiKey::OffsetFetch,
            ApiKey::DescribeGroups,
            ApiKey::ListGroups,
        ];
        let is_classic_heartbeat =
            matches!(call.request, Request::Heartbeat(it) if !self.modern.contains_key(&it.group_id));
        if !only_reads.contains(&call.request.api_key())
            && !is_classic_heartbeat
            && self.writes.len() >= WRITES_IN_FLIGHT_MAX
        {
            let response = refusal(call.request, call.version, ErrorCode::CoordinatorLoadInProgress);
            respond(effects, token, response);
            return;
        }
        if !self.change_modern(token, &call, now, effects) {
            self.dispatch(token, &call, now, effects);
        }
        self.settle(now, effects);
    }

    fn next_deadline(&self) -> Option<Monotonic> {
        self.timers.next()
    }

    fn on_tick(&mut self, now: Now, effects: &mut Effects) {
        // A second write must not build on one that can still fail, so a modern group's other timers wait for the next tick.
        let mut changed = BTreeSet::new();
        for (key, due) in self.timers.due(now.monotonic) {
            let waits = match &key {
                TimerKey::Session(id, _) | TimerKey::Rebalance(id, _) => {
                    self.modern.contains_key(id) && !changed.insert(id.clone())
                }
                TimerKey::OffsetExpiry => !changed.is_empty(),
                TimerKey::Join(_) | TimerKey::Sync(_) => false,
            };
            if !waits && self.timers.take(&key, due) {
                self.timer(key, now, effects);
            }
        }
        self.settle(now, effects);
    }

    fn appended(&mut self, write: WriteId, end: Offset) {
        self.writes.appended(write, end);
    }

    fn append_failed(&mut self, write: WriteId, error: ErrorCode, now: Now, effects: &mut Effects) {
        if let Some(write) = self.writes.failed(write) {
            self.write_failed(write, append_error(error), now, effects);
        }
        self.settle(now, effects);
    }

    fn committed(&mut self, high_watermark: Offset, now: Now, effects: &mut Effects) {
        while let Some(write) = self.writes.next_committed(high_watermark) {
            self.write_committed(write, now, effects);
        }
        self.settle(now, effects);
    }

    fn resign(&mut self, error: ErrorCode, effects: &mut Effects) {
        for write in self.writes.take_all() {
            if let AfterCommit::Respond(token, response) = write.then {
                respond(effects, token, fail(*response, error));
            }
        }
        self.groups.values_mut().for_each(|it| it.fail_waiting(error, effects));
        self.modern.clear();
        self.groups.clear();
        self.offsets = Offsets::default();
        self.timers.clear();
    }
}

pub(super) fn respond(effects: &mut Effects, token: Token, response: impl Into<Response>) {
    let response = response.into();
    effects.push(Effect::Respond { token, response });
}

impl ClassicGroup {
    /// Whether the group has no members and no pending member ids.
    pub(super) fn is_unused(&self) -> bool {
        self.state() == GroupState::Empty && self.pending_members.is_empty()
    }
}
