//! `POST /api/v1/transactions`: writes records to several topics and commits a group's offsets, all or nothing.
//!
//! This file checks the request and takes it to the node of its consumer. [`transaction`] performs it.

pub(super) mod transaction;

use std::collections::BTreeMap;

use axum::extract::{FromRequest, Request, State};
use axum::response::Response;
use client::CallContext;
use model::{TopicName, TopicPartition};
use security::{Operation, Resource};
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::value::RawValue;
use utoipa::{IntoParams, ToSchema};

use super::records::{Destination, NewRecord, ProducedRecord};
use super::{RECORDS_MAX, read_records};
use crate::bodies::{RecordsBody, at_most};
use crate::consumers::{Api, ConsumerId, FORWARDED_TO, PendingWrite, group_id};
use crate::format::Format;
use crate::gateway::Gateway;
use crate::idempotency::{self, TransactionalKey};
use crate::problem::{Document, Problem};
use crate::routes::consumers::ConsumerOffset;
use crate::routes::forwarding::{ask_owner, runs_here};
use crate::routes::outgoing::WriteFormats;
use crate::routes::parameters::{Caller, Parameters, check_writable, topic_name};
use transaction::{GroupOffsets, Write, outcome_unknown, record_failure};

const TOPICS_MAX: usize = 100;
const OFFSETS_MAX: usize = 10_000;

#[derive(Deserialize, IntoParams)]
#[serde(deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(crate) struct AtomicWriteParameters {
    /// The format of keys in the request. The default is `text`, or `json` in a topic with a key serde.
    key_format: Option<Format>,
    /// The format of values in the request (default `json`).
    value_format: Option<Format>,
}

/// Records and offsets that take effect together.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"writes": [{"topic": "hello", "records": [{"key": "a", "value": {"n": 1}}]}]})))]
pub(crate) struct AtomicWrite<'a> {
    /// One entry for each topic, with up to 20,000 records in all.
    #[serde(borrow, deserialize_with = "at_most::<_, _, TOPICS_MAX>")]
    #[schema(value_type = Vec<TopicWrite<'_>>, max_items = 100)]
    writes: Vec<TopicWrite<'a>>,
    commit: Option<AtomicCommit>,
}

/// The records of an atomic write for one topic.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct TopicWrite<'a> {
    topic: String,
    #[serde(borrow, deserialize_with = "at_most::<_, _, RECORDS_MAX>")]
    #[schema(value_type = Vec<NewRecord<'_>>, max_items = 20_000)]
    records: Vec<&'a RawValue>,
}

/// The offsets that an atomic write commits.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct AtomicCommit {
    group: String,
    /// The name of the consumer that has polled the records. Without it, the group must have no members.
    consumer: Option<String>,
    /// For example the `offsets` of a poll. With a consumer, each must be beyond the committed one.
    #[serde(deserialize_with = "at_most::<_, _, OFFSETS_MAX>")]
    #[schema(min_items = 1, max_items = 10_000)]
    offsets: Vec<ConsumerOffset>,
    /// The offset of the first record of each partition that the results come from, for example the `starts` of a poll. The write
    /// is refused if one of these records is committed already. Required if a `consumer` writes records.
    #[serde(default, deserialize_with = "optional_offsets")]
    #[schema(max_items = 10_000)]
    starts: Option<Vec<ConsumerOffset>>,
}

fn optional_offsets<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Vec<ConsumerOffset>>, D::Error> {
    #[derive(Deserialize)]
    struct Bounded(#[serde(deserialize_with = "at_most::<_, _, OFFSETS_MAX>")] Vec<ConsumerOffset>);
    Ok(Option::<Bounded>::deserialize(deserializer)?.map(|it| it.0))
}

/// What an atomic write has committed.
#[derive(Serialize, ToSchema)]
pub(crate) struct AtomicWritten {
    /// In request order.
    writes: Vec<TopicWritten>,
    /// The group's new offsets.
    committed: Vec<ConsumerOffset>,
}

/// Where the records for one topic were written.
#[derive(Serialize, ToSchema)]
pub(crate) struct TopicWritten {
    topic: String,
    /// One entry for each record, in request order.
    offsets: Vec<ProducedRecord>,
}

/// Write records and commit offsets atomically
///
/// Either all records and offsets take effect, or none. Responds when the commit is durable. Readers see the records a moment
/// later.
///
/// With an `Idempotency-Key`, repeat the request on any node while it gets no response or a `retryable` error. It takes effect
/// exactly once. Without a key, every error except `outcome_unknown` means that nothing was written.
#[utoipa::path(
    post,
    path = "/api/v1/transactions",
    tag = "transactions",
    operation_id = "write_atomically",
    params(
        AtomicWriteParameters,
        ("idempotency-key" = Option<String>, Header, nullable = false,
            description = "For ten minutes after a success, a request with the same key writes nothing and gets the first response"),
    ),
    request_body = AtomicWrite<'_>,
    responses(
        (status = 200, description = "Everything is committed", body = AtomicWritten),
        (status = "default", description = "The request failed; `topic` and `errors` name refused records", body = Document),
    )
)]
pub(crate) async fn write(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    Parameters(formats): Parameters<AtomicWriteParameters>,
    request: Request,
) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let key = idempotency::key_of(&head.headers)?;
    let body = RecordsBody::from_request(Request::from_parts(head.clone(), body), &gateway).await?;
    let wanted: AtomicWrite<'_> = body.parse()?;
    let topics = wanted.topics(&gateway, &context)?;
    let offsets = wanted
        .commit
        .as_ref()
        .map(|it| it.read(&gateway, &context))
        .transpose()?;
    let mut consumer = Ok(None);
    if let Some(id) = wanted.consumer(&context)? {
        let label = head.headers.get(FORWARDED_TO).cloned();
        let mut asked = Ok(None);
        if !runs_here(&gateway, &id, label).await? {
            asked = ask_owner(&gateway, &id, &head, body.bytes.clone()).await;
        }
        consumer = match asked {
            Ok(Some(response)) => return Ok(response),
            Ok(None) => gateway
                .consumers
                .get(&id)
                .map(|it| Some(PendingWrite::new(it)))
                .map_err(Problem::from),
            Err(problem) => Err(outcome_unknown(problem.detail(), key.is_some())),
        };
    }
    // An error counts only if the key has no response. The consumer, for example, may have stopped with its node since.
    let prepared = match consumer {
        Ok(consumer) => {
            let write = Write {
                caller: context.clone(),
                records: Vec::new(),
                offsets,
                consumer,
                summary: None,
            };
            add_records(write, &gateway, &formats, &wanted, topics, &body).await
        }
        Err(problem) => Err(problem),
    };
    drop(wanted);
    let content = [head.uri.query().unwrap_or_default().as_bytes(), &body.bytes[..]];
    let key = key.map(|key| TransactionalKey::new(&gateway.idempotency_keys, &context, &key, &content));
    // A client that disconnects cancels this handler, which must not leave the transaction open.
    let performed = tokio::spawn(async move {
        // The body counts against the memory limit until its records are written.
        let _body = body;
        transaction::perform(&gateway, prepared, key).await
    });
    performed.await?
}

impl AtomicWrite<'_> {
    /// The topic of each entry of `writes`, once the caller may write to all.
    fn topics(&self, gateway: &Gateway, caller: &CallContext) -> Result<Vec<TopicName>, Problem> {
        let count: usize = self.writes.iter().map(|it| it.records.len()).sum();
        if count > RECORDS_MAX {
            return Err(Problem::field(
                "writes",
                format!("must have at most {RECORDS_MAX} records in all"),
            ));
        }
        match &self.commit {
            // Two polls can return the same records, and both their writes can arrive. Only their starts show the overlap.
            Some(AtomicCommit {
                consumer: Some(_),
                starts: None,
                ..
            }) if count > 0 => {
                return Err(Problem::field(
                    "commit.starts",
                    "is required with `consumer`; send the `starts` of the poll",
                ));
            }
            Some(AtomicCommit {
                consumer: None,
                starts: Some(_),
                ..
            }) => {
                return Err(Problem::field("commit.starts", "can be checked only with `consumer`"));
            }
            _ => {}
        }
        if count == 0 && self.commit.is_none() {
            return Err(Problem::field(
                "writes",
                "must have a record, unless the request has `commit`",
            ));
        }
        let mut topics = Vec::new();
        for write in &self.writes {
            let topic = topic_name(&write.topic)?;
            gateway.client.authorize(caller, Operation::Write, &topic)?;
            check_writable(gateway, &topic)?;
            if topics.contains(&topic) {
                return Err(Problem::field("writes", format!("topic {topic} occurs twice")));
            }
            topics.push(topic);
        }
        Ok(topics)
    }

    fn consumer(&self, caller: &CallContext) -> Result<Option<ConsumerId>, Problem> {
        let Some(commit) = &self.commit else { return Ok(None) };
        let id = commit
            .consumer
            .as_deref()
            .map(|name| ConsumerId::new(caller, Api::Native, &commit.group, name));
        Ok(id.transpose()?)
    }
}

impl AtomicCommit {
    /// The offsets, if the caller may commit them.
    fn read(&self, gateway: &Gateway, caller: &CallContext) -> Result<GroupOffsets, Problem> {
        let (client, group) = (&gateway.client, group_id(&self.group)?);
        let allowed = client
            .authorizer()
            .check(caller, Operation::Read, Resource::Group(group.as_str()));
        allowed.map_err(client::Error::from)?;
        let mut offsets = BTreeMap::<TopicPartition, _>::new();
        for row in &self.offsets {
            let (partition, offset) = row.read()?;
            client.authorize(caller, Operation::Read, &partition.topic)?;
            if offsets.insert(partition.clone(), offset).is_some() {
                return Err(Problem::field("commit.offsets", format!("{partition} occurs twice")));
            }
        }
        if offsets.is_empty() {
            return Err(Problem::field("commit.offsets", "must not be empty"));
        }
        let starts = self.starts.iter().flatten().map(ConsumerOffset::read);
        let starts = starts.collect::<Result<_, _>>()?;
        Ok(GroupOffsets { group, offsets, starts })
    }
}

/// Passes the records through the plugins of their topics. What can be refused here never opens a transaction.
async fn add_records(
    mut write: Write,
    gateway: &Gateway,
    formats: &AtomicWriteParameters,
    wanted: &AtomicWrite<'_>,
    topics: Vec<TopicName>,
    body: &RecordsBody,
) -> Result<Write, Problem> {
    let mut headers = 0;
    for (topic, entry) in topics.into_iter().zip(&wanted.writes) {
        let found = gateway.client.topic(&write.caller, &topic).await;
        found.map_err(|error| Problem::from(error).in_topic(&topic))?;
        let to = Destination {
            gateway: gateway.clone(),
            context: write.caller.clone(),
            topic: topic.clone(),
            formats: WriteFormats {
                key_format: formats.key_format,
                value_format: formats.value_format,
            },
        };
        let drafts = read_records(&to, &entry.records, &body.bytes, &mut headers).await;
        let drafts = drafts.map_err(|problem| problem.in_topic(&topic))?;
        if let Some(problem) = record_failure(&topic, &drafts) {
            return Err(problem);
        }
        write.records.push((topic, drafts));
    }
    if let Some(offsets) = &write.offsets {
        for partition in offsets.offsets.keys() {
            let topic = gateway.client.topic(&write.caller, &partition.topic).await?;
            if topic.partition(partition.partition).is_none() {
                let detail = format!("topic {} has no partition {}", partition.topic, partition.partition);
                return Err(Problem::not_found("unknown_partition", detail).of_field("commit.offsets"));
            }
        }
    }
    Ok(write)
}
