//! The rights that a processor, a sink or a source needs, and the caller on whose behalf it runs.

use client::{CallContext, Client};
use deployment::records::Owner;
use deployment::sink::stand_in_topic;
use deployment::source::Source;
use deployment::{Deployment, ProcessorName};
use model::TopicName;
use security::Operation::{self, Alter, Create, Describe, Read, Write};
use security::{Denial, Interface, Principal, Resource};

use crate::error::Error;

/// Makes `caller` the owner, if it has the rights that the tasks need and may create the topics that are missing.
pub(crate) async fn adopt(
    client: &Client,
    caller: &CallContext,
    name: &ProcessorName,
    deployment: &mut Deployment,
) -> Result<(), Error> {
    let mut adoption = Adoption::new(client, caller);
    adoption.add(name, deployment).await;
    adoption.finish()
}

/// Like [`adopt`] for several processors. It names all missing rights together.
pub(crate) struct Adoption<'a> {
    client: &'a Client,
    caller: &'a CallContext,
    /// By resource, as a message names it.
    missing: Vec<(String, Vec<Operation>)>,
    first_denial: Option<Denial>,
}

impl<'a> Adoption<'a> {
    pub(crate) fn new(client: &'a Client, caller: &'a CallContext) -> Self {
        let (missing, first_denial) = (Vec::new(), None);
        Adoption {
            client,
            caller,
            missing,
            first_denial,
        }
    }

    pub(crate) async fn add(&mut self, name: &ProcessorName, deployment: &mut Deployment) {
        deployment.owner = self.owner();
        let prefix = deployment.pipeline().map(|it| format!("{it}."));
        for topic in read_topics(name, deployment) {
            self.need(Read, topic.as_str(), prefix.as_deref());
        }
        for topic in written_topics(name, deployment) {
            self.need_to_write(&topic, prefix.as_deref()).await;
        }
        if let Some(topic) = topic_of_subject(deployment) {
            self.need(Describe, topic, None);
        }
        if let Some(topic) = topic_of_connection(deployment) {
            self.need(Alter, &topic, None);
        }
    }

    pub(crate) async fn add_source(&mut self, name: &ProcessorName, source: &mut Source) {
        source.owner = self.owner();
        self.need(Alter, name.changelog_topic().as_str(), None);
        self.need(Alter, &stand_in_topic(&source.connection), None);
        for topic in [&source.to, &name.dead_letter_topic()] {
            self.need_to_write(topic, None).await;
        }
    }

    fn owner(&self) -> Option<Owner> {
        let CallContext { principal, address, .. } = self.caller;
        (!principal.is_anonymous() || self.client.authorizer().has_policy()).then(|| Owner {
            kind: principal.kind.to_string(),
            name: principal.name.to_string(),
            address: address.ip(),
        })
    }

    async fn need_to_write(&mut self, topic: &TopicName, prefix: Option<&str>) {
        let client = self.client;
        let may_write = self.need(Write, topic.as_str(), prefix);
        let may_create = client
            .authorizer()
            .grants(self.caller, Create, Resource::Topic(topic.as_str()));
        // A caller without Write does not learn whether the topic exists.
        if !may_create && (!may_write || client.topic(&CallContext::node(), topic).await.is_err()) {
            self.need(Create, topic.as_str(), prefix);
        }
    }

    /// Returns whether the caller has the right. A pipeline's internal topics are named by their `prefix`.
    fn need(&mut self, operation: Operation, topic: &str, prefix: Option<&str>) -> bool {
        let authorizer = self.client.authorizer();
        let Err(denial) = authorizer.check(self.caller, operation, Resource::Topic(topic)) else {
            return true;
        };
        let name = prefix.filter(|it| topic.starts_with(it)).unwrap_or(topic);
        let resource = Resource::Topic(name).to_string();
        match self.missing.iter_mut().find(|(known, _)| *known == resource) {
            Some((_, operations)) if operations.contains(&operation) => {}
            Some((_, operations)) => operations.push(operation),
            None => self.missing.push((resource, vec![operation])),
        }
        self.first_denial.get_or_insert(denial);
        false
    }

    pub(crate) fn finish(self) -> Result<(), Error> {
        let Some(Denial { code, reason }) = self.first_denial else {
            return Ok(());
        };
        let rights = self.missing.iter().map(|(resource, operations)| {
            let operations = Vec::from_iter(operations.iter().map(|it| format!("{it:?}")));
            format!("{} on {resource}", operations.join(", "))
        });
        let reason = match &self.missing[..] {
            [(resource, operations)] if operations.len() == 1 && reason.contains(resource) => reason,
            _ => format!("{reason}; in all, it lacks {}", Vec::from_iter(rights).join("; ")),
        };
        Err(client::Error::from(Denial { code, reason }).into())
    }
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
    let read = read_topics(name, deployment);
    read.iter().try_for_each(|topic| client.authorize(owner, Read, topic))?;
    if let Some(topic) = topic_of_subject(deployment) {
        client.authorizer().check(owner, Describe, Resource::Topic(topic))?;
    }
    if let Some(topic) = topic_of_connection(deployment) {
        client.authorizer().check(owner, Alter, Resource::Topic(&topic))?;
    }
    let written = written_topics(name, deployment);
    written
        .iter()
        .try_for_each(|topic| client.authorize(owner, Write, topic))
}

/// Fails with the first right that the owner of a source lacks.
pub(crate) fn check_source_rights(client: &Client, name: &ProcessorName, source: &Source) -> Result<(), client::Error> {
    let owner = context_of(source.owner.as_ref());
    let connection = stand_in_topic(&source.connection);
    client.authorizer().check(&owner, Alter, Resource::Topic(&connection))?;
    client.authorize(&owner, Write, &source.to)?;
    client.authorize(&owner, Write, &name.dead_letter_topic())
}

/// The topic that stands for the subject of the results, unless Write on the output covers it.
fn topic_of_subject(deployment: &Deployment) -> Option<&str> {
    let topic = schemas::store::topic_of(&deployment.output_schema.as_ref()?.subject);
    (topic != deployment.output.as_str()).then_some(topic)
}

fn topic_of_connection(deployment: &Deployment) -> Option<String> {
    Some(stand_in_topic(deployment.sink.as_ref()?.target.connection()))
}

fn read_topics(name: &ProcessorName, deployment: &Deployment) -> Vec<TopicName> {
    let inputs = deployment.inputs().chain(deployment.lookup_topics());
    inputs.cloned().chain([name.changelog_topic()]).collect()
}

fn written_topics(name: &ProcessorName, deployment: &Deployment) -> Vec<TopicName> {
    let outputs = deployment.written_topics().map(|(_, topic)| topic.clone());
    outputs
        .chain([name.changelog_topic(), name.dead_letter_topic()])
        .collect()
}

pub(crate) fn of(deployment: &Deployment) -> CallContext {
    context_of(deployment.owner.as_ref())
}

pub(crate) fn context_of(owner: Option<&Owner>) -> CallContext {
    let owner = owner.map_or_else(CallContext::anonymous, |owner| {
        let principal = Principal {
            kind: owner.kind.as_str().into(),
            name: owner.name.as_str().into(),
        };
        CallContext::new(principal, (owner.address, 0).into())
    });
    owner.via(Interface::Processor)
}
