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
    check_rights(client, caller, name, deployment)?;
    for topic in written_topics(name, deployment) {
        let may_create = client
            .authorizer()
            .grants(caller, Create, Resource::Topic(topic.as_str()));
        if !may_create && client.topic(&CallContext::node(), &topic).await.is_err() {
            client.authorize(caller, Create, &topic)?;
        }
    }
    Ok(())
}

/// Fails with the first right that `owner` lacks to run the processor.
pub(crate) fn check_rights(
    client: &Client,
    owner: &CallContext,
    name: &ProcessorName,
    deployment: &Deployment,
) -> Result<(), client::Error> {
    if client.authorizer().allows_all(owner) {
        return Ok(());
    }
    let changelog = name.changelog_topic();
    let mut read = deployment
        .inputs()
        .chain(deployment.lookup_topics())
        .chain([&changelog]);
    read.try_for_each(|topic| client.authorize(owner, Read, topic))?;
    let written = written_topics(name, deployment);
    written
        .iter()
        .try_for_each(|topic| client.authorize(owner, Write, topic))
}

fn written_topics(name: &ProcessorName, deployment: &Deployment) -> Vec<TopicName> {
    let outputs = deployment.written_topics().map(|(_, topic)| topic.clone());
    outputs
        .chain([name.changelog_topic(), name.dead_letter_topic()])
        .collect()
}

pub(crate) fn of(deployment: &Deployment) -> CallContext {
    let owner = deployment.owner.as_ref().map_or_else(CallContext::anonymous, |it| {
        let (kind, name) = (it.kind.as_str().into(), it.name.as_str().into());
        CallContext::new(Principal { kind, name }, (it.address, 0).into())
    });
    owner.via(Interface::Processor)
}
