//! Checks a pipeline against schemas: the fields that it reads from its input, and the subject of its results.

use std::sync::Arc;

use pipeline::file::fields::{FieldUse, nearest};
use plugin::schemas::OutputSchema;
use registry::Wanted;
use schemas::store::{Candidate as SchemaText, Code, Deleted, Which, topic_of};
use schemas::{Format, Outline, Part, Schema};
use security::{Operation, Resource};

use super::candidate::Candidate;
use super::plan::Planner;
use crate::error::Error;
use crate::schema_use::{parsed, refusal};

impl Planner<'_> {
    /// The schema counts as registered from now on.
    pub(super) async fn plan_schema(&mut self, subject: String, text: SchemaText) -> Result<(), Error> {
        let authorizer = self.plugins.client.authorizer();
        let allowed = authorizer.check(self.caller, Operation::Write, Resource::Topic(topic_of(&subject)));
        allowed.map_err(client::Error::from)?;
        let earlier = self.planned_schemas.values().map(|it| it.0).max();
        let planning = self
            .plugins
            .registry
            .examine_subject(subject.clone(), move |store, subject| {
                let version = store.register(subject, &text)?.answer;
                let schema = Schema::parse(text.schema_type, &version.content.text, &[]);
                Ok((
                    version.id,
                    schema.map_err(|error| Code::InvalidSchema.because(error.to_string()))?,
                ))
            });
        let (id, schema) = planning.await.map_err(|error| refusal("schemas", &error))?;
        self.planned_schemas.insert(
            subject,
            (id.max(earlier.map_or(0, |it| it.saturating_add(1))), Arc::new(schema)),
        );
        Ok(())
    }

    /// A replay keeps the schema of its results, so that it writes the same bytes.
    pub(super) async fn pin_schema(&self, candidate: &mut Candidate, is_replay: bool) -> Result<(), Error> {
        let current = self.plugins.pipeline(&candidate.name).filter(|_| is_replay);
        self.pin_reader_schemas(candidate, is_replay).await;

        let kept = current.and_then(|it| it.stages.iter().find_map(|it| it.deployment.output_schema.clone()));
        for (_, stage) in &mut candidate.compiled.stages {
            if let Some(output) = &mut stage.output_schema {
                let planned = self.planned_schemas.get(&output.subject).map(|it| it.0);
                output.id = kept.as_ref().map(|it| it.id).or(planned).unwrap_or_default();
            }
            self.plugins.pin_schema(stage).await?;
        }
        Ok(())
    }

    /// A replay keeps them too, and so does a plan that cannot read the registry.
    async fn pin_reader_schemas(&self, candidate: &mut Candidate, is_replay: bool) {
        let current = self.plugins.pipeline(&candidate.name);
        let stage = current
            .as_ref()
            .and_then(|current| current.stages.first()?.deployment.stage.as_ref());
        let known = stage.map_or(&[][..], |stage| &stage.reader_schemas);

        let mut readers = Vec::new();
        for topic in &candidate.compiled.inputs {
            let subject = Part::Value.subject(topic.as_str());
            let kept = known.iter().find(|schema| schema.subject == subject).cloned();
            if is_replay {
                readers.extend(kept);
            } else {
                let latest = self.latest_with_id(&subject).await;
                // A JSON Schema has no rules to read other versions by.
                let latest = latest.filter(|(_, schema)| schema.format() != Format::Json);
                readers.extend(latest.map(|(id, _)| OutputSchema { subject, id }).or(kept));
            }
        }

        for (_, deployment) in &mut candidate.compiled.stages {
            if let Some(stage) = &mut deployment.stage {
                stage.reader_schemas.clone_from(&readers);
            }
        }
    }

    /// Refuses a field that would send every record of the latest schema to the dead-letter topic, and warns of other unknown ones.
    pub(super) async fn check_fields(&self, candidate: &mut Candidate) -> Result<(), Error> {
        let Candidate {
            input_fields,
            output_fields,
            warnings,
            compiled,
            record,
            ..
        } = candidate;
        // A JSON Schema may allow further properties, and a record may be another message of a Protobuf file.
        let is_complete = |it: &Schema| it.format() != Format::Json && it.messages().len() <= 1;

        // A step can choose by `topic`, so a field need only be in one of several inputs.
        let mut uses = input_fields.clone();
        for topic in &record.more_inputs {
            let schema = self.latest(&Part::Value.subject(topic.as_str())).await;
            let outline = schema
                .filter(|schema| is_complete(schema))
                .and_then(|schema| schema.outline(None).ok());
            uses.retain(|used| {
                outline
                    .as_ref()
                    .is_some_and(|outline| unknown_field(outline, used).is_some())
            });
        }

        self.check_uses(&Part::Value.subject(record.from.as_str()), &uses, is_complete, warnings)
            .await?;
        let Some(output) = compiled.stages.iter().find_map(|it| it.1.output_schema.as_ref()) else {
            return Ok(());
        };
        // Protobuf also takes another spelling.
        self.check_uses(
            &output.subject,
            output_fields,
            |it| it.format() == Format::Avro,
            warnings,
        )
        .await
    }

    async fn check_uses(
        &self,
        subject: &str,
        uses: &[FieldUse],
        is_complete: fn(&Schema) -> bool,
        warnings: &mut Vec<String>,
    ) -> Result<(), Error> {
        if uses.is_empty() {
            return Ok(());
        }
        let Some((outline, is_complete)) = self
            .latest(subject)
            .await
            .and_then(|it| Some((it.outline(None).ok()?, is_complete(&it))))
        else {
            return Ok(());
        };
        let unknown = Vec::from_iter(uses.iter().filter_map(|it| Some((it, unknown_field(&outline, it)?))));
        let mut errors = Vec::new();
        for (used, (field, _, fields)) in &unknown {
            let hint = match nearest(
                field.rsplit('.').next().unwrap_or_default(),
                fields.iter().map(|it| it.name.as_str()),
            ) {
                Some(name) => format!("did you mean `{name}`?"),
                None => format!(
                    "it has {}",
                    Vec::from_iter(fields.iter().map(|it| it.name.as_str())).join(", ")
                ),
            };
            let message = format!("the latest schema of subject {subject} has no field `{field}`; {hint}");
            // As in `has(value.a) && value.a > 1`.
            let is_required = unknown
                .iter()
                .all(|(_, (other, is_required, _))| other != field || *is_required);
            if is_complete && is_required {
                errors.push(used.error(message));
            } else if !warnings.contains(&message) {
                warnings.push(message);
            }
        }
        errors.dedup();
        if errors.is_empty() {
            Ok(())
        } else {
            Err(Error::InvalidPipeline(errors))
        }
    }

    /// `key` is the bytes of a key with a schema, although the UI and the command line show it decoded.
    pub(super) async fn check_keys(&self, candidate: &Candidate) -> Result<(), Error> {
        for used in &candidate.key_uses {
            let subject = Part::Key.subject(used.topic.as_str());
            if self.latest(&subject).await.is_some() {
                return Err(Error::InvalidPipeline(vec![used.error(&subject)]));
            }
        }
        Ok(())
    }

    /// A pipeline that needs no schema can be planned while the registry cannot be read.
    async fn latest(&self, subject: &str) -> Option<Arc<Schema>> {
        self.latest_with_id(subject).await.map(|(_, schema)| schema)
    }

    async fn latest_with_id(&self, subject: &str) -> Option<(i32, Arc<Schema>)> {
        if let Some(planned) = self.planned_schemas.get(subject) {
            return Some(planned.clone());
        }
        let wanted = [Wanted::Version(subject.to_owned(), Which::Latest)];
        let found = self.plugins.registry.load(&wanted).await.ok().and_then(|store| {
            let latest = store.version(subject, Which::Latest, Deleted::Hidden);
            latest.ok().map(|version| (version.id, store.source(version)))
        });

        let (id, source) = found?;
        Some((id, parsed(source).await.ok()?))
    }
}

/// The path up to the first field that the schema lacks, whether it is required, and the fields that the schema has there.
fn unknown_field<'a>(mut outline: &'a Outline, used: &FieldUse) -> Option<(String, bool, &'a [Outline])> {
    let mut names = Vec::new();
    for (name, is_required) in &used.path {
        names.push(name.as_str());
        match outline.fields.iter().find(|it| it.name == *name) {
            Some(field) => outline = field,
            None => return (outline.kind == "object").then(|| (names.join("."), *is_required, &outline.fields[..])),
        }
    }
    None
}
