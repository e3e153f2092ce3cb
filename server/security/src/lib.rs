//! Who makes a request, and whether they may.
//!
//! The node that a caller has entered asks its [`Authorizer`], before it validates or looks up anything. `apis` has the rule of each
//! Kafka API, and the gateway's route table that of each HTTP route. The crate is deterministic.

mod apis;
mod authorizer;
mod caller;

pub use apis::{TopicNames, has_rule};
pub use authorizer::{Authorizer, Denial, Operation, Policy, Resource};
pub use caller::{CallContext, Principal};
