//! Requests, responses and the data that Kafka clients exchange. Each message has a module with its name in snake case,
//! which holds its struct and nested structs.
#![allow(clippy::all, unused_imports, unused_variables, unreachable_pub, reason = "generated")]

include!(concat!(env!("OUT_DIR"), "/messages.rs"));
