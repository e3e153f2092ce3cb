//! Runs the commands that manage a cluster.

use std::pin::Pin;

use crate::options::ClusterArgs;
use crate::{
    acl, backup, cluster, config, connection, group, health, pipeline, quota, schema, sink, source, token, topic,
    transaction, user, wasm,
};

/// A parsed command.
#[derive(Debug)]
pub enum Command {
    Acl(acl::Verb),
    Apply(pipeline::ApplyArgs),
    Backup(backup::Verb, backup::OpenArchive),
    Cluster(cluster::Verb),
    Config(config::Verb),
    Connection(connection::ConnectionArgs),
    Group(group::Verb),
    Health(health::HealthArgs),
    Pipeline(pipeline::PipelineArgs),
    Plan(pipeline::PlanArgs),
    Quota(quota::Verb),
    Schema(schema::SchemaArgs),
    Sink(sink::SinkArgs),
    Source(source::SourceArgs),
    Token(token::TokenArgs),
    Topic(topic::Verb),
    Transaction(transaction::Verb),
    User(user::Verb),
    Wasm(wasm::WasmArgs),
}

impl Command {
    /// The future is boxed so that this crate compiles it. The caller would compile the body of an `async fn`.
    pub fn run(self, options: &ClusterArgs) -> Pin<Box<dyn Future<Output = anyhow::Result<()>> + '_>> {
        match self {
            Command::Acl(verb) => Box::pin(acl::run(options, verb)),
            Command::Apply(args) => Box::pin(pipeline::apply(options, args)),
            Command::Backup(verb, open) => Box::pin(backup::run(options, verb, open)),
            Command::Cluster(verb) => Box::pin(cluster::run(options, verb)),
            Command::Config(verb) => Box::pin(config::run(options, verb)),
            Command::Connection(args) => Box::pin(connection::run(options, args)),
            Command::Group(verb) => Box::pin(group::run(options, verb)),
            Command::Health(args) => Box::pin(health::run(options, args)),
            Command::Pipeline(args) => Box::pin(pipeline::run(options, args)),
            Command::Plan(args) => Box::pin(pipeline::plan(options, args)),
            Command::Quota(verb) => Box::pin(quota::run(options, verb)),
            Command::Schema(args) => Box::pin(schema::run(options, args)),
            Command::Sink(args) => Box::pin(sink::run(options, args)),
            Command::Source(args) => Box::pin(source::run(options, args)),
            Command::Token(args) => Box::pin(token::run(options, args)),
            Command::Topic(verb) => Box::pin(topic::run(options, verb)),
            Command::Transaction(verb) => Box::pin(transaction::run(options, verb)),
            Command::User(verb) => Box::pin(user::run(options, verb)),
            Command::Wasm(args) => Box::pin(wasm::run(options, args)),
        }
    }
}
