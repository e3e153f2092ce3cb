//! Registers a schema under a subject, looks it up there, and checks its compatibility.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::content::{Content, Metadata, Reference, merge_rules, nullable};
use super::error::{Code, Error};
use super::names::{DEFAULT_CONTEXT, check_subject, context_of};
use super::queries::{Deleted, Which};
use super::records::Record;
use super::settings::{Config, Mode, Policy};
use super::{Change, Store, Version};
use crate::comparison::{Difference, Directions, Findings};
use crate::limits::{REFERENCES_MAX, SCHEMA_BYTES_MAX};
use crate::schema::{Format, Schema};

const VERSION_PROPERTY: &str = "confluent:version";
/// What a version may have beside its text.
const EXTRA_BYTES_MAX: usize = 512 << 10;
const REASONS_SHOWN_MAX: usize = 20;

/// A schema as a request gives it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Candidate {
    /// Without it, the latest version gets new metadata or rules.
    pub schema: Option<String>,
    #[serde(deserialize_with = "nullable")]
    pub schema_type: Format,
    #[serde(deserialize_with = "nullable")]
    pub references: Vec<Reference>,
    pub metadata: Option<Metadata>,
    pub rule_set: Option<Value>,
    /// Only for the mode `IMPORT`.
    pub id: Option<i32>,
    /// The next version or -1, unless the mode is `IMPORT`.
    pub version: Option<i32>,
    #[serde(skip)]
    pub normalizes: bool,
}

/// A candidate whose references are pinned and whose text is parsed.
struct Prepared {
    /// With the text as it was sent, and only the candidate's own metadata and rules.
    content: Content,
    schema: Schema,
    normalizes: bool,
    config: Config,
}

impl Store {
    /// The answer is the version, which may exist already.
    ///
    /// # Errors
    /// If the schema is invalid or incompatible, or the mode forbids it.
    pub fn register(&self, subject: &str, candidate: &Candidate) -> Result<Change<Version>, Error> {
        check_subject(subject)?;
        let (mode, prepared) = (self.mode(subject), self.prepare(subject, candidate)?);
        let (id, number) = (
            candidate.id.filter(|it| *it >= 0),
            candidate.version.filter(|it| *it > 0),
        );
        let after_last = self
            .of_subject(subject)
            .next_back()
            .map_or(Some(1), |it| it.number.checked_add(1));
        let next = number.filter(|_| mode == Mode::Import).or(after_last);
        let next =
            next.ok_or_else(|| Code::NotPermitted.because(format!("subject {subject} has used all version numbers")))?;
        let content = match mode {
            // The text stays as it is, because records may name the schema by the GUID that it had in the other registry.
            Mode::Import => prepared.content.clone(),
            _ => prepared.completed(self.latest(subject), next, candidate.version.is_some_and(|it| it != 0)),
        };
        let is_wanted = |it: &&Version| match (number, candidate.version) {
            (Some(number), _) => it.number == number,
            (_, Some(-1)) => self.latest(subject).is_some_and(|latest| latest.number == it.number),
            _ => true,
        };
        let wanted = self
            .of_subject(subject)
            .rev()
            .filter(|it| !it.is_deleted && id.is_none_or(|id| id == it.id))
            .filter(is_wanted);
        if let Some(known) = self.find(
            &prepared,
            if prepared.has_defaults() {
                &content
            } else {
                &prepared.content
            },
            wanted,
        ) {
            return Ok(Change {
                records: Vec::new(),
                answer: known.clone(),
            });
        }
        self.check_writable(subject)?;
        let id = match (mode, id) {
            (Mode::Import, Some(id)) => self.check_import(subject, next, id, &content).map(|()| id)?,
            (Mode::Import, None) => {
                return Err(Code::NotPermitted.because(format!("{subject} is in the mode IMPORT, which needs an `id`")));
            }
            (_, Some(_)) => return Err(Code::NotPermitted.because("an `id` can only be given in the mode IMPORT")),
            _ if number.is_some_and(|it| it != next) => {
                return Err(Code::InvalidSchema.because(format!("the next version of subject {subject} is {next}")));
            }
            _ => self
                .check_new(subject, &prepared, &content)
                .and_then(|()| self.id_for(subject, &content))?,
        };
        check_size(&content)?;
        let version = Version {
            subject: subject.into(),
            number: next,
            id,
            is_deleted: false,
            timestamp_ms: 0,
            content: Arc::new(content),
            revision: super::UNSTORED,
        };
        Ok(Change {
            records: self.records_for(&version, mode),
            answer: version,
        })
    }

    /// # Errors
    /// If the subject does not have the schema.
    pub fn look_up(&self, subject: &str, candidate: &Candidate, deleted: Deleted) -> Result<&Version, Error> {
        let mut versions = self.versions(subject, deleted)?;
        versions.sort_by_key(|it| !it.is_deleted);
        // A client finds a stored text again even if it no longer parses.
        let is_stored = |it: &&&Version| {
            candidate.schema.as_ref() == Some(&it.content.text) && candidate.references == it.content.references
        };
        if let Some(found) = versions.iter().rfind(is_stored).filter(|it| {
            candidate.metadata.is_none() && candidate.rule_set.is_none() && it.content.format == candidate.schema_type
        }) {
            return Ok(found);
        }
        let prepared = self.prepare(subject, candidate)?;
        let found = self.find(&prepared, &prepared.content, versions.into_iter().rev());
        found.ok_or_else(|| Code::UnknownSchema.because(format!("subject {subject} does not have this schema")))
    }

    /// Compares with one version, or with those that the subject's level names.
    ///
    /// # Errors
    /// If the schema is invalid, or the version does not exist.
    pub fn check(&self, subject: &str, candidate: &Candidate, against: Option<Which>) -> Result<Findings, Error> {
        let prepared = self.prepare(subject, candidate)?;
        prepared.schema.check_usable()?;
        let earlier = match (against, self.latest(subject)) {
            (None, _) => self.compared(
                subject,
                &prepared.config,
                &prepared.completed(self.latest(subject), 0, false),
            ),
            (Some(Which::Latest), latest) => Vec::from_iter(latest),
            (Some(which), _) => vec![self.version(subject, which, Deleted::Hidden)?],
        };
        Ok(self.compare(&prepared, &earlier))
    }

    /// The versions that a candidate references directly.
    pub fn referenced_by<'a>(
        &'a self,
        subject: &'a str,
        candidate: &'a Candidate,
    ) -> impl Iterator<Item = Result<&'a Version, Error>> {
        candidate.references.iter().map(move |reference| {
            let (name, number) = reference.place(subject);
            let which = if number == -1 {
                Which::Latest
            } else {
                Which::Number(number)
            };
            // A copy of another registry has references to versions that were deleted later.
            let deleted = if number > 0 && self.mode(subject) == Mode::Import {
                Deleted::Included
            } else {
                Deleted::Hidden
            };
            let found = self.version(&name, which, deleted);
            found.map_err(|error| Code::InvalidSchema.because(format!("reference `{}`: {error}", reference.name)))
        })
    }

    fn prepare(&self, subject: &str, candidate: &Candidate) -> Result<Prepared, Error> {
        let Candidate {
            schema,
            schema_type,
            metadata,
            rule_set,
            ..
        } = candidate.clone();
        let (format, text, mut references) = match (schema.filter(|it| !it.trim().is_empty()), self.latest(subject)) {
            (Some(text), _) => (schema_type, text, candidate.references.clone()),
            (None, Some(Version { content, .. })) if metadata.is_some() || rule_set.is_some() => {
                (content.format, content.text.clone(), content.references.clone())
            }
            (None, _) => return Err(Code::InvalidSchema.because("`schema` is missing or empty")),
        };
        if text.len() > SCHEMA_BYTES_MAX {
            return Err(too_large());
        }
        if references.len() > REFERENCES_MAX {
            return Err(Code::InvalidSchema.because(format!("a schema can reference at most {REFERENCES_MAX} others")));
        }
        for (reference, version) in references
            .iter_mut()
            .zip(self.referenced_by(subject, candidate))
            .filter(|_| candidate.schema.as_ref().is_some_and(|it| !it.trim().is_empty()))
        {
            reference.version = version?.number;
        }
        let config = self.config(subject);
        let normalizes = candidate.normalizes || config.normalize == Some(true);
        if normalizes {
            references.sort();
            references.dedup();
        }
        let content = Content::new(format, text, references, metadata, rule_set);
        let schema = self.imports(subject, &content)?.parse(&content)?;
        Ok(Prepared {
            content,
            schema,
            normalizes,
            config,
        })
    }

    /// The first of `versions` with this schema. Metadata and rules count only if `wanted` has some.
    fn find<'a>(
        &self,
        prepared: &Prepared,
        wanted: &Content,
        versions: impl Iterator<Item = &'a Version>,
    ) -> Option<&'a Version> {
        let unversioned = |metadata: &Option<Box<Metadata>>| {
            let mut metadata = metadata.clone().unwrap_or_default();
            metadata.properties.remove(VERSION_PROPERTY);
            metadata
        };
        let versions = Vec::from_iter(versions.filter(|Version { content, .. }| {
            content.format == wanted.format
                && (wanted.metadata.is_none() || unversioned(&wanted.metadata) == unversioned(&content.metadata))
                && (wanted.rule_set.is_none() || wanted.rule_set == content.rule_set)
        }));
        let (text, identity) = (
            prepared.schema.text(prepared.normalizes),
            prepared.schema.identity(prepared.normalizes),
        );
        let has_references = |it: &Version| it.content.references == wanted.references;
        let is_same = |it: &&&Version| {
            // Java's serializer sends an Avro schema with its references written out.
            let may_match = has_references(it) || (wanted.format == Format::Avro && wanted.references.is_empty());
            may_match
                && self
                    .source(it)
                    .schema()
                    .is_ok_and(|it| it.identity(prepared.normalizes) == identity)
        };
        versions
            .iter()
            .find(|it| has_references(it) && it.content.text == text)
            .or_else(|| versions.iter().find(is_same))
            .copied()
    }

    fn check_new(&self, subject: &str, prepared: &Prepared, content: &Content) -> Result<(), Error> {
        prepared.schema.check_usable()?;
        // What is stored must be usable, and printing can drop or move what the sent text had.
        self.imports(subject, content)?.parse(content)?;
        let reasons = self
            .compare(prepared, &self.compared(subject, &prepared.config, content))
            .incompatible;
        if reasons.is_empty() {
            return Ok(());
        }
        let shown = Vec::from_iter(reasons.iter().take(REASONS_SHOWN_MAX).map(Difference::to_string)).join("\n");
        let level = prepared.config.level().name();
        Err(Code::Incompatible.because(format!(
            "the schema is incompatible with subject {subject}, whose level is {level}:\n{shown}"
        )))
    }

    /// The newest first.
    fn compared(&self, subject: &str, config: &Config, content: &Content) -> Vec<&Version> {
        let group = config
            .compatibility_group
            .as_ref()
            .and_then(|name| Some((name, content.property(name)?)));
        let is_in_group = |it: &&Version| group.is_none_or(|(name, value)| it.content.property(name) == Some(value));
        let live = self
            .of_subject(subject)
            .rev()
            .filter(|it| !it.is_deleted)
            .filter(is_in_group);
        live.take(if config.level().is_transitive() { usize::MAX } else { 1 })
            .collect()
    }

    fn compare(&self, prepared: &Prepared, earlier: &[&Version]) -> Findings {
        let (mut all, directions) = (Findings::default(), prepared.config.level().directions());
        let is_lenient = prepared.config.compatibility_policy == Some(Policy::Lenient);
        for version in earlier {
            let name = format!("version {}", version.number);
            match self.source(version).schema() {
                Ok(old) => all.extend(prepared.schema.compare(&old, &name, directions, is_lenient)),
                Err(_)
                    if directions
                        == (Directions {
                            backward: false,
                            forward: false,
                        }) => {}
                Err(error) => all.incompatible.push(Difference {
                    path: String::new(),
                    reason: format!("{name} cannot be compared, because {error}"),
                    fix: "delete that version, or set the subject's level to NONE".to_owned(),
                }),
            }
            // Older versions mostly repeat the reasons, and each may take long.
            if !all.incompatible.is_empty() {
                break;
            }
        }
        all
    }

    fn id_for(&self, subject: &str, content: &Content) -> Result<i32, Error> {
        let context = context_of(subject);
        let mut same = self.versions_at(self.by_guid.get(&content.guid));
        let known = same
            .find(|it| context_of(&it.subject) == context && *it.content == *content)
            .map(|it| it.id);
        let id = known.or(self.highest_id(context).checked_add(1));
        id.ok_or_else(|| Code::NotPermitted.because("the context has used all ids"))
    }

    fn check_import(&self, subject: &str, number: i32, id: i32, content: &Content) -> Result<(), Error> {
        let holders = self.contexts.get(context_of(subject)).and_then(|it| it.by_id.get(&id));
        if self.versions_at(holders).any(|it| *it.content != *content) {
            return Err(Code::NotPermitted.because(format!("the id {id} belongs to another schema")));
        }
        match self.at(&(subject.into(), number)) {
            Some(it) if it.id != id => {
                Err(Code::IdMismatch.because(format!("version {number} of subject {subject} has the id {}", it.id)))
            }
            _ => Ok(()),
        }
    }

    fn records_for(&self, version: &Version, mode: Mode) -> Vec<Record> {
        let context = context_of(&version.subject);
        let is_new = context != DEFAULT_CONTEXT && !self.contexts.get(context).is_some_and(|it| it.is_listed);
        // A soft-deleted version with the same id gives way. An import keeps what the other registry has.
        let gives_way = |it: &&Version| {
            it.is_deleted && it.id == version.id && mode != Mode::Import && self.referrers(it).next().is_none()
        };
        let replaced = self
            .of_subject(&version.subject)
            .filter(gives_way)
            .flat_map(|it| self.tombstones(&it.key()));
        is_new
            .then(|| Record::of_context(context))
            .into_iter()
            .chain(replaced)
            .chain([Record::of_version(version)])
            .collect()
    }

    fn latest(&self, subject: &str) -> Option<&Version> {
        self.of_subject(subject).rfind(|it| !it.is_deleted)
    }
}

impl Prepared {
    fn has_defaults(&self) -> bool {
        let Config {
            default_metadata,
            override_metadata,
            default_rule_set,
            override_rule_set,
            ..
        } = &self.config;
        default_metadata.is_some()
            || override_metadata.is_some()
            || default_rule_set.is_some()
            || override_rule_set.is_some()
    }

    /// With the printed text, and the metadata and rules that it inherits.
    fn completed(&self, latest: Option<&Version>, number: i32, is_numbered: bool) -> Content {
        let (
            Content {
                format,
                references,
                metadata,
                rule_set,
                ..
            },
            config,
        ) = (self.content.clone(), self.config.clone());
        let metadata = metadata.or_else(|| latest?.content.metadata.clone()).map(|it| *it);
        let mut metadata = [config.default_metadata, metadata, config.override_metadata]
            .into_iter()
            .flatten()
            .reduce(Metadata::merge);
        if is_numbered
            || metadata
                .as_ref()
                .is_some_and(|it| it.properties.contains_key(VERSION_PROPERTY))
        {
            metadata
                .get_or_insert_default()
                .properties
                .insert(VERSION_PROPERTY.to_owned(), number.to_string());
        }
        let rules = rule_set.or_else(|| latest?.content.rule_set.clone()).map(|it| *it);
        let rules = [config.default_rule_set, rules, config.override_rule_set]
            .into_iter()
            .flatten()
            .reduce(merge_rules);
        Content::new(format, self.schema.text(self.normalizes), references, metadata, rules)
    }
}

fn check_size(content: &Content) -> Result<(), Error> {
    let extra = serde_json::json!([content.references, content.metadata, content.rule_set]).to_string();
    match (content.text.len(), extra.len()) {
        (..=SCHEMA_BYTES_MAX, ..=EXTRA_BYTES_MAX) => Ok(()),
        (..=SCHEMA_BYTES_MAX, _) => Err(Code::TooLarge.because(format!(
            "references, metadata and rules have at most {EXTRA_BYTES_MAX} bytes"
        ))),
        _ => Err(too_large()),
    }
}

fn too_large() -> Error {
    Code::TooLarge.because(format!(
        "a schema has at most {} MiB; move some types to other subjects, and reference them",
        SCHEMA_BYTES_MAX >> 20
    ))
}
