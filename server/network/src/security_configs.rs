//! Tries a change of a node's TLS and SASL keys before it is stored. Only that node can read its files (KIP-226).

use std::sync::Arc;

use config::{BrokerConfigs, Change, Changed, Operation, Target, alter, is_security_key, replace};
use model::{BrokerId, ErrorCode};
use protocol::messages::alter_configs_request::AlterConfigsRequest;
use protocol::messages::incremental_alter_configs_request::IncrementalAlterConfigsRequest;
use protocol::{Request, Response};

/// The resource type of a node's configuration.
const BROKER_RESOURCE: i8 = 4;

/// The listeners of the process, which the binary owns.
pub trait SecuredListeners: Send + Sync {
    /// Reads files, and changes nothing.
    ///
    /// # Errors
    /// If a listener that one of `keys` applies to could not work with these values.
    fn try_configs(&self, configs: &BrokerConfigs, keys: &[String]) -> Result<(), Box<dyn std::error::Error>>;
}

/// The broker or controller that a request has entered.
pub struct SecuredNode<'a> {
    pub id: BrokerId,
    /// Its present configuration.
    pub configs: &'a (dyn Fn() -> BrokerConfigs + Sync),
    pub listeners: &'a Arc<dyn SecuredListeners>,
}

/// What a request wants for one broker.
enum Edit<'a> {
    Incremental(Vec<Change<'a>>),
    Whole(Vec<(&'a str, Option<&'a str>)>),
}

impl SecuredNode<'_> {
    /// Removes the resources that must not be stored from a request, and returns the response for them.
    ///
    /// `elsewhere` judges a change of another node's TLS keys. It gets that node's name, and a request that only validates the change.
    /// Deleting keys is always possible, for a node that is down.
    pub async fn refuse_unusable<F: Future<Output = Option<String>>>(
        &self,
        request: &mut Request,
        version: i16,
        elsewhere: impl Fn(String, Request) -> F,
    ) -> Option<Response> {
        let mut refused = Vec::new();
        for (index, name, edit) in edits(request) {
            let reason = if name == self.id.to_string() {
                self.objection(&edit).await
            } else if edit.sets_tls_key() {
                elsewhere(name.to_owned(), only_resource(request, index)?).await
            } else {
                None
            };
            refused.extend(reason.map(|reason| (index, reason)));
        }

        let mut response: Option<Response> = None;
        for (index, reason) in refused.into_iter().rev() {
            let alone = only_resource(request, index)?;
            remove_resource(request, index);
            let refusal = alone.refusal(version, ErrorCode::InvalidRequest, Some(&reason))?;
            match &mut response {
                Some(response) => security::merge(response, refusal),
                None => response = Some(refusal),
            }
        }
        response
    }

    /// `None` also for an edit that is invalid in itself, because the controller refuses that with Kafka's error.
    async fn objection(&self, edit: &Edit<'_>) -> Option<String> {
        let current = (self.configs)();
        let changed = match edit {
            Edit::Incremental(changes) => alter(Target::Broker, &current.dynamic_broker, changes, &current),
            Edit::Whole(values) => replace(Target::Broker, &current.dynamic_broker, values, &current),
        };
        let mut changed = changed.ok()?;
        changed.retain(|(key, _)| is_security_key(key));
        if changed.is_empty() {
            return None;
        }

        let listeners = self.listeners.clone();
        let tried = tokio::task::spawn_blocking(move || try_changes(&*listeners, &current, changed)).await;
        tried.unwrap_or_else(|error| Some(format!("cannot try the security settings: {error}")))
    }
}

/// Why a node in this `role` refuses a change for a broker that it cannot ask.
#[must_use]
pub fn wrong_node(role: &str, id: BrokerId) -> String {
    format!("this is {role} {id}; send a change of TLS keys to the broker that must load them")
}

/// The resources that name one broker, each with its index and its name.
fn edits(request: &Request) -> Vec<(usize, &str, Edit<'_>)> {
    let is_one_broker = |kind: i8, name: &str| kind == BROKER_RESOURCE && !name.is_empty();
    let mut edits = Vec::new();

    if let Request::IncrementalAlterConfigs(request) = request {
        for (index, resource) in request.resources.iter().enumerate() {
            if !is_one_broker(resource.resource_type, &resource.resource_name) {
                continue;
            }
            let changes = resource.configs.iter().filter_map(|config| {
                Some(Change {
                    name: &config.name,
                    operation: Operation::from_code(config.config_operation)?,
                    value: config.value.as_deref(),
                })
            });
            edits.push((index, &*resource.resource_name, Edit::Incremental(changes.collect())));
        }
    }

    if let Request::AlterConfigs(request) = request {
        for (index, resource) in request.resources.iter().enumerate() {
            if !is_one_broker(resource.resource_type, &resource.resource_name) {
                continue;
            }
            let values = resource.configs.iter();
            let values = values.map(|config| (&*config.name, config.value.as_deref()));
            edits.push((index, &*resource.resource_name, Edit::Whole(values.collect())));
        }
    }
    edits
}

fn only_resource(request: &Request, index: usize) -> Option<Request> {
    match request {
        Request::IncrementalAlterConfigs(request) => Some(Request::from(IncrementalAlterConfigsRequest {
            resources: vec![request.resources.get(index)?.clone()],
            validate_only: true,
            ..Default::default()
        })),
        Request::AlterConfigs(request) => Some(Request::from(AlterConfigsRequest {
            resources: vec![request.resources.get(index)?.clone()],
            validate_only: true,
            ..Default::default()
        })),
        _ => None,
    }
}

fn remove_resource(request: &mut Request, index: usize) {
    match request {
        Request::IncrementalAlterConfigs(request) => drop(request.resources.remove(index)),
        Request::AlterConfigs(request) => drop(request.resources.remove(index)),
        _ => {}
    }
}

fn try_changes(listeners: &dyn SecuredListeners, current: &BrokerConfigs, changed: Vec<Changed>) -> Option<String> {
    let keys = Vec::from_iter(changed.iter().map(|(key, _)| key.clone()));
    let only_deletes = changed.iter().all(|(_, value)| value.is_none());
    let mut next = current.clone();
    for (key, value) in changed {
        match value {
            Some(value) => next.dynamic_broker.insert(key, value),
            None => next.dynamic_broker.remove(&key),
        };
    }

    let error = listeners.try_configs(&next, &keys).err()?;
    // Values that already fail can be deleted one at a time.
    if only_deletes && listeners.try_configs(current, &keys).is_err() {
        return None;
    }
    Some(error.to_string())
}

impl Edit<'_> {
    fn sets_tls_key(&self) -> bool {
        let is_tls_key = |key: &str| is_security_key(key) && (key.starts_with("ssl.") || key.contains(".ssl."));
        match self {
            Edit::Incremental(changes) => changes
                .iter()
                .any(|change| change.operation != Operation::Delete && is_tls_key(change.name)),
            Edit::Whole(values) => values.iter().any(|(key, _)| is_tls_key(key)),
        }
    }
}
