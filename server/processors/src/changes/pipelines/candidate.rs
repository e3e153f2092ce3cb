//! Compiles the text of a pipeline into the records that would store it.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Gather, TopicName};
use pipeline::compile::{Compiled, compile};
use pipeline::file::fields::{FieldUse, KeyUse};
use pipeline::file::{FileError, Pipeline};
use plugin::pipeline::{PipelineName, StepOutline, StoredPipeline};
use plugin::{Digest, ModuleInfo};

use super::PipelineText;
use crate::error::{Error, blocking};
use crate::plugins::Plugins;
use crate::previews::moves_secret;

/// A pipeline as it would be if it were new.
pub(super) struct Candidate {
    pub(super) name: PipelineName,
    pub(super) record: StoredPipeline,
    pub(super) compiled: Compiled,
    pub(super) warnings: Vec<String>,
    pub(super) input_fields: Vec<FieldUse>,
    pub(super) output_fields: Vec<FieldUse>,
    pub(super) key_uses: Vec<KeyUse>,
    /// See [`Pipeline::rekeyed_tables`].
    pub(super) rekeyed_tables: Vec<(String, TopicName)>,
}

impl Candidate {
    pub(super) async fn compile(plugins: &Arc<Plugins>, text: PipelineText) -> Result<Self, Error> {
        let plugins = plugins.clone();
        let compiled = blocking(move || -> Result<Candidate, Vec<FileError>> {
            let parsed = Pipeline::parse(text.name.as_str(), &text.bytes)?;
            let mut candidate = Candidate::new(&plugins, text.name, &parsed, &text.modules, &[])?;
            if candidate.record.secrets.is_empty()
                && let Ok(written) = std::str::from_utf8(&text.bytes)
            {
                written.clone_into(&mut candidate.record.text);
            }
            candidate.record.is_json = text.is_json;
            Ok(candidate)
        });
        compiled.await?.map_err(Error::InvalidPipeline)
    }

    /// `new_modules` count as uploaded.
    pub(super) fn new(
        plugins: &Plugins,
        name: PipelineName,
        parsed: &Pipeline,
        paths: &BTreeMap<String, Digest>,
        new_modules: &[ModuleInfo],
    ) -> Result<Self, Vec<FileError>> {
        let stored = plugins.pipeline(&name);
        let digest_of = |written: &str| -> Option<Digest> {
            let given = written.parse::<Digest>().ok().or(paths.get(written).copied());
            given.or_else(|| stored.as_ref()?.record.modules.get(written)?.parse().ok())
        };
        let info_of = |written: &str| -> Option<ModuleInfo> { module_info(plugins, digest_of(written)?, new_modules) };
        let is_moved = |it: &StoredPipeline| moves_secret(name.as_str(), it, parsed, &digest_of);
        if plugins.client.authorizer().has_policy() && stored.as_ref().is_some_and(|it| is_moved(&it.record)) {
            return Err(vec![FileError {
                line: 1,
                column: 1,
                message: "with ACLs, a hidden secret stays with the module that has it now; write the value itself"
                    .to_owned(),
                corrected_line: None,
            }]);
        }
        let (mut parsed, kept) = (parsed.clone(), stored.as_ref().map(|it| it.record.secrets.clone()));
        let secrets = parsed.separate_secrets(&kept.unwrap_or_default(), &info_of)?;
        let compiled = compile(&parsed, &info_of)?;
        let (input_fields, output_fields, key_uses) =
            (parsed.input_fields(), parsed.output_fields(), parsed.key_uses());
        // A text that was written anew has its steps on other lines.
        if !secrets.is_empty() {
            parsed = Pipeline::parse(name.as_str(), parsed.text.as_bytes())?;
        }
        let modules = parsed.modules().into_iter();
        let modules = modules.filter_map(|written| Some((written.to_owned(), digest_of(written)?.to_string())));
        let mut topics: Vec<TopicName> = compiled.repartition_topics.clone();
        for (stage, _) in &compiled.stages {
            topics.extend([stage.changelog_topic(), stage.dead_letter_topic()]);
        }
        topics.sort();
        let steps = parsed.steps().into_iter().map(|step| StepOutline {
            index: step.index,
            kind: step.kind.to_owned(),
            name: step.name,
            line: step.line,
            summary: step.summary,
            topics: step.topics,
        });
        let record = StoredPipeline {
            version: 1,
            text: parsed.text.clone(),
            secrets,
            is_json: false,
            modules: modules.gather(),
            from: parsed.from().clone(),
            to: parsed.to().clone(),
            guarantee: parsed.guarantee(),
            steps: steps.collect(),
            paused: false,
            topics,
            unfinished: None,
            closing: None,
        };
        Ok(Candidate {
            name,
            record,
            compiled,
            warnings: parsed.warnings(),
            input_fields,
            output_fields,
            key_uses,
            rekeyed_tables: parsed.rekeyed_tables(),
        })
    }

    /// Whether it creates or writes a topic that `reader` reads.
    pub(super) fn feeds(&self, reader: &Candidate) -> bool {
        let mut written = self.compiled.outputs.iter().chain(&self.record.topics);
        self.name != reader.name && written.any(|topic| reader.compiled.inputs.contains(topic))
    }
}

pub(super) fn module_info(plugins: &Plugins, digest: Digest, new_modules: &[ModuleInfo]) -> Option<ModuleInfo> {
    let new = || new_modules.iter().find(|it| it.digest == digest).cloned();
    plugins.module(&digest).or_else(new)
}
