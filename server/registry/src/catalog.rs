//! Answers the modules that use the WIT interface `schemas`.

use std::fmt;
use std::sync::{Arc, Mutex, PoisonError, mpsc};

use client::CallContext;
use model::TopicName;
use plugin::schemas::{Catalog, Inquiry, Registered, Reply};
use schemas::store::{Candidate, Code, Deleted, Error, Store, Version, Which, topic_of};
use schemas::{Part, SchemaKey};
use security::{Operation, Resource};

use crate::registry::{Registry, Wanted};

/// The registry of a node, as one module may use it.
#[derive(Clone)]
pub struct NodeCatalog {
    registry: Arc<Registry>,
    /// Its subject decides in which context an id is looked up.
    topic: TopicName,
    user: Inquirer,
    outage: Arc<Mutex<Option<String>>>,
}

#[derive(Clone, Debug)]
pub enum Inquirer {
    /// A task, which has the rights of its owner.
    Owner(CallContext),
    /// A trial or a check. A registration is decided, but not stored.
    Trying(CallContext),
    /// A plugin of the topic. It has no owner, so it can use only the subjects of that topic.
    Topic,
    /// A trial of such a plugin. A registration is decided, but not stored.
    TryingOnTopic,
}

/// Schemas for a test without a node.
#[derive(Default)]
pub struct MemoryCatalog(Mutex<Store>);

impl NodeCatalog {
    #[must_use]
    pub fn new(registry: &Arc<Registry>, topic: &TopicName, user: Inquirer) -> Arc<Self> {
        let (registry, topic, outage) = (registry.clone(), topic.clone(), Arc::default());
        Arc::new(NodeCatalog {
            registry,
            topic,
            user,
            outage,
        })
    }

    /// Why an inquiry of a task has failed since the last call. The task must then discard its work, because the module's trap would
    /// otherwise make a dead letter of a good record.
    #[must_use]
    pub fn take_outage(&self) -> Option<String> {
        self.outage.lock().unwrap_or_else(PoisonError::into_inner).take()
    }

    fn allows(&self, operation: Operation, subject: &str) -> bool {
        match &self.user {
            Inquirer::Owner(user) | Inquirer::Trying(user) => {
                self.registry
                    .authorizer()
                    .allows(user, operation, Resource::Topic(topic_of(subject)))
            }
            Inquirer::Topic | Inquirer::TryingOnTopic => topic_of(subject) == self.topic.as_str(),
        }
    }

    fn find(&self, store: &Store, id: u32) -> Option<Registered> {
        let subject = Part::Value.subject(self.topic.as_str());
        let may_see = |version: &&Version| store.is_needed_by(version, |it| self.allows(Operation::Describe, it));
        let holders = store.holders(SchemaKey::Id(id.cast_signed()), &subject).filter(may_see);
        holders
            .min_by_key(|it| (*it.subject != subject, it.is_deleted))
            .map(shown)
    }

    async fn answer(&self, inquiry: Inquiry) -> Result<Registered, Error> {
        let check = |operation: Operation, subject: &str| {
            let denied = || Code::NotPermitted.because(format!("the module has no right to subject {subject}"));
            self.allows(operation, subject).then_some(()).ok_or_else(denied)
        };
        match inquiry {
            Inquiry::Id(id) => {
                let wanted = [Wanted::Schema(
                    SchemaKey::Id(id.cast_signed()),
                    Part::Value.subject(self.topic.as_str()),
                )];
                self.find(&*self.registry.load(&wanted).await?, id)
                    .ok_or_else(|| unknown(id))
            }
            Inquiry::Latest(subject) => {
                check(Operation::Describe, &subject)?;
                let store = self
                    .registry
                    .load(&[Wanted::Version(subject.clone(), Which::Latest)])
                    .await?;
                store.version(&subject, Which::Latest, Deleted::Hidden).map(shown)
            }
            Inquiry::Register { subject, format, text } => {
                check(Operation::Write, &subject)?;
                let candidate = candidate(&format, text)?;
                if !matches!(self.user, Inquirer::Trying(_) | Inquirer::TryingOnTopic) {
                    return self.registry.register(subject, candidate).await.map(|it| shown(&it));
                }
                let decide =
                    move |store: &Store, subject: &str| Ok(shown(&store.register(subject, &candidate)?.answer));
                self.registry.examine_subject(subject, decide).await
            }
        }
    }
}

impl Catalog for NodeCatalog {
    fn ask(&self, inquiry: &Inquiry) -> Result<Reply, String> {
        if let Inquiry::Id(id) = inquiry
            && let Some(known) = self
                .registry
                .knowing(
                    SchemaKey::Id(id.cast_signed()),
                    &Part::Value.subject(self.topic.as_str()),
                )
                .and_then(|it| self.find(&it, *id))
        {
            return Ok(Ok(known));
        }
        // A task tries smaller batches after a trap, and each would wait again.
        if let Some(reason) = &*self.outage.lock().unwrap_or_else(PoisonError::into_inner) {
            return Err(reason.clone());
        }
        let (catalog, inquiry, (sender, receiver)) = (self.clone(), inquiry.clone(), mpsc::sync_channel(1));
        // Each request to the registry has a time limit.
        self.registry
            .runtime
            .spawn(async move { sender.send(catalog.answer(inquiry).await).is_ok() });
        let reason = match receiver.recv() {
            Ok(Err(error)) if matches!(error.code, Code::Timeout | Code::Storage) => error.message,
            Ok(reply) => return Ok(reply.map_err(|error| error.message)),
            Err(_) => "the node is stopping".to_owned(),
        };
        if let Inquirer::Owner(_) = self.user {
            *self.outage.lock().unwrap_or_else(PoisonError::into_inner) = Some(reason.clone());
        }
        Err(reason)
    }
}

impl Catalog for MemoryCatalog {
    fn ask(&self, inquiry: &Inquiry) -> Result<Reply, String> {
        let mut store = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let found = match inquiry {
            Inquiry::Id(id) => store
                .holders(SchemaKey::Id(id.cast_signed()), "")
                .next()
                .map(shown)
                .ok_or_else(|| unknown(*id)),
            Inquiry::Latest(subject) => store.version(subject, Which::Latest, Deleted::Hidden).map(shown),
            Inquiry::Register { subject, format, text } => {
                let change = candidate(format, text.clone()).and_then(|it| store.register(subject, &it));
                change.map(|change| {
                    change
                        .records
                        .iter()
                        .for_each(|it| store.apply(Some(&it.key), it.value.as_deref(), 0));
                    shown(&change.answer)
                })
            }
        };
        Ok(found.map_err(|error| error.message))
    }
}

impl fmt::Debug for NodeCatalog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeCatalog")
            .field("user", &self.user)
            .finish_non_exhaustive()
    }
}

impl fmt::Debug for MemoryCatalog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("MemoryCatalog").finish_non_exhaustive()
    }
}

fn candidate(format: &str, text: String) -> Result<Candidate, Error> {
    let schema_type = serde_json::from_value(format.to_uppercase().into());
    Ok(Candidate {
        schema_type: schema_type
            .map_err(|_| Code::InvalidSchema.because("the format must be AVRO, PROTOBUF or JSON"))?,
        schema: Some(text),
        ..Candidate::default()
    })
}

fn shown(version: &Version) -> Registered {
    Registered {
        id: version.id.cast_unsigned(),
        subject: version.subject.to_string(),
        version: version.number.cast_unsigned(),
        format: serde_json::json!(version.content.format)
            .as_str()
            .unwrap_or_default()
            .to_owned(),
        text: version.content.text.clone(),
    }
}

fn unknown(id: u32) -> Error {
    Code::UnknownSchema.because(format!("schema {id} is not registered"))
}
