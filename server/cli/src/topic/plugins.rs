//! The HTTP requests of `topic produce --plugins` and `topic consume --plugins`, and the warning without that option.
//!
//! A node runs the plugins, because only it has their modules and secrets. Records stay JSON text on the way: parsing would
//! reorder their fields, and a serde would then write other bytes.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use client::{Acknowledged, Outcome, ProduceRecord, RecordError};
use deployment::records::DEPLOYMENTS_TOPIC;
use hyper::Method;
use model::record_batch::Record;
use model::{ErrorCode, Offset, PartitionIndex, Timestamp, TopicName, TopicPartition};
use plugin::serde::{Datum, json_of_key, key_of_json};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::loading::{Asking, WRITE_WAIT};
use crate::http::{HttpArgs, HttpClient, Payload};
use crate::options::{ClusterArgs, Session};
use crate::output::tell;

/// A command that needs no HTTP API waits this long for it, and then does without the warning.
const WARNING_WAIT_MAX: Duration = Duration::from_secs(3);
/// The last record of a request may exceed it.
const REQUEST_BYTES_MAX: usize = 1 << 20;
const REQUEST_RECORDS_MAX: usize = 10_000;
/// No Kafka error has a higher code.
const ERROR_CODE_MAX: i16 = 255;

type Fields<'a> = BTreeMap<String, &'a RawValue>;

/// The plugins that a topic had when the command asked.
pub struct RemotePlugins {
    api: HttpClient,
    topic: TopicName,
    has_key_serde: bool,
    has_value_serde: bool,
    has_partitioner: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Access {
    Read,
    Write,
}

impl RemotePlugins {
    pub fn find<'a>(args: &'a HttpArgs, cluster: &'a ClusterArgs, topic: &'a TopicName) -> Asking<'a, Self> {
        Box::pin(async move {
            let api = args.clone().client(cluster).await?;
            let bound = api.get(&format!("/api/v1/topics/{topic}/plugins")).await?;

            Ok(RemotePlugins {
                api: api.waiting_longer(WRITE_WAIT),
                topic: topic.clone(),
                has_key_serde: bound["key_serde"].is_string(),
                has_value_serde: bound["value_serde"].is_string(),
                has_partitioner: bound["partitioner"].is_string(),
            })
        })
    }

    /// Returns an outcome for each record.
    pub fn write<'a>(&'a self, records: &'a [ProduceRecord]) -> Asking<'a, Vec<Outcome>> {
        Box::pin(async move {
            let mut outcomes = Vec::new();
            let mut items = Vec::new();
            let mut size_bytes = 0;

            for (index, record) in records.iter().enumerate() {
                let item = self.item(record)?;
                size_bytes += item.len();
                items.push(item);

                if size_bytes >= REQUEST_BYTES_MAX || items.len() == REQUEST_RECORDS_MAX || index + 1 == records.len() {
                    outcomes.extend(self.post(&items).await?);
                    items.clear();
                    size_bytes = 0;
                }
            }
            Ok(outcomes)
        })
    }

    /// Fails if a serde cannot be given this record.
    pub fn check(&self, record: &ProduceRecord) -> anyhow::Result<()> {
        self.item(record).map(drop)
    }

    /// Replaces keys and values by what the serdes make of them. With an error, `records` ends before the one that has caused it.
    pub fn decode<'a>(&'a self, partition: &'a TopicPartition, records: &'a mut Vec<Record>) -> Asking<'a, ()> {
        Box::pin(async move {
            let mut done = 0;
            while self.has_serde() && done < records.len() {
                if let Err(error) = self.decode_page(partition.partition, records, &mut done).await {
                    let offset = records[done].offset;
                    records.truncate(done);
                    return Err(error.context(format!("cannot decode offset {offset} of {partition}")));
                }
            }
            Ok(())
        })
    }

    /// Advances `done` by at least one record, or fails.
    async fn decode_page(
        &self,
        partition: PartitionIndex,
        records: &mut [Record],
        done: &mut usize,
    ) -> anyhow::Result<()> {
        let first = *done;
        // The command has chosen its records by its own isolation level, and this level includes them all.
        let path = format!(
            "{}&partition={partition}&from=offset:{}&limit={}&isolation_level=read_uncommitted",
            self.records_path(),
            records[first].offset,
            REQUEST_RECORDS_MAX.min(records.len() - first)
        );
        let (_, body) = self.api.send_unparsed(Method::GET, &path, Payload::Nothing).await?;
        let page: Fields<'_> = serde_json::from_slice(&body)?;
        let rows: Vec<Fields<'_>> = serde_json::from_str(field(&page, "records")?)?;

        for row in &rows {
            let Some(record) = records.get_mut(*done) else { break };
            if field(row, "offset")?.parse::<i64>()? != record.offset.get() {
                continue;
            }

            if self.has_key_serde && record.key.is_some() {
                record.key = Some(key_of_json(decoded(row, "key")?).into());
            }
            if self.has_value_serde && record.value.is_some() {
                record.value = Some(decoded(row, "value")?.into());
            }
            *done += 1;
        }
        ensure!(*done > first, "the record has been deleted meanwhile");
        Ok(())
    }

    async fn post(&self, items: &[String]) -> anyhow::Result<Vec<Outcome>> {
        let body = Payload::JsonText(format!("{{\"records\":[{}]}}", items.join(",")));
        let (status, answer) = self.api.post_for_any_status(&self.records_path(), body).await?;

        if let Some(entries) = answer["offsets"]
            .as_array()
            .filter(|entries| entries.len() == items.len())
        {
            let outcome = |entry: &Value| acknowledged(entry).ok_or_else(|| failure(&entry["error"], true));
            return Ok(entries.iter().map(outcome).collect());
        }

        let mut outcomes: Vec<Outcome> = vec![Err(failure(&answer, !status.is_client_error())); items.len()];
        for error in answer["errors"].as_array().into_iter().flatten() {
            let index = error["index"].as_u64().and_then(|index| usize::try_from(index).ok());
            if let Some(outcome) = index.and_then(|index| outcomes.get_mut(index)) {
                *outcome = Err(failure(error, !status.is_client_error()));
            }
        }
        Ok(outcomes)
    }

    /// A record in the body of a request.
    fn item(&self, record: &ProduceRecord) -> anyhow::Result<String> {
        let key = match &record.key {
            Some(key) if self.has_key_serde => json_of_key(key).context("the serde cannot take the key")?,
            other => in_base64(other.as_ref()).to_string(),
        };
        let value = match &record.value {
            Some(value) if self.has_value_serde => Datum::from_json(value)
                .and_then(Datum::into_json)
                .context("the serde cannot take the value")?,
            other => in_base64(other.as_ref()).to_string(),
        };

        let mut headers = Vec::new();
        for header in &record.headers {
            let name = in_base64(Some(&header.key));
            headers.push(json!({"name": "", "name_base64": name, "value_base64": in_base64(header.value.as_ref())}));
        }

        let mut fields = vec![format!(
            "\"key\":{key},\"value\":{value},\"headers\":{}",
            Value::Array(headers)
        )];
        fields.extend(record.partition.map(|index| format!("\"partition\":{index}")));
        fields.extend(record.timestamp.map(|time| format!("\"timestamp\":{}", time.millis())));
        Ok(format!("{{{}}}", fields.join(",")))
    }

    fn records_path(&self) -> String {
        let format_of = |has_serde: bool| if has_serde { "json" } else { "base64" };
        format!(
            "/api/v1/topics/{}/records?key_format={}&value_format={}",
            self.topic,
            format_of(self.has_key_serde),
            format_of(self.has_value_serde)
        )
    }

    fn has_serde(&self) -> bool {
        self.has_key_serde || self.has_value_serde
    }
}

/// Says nothing if it cannot find out, because the command also serves Kafka clusters and users without access to the HTTP API.
pub async fn warn_if_bypassed(
    args: &HttpArgs,
    cluster: &ClusterArgs,
    session: &Session,
    topics: &[TopicName],
    access: Access,
) {
    let warning = async {
        // A cluster without this topic has never had a plugin.
        let bindings = TopicName::new(DEPLOYMENTS_TOPIC).expect("internal topic names are valid");
        let described = session.client.describe_topic(&session.context, &bindings).await;
        if described.is_err_and(|error| error.code() == ErrorCode::UnknownTopicOrPartition) {
            return;
        }

        for topic in topics {
            let kind = match RemotePlugins::find(args, cluster, topic).await {
                Ok(found) if found.has_serde() => "serde",
                Ok(found) if found.has_partitioner && access == Access::Write => "partitioner",
                _ => continue,
            };
            tell(&format!(
                "warning: topic {topic} has a {kind}, which this command uses only with --plugins"
            ));
        }
    };
    let _ = tokio::time::timeout(WARNING_WAIT_MAX, warning).await;
}

fn in_base64(bytes: Option<&Bytes>) -> Value {
    bytes.map_or(Value::Null, |bytes| Value::String(STANDARD.encode(bytes)))
}

fn field<'a>(fields: &Fields<'a>, name: &str) -> anyhow::Result<&'a str> {
    let found = fields.get(name).copied().map(RawValue::get);
    found.with_context(|| format!("the response lacks `{name}`"))
}

fn decoded(row: &Fields<'_>, part: &str) -> anyhow::Result<String> {
    if let Some(error) = row.get(&format!("{part}_error")) {
        bail!("{part}: {}", serde_json::from_str::<String>(error.get())?);
    }
    Ok(field(row, part)?.to_owned())
}

fn acknowledged(entry: &Value) -> Option<Acknowledged> {
    Some(Acknowledged {
        partition: PartitionIndex::from_wire(i32::try_from(entry["partition"].as_i64()?).ok()?)?,
        offset: Offset::from_wire(entry["offset"].as_i64()?)?,
        timestamp: Timestamp::from_millis(entry["timestamp"].as_i64()?),
    })
}

/// `may_be_written` counts if the problem does not say.
fn failure(problem: &Value, may_be_written: bool) -> RecordError {
    let outcome_open = problem["outcome_open"].as_bool().unwrap_or(may_be_written);
    let otherwise = if outcome_open {
        ErrorCode::UnknownServerError
    } else {
        ErrorCode::InvalidRecord
    };
    let mut codes = (0..=ERROR_CODE_MAX).filter_map(ErrorCode::from_code);

    RecordError {
        code: codes
            .find(|code| problem["kafka_error"] == code.name())
            .unwrap_or(otherwise),
        message: problem["detail"].as_str().map(Into::into),
        partition: None,
        outcome_open,
    }
}
