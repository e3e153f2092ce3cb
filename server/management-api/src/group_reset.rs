//! `POST /api/v1/groups/{group}/reset`: previews and changes a group's committed offsets.
//!
//! A preview can be sent back as a plan. The plan is applied unchanged or refused, and repeating it does no harm.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use axum::Json;
use axum::extract::State;
use client::admin::OffsetSpec;
use client::log_bounds::{bounds, offsets, partitions_of};
use client::{CallContext, Client, Isolation};
use gateway::Gateway;
use gateway::bodies::RecordsBody;
use gateway::problem::Problem;
use gateway::routes::parameters::{Caller, NamedGroup, topic_name};
use gateway::routes::time_field;
use model::{ErrorCode, GroupId, Offset, PartitionIndex, Timestamp, TopicPartition};
use monitor::lookups::records_at;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;
use utoipa::openapi::schema::{Object, ObjectBuilder};

/// Where a group is to continue.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ResetOffsets {
    #[schema(inline)]
    to: ResetKind,
    #[schema(schema_with = time_schema)]
    time: Option<Value>,
    /// The same offset for each partition.
    #[schema(minimum = 0)]
    offset: Option<i64>,
    /// The number of offsets to move by. A negative number moves back.
    shift: Option<i64>,
    /// The `partitions` of a dry run.
    plan: Option<Vec<PlannedOffset>>,
    /// Reset this topic, also if the group has no offsets in it. Defaults to all topics with a committed offset.
    topic: Option<String>,
    /// Reset only these partitions of `topic`.
    partitions: Option<Vec<i32>>,
    /// Report the changes without applying them.
    #[serde(default)]
    dry_run: bool,
}

/// `time`, `offset`, `shift` and `plan` need the field of that name.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ResetKind {
    Earliest,
    Latest,
    Time,
    Offset,
    Shift,
    Plan,
}

/// One partition of a plan. Other fields are ignored.
#[derive(Deserialize, ToSchema)]
pub(crate) struct PlannedOffset {
    topic: String,
    partition: i32,
    /// The committed offset that the plan expects, or null for none.
    old: Option<i64>,
    new: i64,
}

/// The changes of a reset.
#[derive(Serialize, ToSchema)]
pub(crate) struct OffsetReset {
    applied: bool,
    /// The number of members. A reset can be applied only without members.
    members: usize,
    skipped: i64,
    repeated: i64,
    partitions: Vec<OffsetChange>,
}

/// The change in one partition.
#[derive(Serialize, ToSchema)]
pub(crate) struct OffsetChange {
    topic: String,
    partition: i32,
    /// The committed offset before the reset, or null if there was none.
    #[schema(required)]
    old: Option<i64>,
    new: i64,
    /// The log start offset.
    start: i64,
    end: i64,
    /// Where `latest` leads. It is below `end` while a transaction is open.
    last_stable_offset: i64,
    /// Whether the requested offset was outside the log, so that `new` is its start or end.
    clamped: bool,
    /// The number of offsets that the group will not read.
    skipped: i64,
    /// The number of offsets that it will read again.
    repeated: i64,
    /// The timestamp of the record at `old`, if there is one. A dry run looks up the first 256 timestamps.
    #[schema(required)]
    old_timestamp: Option<i64>,
    #[schema(required)]
    new_timestamp: Option<i64>,
}

/// A validated request.
enum Target {
    Earliest,
    Latest,
    Time(Timestamp),
    Offset(i64),
    Shift(i64),
    Plan(BTreeMap<TopicPartition, PlannedOffset>),
}

type Changes = BTreeMap<TopicPartition, OffsetChange>;

/// Reset a group's offsets
///
/// The group must have no members, except for a dry run. To apply exactly what a dry run showed, send its `partitions` as
/// `plan`. That fails with `stale_plan` if a committed offset has changed or a new offset has left the log.
#[utoipa::path(
    post,
    path = "/api/v1/groups/{group}/reset",
    tag = "groups",
    operation_id = "reset_group_offsets",
    request_body = ResetOffsets,
    responses((status = 200, description = "The changes", body = OffsetReset))
)]
pub(crate) async fn reset(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedGroup(id): NamedGroup,
    body: RecordsBody,
) -> Result<Json<OffsetReset>, Problem> {
    let client = &gateway.client;
    let mut wanted: ResetOffsets = body.parse()?;
    let target = wanted.take_target()?;
    let named = wanted.named_partitions(client, &context, &target).await?;
    let members = match client.describe_any_group(&context, &id).await {
        Err(error) if error.code() == ErrorCode::GroupIdNotFound && named.is_some() => 0,
        Ok(group) if group.kind == client::admin::GroupKind::Share => {
            let detail = format!(
                "group {id} is a queue, which has no committed offsets; use kafka-share-groups.sh --reset-offsets"
            );
            return Err(Problem::conflict("is_a_queue", detail));
        }
        described => described?.members.len(),
    };
    if members > 0 && !wanted.dry_run {
        return Err(has_members(&id));
    }
    let mut changes = plan(client, &context, &id, &target, named).await?;
    if wanted.dry_run {
        add_timestamps(client, &context, &mut changes).await;
    } else {
        apply(client, &context, &id, &changes).await?;
    }
    Ok(Json(OffsetReset {
        applied: !wanted.dry_run,
        members,
        skipped: changes.values().map(|it| it.skipped).fold(0, i64::saturating_add),
        repeated: changes.values().map(|it| it.repeated).fold(0, i64::saturating_add),
        partitions: changes.into_values().collect(),
    }))
}

impl ResetOffsets {
    fn take_target(&mut self) -> Result<Target, Problem> {
        for (kind, field, is_set) in [
            (ResetKind::Time, "time", self.time.is_some()),
            (ResetKind::Offset, "offset", self.offset.is_some()),
            (ResetKind::Shift, "shift", self.shift.is_some()),
            (ResetKind::Plan, "plan", self.plan.is_some()),
        ] {
            if is_set != (kind == self.to) {
                let rule = if is_set { "allowed only" } else { "required" };
                return Err(Problem::field(field, format!("{rule} if `to` is `{field}`")));
            }
        }
        Ok(match self.to {
            ResetKind::Earliest => Target::Earliest,
            ResetKind::Latest => Target::Latest,
            ResetKind::Shift => Target::Shift(self.shift.unwrap_or_default()),
            ResetKind::Offset if self.offset < Some(0) => return Err(Problem::field("offset", "must not be negative")),
            ResetKind::Offset => Target::Offset(self.offset.unwrap_or_default()),
            ResetKind::Time => Target::Time(read_time(&self.time.take().unwrap_or_default())?),
            ResetKind::Plan => Target::Plan(read_plan(self.plan.take().unwrap_or_default())?),
        })
    }

    /// The partitions that the request names, if it names any.
    async fn named_partitions(
        &self,
        client: &Client,
        context: &CallContext,
        target: &Target,
    ) -> Result<Option<Vec<TopicPartition>>, Problem> {
        let topic = match (&self.topic, target) {
            (None, _) if self.partitions.is_some() => {
                return Err(Problem::field("topic", "required with `partitions`"));
            }
            (Some(_), Target::Plan(_)) => return Err(Problem::field("topic", "not allowed with `plan`")),
            (None, Target::Plan(plan)) => return Ok(Some(plan.keys().cloned().collect())),
            (None, _) => return Ok(None),
            (Some(topic), _) => topic_name(topic)?,
        };
        let all = partitions_of(&client.describe_topic(context, &topic).await?);
        let Some(indexes) = &self.partitions else {
            return Ok(Some(all));
        };
        if !(1..=all.len()).contains(&indexes.len()) {
            return Err(Problem::field(
                "partitions",
                format!("must have 1 to {} entries", all.len()),
            ));
        }
        let named = indexes.iter().map(|index| {
            let found = usize::try_from(*index).ok().and_then(|index| all.get(index)).cloned();
            found.ok_or_else(|| Problem::field("partitions", format!("topic {topic} has no partition {index}")))
        });
        named.collect::<Result<_, _>>().map(Some)
    }
}

fn time_schema() -> Object {
    let description =
        "Continue with the first record at or after this time: milliseconds since 1970, or an RFC 3339 time.";
    ObjectBuilder::from(time_field::schema())
        .description(Some(description))
        .build()
}

fn read_time(time: &Value) -> Result<Timestamp, Problem> {
    let millis = time_field::position(&time.to_string());
    let invalid = || Problem::field("time", "must be milliseconds since 1970 or an RFC 3339 time");
    millis.and_then(Timestamp::from_wire).ok_or_else(invalid)
}

fn read_plan(rows: Vec<PlannedOffset>) -> Result<BTreeMap<TopicPartition, PlannedOffset>, Problem> {
    let mut plan = BTreeMap::new();
    for row in rows {
        let Some(partition) = PartitionIndex::from_wire(row.partition).filter(|_| row.new >= 0) else {
            return Err(Problem::field("plan", "partitions and offsets must not be negative"));
        };
        let name = topic_name(&row.topic)?.partition(partition);
        if plan.insert(name.clone(), row).is_some() {
            return Err(Problem::field("plan", format!("{name} occurs twice")));
        }
    }
    if plan.is_empty() {
        return Err(Problem::field("plan", "must not be empty"));
    }
    Ok(plan)
}

async fn plan(
    client: &Client,
    context: &CallContext,
    id: &GroupId,
    target: &Target,
    named: Option<Vec<TopicPartition>>,
) -> Result<Changes, Problem> {
    let committed = client.group_offsets(context, id, None, false).await?;
    let partitions = match (named, target) {
        (Some(named), _) => named,
        (None, Target::Shift(_)) => committed.keys().cloned().collect(),
        (None, _) => {
            let mut all = Vec::new();
            for topic in BTreeSet::from_iter(committed.keys().map(|it| &it.topic)) {
                all.extend(partitions_of(&client.describe_topic(context, topic).await?));
            }
            all
        }
    };
    if partitions.is_empty() {
        return Err(Problem::field(
            "topic",
            format!("required because group {id} has no committed offsets"),
        ));
    }
    // The ends come first: otherwise a record appended between the two lookups would be skipped.
    let logs = bounds(client, context, &partitions).await?;
    let at_time = match target {
        Target::Time(time) => offsets(client, context, &partitions, OffsetSpec::Time(*time)).await?,
        _ => BTreeMap::new(),
    };
    // An offset behind an open transaction is valid, although not all readers can get there yet.
    let specs: BTreeMap<_, _> = partitions
        .iter()
        .map(|partition| (partition.clone(), OffsetSpec::Latest))
        .collect();
    let mut high_watermarks = BTreeMap::new();
    for (name, found) in client
        .list_available_offsets(context, &specs, Isolation::ReadUncommitted)
        .await
    {
        high_watermarks.extend(found?.map(|it| (name, it.offset.get())));
    }
    let changes = logs.into_iter().map(|(name, stable)| {
        let log = stable.start
            ..high_watermarks
                .get(&name)
                .map_or(stable.end, |end| stable.end.max(*end));
        let old = committed.get(&name).map(|it| it.offset.get());
        let wanted = match target {
            Target::Earliest => log.start,
            Target::Latest => stable.end,
            Target::Time(_) => at_time.get(&name).copied().unwrap_or(stable.end),
            Target::Offset(offset) => *offset,
            Target::Shift(shift) => old
                .ok_or_else(|| Problem::field("shift", format!("{name} has no committed offset")))?
                .saturating_add(*shift),
            Target::Plan(plan) => check_planned(&name, &plan[&name], old, &log)?,
        };
        let change = OffsetChange::new(&name, old, wanted, log, stable.end);
        Ok((name, change))
    });
    changes.collect()
}

fn check_planned(
    name: &TopicPartition,
    planned: &PlannedOffset,
    old: Option<i64>,
    log: &Range<i64>,
) -> Result<i64, Problem> {
    let reason = if old != planned.old && old != Some(planned.new) {
        format!("the committed offset of {name} has changed")
    } else if !(log.start..=log.end).contains(&planned.new) {
        format!("offset {} is outside the log of {name}", planned.new)
    } else {
        return Ok(planned.new);
    };
    Err(Problem::conflict("stale_plan", format!("{reason}; repeat the dry run")))
}

impl OffsetChange {
    fn new(
        name: &TopicPartition,
        old: Option<i64>,
        wanted: i64,
        Range { start, end }: Range<i64>,
        last_stable_offset: i64,
    ) -> Self {
        let new = wanted.clamp(start, end);
        let distance = old.map_or(0, |old| new - old.clamp(start, end));
        OffsetChange {
            topic: name.topic.to_string(),
            partition: name.partition.get(),
            old,
            new,
            start,
            end,
            last_stable_offset,
            clamped: new != wanted,
            skipped: distance.max(0),
            repeated: (-distance).max(0),
            old_timestamp: None,
            new_timestamp: None,
        }
    }
}

async fn add_timestamps(client: &Client, context: &CallContext, changes: &mut Changes) {
    let addresses = |name: &TopicPartition, change: &OffsetChange| {
        let offsets = [change.old, Some(change.new)];
        offsets.map(|offset| Some((name.clone(), offset?.max(change.start))).filter(|it| it.1 < change.end))
    };
    let wanted = changes
        .iter()
        .flat_map(|(name, change)| addresses(name, change))
        .flatten()
        .collect();
    let found = records_at(client, context, wanted, |_, record| record.timestamp.millis()).await;
    for (name, change) in changes {
        [change.old_timestamp, change.new_timestamp] = addresses(name, change).map(|address| *found.get(&address?)?);
    }
}

async fn apply(client: &Client, context: &CallContext, id: &GroupId, changes: &Changes) -> Result<(), Problem> {
    let offsets = changes
        .iter()
        .map(|(name, it)| (name.clone(), Offset::new(it.new)))
        .collect();
    let outcomes = client.alter_group_offsets(context, id, &offsets).await?;
    match outcomes.into_values().find_map(Result::err) {
        Some(error) if error.code() == ErrorCode::UnknownMemberId => Err(has_members(id)),
        Some(error) => Err(error.into()),
        None => Ok(()),
    }
}

fn has_members(id: &GroupId) -> Problem {
    let detail = format!("group {id} has members; stop its consumers first");
    Problem::conflict("non_empty_group", detail)
}
