//! Reads a store that has [typed keys](deployment::typed_keys) as the steps see it: by plain keys, and without the marks of a join.
//!
//! The string `"42"` is stored with its quotes, away from the number `42`. A query for a key or a range therefore has two passes: one
//! for the keys without quotes, and one for those with them. The first byte of its cursor is the pass.

use bytes::Bytes;
use deployment::ProcessorName;
use deployment::operation::Kind;
use deployment::typed_keys::{quoted, to_plain, unquoted, value_before_join};
use gateway::Gateway;
use model::PartitionIndex;
use plugin::state::{KeyRange, QueryError, StatePage, StateQuery};

const BARE_PASS: u8 = 0;
const QUOTED_PASS: u8 = 1;

pub(super) struct TypedStore<'a> {
    gateway: &'a Gateway,
    name: &'a ProcessorName,
    partition: PartitionIndex,
    has_marks: bool,
}

impl<'a> TypedStore<'a> {
    /// `None` if the stores are plain. Those of a module or of `dedupe` always are, because it chooses their keys.
    pub(super) fn of(gateway: &'a Gateway, name: &'a ProcessorName, partition: PartitionIndex) -> Option<Self> {
        let deployment = gateway.plugins.processor(name)?.deployment;
        let stage = deployment.stage.as_ref()?;
        let chooses_keys = matches!(deployment.operation.kind(), Kind::Transform) && !stage.has_rows_in_state();
        if !stage.stores_typed_keys || chooses_keys {
            return None;
        }

        Some(TypedStore {
            gateway,
            name,
            partition,
            has_marks: deployment.operation.join.is_some(),
        })
    }

    pub(super) async fn query(&self, query: StateQuery) -> Result<StatePage, QueryError> {
        let mut page = match quoted_range(&query.keys) {
            Some(strings) => self.read_passes(&query, &strings).await?,
            None => self.read(query).await?,
        };

        for entry in &mut page.entries {
            entry.key = to_plain(entry.key.clone());
            if self.has_marks {
                entry.value = entry.value.take().map(value_before_join);
            }
        }
        Ok(page)
    }

    async fn read_passes(&self, query: &StateQuery, strings: &KeyRange) -> Result<StatePage, QueryError> {
        let written = query.cursor.as_deref().unwrap_or(&[BARE_PASS]);
        let Some((&first, rest)) = written.split_first().filter(|(pass, _)| **pass <= QUOTED_PASS) else {
            return Err(QueryError::Invalid("`cursor` is not the cursor of a page".to_owned()));
        };
        let mut cursor = (!rest.is_empty()).then(|| Bytes::copy_from_slice(rest));

        let mut page = StatePage::default();
        for pass in first..=QUOTED_PASS {
            if page.entries.len() >= query.limit {
                page.next = Some(Bytes::from(vec![pass]));
                break;
            }

            let keys = if pass == BARE_PASS { &query.keys } else { strings };
            let part = StateQuery {
                store: query.store.clone(),
                keys: keys.clone(),
                cursor: cursor.take(),
                limit: query.limit - page.entries.len(),
            };
            let mut found = self.read(part).await?;
            found.entries.retain(|entry| match unquoted(&entry.key) {
                Some(plain) => pass == QUOTED_PASS && query.keys.contains(&plain),
                None => pass == BARE_PASS,
            });
            page.entries.append(&mut found.entries);

            if let Some(next) = found.next {
                page.next = Some(Bytes::from([&[pass][..], &next[..]].concat()));
                break;
            }
        }
        Ok(page)
    }

    async fn read(&self, query: StateQuery) -> Result<StatePage, QueryError> {
        self.gateway.plugins.query(self.name, self.partition, query).await
    }
}

/// Where the quoted forms of these keys are. `None` if one pass finds all.
fn quoted_range(keys: &KeyRange) -> Option<KeyRange> {
    if *keys == KeyRange::only(&keys.start) {
        return quoted(&keys.start).map(|string| KeyRange::only(&string));
    }
    if keys.start.is_empty() && keys.end.is_none() {
        return None;
    }

    // `#` is the byte after the quote.
    Some(KeyRange {
        start: Bytes::from_static(b"\""),
        end: Some(Bytes::from_static(b"#")),
    })
}
