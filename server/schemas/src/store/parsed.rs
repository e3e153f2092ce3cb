//! Parses stored schemas when they are first needed, and keeps the results within a bound.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::content::Content;
use super::error::{Code, Error};
use super::{Place, Store, UNSTORED, Version};
use crate::limits::{REFERENCED_BYTES_MAX, REFERENCES_MAX};
use crate::schema::{Import, Schema};

/// Of their texts. A parsed schema takes some tens of times that.
const CACHE_BYTES_MAX: usize = 4 << 20;
const ENTRY_BYTES_MIN: usize = 1 << 10;

type Parsed = Result<Arc<Schema>, Error>;

/// The schemas by their version's revision, and their size.
#[derive(Default)]
pub(super) struct Cache(Mutex<(BTreeMap<u64, Parsed>, usize)>);

/// All that is needed to parse a version, so that the store need not be locked meanwhile.
pub struct Source {
    pub version: Version,
    state: Result<Parsed, Imports>,
    cache: Arc<Cache>,
}

/// By the names under which they are referenced, the innermost first.
pub(super) struct Imports(Vec<(String, Arc<Content>)>);

impl Store {
    #[must_use]
    pub fn source(&self, version: &Version) -> Source {
        let known = self.parsed.lock().0.get(&version.revision).cloned();
        let state = known.map_or_else(
            || {
                self.imports(&version.subject, &version.content)
                    .map_or_else(|it| Ok(Err(it)), Err)
            },
            Ok,
        );
        Source {
            version: version.clone(),
            state,
            cache: self.parsed.clone(),
        }
    }

    pub(super) fn imports(&self, subject: &str, content: &Content) -> Result<Imports, Error> {
        let invalid = |reason: String| Code::InvalidSchema.because(reason);
        let (mut seen, mut found, mut bytes) = (BTreeSet::<Place>::new(), Vec::new(), content.text.len());
        // Each entry is a schema, its name, and its references that are still to be visited.
        let mut stack = vec![(subject, None, content.references.iter())];
        while let Some((referrer, _, references)) = stack.last_mut() {
            let Some(reference) = references.next() else {
                found.extend(stack.pop().and_then(|it| it.1));
                continue;
            };
            let place = reference.place(referrer);
            let missing = || {
                invalid(format!(
                    "reference `{}` names version {} of subject {}, which does not exist",
                    reference.name, place.1, place.0
                ))
            };
            let version = self.at(&place).ok_or_else(missing)?;
            if version.content.format != content.format {
                return Err(invalid(format!(
                    "reference `{}` is {}",
                    reference.name,
                    version.content.format.name()
                )));
            }
            if seen.insert(place) {
                bytes += version.content.text.len();
                let entry = (reference.name.clone(), version.content.clone());
                stack.push((&version.subject, Some(entry), version.content.references.iter()));
            }
            if seen.len() > REFERENCES_MAX || bytes > REFERENCED_BYTES_MAX {
                let mebibytes = REFERENCED_BYTES_MAX >> 20;
                return Err(invalid(format!(
                    "a schema can reference at most {REFERENCES_MAX} others, with {mebibytes} MiB in all"
                )));
            }
        }
        Ok(Imports(found))
    }
}

impl Source {
    /// The schema, if that takes no parsing.
    #[must_use]
    pub fn known(&self) -> Option<Parsed> {
        self.state.as_ref().ok().cloned()
    }

    /// # Errors
    /// If the stored text cannot be parsed, as when another registry has written it.
    pub fn schema(&self) -> Parsed {
        let imports = match &self.state {
            Ok(known) => return known.clone(),
            Err(imports) => imports,
        };
        let Version {
            content, id, revision, ..
        } = &self.version;
        let parsed = imports.parse(content).map(Arc::new);
        let parsed =
            parsed.map_err(|error| Code::InvalidSchema.because(format!("schema {id} cannot be used: {error}")));
        let bytes = imports.0.iter().map(|it| it.1.text.len()).sum::<usize>() + content.text.len().max(ENTRY_BYTES_MIN);
        if *revision == UNSTORED {
            return parsed;
        }
        let (entries, size) = &mut *self.cache.lock();
        if *size > CACHE_BYTES_MAX {
            (*entries, *size) = Default::default();
        }
        *size += bytes;
        entries.insert(*revision, parsed.clone());
        parsed
    }
}

impl Imports {
    pub(super) fn parse(&self, content: &Content) -> Result<Schema, crate::InvalidSchema> {
        let imports = Vec::from_iter(self.0.iter().map(|(name, it)| Import { name, text: &it.text }));
        Schema::parse(content.format, &content.text, &imports)
    }
}

impl Cache {
    fn lock(&self) -> MutexGuard<'_, (BTreeMap<u64, Parsed>, usize)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
