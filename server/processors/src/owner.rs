//! The rights that a processor needs, and the caller on whose behalf it runs.

use client::{CallContext, Client};
use model::TopicName;
use plugin::deployment::Owner;
use plugin::{Deployment, ProcessorName};
use security::Operation::{Create, Read, Write};
use security::{Interface, Principal, Resource};

use crate::error::Error;

/// Makes `caller` the owner, if it has the rights that the tasks need and may create the topics that are missing.
pub(crate) async fn adopt(
    client: &Client,
    caller: &CallContext,
    name: &ProcessorName,
    deployment: &mut Deployment,
) -> Result<(), Error> {
    let CallContext { principal, address, .. } = caller;
    deployment.owner = (!principal.is_anonymous() || client.authorizer().has_policy()).then(|| Owner {
        kind: principal.kind.to_string(),
        name: principal.name.to_string(),
        address: address.ip(),
    });
    let (changelog, dead_letters) = (name.changelog_topic(), name.dead_letter_topic());
    for topic in deployment
        .inputs()
        .chain(deployment.lookup_topics())
        .chain([&changelog])
    {
        client.authorize(caller, Read, topic)?;
    }
    let written: Vec<&TopicName> = deployment.written_topics().map(|(_, topic)| topic).collect();
    for topic in written.into_iter().chain([&changelog, &dead_letters]) {
        client.authorize(caller, Write, topic)?;
        let may_create = client
            .authorizer()
            .grants(caller, Create, Resource::Topic(topic.as_str()));
        if !may_create && client.topic(&CallContext::node(), topic).await.is_err() {
            client.authorize(caller, Create, topic)?;
        }
    }
    Ok(())
}

pub(crate) fn of(deployment: &Deployment) -> CallContext {
    let owner = deployment.owner.as_ref().map_or_else(CallContext::anonymous, |it| {
        let (kind, name) = (it.kind.as_str().into(), it.name.as_str().into());
        CallContext::new(Principal { kind, name }, (it.address, 0).into())
    });
    owner.via(Interface::Processor)
}
