//! Tests all messages against Kafka's encoding, their schemas and malformed input.

mod corpus;
mod golden;
mod hostile;
mod registry;
mod round_trip;
mod sampler;
