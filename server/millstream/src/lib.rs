//! The `millstream` program: its entry point, the commands that handle records, and the wiring of a node's roles.
//!
//! It is a library because cargo starts a binary only when all other crates are compiled, and a library beside them.

mod arguments;
mod audit;
mod commands;
mod config;
mod connection_quotas;
mod controller_channel;
mod directories;
mod dynamic_configs;
mod entry;
mod figures;
mod listeners;
mod membership;
mod node;
mod plugin_host;
mod protection;
mod serve;
mod service_manager;
mod telemetry;

pub use entry::main;
