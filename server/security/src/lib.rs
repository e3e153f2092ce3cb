//! Who makes a request, and whether they may.
//!
//! The node that a caller has entered asks its [`Authorizer`], before it validates or looks up anything. `apis` has the rule of each
//! Kafka API, and the route tables have that of each HTTP route. The crate is deterministic: time and random bytes are arguments.
//!
//! A caller takes these steps:
//!
//! 1. The binary's `protection` builds a `network::Gate` for each listener, and reloads its stores through `tls`. Brokers and
//!    controllers try a dynamic change of them first (`network::security_configs`).
//! 2. The gate runs the TLS handshake and the SASL exchange, which name the caller. Until then, the `network::Lobby` bounds the
//!    connections. `gateway::authentication` names the caller of each HTTP request.
//! 3. `StandardPolicy` judges the caller. Users and ACLs are Kafka's metadata records, which every node follows. A node trusts
//!    them only while it has a `Lease`. The quorum renews it, or without a quorum `broker::acl_lease`.
//! 4. `Authorizer::check` also records its decision in a bounded `audit::Audit`, which the binary's `audit` writes to a topic.
//!    Lists use `Authorizer::allows`, which records nothing. `recent` remembers allowed accesses until the ACLs or the audit's
//!    period change.
//! 5. `quotas` finds a caller's quota and keeps its meter. Connections, HTTP routes and tasks share them through
//!    `network::quotas`.
//!
//! API tokens and sessions are hashes in a compacted topic, which `tokens` folds into a table. A token names the offset of its
//! record, so a node knows whether it must catch up. A token's rights travel with the caller as a `Limit`, which the authorizer
//! applies before the ACLs.
//!
//! A worker knows no credentials. It checks a password by logging in to Kafka with it, and `serve::mirrored_acls` copies Kafka's
//! ACLs for the same policy.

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
