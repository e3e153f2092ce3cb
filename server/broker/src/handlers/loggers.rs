//! The resource type BROKER_LOGGER of DescribeConfigs and IncrementalAlterConfigs: this broker's log levels (KIP-412).
//!
//! A change is not stored, so it lasts until the process ends. The levels of a resource change together or not at all.

use std::collections::{BTreeMap, BTreeSet};

use model::ErrorCode;
use protocol::messages::describe_configs_request::DescribeConfigsResource;
use protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use protocol::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig, IncrementalAlterConfigsRequest,
};
use protocol::messages::incremental_alter_configs_response::{
    AlterConfigsResourceResponse, IncrementalAlterConfigsResponse,
};
use tracing::level_filters::LevelFilter;

use crate::errors::Refusal;
use crate::node::Broker;

pub(crate) const RESOURCE_TYPE: i8 = 8;
/// DYNAMIC_BROKER_LOGGER_CONFIG.
const CONFIG_SOURCE: i8 = 6;
const SET: i8 = 0;
const DELETE: i8 = 1;
/// Kafka's names. Nothing is logged above ERROR, so FATAL shows errors too.
const LEVELS: [(&str, LevelFilter); 7] = [
    ("OFF", LevelFilter::OFF),
    ("ERROR", LevelFilter::ERROR),
    ("FATAL", LevelFilter::ERROR),
    ("WARN", LevelFilter::WARN),
    ("INFO", LevelFilter::INFO),
    ("DEBUG", LevelFilter::DEBUG),
    ("TRACE", LevelFilter::TRACE),
];

/// The logger whose level applies to those without one of their own.
pub const ROOT_LOGGER: &str = "root";

/// The log levels of the process, which the binary owns.
pub trait Loggers: Send + Sync {
    /// The effective level of each logger, by name.
    fn levels(&self) -> BTreeMap<String, LevelFilter>;
    /// With `None`, the logger follows the root logger again.
    fn set(&self, logger: &str, level: Option<LevelFilter>);
}

pub(crate) fn describe(
    broker: &Broker,
    loggers: Option<&dyn Loggers>,
    resource: &DescribeConfigsResource,
) -> Result<Vec<DescribeConfigsResourceResult>, Refusal> {
    let mut levels = of_this_broker(broker, loggers, &resource.resource_name)?.levels();
    if let Some(keys) = resource.configuration_keys.as_ref().filter(|it| !it.is_empty()) {
        levels.retain(|name, _| keys.iter().any(|it| **it == **name));
    }
    let entries = levels.into_iter().map(|(name, level)| DescribeConfigsResourceResult {
        name: name.into(),
        value: LEVELS.iter().find(|it| it.1 == level).map(|it| it.0.into()),
        config_source: CONFIG_SOURCE,
        ..Default::default()
    });
    Ok(entries.collect())
}

/// Answers for the loggers of a request. The other resources stay in it, for the controller.
pub(crate) fn alter(
    broker: &Broker,
    loggers: Option<&dyn Loggers>,
    request: &mut IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let validates_only = request.validate_only;
    let own = request.resources.extract_if(.., |it| it.resource_type == RESOURCE_TYPE);
    let responses = own.map(|resource| {
        let refusal = change(broker, loggers, &resource, validates_only).err();
        AlterConfigsResourceResponse {
            error_code: refusal.as_ref().map_or(ErrorCode::None, |it| it.code).code(),
            error_message: refusal.and_then(|it| it.message).map(Into::into),
            resource_type: RESOURCE_TYPE,
            resource_name: resource.resource_name,
            ..Default::default()
        }
    });
    IncrementalAlterConfigsResponse {
        responses: responses.collect(),
        ..Default::default()
    }
}

fn change(
    broker: &Broker,
    loggers: Option<&dyn Loggers>,
    resource: &AlterConfigsResource,
    validates_only: bool,
) -> Result<(), Refusal> {
    let loggers = of_this_broker(broker, loggers, &resource.resource_name)?;
    if BTreeSet::from_iter(resource.configs.iter().map(|it| &it.name)).len() < resource.configs.len() {
        return Err(Refusal::new(ErrorCode::InvalidRequest, "a logger is named twice"));
    }
    let known = loggers.levels();
    let levels = resource.configs.iter().map(|it| wanted_level(it, &known));
    let levels = levels.collect::<Result<Vec<_>, _>>()?;
    for (config, level) in resource.configs.iter().zip(levels).filter(|_| !validates_only) {
        loggers.set(&config.name, level);
    }
    Ok(())
}

fn wanted_level(
    config: &AlterableConfig,
    known: &BTreeMap<String, LevelFilter>,
) -> Result<Option<LevelFilter>, Refusal> {
    let invalid_request = |reason| Err(Refusal::new(ErrorCode::InvalidRequest, reason));
    let invalid_config = |reason: String| Err(Refusal::new(ErrorCode::InvalidConfig, reason));
    match (config.config_operation, &*config.name, config.value.as_deref()) {
        (SET | DELETE, name, _) if !known.contains_key(name) => {
            let names = Vec::from_iter(known.keys().map(String::as_str)).join(", ");
            invalid_config(format!("there is no logger {name}; the loggers are {names}"))
        }
        (DELETE, ROOT_LOGGER, _) => invalid_request("the root logger must keep a level"),
        (DELETE, ..) => Ok(None),
        (SET, _, Some(level)) => match LEVELS.iter().find(|it| it.0 == level) {
            Some(found) => Ok(Some(found.1)),
            None => invalid_config(format!(
                "there is no log level {level}; the levels are {}",
                LEVELS.map(|it| it.0).join(", ")
            )),
        },
        _ => invalid_request("a log level can only be set to a value, or deleted"),
    }
}

fn of_this_broker<'a>(
    broker: &Broker,
    loggers: Option<&'a dyn Loggers>,
    name: &str,
) -> Result<&'a dyn Loggers, Refusal> {
    let id = broker.id().to_string();
    loggers.filter(|_| name == id).ok_or_else(|| {
        let reason = format!("this is broker {id}, and each broker answers only for its own loggers");
        Refusal::new(ErrorCode::InvalidRequest, reason)
    })
}
