//! The HTTP routes that manage and monitor the cluster, its topics, groups, accounts, processors, pipelines, sources and sinks.
//!
//! They run on [`gateway`]'s server. They mostly wait for other nodes, so a release build optimises them for size.

mod accounts;
mod backups;
mod cluster;
mod configs;
mod connections;
mod group_reset;
mod groups;
mod memory_use;
mod modules;
mod pipelines;
mod processor_logs;
mod processor_operation;
mod processor_spec;
mod processor_state;
mod processor_status;
mod processor_trial;
mod processors;
mod queues;
mod rejections;
mod replicas;
mod reprocessing;
mod routes;
mod sinks;
mod sources;
mod stats;
mod topic_plugin_trial;
mod topic_plugins;
mod topic_usage;
mod topics;
mod transactions;

pub use routes::{openapi, routes};
