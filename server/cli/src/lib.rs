//! The commands that manage a cluster or a plugin project, and the options and output that all commands share.
//!
//! A release build does not optimise this crate. Code that runs for every record belongs in `millstream::commands`.

pub mod acl;
pub mod backup;
pub mod cluster;
mod command;
pub mod completions;
pub mod config;
pub mod connection;
mod credentials;
pub mod demo;
mod digest;
mod duration;
mod examples;
pub mod group;
pub mod health;
mod http;
pub mod man;
mod oauth;
pub mod offset_argument;
pub mod options;
pub mod output;
pub mod pipeline;
pub mod quota;
mod redrive;
mod resume;
pub mod schema;
pub mod security;
pub mod sink;
pub mod source;
pub mod stop;
pub mod time;
pub mod token;
pub mod topic;
pub mod transaction;
pub mod user;
pub mod wasm;

pub use command::Command;
pub use http::{HttpArgs, HttpError};
