//! Finds the modules of a pipeline, and checks what depends on them.

use std::collections::BTreeMap;

use deployment::operation::Kind;
use expression::nearest;
use plugin::{ModuleInfo, World};

use crate::file::chain::{Body, Module, Step};
use crate::file::error::{brief, reported};
use crate::file::{FileError, Pipeline, rules, table};

/// The parameters with which the example aggregators choose their own keys and times.
const KEY_PARAMETERS: [&str; 2] = ["key_field", "rekey_field"];
const TIME_PARAMETER: &str = "time_field";

/// The modules by the text that names them.
pub(super) struct Modules(BTreeMap<String, ModuleInfo>);

impl Modules {
    pub(super) fn resolve(
        pipeline: &Pipeline,
        find: &dyn Fn(&str) -> Option<ModuleInfo>,
    ) -> Result<Self, Vec<FileError>> {
        let paths = pipeline
            .modules()
            .into_iter()
            .chain(pipeline.scripts().map(|script| script.name));
        let modules = Modules(paths.filter_map(|path| Some((path.to_owned(), find(path)?))).collect());
        let mut errors = rules::repeated_names(&pipeline.steps, &|step: &Step| modules.has_state(step));
        errors.extend(rules::state_after_delay(&pipeline.steps, &|step: &Step| {
            modules.has_state(step)
        }));
        let (_, rows) = table::split(&pipeline.steps);
        let scripts = rows.iter().filter(|step| step.is_script() && modules.has_state(step));
        errors.extend(scripts.map(table::script_with_state));

        let mut follows_state = false;
        for step in &pipeline.steps {
            errors.extend(step.error_after_state.clone().filter(|_| follows_state));
            if let Some(module) = step.module() {
                errors.extend(modules.check(step, module));
            }
            follows_state |= modules.has_state(step);
        }
        match errors.is_empty() {
            true => Ok(modules),
            false => Err(reported(errors)),
        }
    }

    pub(super) fn get(&self, module: &Module) -> Option<&ModuleInfo> {
        self.0.get(&module.path.value)
    }

    /// The SDKs build every transform for the world that has timers, so only its stores show that it has state.
    pub(super) fn has_state(&self, step: &Step) -> bool {
        match &step.body {
            Body::Wasm(module) => self.get(module).is_some_and(|info| !info.descriptor.stores.is_empty()),
            _ => step.always_has_state(),
        }
    }

    fn check(&self, step: &Step, module: &Module) -> Vec<FileError> {
        let refusal = |problem: &str| {
            let message = match module.code {
                Some(_) => format!("the code {problem}"),
                None => format!("the module `{}` {problem}", brief(&module.path.value)),
            };
            vec![FileError::new(module.path.at, message)]
        };
        let Some(info) = self.get(module) else {
            return refusal("is not uploaded; `millstream apply` uploads the files that a pipeline names");
        };
        let (kind, wanted) = match step.body {
            Body::Wasm(_) => (Kind::Transform, "a transform"),
            _ => (Kind::Aggregate, "a window aggregator"),
        };
        if Kind::of_world(info.world) != Some(kind) {
            return refusal(&format!("is a {}, but `{}` needs {wanted}", info.world, step.kind));
        }
        let mut errors = config_errors(module, info);
        if matches!(info.world, World::KeyedAggregator | World::MigratingAggregator) {
            errors.extend(keying_errors(module, info));
        }
        errors
    }
}

/// A module chooses keys and times inside a task, after the records have been partitioned and ordered by their own.
///
/// Whether it does so is known only for the usual parameters. A task rejects each record that gets another key.
fn keying_errors(module: &Module, info: &ModuleInfo) -> Vec<FileError> {
    let mut errors = Vec::new();
    for parameter in &info.descriptor.parameters {
        let name = parameter.name.as_str();
        let problem = if KEY_PARAMETERS.contains(&name) {
            "would give a partial result for each partition; use a `key` step instead"
        } else if name == TIME_PARAMETER {
            "would make results depend on the pace of the partitions; use the pipeline's `time` instead"
        } else {
            continue;
        };
        let setting = module.config.get(name);
        errors.extend(setting.map(|setting| FileError::new(setting.at, format!("`{name}` {problem}"))));
    }
    errors
}

fn config_errors(module: &Module, info: &ModuleInfo) -> Vec<FileError> {
    let parameters = &info.descriptor.parameters;
    let known: Vec<&str> = parameters.iter().map(|parameter| parameter.name.as_str()).collect();
    let (mut errors, mut suggested) = (Vec::new(), Vec::<&str>::new());
    for (name, setting) in module.config.iter().filter(|(name, _)| !known.contains(&name.as_str())) {
        let near = nearest(name, known.iter().copied());
        let hint = match near {
            Some(near) => format!("did you mean `{}`?", brief(near)),
            None if known.is_empty() => "it takes no configuration".to_owned(),
            None => format!("expected one of {}", brief(&known.join(", "))),
        };
        let message = format!("the module has no parameter `{}`; {hint}", brief(name));
        errors.push(FileError::new(setting.at, message));
        suggested.extend(near);
    }
    for parameter in parameters.iter().filter(|it| it.required && it.fallback.is_none()) {
        if !module.config.contains_key(&parameter.name) && !suggested.contains(&parameter.name.as_str()) {
            let (name, doc) = (brief(&parameter.name), brief(&parameter.doc));
            let message = format!("the module needs `{name}` in `config`: {doc}");
            errors.push(FileError::new(module.path.at, message));
        }
    }
    errors
}
