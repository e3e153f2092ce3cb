//! Who makes a request, and whether they may.
//!
//! The node that a caller has entered asks its [`Authorizer`], before it validates or looks up anything. `apis` has the rule of each
//! Kafka API, and the gateway's route table that of each HTTP route. The crate is deterministic: time and random bytes are arguments.

mod accounts;
pub mod acl;
mod apis;
pub mod audit;
mod authorizer;
mod caller;
mod forwarding_keys;
pub mod jwt;
mod lease;
mod limit;
mod partial;
mod principal_rules;
pub mod quotas;
mod recent;
pub mod sasl;
pub mod scram;
mod standard_policy;
pub mod tokens;
mod users;

pub use accounts::Accounts;
pub use apis::{TopicNames, has_rule};
pub use authorizer::{Authorizer, Denial, Operation, Policy, Resource};
pub use caller::{CallContext, Interface, Principal};
pub use forwarding_keys::ForwardingKeys;
pub use lease::{Lease, Outdated};
pub use limit::{Limit, Right};
pub use partial::{Verdict, merge};
pub use principal_rules::PrincipalRules;
pub use standard_policy::StandardPolicy;
pub use users::Users;
