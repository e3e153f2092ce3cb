//! Keeps what another registry has answered. A worker has no `_schemas`, so its store holds only what it has asked for.

use serde::Deserialize;
use serde_json::Value;

use super::records::SchemaValue;
use super::{Config, Store};

impl Store {
    /// Takes a version as the API shows it. One that is not known to be live counts as soft-deleted. `None` if it is unreadable.
    pub fn adopt(&mut self, subject: &str, number: i32, answer: &Value, is_live: bool) -> Option<()> {
        let mut value = SchemaValue::deserialize(answer).ok()?;
        match self.subjects.get_mut(subject).and_then(|it| it.get_mut(&number)) {
            // It keeps its place in the cache of parsed schemas.
            Some(known) if known.id == value.id => known.is_deleted &= !is_live,
            _ => {
                (value.deleted, self.revision) = (!is_live, self.revision + 1);
                self.insert(subject, number, value, 0);
            }
        }
        Some(())
    }

    /// Counts the other versions of the subject as soft-deleted.
    pub fn keep_live(&mut self, subject: &str, may_be_live: impl Fn(i32) -> bool) {
        for (number, version) in self.subjects.get_mut(subject).into_iter().flatten() {
            version.is_deleted |= !may_be_live(*number);
        }
    }

    pub fn forget(&mut self, subject: &str, id: i32) {
        for number in Vec::from_iter(self.of_subject(subject).filter(|it| it.id == id).map(|it| it.number)) {
            self.remove(subject, number);
        }
    }

    pub fn adopt_config(&mut self, subject: &str, config: Config) {
        self.configs.insert(subject.to_owned(), config);
    }
}
