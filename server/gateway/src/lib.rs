//! The HTTP API for topics, records, groups and plugins. Its OpenAPI document is generated from the routes.
//!
//! All cluster access goes through [`client::Client`], so the gateway works with an in-process node or any Kafka
//! cluster and depends on neither the broker nor the log. Modules and deployments belong to [`processors`].
//! [`Limits`] and named constants bound the cost of a request.

#![cfg_attr(
    not(test),
    allow(
        dead_code,
        unused_imports,
        reason = "some types only describe the API; the test build uses them and checks these lints"
    )
)]

#[cfg(not(test))]
extern crate schema_attributes as utoipa;

mod accepted;
mod authentication;
mod base_url;
mod bodies;
mod compaction;
mod compression;
mod consumers;
mod cors;
mod csv;
mod cursor;
mod decoded;
mod dry_run;
mod fields;
mod format;
mod gateway;
mod guard;
mod hosts;
mod idempotency;
mod isolation;
mod latest;
mod matching;
mod merged_logs;
mod metrics;
mod openapi;
mod parked;
mod problem;
mod producer_pool;
mod read;
mod receipt;
mod response_memory;
mod rest_proxy_errors;
mod routes;
mod schema_access;
mod schema_reading;
mod schema_writing;
mod search;
mod server;
mod shutdown;
mod stream_permit;
mod streaming_produce;
mod task_state;
mod topic_rules;
mod web_ui;

#[cfg(test)]
mod fake_node;
#[cfg(test)]
mod native_host;

pub use authentication::Logins;
pub use authentication::provider_documents::fetch_provider_document;
pub use authentication::sign_on::SignOn;
pub use compaction::{Compaction, CompactionBacklog, CompactionRound, CompactionState, PartitionCompaction};
pub use gateway::{Build, Figures, GatewayParts, Limits, Readiness};
pub use hosts::AllowedHosts;
pub use metrics::{Figure, OTHER};
pub use routes::{ManagementRoutes, Route, Rule};
pub use server::{Listener, ProbeParts, Server, serve};
