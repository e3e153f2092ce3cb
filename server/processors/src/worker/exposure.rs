//! Finds the Kafka users who could get around a worker's checks.
//!
//! Kafka does not reserve the workers' topics and group. A user who writes to them can forge the owner of a processor. One who reads
//! them sees secrets, or can join the workers.

use client::{CallContext, Client};
use model::{Fault, FaultCode};
use security::Operation::{Read, Write};
use security::{Accounts, Principal, Resource};

use super::cluster::INTERNAL_TOPICS;
use super::group::GROUP;

const NAMES_SHOWN_MAX: usize = 5;

pub(super) fn fault(client: &Client, accounts: &Accounts) -> Option<Fault> {
    let own = Principal::user(&client.connector().login()?.user);
    let on_topics = INTERNAL_TOPICS
        .iter()
        .flat_map(|(name, _)| [Read, Write].map(|it| (it, Resource::Topic(name))));
    let rights = Vec::from_iter(on_topics.chain([(Read, Resource::Group(GROUP))]));
    let is_other = |caller: &CallContext| caller.principal != own && !client.authorizer().is_super_user(caller);
    let mut users = Vec::from_iter(
        accounts
            .holders(&rights)
            .into_iter()
            .filter(is_other)
            .map(|it| it.principal.to_string()),
    );
    users.dedup();
    let (first, more) = (users.first()?.clone(), users.len().saturating_sub(NAMES_SHOWN_MAX));
    users.truncate(NAMES_SHOWN_MAX);
    users.extend((more > 0).then(|| format!("{more} more")));
    let detail = format!(
        "Kafka lets {} use the workers' own topics or group, and so act with the rights of any user.",
        users.join(", ")
    );
    let remedy = format!(
        "Narrow their ACLs, or deny {first} and each of the others all operations on the topics __millstream_* and the group {GROUP}."
    );

    Some(Fault::of_cluster(FaultCode::UnenforcedAcls, detail, remedy))
}
