//! `wasm bind` and `wasm unbind`: the validator, serdes and partitioner of a topic.

use clap::{ArgGroup, Args};
use hyper::Method;
use model::TopicName;
use serde_json::{Value, json};

use super::deploy::find_or_upload;
use crate::config::{key_value, topic_name};
use crate::http::{HttpClient, Payload};
use crate::options::OutputArgs;
use crate::output::{print_json, tell};

const BIND_EXAMPLES: &str = "\
Examples:
  millstream wasm bind orders --validator required-fields --config fields=id,amount
  millstream wasm bind events --value-serde json-binary-serde --partitioner dedicated-keys --config keys=acme";

/// Bind plugins to a topic, replacing all that it has.
///
/// Each module is a file to upload, the digest of an uploaded module (a unique prefix is enough), or a built-in example: the
/// validator required-fields, the MessagePack serde json-binary-serde, or the partitioner dedicated-keys.
#[derive(Args, Debug)]
#[command(after_help = BIND_EXAMPLES, group(ArgGroup::new("plugins").required(true).multiple(true)))]
pub(crate) struct BindArgs {
    /// Topic name.
    #[arg(value_parser = topic_name)]
    topic: TopicName,
    /// Validator for the records of all producers.
    #[arg(long, value_name = "FILE|SHA256", group = "plugins")]
    validator: Option<String>,
    /// Serde for keys that are written or read over HTTP or by pipelines.
    #[arg(long, value_name = "FILE|SHA256", group = "plugins")]
    key_serde: Option<String>,
    /// Serde for values that are written or read over HTTP or by pipelines.
    #[arg(long, value_name = "FILE|SHA256", group = "plugins")]
    value_serde: Option<String>,
    /// Partitioner for records that are written over HTTP or by pipelines.
    #[arg(long, value_name = "FILE|SHA256", group = "plugins")]
    partitioner: Option<String>,
    /// Setting for all of these modules (repeatable).
    #[arg(short, long = "config", value_name = "KEY=VALUE", value_parser = key_value)]
    configs: Vec<(String, String)>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Remove all plugins from a topic.
#[derive(Args, Debug)]
pub(crate) struct UnbindArgs {
    /// Topic name.
    #[arg(value_parser = topic_name)]
    topic: TopicName,
}

pub(super) async fn bind(api: &HttpClient, args: BindArgs) -> anyhow::Result<()> {
    let mut body = json!({"config": args.configs.into_iter().collect::<Value>()});
    let roles = [
        ("validator", args.validator),
        ("key_serde", args.key_serde),
        ("value_serde", args.value_serde),
        ("partitioner", args.partitioner),
    ];
    for (role, module) in roles {
        if let Some(module) = module {
            body[role] = find_or_upload(api, &module).await?.into();
        }
    }
    let (_, bound) = api.send(Method::PUT, &path(&args.topic), Payload::Json(body)).await?;
    tell(&format!("plugins bound to {}", args.topic));
    if args.output.is_json() {
        print_json(&bound)?;
    }
    Ok(())
}

pub(super) async fn unbind(api: &HttpClient, args: UnbindArgs) -> anyhow::Result<()> {
    api.send(Method::DELETE, &path(&args.topic), Payload::Nothing).await?;
    tell(&format!("plugins removed from {}", args.topic));
    Ok(())
}

/// Topic names need no URL escaping.
fn path(topic: &TopicName) -> String {
    format!("/api/v1/topics/{topic}/plugins")
}
