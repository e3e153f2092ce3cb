//! Reads the sources of a file. A source names a connection, and never a secret.

use deployment::records::ProcessorName;
use deployment::source::{self as stored, Scheme};
use expression::Scope;

use super::error::FileError;
use super::expressions::Role;
use super::reader::Reader;
use super::rules;
use crate::yaml::{Entry, Node};

pub(super) const SOURCE_FIELDS: &[&str] = &["webhook", "key", "to"];
pub(super) const WEBHOOK_FIELDS: &[&str] = &["connection", "verify"];

#[derive(Clone, Debug)]
pub struct Source {
    pub name: ProcessorName,
    /// A text from which [`Source::parse`] reads the same source.
    pub text: String,
    /// Its first version, without an owner.
    pub stored: stored::Source,
}

impl Source {
    /// Reads one source, with `webhook` at the top level.
    ///
    /// # Errors
    /// The mistakes in the order of the text, at least one.
    pub fn parse(name: &str, bytes: &[u8]) -> Result<Source, Vec<FileError>> {
        Reader::read_one(bytes, "source", name, "`webhook` and `to`", |reader, root, text| {
            reader.webhook_source(name, root, text)
        })
    }
}

impl Reader<'_> {
    pub(super) fn webhook_source(&mut self, name: &str, node: &Node, text: String) -> Option<Source> {
        let fields = self.fields(node, "a source", SOURCE_FIELDS)?;
        self.scope = Scope::default();
        self.follows_wasm = false;

        let webhook = self.required(&fields, "webhook").and_then(|entry| self.webhook(entry));
        let key = fields
            .get("key")
            .map(|entry| self.expression(&entry.value, Role::Value));
        let to = self.required(&fields, "to").and_then(|entry| self.topic(entry))?;
        if rules::is_internal(&to.value) {
            return self.fail(to.at, format!("`{}` is an internal topic", to.value));
        }

        let (connection, verify) = webhook?;
        Some(Source {
            name: ProcessorName::new(name).ok()?,
            text,
            stored: stored::Source {
                version: 1,
                connection,
                verify,
                key,
                to: to.value,
                owner: None,
            },
        })
    }

    fn webhook(&mut self, entry: &Entry) -> Option<(String, Scheme)> {
        if let Some(secret) = entry.value.get("secret") {
            let message =
                "a source names a `connection`, and the node defines its secret in millstream.connections.file";
            return self.fail(secret.at, message);
        }

        let fields = self.fields(&entry.value, "`webhook`", WEBHOOK_FIELDS)?;
        let connection = self
            .required(&fields, "connection")
            .and_then(|entry| self.connection(entry));
        let schemes = Scheme::ALL.map(|scheme| (scheme.name(), scheme));
        let verify = self
            .required(&fields, "verify")
            .and_then(|entry| self.choice(entry, &schemes));
        connection.zip(verify)
    }
}
