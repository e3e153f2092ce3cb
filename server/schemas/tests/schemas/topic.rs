//! A `_schemas` topic in memory, with the store that follows it.

use std::collections::BTreeMap;
use std::sync::Arc;

use schemas::store::{Candidate, Change, Error, Record, Store, Version};
use schemas::{Framed, Schema, Style};
use serde_json::{Value, json};

#[derive(Default)]
pub(crate) struct Topic {
    pub(crate) records: Vec<Record>,
    pub(crate) store: Store,
}

impl Topic {
    pub(crate) fn append(&mut self, records: impl IntoIterator<Item = Record>) {
        for record in records {
            self.store.apply(Some(&record.key), record.value.as_deref(), 0);
            self.records.push(record);
        }
    }

    pub(crate) fn change<T>(&mut self, decide: impl FnOnce(&Store) -> Result<Change<T>, Error>) -> Result<T, Error> {
        let Change { records, answer } = decide(&self.store)?;
        self.append(records);
        Ok(answer)
    }

    pub(crate) fn register(&mut self, subject: &str, body: Value) -> Result<Version, Error> {
        self.change(|store| store.register(subject, &candidate(body)))
    }

    /// What a node finds that starts after a compaction which has also removed the tombstones.
    pub(crate) fn compacted(&self) -> Topic {
        let last = BTreeMap::from_iter(self.records.iter().enumerate().map(|(at, it)| (&it.key, at)));
        let kept = self
            .records
            .iter()
            .enumerate()
            .filter(|(at, it)| last[&it.key] == *at && it.value.is_some());
        let mut topic = Topic::default();
        topic.append(kept.map(|it| it.1.clone()));
        topic
    }
}

/// `schema` may be JSON instead of a text.
pub(crate) fn candidate(mut body: Value) -> Candidate {
    if !body["schema"].is_string() {
        body["schema"] = body["schema"].to_string().into();
    }
    serde_json::from_value(body).unwrap()
}

pub(crate) fn parse(format: &str, text: &str) -> Arc<Schema> {
    let format = serde_json::from_value(json!(format)).unwrap();
    Arc::new(Schema::parse(format, text, &[]).unwrap())
}

pub(crate) fn decode(schema: &Schema, bytes: &[u8], style: Style) -> Result<String, String> {
    let (data, mut json) = (Framed::of(bytes, None).unwrap(), Vec::new());
    schema
        .decode(&data, style, None, &mut json)
        .map_err(|it| it.to_string())?;
    Ok(String::from_utf8(json).unwrap())
}
