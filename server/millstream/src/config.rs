//! Loads a node's configuration from its file, the environment and the command line.

pub(crate) mod archive;
pub(crate) mod connections;
pub(crate) mod controller_port;
mod placeholders;
pub(crate) mod worker;

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use clap::Args;
use config::security::SecuritySettings;
use config::{
    BrokerSettings, ConfigError, Configs, DEFAULT_LOG_DIRECTORY, Scope, ServerProperties, Setting, decode_text, lookup,
};
use metadata::Image;
use metadata::image::ConfigResource;
use quorum::exchange::LOG_FOLDER;
use storage::log_directory::META_PROPERTIES;
use tracing::warn;

use self::connections::{ConnectionArgs, ConnectionSource};
use crate::protection::Protection;
use crate::serve::taken_ports::DefaultListeners;

const CONFIG_FILE_BYTES_MAX: u64 = 16 << 20;

/// The suffix that derives a data directory's name from a log directory outside it.
const DATA_ENDING: &str = ".millstream";

/// The arguments of `serve`.
#[derive(Args, Debug, Default)]
pub(crate) struct ServeArgs {
    /// Properties file in the format of Kafka's server.properties. Without it, the node runs as a single broker and
    /// controller.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// Same as --config.
    #[arg(value_name = "FILE", conflicts_with = "config")]
    config_file: Option<PathBuf>,
    /// Data directory of the node. Its `log` subdirectory is used as log.dirs.
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Set a configuration key. Overrides the file and the environment.
    #[arg(long = "set", value_name = "KEY=VALUE")]
    settings: Vec<Setting>,
    #[command(flatten)]
    connections: ConnectionArgs,
}

/// A node's startup configuration.
pub(crate) struct NodeConfig {
    pub(crate) static_configs: Configs,
    pub(crate) settings: BrokerSettings,
    pub(crate) protection: Arc<Protection>,
    /// The directory for data other than logs: modules, their compiled code and the state stores of tasks.
    pub(crate) data_directory: PathBuf,
    /// The controller port, if the node chose it.
    pub(crate) chosen_controller_port: Option<u16>,
    /// The keys given with `--set`.
    pub(crate) command_line_keys: Vec<String>,
    pub(crate) default_listeners: DefaultListeners,
    pub(crate) connections: ConnectionSource,
}

impl NodeConfig {
    pub(crate) fn load(mut args: ServeArgs) -> anyhow::Result<Self> {
        args.config = args.config.or(args.config_file.take());
        let properties = merge_sources(&args)?;
        let default_listeners = DefaultListeners::of_node(properties.values());
        let given_values = properties.values().clone();
        let explained = |error| blame_quotes(&properties, error);
        let mut loaded = properties.clone().load().map_err(explained)?;
        for notice in &loaded.notices {
            warn!("{notice}");
        }
        let mut settings = BrokerSettings::resolve(&loaded.configs).map_err(explained)?;
        if let Some(left_out) = args
            .data_dir
            .as_deref()
            .and_then(|it| left_out(it, &settings.log.directories))
        {
            bail!(
                "log.dirs does not include {}, which contains logs: add it to log.dirs, or use another --data-dir",
                left_out.display()
            );
        }
        let first = settings.log.directories.first().map(Path::new);
        let data_directory = args.data_dir.or_else(|| first.map(beside));
        let data_directory = data_directory.context("log.dirs must list at least one directory")?;
        // The port is saved in the data directory, which is only known after a first load.
        let chosen_controller_port = loaded
            .has_added_controller
            .then(|| controller_port::choose(&data_directory))
            .transpose()?;
        if let Some(port) = chosen_controller_port {
            loaded = properties.with_controller_port(port).load()?;
            settings = BrokerSettings::resolve(&loaded.configs)?;
        }
        let security = SecuritySettings::resolve(&loaded.configs, &settings)?;
        Ok(NodeConfig {
            protection: Arc::new(Protection::load(security, &settings)?),
            connections: ConnectionSource::load(&args.connections, &settings, &given_values)?,
            static_configs: loaded.configs.static_values,
            settings,
            data_directory,
            chosen_controller_port,
            command_line_keys: args.settings.into_iter().map(|setting| setting.name).collect(),
            default_listeners,
        })
    }
}

/// Names the key whose quotes cause the error, if there is one. As in Kafka, quotes are part of a value.
fn blame_quotes(properties: &ServerProperties, error: ConfigError) -> anyhow::Error {
    let is_cause = |name: &String, value: &str| {
        let unquote = |quote| value.trim().strip_prefix(quote)?.strip_suffix(quote);
        let unquoted = unquote('"').or_else(|| unquote('\''));
        unquoted
            .filter(|_| lookup(Scope::Broker, name).is_some())
            .is_some_and(|value| {
                let (name, value) = (name.clone(), value.to_owned());
                let loaded = properties.clone().with_settings([Setting { name, value }]).load();
                let settings = loaded.and_then(|loaded| BrokerSettings::resolve(&loaded.configs));
                settings.err().as_ref() != Some(&error)
            })
    };
    match properties.values().iter().find(|(name, value)| is_cause(name, value)) {
        Some((name, _)) => anyhow::Error::new(error).context(format!(
            "remove the quotes around the value of {name}, because they count as part of the value"
        )),
        None => error.into(),
    }
}

fn merge_sources(args: &ServeArgs) -> anyhow::Result<ServerProperties> {
    let properties = match &args.config {
        Some(file) => read_properties(file)?,
        None => ServerProperties::single_node(),
    };
    let mut properties = properties
        .with_environment(std::env::vars_os())?
        .with_settings(args.data_dir.as_deref().map(log_directory).transpose()?)
        .with_settings(args.settings.iter().cloned());
    // Release 0.1.0 ignored `log.dir` when it ran without a file. Such a node must still find its data.
    let values = properties.values();
    if args.config.is_none()
        && !values.contains_key("log.dirs")
        && values.get("log.dir").is_some_and(|path| !holds_data(Path::new(path)))
        && holds_data(Path::new(DEFAULT_LOG_DIRECTORY))
    {
        warn!("log.dir is ignored because {DEFAULT_LOG_DIRECTORY} holds data; set log.dirs to use another directory");
        properties = properties.with_settings([format!("log.dirs={DEFAULT_LOG_DIRECTORY}").parse()?]);
    }
    let resolved = placeholders::resolve(properties.values())?;
    Ok(properties.with_settings(resolved))
}

/// Reads a properties file in UTF-8, Latin-1 or UTF-16.
pub(crate) fn read_properties(path: &Path) -> anyhow::Result<ServerProperties> {
    decode_text(&read_bounded(path)?)
        .and_then(|text| ServerProperties::from_file(&text))
        .with_context(|| format!("cannot parse {}", path.display()))
}

pub(crate) fn read_bounded(path: &Path) -> anyhow::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)
        .and_then(|file| file.take(CONFIG_FILE_BYTES_MAX + 1).read_to_end(&mut bytes))
        .with_context(|| format!("cannot read {}", path.display()))?;
    ensure!(
        bytes.len() as u64 <= CONFIG_FILE_BYTES_MAX,
        "{} is larger than {CONFIG_FILE_BYTES_MAX} bytes, the limit for a configuration file",
        path.display()
    );
    Ok(bytes)
}

fn holds_data(log_directory: &Path) -> bool {
    log_directory.join(META_PROPERTIES).exists()
}

/// Founding copies `min.insync.replicas` to the cluster's configuration, so a later edit of the file has no effect.
pub(crate) fn warn_about_min_in_sync(static_configs: &Configs, image: &Image) {
    const KEY: &str = "min.insync.replicas";
    let number = |text: &str| text.trim().parse::<i32>().ok();
    if let Some(own) = static_configs.get(KEY).and_then(|it| number(it))
        && let Some(shared) = image
            .configs
            .get(&ConfigResource::all_brokers(), KEY)
            .and_then(|it| number(it))
        && own != shared
    {
        warn!(
            "{KEY} is {own} in this node's configuration, but the cluster-wide value {shared} overrides it; to change \
             that, run `millstream config set --all-brokers {KEY}={own}`"
        );
    }
}

/// A file from a larger cluster asks for replicas that one node cannot provide.
pub(crate) fn warn_about_replication(settings: &BrokerSettings, static_configs: &Configs) {
    for (key, factor, affected) in [
        (
            "default.replication.factor",
            settings.replication_factor,
            "topics that use this default",
        ),
        (
            "offsets.topic.replication.factor",
            settings.offsets_topic.replication_factor,
            "the offsets topic for consumer groups",
        ),
        (
            "transaction.state.log.replication.factor",
            settings.transaction_topic.replication_factor,
            "the topic for transactions",
        ),
    ] {
        if factor > 1 && static_configs.contains_key(key) {
            warn!(
                "{key} is {factor}, but the cluster has one broker: {affected} cannot be created; set it to 1 or add brokers"
            );
        }
    }
}

/// Returns the data directory for a log directory. This is the parent if the log directory is named `log`. Otherwise it
/// is a sibling, because Kafka treats every subdirectory of a log directory as a partition.
fn beside(log_directory: &Path) -> PathBuf {
    match log_directory.parent() {
        Some(parent) if log_directory.ends_with(LOG_FOLDER) => parent.to_owned(),
        _ => {
            let mut name = log_directory.as_os_str().to_owned();
            name.push(DATA_ENDING);
            PathBuf::from(name)
        }
    }
}

/// Returns the log directory in `data_directory` if it is formatted but not listed in `log.dirs`. The node would
/// otherwise start empty in another directory.
fn left_out(data_directory: &Path, log_directories: &[String]) -> Option<PathBuf> {
    let folder = data_directory.join(LOG_FOLDER);
    let is_same = |named: &String| same_file(Path::new(named), &folder);
    (holds_data(&folder) && !log_directories.iter().any(is_same)).then_some(folder)
}

fn same_file(one: &Path, other: &Path) -> bool {
    match (one.canonicalize(), other.canonicalize()) {
        (Ok(one), Ok(other)) => one == other,
        _ => false,
    }
}

fn log_directory(directory: &Path) -> anyhow::Result<Setting> {
    let path = directory.join(LOG_FOLDER);
    let value = path
        .to_str()
        .with_context(|| format!("{} is not UTF-8", path.display()))?
        .to_owned();
    Ok(Setting {
        name: "log.dirs".to_owned(),
        value,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_data_directory_in_use_is_not_left_out() {
        let temporary = tempfile::tempdir().unwrap();
        let data = temporary.path().join("data");
        let log = data.join(LOG_FOLDER);
        std::fs::create_dir_all(&log).unwrap();
        let elsewhere = [temporary.path().to_str().unwrap().to_owned()];
        assert_eq!(left_out(&data, &elsewhere), None, "nothing is there yet");
        std::fs::write(log.join(META_PROPERTIES), "").unwrap();
        assert_eq!(left_out(&data, &elsewhere), Some(log));
        let named = [elsewhere[0].clone(), format!("{}/./log", data.display())];
        assert_eq!(left_out(&data, &named), None);
    }

    #[test]
    fn quotes_are_named_only_if_they_cause_the_error() {
        let temporary = tempfile::tempdir().unwrap();
        let refusal = |lines: &str| {
            let file = temporary.path().join("server.properties");
            std::fs::write(&file, format!("broker.rack=\"a\"\n{lines}")).unwrap();
            let loaded = NodeConfig::load(ServeArgs {
                config: Some(file),
                config_file: None,
                data_dir: Some(temporary.path().join("data")),
                settings: Vec::new(),
                connections: ConnectionArgs::default(),
            });
            format!("{:#}", loaded.err().unwrap())
        };
        for (name, lines) in [
            ("auto.create.topics.enable", "auto.create.topics.enable=\"false\""),
            ("num.partitions", "num.partitions = '3' "),
            ("listeners", "listeners=\"PLAINTEXT://127.0.0.1:9092\""),
            ("log.cleanup.policy", "log.cleanup.policy=\"compact,delete\""),
        ] {
            let refusal = refusal(lines);
            assert!(
                refusal.starts_with(&format!("remove the quotes around the value of {name},")),
                "{refusal}"
            );
        }
        let refusal = refusal("num.partitions=many");
        assert!(refusal.starts_with("Invalid value many"), "{refusal}");
    }

    #[test]
    fn the_data_directory_is_never_inside_a_log_directory() {
        assert_eq!(beside(Path::new("data/log")), Path::new("data"));
        assert_eq!(
            beside(Path::new("/var/kafka-logs")),
            Path::new("/var/kafka-logs.millstream")
        );
        assert_eq!(beside(Path::new("log")), Path::new(""));
    }
}
