//! Tries a change of TLS and SASL keys that a client sends to a controller (KIP-919).
//!
//! Kafka's tools send it to the active controller, whichever node it is for. That one lets another controller try its own change.

use std::sync::Arc;
use std::time::Duration;

use model::{BrokerId, ErrorCode};
use network::security_configs::{SecuredListeners, SecuredNode, wrong_node};
use network::{Lane, Pool};
use protocol::{Request, Response};
use raft::Address;

use crate::handle::ControllerHandle;

const ANSWER_WAIT_MAX: Duration = Duration::from_secs(5);

/// Removes the resources that must not be stored from a request, and returns the response for them.
pub(crate) async fn refuse_unusable(
    handle: &ControllerHandle,
    listeners: &Arc<dyn SecuredListeners>,
    request: &mut Request,
    version: i16,
) -> Option<Response> {
    let id = handle.node_id();
    let static_configs = &handle.options.controller.static_configs;
    let node = SecuredNode {
        id,
        configs: &|| {
            handle
                .image()
                .configs
                .broker_layers(id.to_string().into(), static_configs)
        },
        listeners,
    };
    let elsewhere = |name, trial| objection_of_other(handle, name, trial);
    node.refuse_unusable(request, version, elsewhere).await
}

async fn objection_of_other(handle: &ControllerHandle, name: String, trial: Request) -> Option<String> {
    // The client gets NOT_CONTROLLER, and finds the active one.
    if !handle.status().is_leader {
        return None;
    }
    let Some(address) = controller_address(handle, &name) else {
        return Some(wrong_node("controller", handle.node_id()));
    };

    let pool = Pool::eager(handle.options.connector.named(&handle.node_id().to_string()));
    let answer = pool
        .call(&address, Lane::Exclusive, trial, i16::MAX, ANSWER_WAIT_MAX)
        .await;
    let (code, message) = match answer.map(outcome) {
        Ok(outcome) => outcome?,
        Err(error) => {
            return Some(format!(
                "controller {name} must try the change, and does not answer: {error}"
            ));
        }
    };

    // A controller that is not active says so only after the change has passed.
    let has_passed = [ErrorCode::None, ErrorCode::NotController]
        .map(ErrorCode::code)
        .contains(&code);
    (!has_passed).then(|| format!("controller {name} refuses the change: {message}"))
}

fn controller_address(handle: &ControllerHandle, name: &str) -> Option<String> {
    let id = BrokerId::from_wire(name.parse().ok()?).filter(|id| *id != handle.node_id())?;
    let image = handle.image();
    let mut endpoints = image.cluster.controllers.get(&id)?.endpoints.iter();
    let endpoint = endpoints.find(|endpoint| endpoint.name.eq_ignore_ascii_case(&handle.options.listener))?;

    let address = Address {
        host: endpoint.host.clone(),
        port: endpoint.port,
    };
    Some(address.to_string())
}

/// The error code and the message for the only resource.
fn outcome(response: Response) -> Option<(i16, String)> {
    let (code, message) = match response {
        Response::IncrementalAlterConfigs(mut all) => {
            all.responses.pop().map(|row| (row.error_code, row.error_message))
        }
        Response::AlterConfigs(mut all) => all.responses.pop().map(|row| (row.error_code, row.error_message)),
        _ => None,
    }?;
    Some((code, message.unwrap_or_default().to_string()))
}
