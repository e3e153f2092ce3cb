//! The commands, and the argument parsers and clients that they share.

pub(crate) mod cluster;
pub(crate) mod completions;
pub(crate) mod config;
pub(crate) mod demo;
pub(crate) mod digest;
pub(crate) mod duration;
pub(crate) mod group;
pub(crate) mod health;
pub(crate) mod http;
pub(crate) mod log;
pub(crate) mod man;
pub(crate) mod offset_argument;
pub(crate) mod size;
pub(crate) mod stop;
pub(crate) mod time;
pub(crate) mod topic;
pub(crate) mod wasm;
