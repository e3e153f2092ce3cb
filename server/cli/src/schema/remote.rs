//! Fetches schemas from a node's registry, for the commands that read and write records.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::Arc;

use anyhow::{Context, ensure};
use client::http::percent_encoded;
use schemas::limits::REFERENCES_MAX;
use schemas::store::{context_of, in_context};
use schemas::{Import, Schema, SchemaKey};
use serde_json::Value;

use super::fields::text;
use super::version_path;
use crate::http::{HttpArgs, HttpClient, items};
use crate::options::ClusterArgs;

const CACHED_MAX: usize = 1000;

pub struct Remote {
    api: HttpClient,
    /// By id and subject. `None` if it is not registered.
    cached: BTreeMap<(SchemaKey, String), Option<Arc<Schema>>>,
}

/// Boxed, so that this crate compiles it.
type Fetching<'a, T> = Pin<Box<dyn Future<Output = anyhow::Result<T>> + 'a>>;

impl Remote {
    pub fn connect(api: HttpArgs, cluster: &ClusterArgs) -> Fetching<'_, Self> {
        Box::pin(async move {
            Ok(Remote {
                api: api.client(cluster).await?,
                cached: BTreeMap::new(),
            })
        })
    }

    /// The id and the schema of a subject's latest version.
    pub fn latest<'a>(&'a self, subject: &'a str) -> Fetching<'a, (i32, Schema)> {
        Box::pin(async move {
            let found = self.api.get_if_found(&version_path(subject, "latest")).await?;
            let found = found.with_context(|| {
                format!("subject {subject} does not exist; run `millstream schema register {subject} FILE`")
            })?;
            let id = found["id"]
                .as_i64()
                .and_then(|it| it.try_into().ok())
                .context("the schema has no id")?;
            Ok((id, self.parse(&found).await?))
        })
    }

    pub fn find<'a>(&'a mut self, key: SchemaKey, subject: &'a str) -> Fetching<'a, Option<Arc<Schema>>> {
        Box::pin(async move {
            if let Some(known) = self.cached.get(&(key, subject.to_owned())) {
                return Ok(known.clone());
            }
            let path = match key {
                SchemaKey::Id(id) => format!("/schemas/ids/{id}?subject={}", percent_encoded(subject)),
                SchemaKey::Guid(guid) => format!("/schemas/guids/{guid}"),
            };
            let schema = match self
                .api
                .get_if_found(&path)
                .await
                .with_context(|| format!("cannot look up {key}"))?
            {
                Some(found) => Some(Arc::new(self.parse(&found).await?)),
                None => None,
            };
            if self.cached.len() >= CACHED_MAX {
                self.cached.clear();
            }
            Ok(self.cached.entry((key, subject.to_owned())).or_insert(schema).clone())
        })
    }

    async fn parse(&self, version: &Value) -> anyhow::Result<Schema> {
        // Each entry is a name, a version, and how many of its references have been followed.
        let (mut stack, mut seen, mut imports) =
            (vec![(String::new(), version.clone(), 0)], BTreeSet::new(), Vec::new());
        while let Some((_, referrer, followed)) = stack.last_mut() {
            let Some(reference) = items(&referrer["references"]).get(*followed).cloned() else {
                imports.extend(stack.pop());
                continue;
            };
            *followed += 1;
            let subject = in_context(context_of(text(referrer, "subject")), text(&reference, "subject"));
            let path = version_path(&subject, &reference["version"]);
            if seen.insert(path.clone()) {
                ensure!(
                    seen.len() <= REFERENCES_MAX,
                    "the schema has more than {REFERENCES_MAX} references"
                );
                stack.push((text(&reference, "name").to_owned(), self.api.get(&path).await?, 0));
            }
        }
        imports.pop();
        let imports = Vec::from_iter(imports.iter().map(|(name, it, _)| Import {
            name,
            text: text(it, "schema"),
        }));
        let format = serde_json::from_value(version["schemaType"].clone()).unwrap_or_default();
        Schema::parse(format, text(version, "schema"), &imports)
            .with_context(|| format!("schema {} cannot be used", version["id"]))
    }
}
