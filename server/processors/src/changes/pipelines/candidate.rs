//! Compiles the text of a pipeline into the records that would store it.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::CallContext;
use deployment::field_order::TaskOrders;
use deployment::pipeline::{PipelineName, StepOutline, StoredPipeline};
use model::TopicName;
use pipeline::compile::{Compiled, compile};
use pipeline::file::fields::{FieldUse, KeyUse};
use pipeline::file::table::CompactionWarning;
use pipeline::file::{FileError, Pipeline};
use plugin::{Digest, ModuleInfo};

use super::PipelineText;
use crate::error::{Error, blocking};
use crate::plugins::Plugins;
use crate::previews::moves_secret;
use crate::scripts::Scripts;

/// A pipeline as it would be if it were new.
pub(super) struct Candidate {
    pub(super) name: PipelineName,
    pub(super) record: StoredPipeline,
    pub(super) compiled: Compiled,
    pub(super) scripts: Arc<Scripts>,
    pub(super) warnings: Vec<String>,
    pub(super) compaction_warnings: Vec<CompactionWarning>,
    pub(super) input_fields: Vec<FieldUse>,
    pub(super) output_fields: Vec<FieldUse>,
    pub(super) result_fields: Vec<FieldUse>,
    pub(super) key_uses: Vec<KeyUse>,
    /// See [`Pipeline::rekeyed_tables`].
    pub(super) rekeyed_tables: Vec<(String, TopicName)>,
}

/// What can be done with a text before the turn of its change. A first script compiles its interpreter, and other changes must not
/// wait for that.
pub(super) struct Prepared {
    text: PipelineText,
    parsed: Pipeline,
    /// Keeps the modules loaded. Which of them are new is decided again in the turn.
    scripts: Scripts,
}

impl Prepared {
    pub(super) async fn parse(plugins: &Plugins, text: PipelineText) -> Result<Self, Error> {
        let turn = plugins.parsing.clone().lock_owned().await;

        let parsing = blocking(move || -> Result<Self, Error> {
            let _turn = turn;
            let parsed = Pipeline::parse(text.name.as_str(), &text.bytes).map_err(Error::InvalidPipeline)?;
            Ok(Prepared {
                text,
                parsed,
                scripts: Scripts::default(),
            })
        });
        parsing.await?
    }

    pub(super) async fn with_scripts(self, plugins: &Arc<Plugins>, caller: &CallContext) -> Result<Self, Error> {
        if self.parsed.script_lines().is_empty() {
            return Ok(self);
        }

        let turn = plugins.loading_scripts.clone().lock_owned().await;
        let plugins = plugins.clone();
        let caller = caller.clone();

        let loading = blocking(move || -> Result<Self, Error> {
            let _turn = turn;
            let scripts = load_scripts(&plugins, &caller, &self.text.name, &self.parsed)?;
            Ok(Prepared { scripts, ..self })
        });
        loading.await?
    }
}

impl Candidate {
    pub(super) fn writes_table(&self) -> bool {
        self.compiled.stages.iter().any(|(_, stage)| stage.writes_table())
    }

    pub(super) async fn compile(
        plugins: &Arc<Plugins>,
        caller: &CallContext,
        prepared: Prepared,
    ) -> Result<Self, Error> {
        let plugins = plugins.clone();
        let caller = caller.clone();
        let compiled = blocking(move || -> Result<Candidate, Error> {
            let Prepared {
                text,
                mut parsed,
                scripts: _loaded,
            } = prepared;
            let script_lines = script_lines(&plugins, &text, &parsed)?;
            parsed.set_script_lines(&script_lines);

            let mut candidate = Candidate::new(&plugins, &caller, text.name, &parsed, &text.modules, &[])?;
            candidate.record.script_lines = script_lines;
            if candidate.record.secrets.is_empty()
                && let Ok(written) = std::str::from_utf8(&text.bytes)
            {
                written.clone_into(&mut candidate.record.text);
            }
            candidate.record.is_json = text.is_json;
            Ok(candidate)
        });
        compiled.await?
    }

    /// `new_modules` count as uploaded.
    pub(super) fn new(
        plugins: &Plugins,
        caller: &CallContext,
        name: PipelineName,
        parsed: &Pipeline,
        paths: &BTreeMap<String, Digest>,
        new_modules: &[ModuleInfo],
    ) -> Result<Self, Error> {
        let scripts = load_scripts(plugins, caller, &name, parsed)?;
        Candidate::with_scripts(plugins, scripts, name, parsed, paths, new_modules).map_err(Error::InvalidPipeline)
    }

    fn with_scripts(
        plugins: &Plugins,
        scripts: Scripts,
        name: PipelineName,
        parsed: &Pipeline,
        paths: &BTreeMap<String, Digest>,
        new_modules: &[ModuleInfo],
    ) -> Result<Self, Vec<FileError>> {
        let stored = plugins.pipeline(&name);
        let digest_of = |written: &str| -> Option<Digest> {
            let given = written
                .parse::<Digest>()
                .ok()
                .or(scripts.digests.get(written).or(paths.get(written)).copied());
            given.or_else(|| stored.as_ref()?.record.modules.get(written)?.parse().ok())
        };
        let info_of = |written: &str| -> Option<ModuleInfo> {
            let digest = digest_of(written)?;
            module_info(plugins, digest, new_modules).or_else(|| scripts.new_info(digest))
        };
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
        let result_fields = parsed.result_fields();
        let script_lines = parsed.script_lines();
        // A text that was written anew has its steps on other lines.
        if !secrets.is_empty() {
            parsed = Pipeline::parse(name.as_str(), parsed.text.as_bytes())?;
        }
        let modules = parsed
            .modules()
            .into_iter()
            .chain(scripts.digests.keys().map(String::as_str));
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
            modules: modules.collect(),
            script_lines,
            from: parsed.from().clone(),
            more_inputs: parsed.sources().skip(1).cloned().collect(),
            to: parsed.to().clone(),
            guarantee: parsed.guarantee(),
            steps: steps.collect(),
            paused: false,
            topics,
            unfinished: None,
            at_work_until_ms: None,
            former_lookups: Vec::new(),
            inherited_orders: TaskOrders::default(),
            closing: None,
        };
        Ok(Candidate {
            name,
            record,
            compiled,
            scripts: Arc::new(scripts),
            warnings: parsed.warnings(),
            compaction_warnings: parsed.compaction_warnings(),
            input_fields,
            output_fields,
            result_fields,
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

fn load_scripts(
    plugins: &Plugins,
    caller: &CallContext,
    name: &PipelineName,
    parsed: &Pipeline,
) -> Result<Scripts, Error> {
    let stored = plugins.pipeline(name);
    let stored_digest = |script: &str| stored.as_ref()?.record.modules.get(script)?.parse().ok();
    Scripts::load(plugins, caller, parsed, &stored_digest)
}

/// A text that is applied again, as in a replay, keeps the lines that its scripts have in their file.
fn script_lines(plugins: &Plugins, text: &PipelineText, parsed: &Pipeline) -> Result<Vec<usize>, Error> {
    let own = parsed.script_lines();
    if text.script_lines.is_empty() {
        let unchanged = plugins
            .pipeline(&text.name)
            .filter(|stored| text.bytes == stored.record.text);
        return Ok(unchanged.map_or(own, |stored| stored.record.script_lines.clone()));
    }

    if text.script_lines.len() != own.len() {
        return Err(Error::field(
            "script_line",
            "give one line for each script of the pipeline",
        ));
    }
    Ok(text.script_lines.clone())
}

pub(super) fn module_info(plugins: &Plugins, digest: Digest, new_modules: &[ModuleInfo]) -> Option<ModuleInfo> {
    let new = || new_modules.iter().find(|it| it.digest == digest).cloned();
    plugins.module(&digest).or_else(new)
}
