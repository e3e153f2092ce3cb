//! What makes a schema's identity: its text, references, metadata and rules.

use std::collections::{BTreeMap, BTreeSet};

use md5::{Digest, Md5};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::Place;
use super::names::{context_of, in_context};
use crate::framing::Guid;
use crate::schema::Format;

const RULE_LISTS: [&str; 3] = ["migrationRules", "domainRules", "encodingRules"];
/// In the order in which they enter the GUID.
const RULE_MEMBERS: [&str; 10] = [
    "name",
    "doc",
    "kind",
    "mode",
    "type",
    "tags",
    "params",
    "expr",
    "onSuccess",
    "onFailure",
];

#[derive(Clone, PartialEq, Debug)]
pub struct Content {
    pub format: Format,
    pub text: String,
    pub references: Vec<Reference>,
    pub metadata: Option<Box<Metadata>>,
    /// They are stored and returned for the clients. The registry executes none.
    pub rule_set: Option<Box<Value>>,
    pub guid: Guid,
}

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
pub struct Reference {
    /// What the referring text calls it: a type's full name, a file or a URL.
    pub name: String,
    pub subject: String,
    pub version: i32,
}

#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
pub struct Metadata {
    #[serde(default, deserialize_with = "nullable", skip_serializing_if = "BTreeMap::is_empty")]
    pub tags: BTreeMap<String, BTreeSet<String>>,
    #[serde(default, deserialize_with = "nullable", skip_serializing_if = "BTreeMap::is_empty")]
    pub properties: BTreeMap<String, String>,
    #[serde(default, deserialize_with = "nullable", skip_serializing_if = "BTreeSet::is_empty")]
    pub sensitive: BTreeSet<String>,
}

/// Clients write null for what is empty.
pub(super) fn nullable<'de, D: serde::Deserializer<'de>, T: Deserialize<'de> + Default>(
    source: D,
) -> Result<T, D::Error> {
    Option::deserialize(source).map(Option::unwrap_or_default)
}

impl Content {
    pub(super) fn new(
        format: Format,
        text: String,
        references: Vec<Reference>,
        metadata: Option<Metadata>,
        rule_set: Option<Value>,
    ) -> Self {
        let mut hash = Md5::new_with_prefix(&text);
        for Reference { name, subject, version } in &references {
            [name.as_bytes(), subject.as_bytes(), &version.to_be_bytes()]
                .iter()
                .for_each(|it| hash.update(it));
        }
        if let Some(Metadata {
            tags,
            properties,
            sensitive,
        }) = &metadata
        {
            hash.update([1]);
            let tags = tags.iter().flat_map(|(path, tags)| std::iter::once(path).chain(tags));
            tags.chain(properties.iter().flat_map(|it| [it.0, it.1]))
                .chain(sensitive)
                .for_each(|it| hash.update(it));
        }
        if let Some(rules) = &rule_set {
            hash.update([1]);
            for rule in RULE_LISTS.iter().filter_map(|it| rules[it].as_array()).flatten() {
                RULE_MEMBERS.iter().for_each(|it| hash_texts(&rule[it], &mut hash));
                (rule["disabled"] == true).then(|| hash.update([1]));
            }
            hash_texts(&rules["enableAt"], &mut hash);
        }
        let (metadata, rule_set) = (metadata.map(Box::new), rule_set.map(Box::new));
        Content {
            format,
            text,
            references,
            metadata,
            rule_set,
            guid: Guid(hash.finalize().into()),
        }
    }

    #[must_use]
    pub fn property(&self, name: &str) -> Option<&String> {
        self.metadata.as_ref()?.properties.get(name)
    }
}

fn hash_texts(value: &Value, hash: &mut Md5) {
    match value {
        Value::String(text) => hash.update(text),
        Value::Array(items) => BTreeSet::from_iter(items.iter().filter_map(Value::as_str))
            .iter()
            .for_each(|it| hash.update(it)),
        Value::Object(members) => members
            .iter()
            .for_each(|(name, value)| hash.update([name, value.as_str().unwrap_or_default()].concat())),
        _ => {}
    }
}

impl Reference {
    /// A subject without a context is in that of the referring one.
    pub(super) fn place(&self, referrer: &str) -> Place {
        (in_context(context_of(referrer), &self.subject).into(), self.version)
    }
}

impl Metadata {
    /// What `later` sets replaces the earlier entry.
    pub(super) fn merge(mut self, later: Metadata) -> Metadata {
        self.tags.extend(later.tags);
        self.properties.extend(later.properties);
        self.sensitive.extend(later.sensitive);
        self
    }
}

/// A rule of `later` replaces the earlier one of the same name.
pub(super) fn merge_rules(earlier: Value, mut later: Value) -> Value {
    for list in RULE_LISTS {
        let [kept, added] = [&earlier, &later].map(|it| it[list].as_array().cloned().unwrap_or_default());
        let mut all = Vec::from_iter(
            kept.into_iter()
                .filter(|rule| added.iter().all(|it| it["name"] != rule["name"])),
        );
        all.extend(added);
        if let Some(members) = later.as_object_mut().filter(|_| !all.is_empty()) {
            members.insert(list.to_owned(), all.into());
        }
    }
    later
}
