//! The HTTP server, its logins, and the routes that write and read records. `management-api` and `confluent-api` add their routes to it.
//!
//! All cluster access goes through [`client::Client`], so the gateway works with an in-process node or any Kafka
//! cluster and depends on neither the broker nor the log. Modules and deployments belong to [`processors`].
//! [`Limits`] and named constants bound the cost of a request.

mod accepted;
pub mod authentication;
pub mod base_url;
pub mod bodies;
pub mod compaction;
mod compression;
mod connection;
pub mod consumers;
mod cors;
mod csv;
mod cursor;
pub mod decoded;
mod dry_run;
pub mod fields;
pub mod format;
mod gateway;
pub mod guard;
mod hosts;
pub mod idempotency;
pub mod isolation;
mod latest;
pub mod matching;
pub mod merged_logs;
pub mod metrics;
pub mod openapi;
mod parked;
pub mod problem;
mod producer_pool;
pub mod read;
mod receipt;
pub mod response_memory;
pub mod rest_proxy_errors;
pub mod routes;
pub mod schema_access;
pub mod schema_reading;
pub mod schema_writing;
mod search;
mod server;
pub mod shutdown;
pub mod stream_permit;
pub mod streaming_produce;
mod topic_rules;
mod web_ui;

#[cfg(any(test, feature = "testing"))]
pub mod fake_node;

pub use authentication::Logins;
pub use authentication::provider_documents::fetch_provider_document;
pub use authentication::sign_on::SignOn;
pub use compaction::Compaction;
pub use gateway::{Build, Figures, Gateway, GatewayParts, Limits, Readiness, Shared};
pub use hosts::AllowedHosts;
pub use metrics::{Figure, OTHER};
pub use server::{Listener, ProbeParts, Server, serve};
