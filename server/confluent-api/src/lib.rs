//! The HTTP APIs of Confluent's Schema Registry and REST Proxy, so that their clients work unchanged.
//!
//! They run on [`gateway`]'s server, and share its consumers and producers.

mod registry;
mod rest_proxy;
mod root;
mod routes;

pub use routes::{openapi, routes};
