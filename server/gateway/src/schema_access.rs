//! Who may use a subject or a schema. ACLs have no resource type for them, so the subject's topic stands for it.

use client::CallContext;
use schemas::SchemaKey;
use schemas::store::{Candidate, Code, Store, Version, is_context, topic_of};
use security::{Authorizer, Operation, Resource};

use crate::problem::Problem;

/// A caller of the registry.
#[derive(Clone)]
pub struct SchemaUser {
    authorizer: Authorizer,
    caller: CallContext,
}

/// `None` if everybody may.
pub(crate) fn subject_right(operation: Operation, subject: &str) -> Option<(Operation, Resource<'_>)> {
    match is_context(subject) {
        true => (operation != Operation::Describe).then_some((Operation::AlterConfigs, Resource::Cluster)),
        false => Some((operation, Resource::Topic(topic_of(subject)))),
    }
}

impl SchemaUser {
    pub fn new(client: &client::Client, caller: &CallContext) -> Self {
        SchemaUser {
            authorizer: client.authorizer().clone(),
            caller: caller.clone(),
        }
    }

    pub fn check(&self, operation: Operation, subject: &str) -> Result<(), Problem> {
        let right = subject_right(operation, subject).filter(|_| !self.authorizer.allows_all(&self.caller));
        let checked = right.map_or(Ok(()), |(operation, resource)| {
            self.authorizer.check(&self.caller, operation, resource)
        });
        Ok(checked.map_err(client::Error::from)?)
    }

    /// Whether a list shows the subject.
    pub fn sees(&self, subject: &str) -> bool {
        self.authorizer
            .allows(&self.caller, Operation::Describe, Resource::Topic(topic_of(subject)))
    }

    /// The reader of a schema also needs those that it references.
    pub fn check_version(&self, store: &Store, version: &Version) -> Result<(), Problem> {
        if self.has_right_to(store, version) {
            Ok(())
        } else {
            self.check(Operation::Describe, &version.subject)
        }
    }

    /// A reference would otherwise give its author the right to read any schema.
    pub fn check_references(&self, store: &Store, subject: &str, candidate: &Candidate) -> Result<(), Problem> {
        let mut found = store.referenced_by(subject, candidate).zip(&candidate.references);
        found.try_for_each(|(version, reference)| match version {
            Ok(version) => self.check_version(store, version),
            Err(_) => self.check(Operation::Describe, &reference.subject),
        })
    }

    /// The version by which the caller may read a schema. That of `subject` comes first, and then a live one.
    pub fn find<'a>(&self, store: &'a Store, key: SchemaKey, subject: &str) -> Result<&'a Version, Problem> {
        let holders = || store.holders(key, subject);
        let first = holders()
            .next()
            .ok_or_else(|| Code::UnknownSchema.because(format!("{key} is not registered")))?;
        let own = holders()
            .filter(|it| &*it.subject == subject)
            .max_by_key(|it| !it.is_deleted);
        let mut ranked = own
            .into_iter()
            .chain(holders().filter(|it| !it.is_deleted))
            .chain(holders());
        match ranked.find(|it| self.has_right_to(store, it)) {
            Some(version) => Ok(version),
            // The audit mode lets this pass. The denial would name a subject that the caller may not see.
            None => self
                .check(Operation::Describe, &first.subject)
                .map(|()| first)
                .map_err(|_| {
                    let reason = format!(
                        "{} lacks the right Describe on the topic of a subject that has {key}",
                        self.caller.principal
                    );
                    client::Error::from(security::Denial {
                        code: model::ErrorCode::TopicAuthorizationFailed,
                        reason,
                    })
                    .into()
                }),
        }
    }

    /// Like [`SchemaUser::find`], for a store that may lack the latest changes. It records no denial, because the right may be about to come.
    pub fn find_settled<'a>(&self, store: &'a Store, key: SchemaKey, subject: &str) -> Option<&'a Version> {
        let is_allowed = store.holders(key, subject).any(|it| self.has_right_to(store, it));
        is_allowed.then(|| self.find(store, key, subject).ok())?
    }

    fn has_right_to(&self, store: &Store, version: &Version) -> bool {
        let grants = |subject: &str| {
            self.authorizer
                .grants(&self.caller, Operation::Describe, Resource::Topic(topic_of(subject)))
        };
        store.is_needed_by(version, grants)
    }
}
