//! Validates a processor deployment against its module, its previous version and the other deployments.

use std::collections::BTreeSet;
use std::sync::Arc;

use deployment::allowance::Allowance;
use deployment::operation::{FieldError, JoinSpec, Kind};
use deployment::records::{CONFIG_BYTES_MAX, CONFIG_ENTRIES_MAX, Deployment, ProcessorName, encode_value};
use deployment::running::{Deployed, DeploymentError};
use deployment::stage::StateAction;
use model::checksum::crc32c;
use model::{PartitionIndex, TopicName, spelling};
use plugin::descriptor::Task;
use plugin::host::ModuleInfo;
use plugin::script::LINES_ABOVE;
use plugin::{Digest, InstanceLimits, InstanceSettings, Logs, Measurements, ModuleError, Parameter};
use registry::NodeCatalog;
use streams::TaskOptions;
use streams::changelog::Progress;

/// The name prefix of internal topics.
const INTERNAL_PREFIX: &str = "__";

pub(crate) fn check(
    name: &ProcessorName,
    deployment: &Deployment,
    module: Option<&ModuleInfo>,
    deployed: &[Deployed],
) -> Result<(), DeploymentError> {
    let options = options(deployment);
    // The other steps of a pipeline are built in, or name their modules themselves.
    let is_built_in = options
        .as_ref()
        .is_ok_and(|it| it.stage.is_some() && it.state_action() != Some(&StateAction::Module));
    if !is_built_in {
        let kind = deployment.operation.kind();
        kind.check_module(module.map(|module| module.world))?;
    }
    options?;
    match module {
        Some(module) => check_config(deployment, &module.descriptor.parameters)?,
        None if deployment.config.is_empty() => {}
        None => return Err(field("config", "a processor without a module takes no configuration")),
    }
    check_topics(name, deployment, deployed)?;
    check_no_paced_join(name, deployment, deployed)?;
    let known = deployed.iter().find(|known| known.name == *name);
    // A loop that exists already may go on.
    let adds_outputs = known.is_none_or(|known| !known.deployment.written_topics().eq(deployment.written_topics()));
    if adds_outputs && !deployment.allow.contains(&Allowance::Loop) {
        check_no_loop(name, deployment, deployed)?;
    }
    known.map_or(Ok(()), |known| check_state(&known.deployment, deployment))
}

/// Checks that the topics of a sink fit those of the others.
pub(crate) fn check_sink(
    name: &ProcessorName,
    sink: &Deployment,
    deployed: &[Deployed],
) -> Result<(), DeploymentError> {
    check_topics(name, sink, deployed)?;
    check_no_paced_join(name, sink, deployed)?;
    check_no_loop(name, sink, deployed)
}

/// The stream-table join of a pipeline takes its two sides in the order of their times. Behind another processor, that order is
/// the one in which its tasks happen to write.
fn check_no_paced_join(
    name: &ProcessorName,
    deployment: &Deployment,
    deployed: &[Deployed],
) -> Result<(), DeploymentError> {
    let is_join = |it: &&Deployed| matches!(it.deployment.operation.join, Some(JoinSpec::StreamTable { .. }));
    let joining = Vec::from_iter(
        deployed
            .iter()
            .filter(is_join)
            .filter_map(|it| it.deployment.pipeline()),
    );
    let feeds_join = |reader: &Deployment| {
        let stage = reader.stage.as_ref();
        stage.is_some_and(|it| !it.is_repartitioned() && joining.contains(&it.pipeline.as_str()))
    };
    for other in deployed.iter().filter(|other| other.name != *name) {
        let pairs = [
            ("join", &other.name, &*other.deployment, deployment),
            ("output", name, deployment, &*other.deployment),
        ];
        for (blamed, processor, writer, reader) in pairs {
            if feeds_join(reader) && writer.outputs().any(|output| *output == reader.input) {
                let reason = format!(
                    "processor {processor} writes topic {}, so the stream-table join of pipeline {} would depend on its pace; use \
                     a `lookup` step or a stream-stream join, or put the steps into one pipeline",
                    reader.input,
                    reader.pipeline().unwrap_or_default()
                );
                return Err(field(blamed, reason));
            }
        }
    }
    Ok(())
}

/// Refuses a deployment whose results or dead letters would come back to it through other processors.
fn check_no_loop(name: &ProcessorName, deployment: &Deployment, deployed: &[Deployed]) -> Result<(), DeploymentError> {
    let written = |name: &ProcessorName, deployment: &Deployment| {
        let topics = deployment.written_topics().map(|(field, topic)| (field, topic.clone()));
        Vec::from_iter(topics.chain([("name", name.dead_letter_topic())]))
    };
    let mut visited = BTreeSet::new();
    visited.insert(name);
    for (output, first) in written(name, deployment) {
        let mut paths = vec![(first.to_string(), first)];
        // Each processor adds its topics once.
        while let Some((path, topic)) = paths.pop() {
            if deployment.inputs().any(|input| *input == topic) {
                let reason = format!(
                    "records would go round in a loop: {topic} -> processor {name} -> {path}; if a module ends the loop, \
                     deploy with `--allow loop`"
                );
                return Err(field(output, reason));
            }
            for Deployed { name, deployment, .. } in deployed {
                if deployment.inputs().any(|input| *input == topic) && visited.insert(name) {
                    let next = written(name, deployment).into_iter();
                    paths.extend(next.map(|(_, next)| (format!("{path} -> processor {name} -> {next}"), next)));
                }
            }
        }
    }
    Ok(())
}

/// Returns the options for the deployment's tasks.
pub(crate) fn options(deployment: &Deployment) -> Result<TaskOptions, FieldError> {
    Ok(TaskOptions {
        settings: [settings_hash(deployment), deployment.module.map_or(0, module_hash)],
        ..TaskOptions::for_deployment(deployment)?
    })
}

/// Returns the settings for an instance of a processor's module.
pub(crate) fn instance_settings(
    name: &ProcessorName,
    deployment: &Deployment,
    partition: PartitionIndex,
    logs: Arc<Logs>,
    measurements: Arc<Measurements>,
    schemas: Arc<NodeCatalog>,
) -> InstanceSettings {
    // The further outputs of a stage belong to its routes.
    let outputs = if deployment.stage.is_some() { 1 } else { usize::MAX };
    InstanceSettings {
        task: Task {
            application: "millstream".to_owned(),
            processor: name.to_string(),
            version: deployment.version.to_string(),
            partition,
            inputs: deployment.inputs().map(ToString::to_string).collect(),
            outputs: deployment.outputs().take(outputs).map(ToString::to_string).collect(),
            stores: Vec::new(),
            attempt: 0,
            replaying: false,
        },
        config: Arc::new(deployment.config.clone()),
        limits: InstanceLimits::of_processor(deployment.limits),
        logs,
        measurements,
        schemas: Some(schemas),
    }
}

/// Never 0. It is short, so that the changelog does not give away a secret setting.
fn settings_hash(deployment: &Deployment) -> u64 {
    let mut config = deployment.config.clone();
    // Code that only moves to another line builds the same state.
    config.remove(LINES_ABOVE);

    let settings = (&config, deployment.operation.time.without_unit());
    u64::from(crc32c(&encode_value(&settings)) & 0xffff) + 1
}

/// Never 0.
fn module_hash(module: Digest) -> u64 {
    u64::from(crc32c(module.bytes())) + 1
}

/// A module that does not start has usually refused its configuration.
pub(crate) fn start_refusal(error: ModuleError) -> DeploymentError {
    match error {
        ModuleError::Start(reason) => field("config", format!("rejected by the module: {reason}")),
        other => other.into(),
    }
}

fn field(field: &'static str, reason: impl Into<String>) -> DeploymentError {
    let reason = reason.into();
    DeploymentError::Field { field, reason }
}

fn check_config(deployment: &Deployment, parameters: &[Parameter]) -> Result<(), DeploymentError> {
    let config = &deployment.config;
    let bytes: usize = config.iter().map(|(name, value)| name.len() + value.len()).sum();
    if config.len() > CONFIG_ENTRIES_MAX || bytes > CONFIG_BYTES_MAX {
        let got = format!("{} entries of {bytes} bytes", config.len());
        let reason = format!("{got}; the limit is {CONFIG_ENTRIES_MAX} entries and {CONFIG_BYTES_MAX} bytes in total");
        return Err(field("config", reason));
    }
    for name in config.keys() {
        let is_for_interpreter = name == LINES_ABOVE && deployment.stage.is_some();
        if !is_for_interpreter && !parameters.iter().any(|parameter| parameter.name == *name) {
            return Err(field("config", unknown(name, parameters)));
        }
    }
    let missing = parameters
        .iter()
        .find(|parameter| parameter.required && parameter.fallback.is_none() && !config.contains_key(&parameter.name));
    match missing {
        Some(parameter) => Err(field(
            "config",
            format!("the module needs `{}`: {}", parameter.name, parameter.doc),
        )),
        None => Ok(()),
    }
}

fn unknown(name: &str, parameters: &[Parameter]) -> String {
    let nearest = parameters
        .iter()
        .filter_map(|parameter| Some((spelling::distance(name, &parameter.name)?, &parameter.name)))
        .min();
    let near = nearest.filter(|(distance, known)| *distance <= known.len().div_ceil(3));
    match near {
        Some((_, known)) => format!("the module has no parameter `{name}`; did you mean `{known}`?"),
        None if parameters.is_empty() => format!("the module has no parameter `{name}`: it takes no configuration"),
        None => {
            let names: Vec<_> = parameters.iter().map(|parameter| parameter.name.as_str()).collect();
            format!(
                "the module has no parameter `{name}`; valid parameters: {}",
                names.join(", ")
            )
        }
    }
}

fn check_topics(name: &ProcessorName, deployment: &Deployment, deployed: &[Deployed]) -> Result<(), DeploymentError> {
    let (changelog, dead_letters) = (name.changelog_topic(), name.dead_letter_topic());
    let is_own = |topic: &TopicName| *topic == changelog || *topic == dead_letters;
    if let Some((input, _)) = deployment.read_topics().find(|(_, topic)| is_own(topic)) {
        return Err(field(
            input,
            "a processor cannot read its own changelog or dead-letter topic",
        ));
    }
    let others = || deployed.iter().filter(|other| other.name != *name);
    let writes = |deployment: &Deployment, topic: &TopicName| deployment.written_topics().any(|(_, it)| it == topic);
    for (index, (output, topic)) in deployment.written_topics().enumerate() {
        let reason = if deployment.inputs().any(|input| input == topic) {
            "a processor cannot write to the topic that it reads".to_owned()
        } else if deployment
            .written_topics()
            .take(index)
            .any(|(_, earlier)| earlier == topic)
        {
            "must differ from the other output topics".to_owned()
        } else if let Some(shadow) = others().find(|it| it.deployment.is_shadow && writes(&it.deployment, topic)) {
            format!(
                "this topic belongs to the shadow {} and is deleted with it",
                shadow.name
            )
        } else if is_own(topic) {
            "this topic is reserved for the processor's changelog or dead letters".to_owned()
        } else if topic.as_str().starts_with(INTERNAL_PREFIX) {
            "a processor cannot write to an internal topic".to_owned()
        } else if let Some(other) = others().find(|other| *topic == other.name.changelog_topic()) {
            format!("processor {} keeps its state in this topic", other.name)
        } else {
            continue;
        };
        return Err(field(output, reason));
    }
    for other in others() {
        let verb = if other.deployment.inputs().any(|topic| *topic == changelog) {
            "reads"
        } else if writes(&other.deployment, &changelog) {
            "writes to"
        } else {
            continue;
        };
        let reason = format!(
            "processor {} {verb} {changelog}, which would be this processor's changelog",
            other.name
        );
        return Err(field("name", reason));
    }
    Ok(())
}

/// Checks that the existing state stays usable.
fn check_state(known: &Deployment, deployment: &Deployment) -> Result<(), DeploymentError> {
    let (old, new) = (&known.operation, &deployment.operation);
    let is_extended =
        new.grace_ms() > old.grace_ms() && Progress::is_adoptable(&options(known)?, &options(deployment)?);
    let old_window = if is_extended { &new.window } else { &old.window };
    // The module of a transform decides what it stores, and a rekey stores no values.
    let stores_values = !matches!(old.kind(), Kind::Transform | Kind::Rekey);
    let stored_format = |it: &Deployment| encode_value(&stores_values.then_some(it.input_format));
    let uses_plugins = |version: &Deployment| {
        // The plan of a pipeline knows whether its input has a serde.
        encode_value(&(stores_values && version.stage.is_none() && version.topic_plugins == Some(true)))
    };
    let changed = [
        (
            "input",
            encode_value(&known.input.as_str()),
            encode_value(&deployment.input.as_str()),
        ),
        (
            "kind",
            encode_value(&old.kind().name()),
            encode_value(&new.kind().name()),
        ),
        (
            "pipeline",
            encode_value(&known.stage.as_ref().map(|it| &it.pipeline)),
            encode_value(&deployment.stage.as_ref().map(|it| &it.pipeline)),
        ),
        ("input_format", stored_format(known), stored_format(deployment)),
        ("topic_plugins", uses_plugins(known), uses_plugins(deployment)),
        ("window", encode_value(old_window), encode_value(&new.window)),
        ("emit", encode_value(&old.emit), encode_value(&new.emit)),
        ("join", encode_value(&old.join), encode_value(&new.join)),
        ("table", encode_value(&old.table), encode_value(&new.table)),
    ];
    match changed.iter().find(|(_, old, new)| old != new) {
        Some((what, old, new)) => Err(DeploymentError::OrphansState(format!(
            "`{what}` would change from {} to {}, so the existing state cannot be reused",
            String::from_utf8_lossy(old),
            String::from_utf8_lossy(new)
        ))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use deployment::operation::{EmitSpec, Operation, WindowSpec};
    use deployment::records::From;
    use model::Timestamp;
    use plugin::{Descriptor, World};

    fn module(world: World) -> ModuleInfo {
        let parameter = |name: &str, required| Parameter {
            name: name.to_owned(),
            doc: format!("the {name}"),
            fallback: None,
            required,
            secret: false,
        };
        ModuleInfo {
            digest: Digest::new([1; 32]),
            size_bytes: 1,
            world,
            descriptor: Descriptor {
                parameters: vec![parameter("aggregate", true), parameter("value_field", false)],
                ..Descriptor::default()
            },
        }
    }

    fn hopping(size_ms: i64, advance_ms: i64, grace_ms: i64) -> Option<WindowSpec> {
        Some(WindowSpec::Hopping {
            size_ms,
            advance_ms,
            grace_ms,
        })
    }

    fn deployment() -> Deployment {
        Deployment {
            version: 1,
            module: Some(Digest::new([1; 32])),
            input: TopicName::new("in").unwrap(),
            from: From::Earliest,
            output: TopicName::new("out").unwrap(),
            extra_outputs: Vec::new(),
            late_topic: None,
            input_format: plugin::schemas::InputFormat::default(),
            output_schema: None,
            topic_plugins: None,
            operation: Operation {
                window: hopping(60_000, 30_000, 0),
                emit: Some(EmitSpec::Update),
                ..Operation::default()
            },
            config: [("aggregate".to_owned(), "count".to_owned())].into(),
            state: deployment::records::StateSettings::default(),
            guarantee: deployment::records::Guarantee::AtLeastOnce,
            max_future_ms: None,
            paused: false,
            previous: None,
            is_shadow: false,
            limits: plugin::ModuleLimits::UNSET,
            owner: None,
            stage: None,
            sink: None,
            first_partitions: None,
            first_offsets: Vec::new(),
            changelog_id: None,
            allow: Vec::new(),
        }
    }

    fn deployed(name: &str, deployment: Deployment) -> Deployed {
        Deployed {
            name: ProcessorName::new(name).unwrap(),
            deployment: deployment.into(),
            since: Timestamp::from_millis(0),
        }
    }

    /// Returns the validation result for the deployment after `change`, with the unchanged one deployed as `a`.
    fn verdict(name: &str, change: impl FnOnce(&mut Deployment)) -> String {
        let mut changed = deployment();
        change(&mut changed);
        let name = ProcessorName::new(name).unwrap();
        let others = [deployed("a", deployment())];
        let checked = check(&name, &changed, Some(&module(World::KeyedAggregator)), &others);
        checked.map_or_else(|error| error.to_string(), |()| "fine".to_owned())
    }

    fn topic(name: &str) -> TopicName {
        TopicName::new(name).unwrap()
    }

    #[test]
    fn a_valid_deployment_is_accepted() {
        assert_eq!(verdict("b", |_| {}), "fine");
        let anew = |deployment: &mut Deployment| {
            deployment.version = 2;
            deployment.output = topic("elsewhere");
            deployment.config.insert("value_field".into(), "delay".into());
        };
        assert_eq!(verdict("a", anew), "fine");
    }

    #[test]
    fn a_loop_is_refused_unless_it_is_allowed_or_exists_already() {
        let back = |deployment: &mut Deployment| (deployment.input, deployment.output) = (topic("out"), topic("in"));
        assert!(verdict("b", back).contains("out -> processor b -> in -> processor a -> out"));
        let retry = verdict("b", |it| (it.input, it.output) = (topic("a-dead-letter"), topic("in")));
        assert!(retry.starts_with("`output`: records would go round"), "{retry}");
        let mut looping = deployment();
        back(&mut looping);
        let allowed = |it: &mut Deployment| {
            back(it);
            it.allow.push(Allowance::Loop);
        };
        assert_eq!(verdict("b", allowed), "fine");
        let stored = [deployed("a", deployment()), deployed("b", looping.clone())];
        let module = module(World::KeyedAggregator);
        assert_eq!(check(&stored[1].name, &looping, Some(&module), &stored), Ok(()));
    }

    #[test]
    fn no_processor_writes_a_side_of_a_stream_table_join_in_a_pipeline() {
        for (fields, is_refused) in [("type: stream-table", true), ("before: 1m", false)] {
            let text = format!("from: left\nto: joined\nsteps:\n- join: {{ topic: out, as: it, {fields} }}");
            let parsed = pipeline::file::Pipeline::parse("p", text.as_bytes()).unwrap();
            let stages = pipeline::compile::compile(&parsed, &|_| None).unwrap().stages;
            let mut all = Vec::from_iter(stages.into_iter().map(|(name, it)| deployed(name.as_str(), it)));
            all.push(deployed("a", deployment()));
            let refused = all
                .iter()
                .filter(|it| check_no_paced_join(&it.name, &it.deployment, &all).is_err());
            let expected: &[&str] = if is_refused { &["p.join.right", "a"] } else { &[] };
            assert_eq!(Vec::from_iter(refused.map(|it| it.name.as_str())), expected);
        }
    }

    #[test]
    fn a_topic_plugin_cannot_be_deployed_as_a_processor() {
        let name = ProcessorName::new("a").unwrap();
        let refused = check(&name, &deployment(), Some(&module(World::Serde)), &[]).unwrap_err();
        assert!(refused.to_string().contains("the module is a serde"), "{refused}");
    }

    #[test]
    fn invalid_windows_are_refused() {
        let refused = verdict("b", |deployment| {
            deployment.operation.window = hopping(60_000, 60_001, 0)
        });
        assert!(
            refused.starts_with("`window`: invalid advance of 60001 ms"),
            "{refused}"
        );
        let refused = verdict("b", |deployment| {
            deployment.operation.window = hopping(60_000, 30_000, -1)
        });
        assert!(
            refused.starts_with("`window`: invalid grace period of -1 ms"),
            "{refused}"
        );
    }

    #[test]
    fn the_configuration_must_match_the_parameters_of_the_module() {
        let refused = verdict("b", |deployment| deployment.config.clear());
        assert_eq!(refused, "`config`: the module needs `aggregate`: the aggregate");
        let set = |name: &'static str| {
            move |deployment: &mut Deployment| {
                deployment.config.insert(name.into(), "x".into());
            }
        };
        let refused = verdict("b", set("value_feild"));
        assert_eq!(
            refused,
            "`config`: the module has no parameter `value_feild`; did you mean `value_field`?"
        );
        let refused = verdict("b", set("quorum"));
        assert_eq!(
            refused,
            "`config`: the module has no parameter `quorum`; valid parameters: aggregate, value_field"
        );
        let much = |deployment: &mut Deployment| {
            deployment
                .config
                .insert("value_field".into(), "x".repeat(CONFIG_BYTES_MAX));
        };
        assert!(verdict("b", much).contains("the limit is 256 entries and 65536 bytes"));
    }

    #[test]
    fn a_topic_in_conflicting_roles_is_refused() {
        let out = |name: &'static str| move |deployment: &mut Deployment| deployment.output = topic(name);
        for (name, output, why) in [
            ("b", "in", "cannot write to the topic that it reads"),
            ("b", "b-changelog", "reserved for the processor"),
            ("b", "b-dead-letter", "reserved for the processor"),
            ("b", "a-changelog", "processor a keeps its state in this topic"),
            ("b", "__consumer_offsets", "an internal topic"),
        ] {
            let refused = verdict(name, out(output));
            assert!(refused.contains(why), "{output}: {refused}");
            let refused = verdict(name, |deployment| deployment.extra_outputs = vec![topic(output)]);
            assert!(
                refused.starts_with("`extra_outputs`") && refused.contains(why),
                "{refused}"
            );
            let refused = verdict(name, |deployment| deployment.late_topic = Some(topic(output)));
            assert!(
                refused.starts_with("`late_topic`") && refused.contains(why),
                "{refused}"
            );
        }
        let refused = verdict("b", |deployment| deployment.input = topic("b-dead-letter"));
        assert!(refused.starts_with("`input`"), "{refused}");
    }

    #[test]
    fn a_change_that_does_not_fit_the_state_is_refused() {
        type Change = fn(&mut Deployment);
        let changes: [(&str, Change); 4] = [
            ("input", |deployment| deployment.input = topic("other")),
            ("window", |deployment| {
                deployment.operation.window = hopping(90_000, 30_000, 0)
            }),
            ("window", |deployment| {
                deployment.operation.window = hopping(60_000, 20_000, 1)
            }),
            ("emit", |deployment| deployment.operation.emit = Some(EmitSpec::Final)),
        ];
        for (what, change) in changes {
            let refused = verdict("a", change);
            assert!(
                refused.starts_with(&format!("`{what}` would change from ")),
                "{refused}"
            );
            assert_eq!(verdict("b", change), "fine");
        }
    }

    #[test]
    fn the_line_of_a_steps_code_is_no_setting_of_its_state() {
        let hash = |name: &str, value: &str| {
            let stored = br#"{"version":1,"input":"in","from":"earliest","output":"out","paused":false}"#;
            let mut deployment: Deployment = deployment::records::decode_value(stored).unwrap();
            deployment.config.insert(name.to_owned(), value.to_owned());
            settings_hash(&deployment)
        };

        assert_eq!(hash(LINES_ABOVE, "7"), hash(LINES_ABOVE, "8"));
        assert_ne!(hash("limit", "7"), hash("limit", "8"));
    }
}
