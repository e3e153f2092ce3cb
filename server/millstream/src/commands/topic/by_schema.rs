//! Converts between JSON and the encodings of registered schemas, for `topic consume` and `topic produce`.

use anyhow::Context;
use clap::Args;
use cli::HttpArgs;
use cli::options::ClusterArgs;
use cli::schema::remote::Remote;
use client::ProduceRecord;
use model::TopicName;
use model::record_batch::Record;
use schemas::{Framed, Part, Schema, Style};

pub(super) struct Decoder {
    api: HttpArgs,
    cluster: ClusterArgs,
    /// Most topics need no registry, so it is looked for at the first record that names a schema.
    remote: Option<Remote>,
}

#[derive(Args, Debug)]
pub(super) struct EncodeArgs {
    /// Read each value as JSON, and encode it by the latest schema of the subject TOPIC-value.
    #[arg(long)]
    schema: bool,
    /// Likewise for keys, with the subject TOPIC-key.
    #[arg(long)]
    key_schema: bool,
    /// The Protobuf message of the values. Default: the schema's first.
    #[arg(long, value_name = "NAME", requires = "schema")]
    message: Option<String>,
    #[command(flatten)]
    pub(super) api: HttpArgs,
}

pub(super) struct Encoder(Vec<(Part, i32, Schema, Option<String>)>);

impl Decoder {
    pub(super) fn new(api: HttpArgs, cluster: &ClusterArgs) -> Self {
        Decoder {
            api,
            cluster: cluster.clone(),
            remote: None,
        }
    }

    /// Replaces the key and the value by their JSON, if they name a registered schema.
    pub(super) async fn decode(&mut self, topic: &TopicName, record: &mut Record) -> anyhow::Result<()> {
        for (part, stored) in [(Part::Key, &mut record.key), (Part::Value, &mut record.value)] {
            let header = record
                .headers
                .iter()
                .rfind(|it| it.key == part.header())
                .and_then(|it| it.value.as_deref());
            let Some(data) = stored.as_deref().and_then(|it| Framed::of(it, header)) else {
                continue;
            };
            let remote = match &mut self.remote {
                Some(remote) => remote,
                absent => absent.insert(Remote::connect(self.api.clone(), &self.cluster).await?),
            };
            let (schema, mut json) = (remote.find(data.key, &part.subject(topic.as_str())).await?, Vec::new());
            let decoded = match schema {
                Some(schema) => schema
                    .decode(&data, Style::Plain, None, &mut json)
                    .map_err(|error| format!("does not fit {}: {error}", data.key)),
                None => Err(format!("names {}, which is not registered", data.key)),
            };
            match decoded {
                Ok(()) => *stored = Some(json.into()),
                // A binary number also begins with zeros.
                Err(_) if part == Part::Key && header.is_none() => {}
                Err(reason) => anyhow::bail!("the {} {reason}", part.name()),
            }
        }
        Ok(())
    }
}

impl EncodeArgs {
    pub(super) async fn encoder(&self, cluster: &ClusterArgs, topic: &TopicName) -> anyhow::Result<Encoder> {
        let mut parts = Vec::new();
        for (part, is_wanted, message) in [
            (Part::Key, self.key_schema, None),
            (Part::Value, self.schema, self.message.clone()),
        ] {
            if is_wanted {
                let remote = Remote::connect(self.api.clone(), cluster).await?;
                let (id, schema) = remote.latest(&part.subject(topic.as_str())).await?;
                parts.push((part, id, schema, message));
            }
        }
        Ok(Encoder(parts))
    }
}

impl Encoder {
    /// Returns `None` for a blank line, which is no JSON.
    pub(super) fn encode(&self, mut record: ProduceRecord) -> anyhow::Result<Option<ProduceRecord>> {
        for (part, id, schema, message) in &self.0 {
            if record.key.is_none() && record.value.as_ref().is_some_and(|it| it.trim_ascii().is_empty()) {
                return Ok(None);
            }
            let (name, Some(json)) = (
                part.name(),
                if *part == Part::Key {
                    &mut record.key
                } else {
                    &mut record.value
                },
            ) else {
                continue;
            };
            let text = std::str::from_utf8(json).with_context(|| format!("the {name} is not UTF-8"))?;
            let encoded = schema.encode(*id, text, message.as_deref(), Style::Plain);
            *json = encoded
                .with_context(|| format!("the {name} does not fit schema {id}"))?
                .into();
            record.headers.retain(|it| it.key != part.header());
        }
        Ok(Some(record))
    }
}
