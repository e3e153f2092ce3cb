//! The broker lifecycle: registration, catch-up, unfencing, heartbeats and controlled shutdown (KIP-631).
//!
//! ```text
//! register ──> catch up (fenced, heartbeat every 10 ms) ──> running (every 2 s) ──> request shutdown ──> stop
//! ```

use std::sync::Arc;
use std::time::Duration;

use model::{ErrorCode, Uuid};
use protocol::messages::broker_heartbeat_request::BrokerHeartbeatRequest;
use protocol::messages::broker_heartbeat_response::BrokerHeartbeatResponse;
use protocol::messages::broker_registration_request::{BrokerRegistrationRequest, Feature, Listener};
use protocol::{Request, Response, Text};
use tokio::time::{Instant, sleep};
use tracing::{info, warn};

use crate::node::Broker;

/// The heartbeat interval until the broker has caught up with the metadata log.
const CATCH_UP_BEAT: Duration = Duration::from_millis(10);
/// The delay before a failed registration or heartbeat is retried.
const RETRY_WAIT: Duration = Duration::from_secs(2);
/// `initial.broker.registration.timeout.ms`
const REGISTRATION_WAIT_MAX: Duration = Duration::from_secs(60);
/// The maximum wait for the controller to approve a shutdown. The broker then stops without approval.
const SHUTDOWN_WAIT_MAX: Duration = Duration::from_secs(10);

/// A listener as advertised to other nodes and clients.
#[derive(Clone, Debug)]
pub struct Advertised {
    pub name: String,
    pub host: String,
    pub port: u16,
    /// Kafka's security protocol id. 0 is PLAINTEXT.
    pub security_protocol: i16,
}

/// The data that a broker registers with the controller.
#[derive(Clone, Debug)]
pub struct Registration {
    /// New for each process.
    pub incarnation_id: Uuid,
    pub listeners: Vec<Advertised>,
    /// The name, minimum level and maximum level of each feature.
    pub features: Vec<(&'static str, i16, i16)>,
    pub rack: Option<String>,
    pub log_directories: Vec<Uuid>,
    /// The broker epoch at the last clean shutdown, or `None` after a crash.
    pub previous_broker_epoch: Option<i64>,
}

/// The reason why a broker cannot join its cluster.
#[derive(Debug, thiserror::Error)]
pub enum RegistrationError {
    #[error("the controller rejected the registration of broker {broker_id}: {code}")]
    Refused { broker_id: i32, code: ErrorCode },
    #[error("the controller did not register broker {broker_id} within {} s", REGISTRATION_WAIT_MAX.as_secs())]
    Timeout { broker_id: i32 },
}

/// Registers the broker and returns its epoch.
///
/// # Errors
/// If the controller returns a non-retriable error, or registration times out.
pub(crate) async fn register(broker: &Arc<Broker>, registration: &Registration) -> Result<i64, RegistrationError> {
    let broker_id = broker.id().get();
    let deadline = Instant::now() + REGISTRATION_WAIT_MAX;
    loop {
        match broker
            .controller()
            .call(Request::from(registration_request(broker, registration)))
            .await
        {
            Ok(Response::BrokerRegistration(response)) => match ErrorCode::from_code(response.error_code) {
                Some(ErrorCode::None) => {
                    info!(broker_id, broker_epoch = response.broker_epoch, "registered");
                    return Ok(response.broker_epoch);
                }
                // The session of the previous incarnation may have to expire first.
                Some(ErrorCode::DuplicateBrokerRegistration | ErrorCode::NotController) => {
                    warn!(broker_id, code = response.error_code, "registration postponed");
                }
                code => {
                    let code = code.unwrap_or(ErrorCode::UnknownServerError);
                    return Err(RegistrationError::Refused { broker_id, code });
                }
            },
            Ok(_) => {
                return Err(RegistrationError::Refused {
                    broker_id,
                    code: ErrorCode::UnknownServerError,
                });
            }
            Err(error) => warn!(broker_id, %error, "registration failed"),
        }
        if Instant::now() + RETRY_WAIT > deadline {
            return Err(RegistrationError::Timeout { broker_id });
        }
        sleep(RETRY_WAIT).await;
    }
}

fn registration_request(broker: &Arc<Broker>, registration: &Registration) -> BrokerRegistrationRequest {
    let listeners = registration.listeners.iter().map(|listener| Listener {
        name: Text::from(listener.name.as_str()),
        host: Text::from(listener.host.as_str()),
        port: listener.port,
        security_protocol: listener.security_protocol,
        ..Default::default()
    });
    let features = registration.features.iter().map(|(name, min, max)| Feature {
        name: Text::from(*name),
        min_supported_version: *min,
        max_supported_version: *max,
        ..Default::default()
    });
    BrokerRegistrationRequest {
        broker_id: broker.id().get(),
        cluster_id: Text::from(broker.cluster_id()),
        incarnation_id: registration.incarnation_id,
        listeners: listeners.collect(),
        features: features.collect(),
        rack: registration.rack.as_deref().map(Text::from),
        is_migrating_zk_broker: false,
        log_dirs: registration.log_directories.clone(),
        previous_broker_epoch: registration.previous_broker_epoch.unwrap_or(-1),
        ..Default::default()
    }
}

/// Sends heartbeats until the broker has applied the metadata log up to its registration, and then until it is
/// unfenced.
pub(crate) async fn catch_up(broker: &Arc<Broker>) {
    loop {
        let caught_up = beat(broker, true, false)
            .await
            .is_some_and(|response| response.is_caught_up);
        if caught_up && broker.metadata_offset() >= broker.epoch() {
            break;
        }
        sleep(CATCH_UP_BEAT).await;
    }
    while beat(broker, false, false)
        .await
        .is_none_or(|response| response.is_fenced)
    {
        sleep(CATCH_UP_BEAT).await;
    }
}

/// Sends heartbeats until the task is aborted.
pub(crate) async fn send_heartbeats(broker: Arc<Broker>) {
    loop {
        sleep(broker.settings().heartbeat.interval).await;
        if beat(&broker, false, false)
            .await
            .is_none_or(|response| response.is_fenced)
        {
            warn!(
                broker_id = broker.id().get(),
                "the broker is fenced or cannot reach the controller"
            );
        }
    }
}

/// Sends heartbeats until the controller has received the list of failed directories.
pub(crate) async fn report_failed_directories(broker: &Arc<Broker>) {
    while beat(broker, false, false).await.is_none() {
        sleep(RETRY_WAIT).await;
    }
}

/// Requests a controlled shutdown and waits a limited time for approval.
pub(crate) async fn leave(broker: &Arc<Broker>) {
    let deadline = Instant::now() + SHUTDOWN_WAIT_MAX;
    while Instant::now() < deadline {
        match beat(broker, false, true).await {
            Some(response) if response.should_shut_down => return,
            Some(_) => sleep(CATCH_UP_BEAT).await,
            None => return,
        }
    }
}

/// Sends one heartbeat. Returns `None` if it failed or was rejected.
async fn beat(broker: &Arc<Broker>, want_fence: bool, want_shut_down: bool) -> Option<BrokerHeartbeatResponse> {
    let request = BrokerHeartbeatRequest {
        broker_id: broker.id().get(),
        broker_epoch: broker.epoch(),
        current_metadata_offset: broker.metadata_offset(),
        want_fence,
        want_shut_down,
        offline_log_dirs: broker.directories().offline_ids(),
        cordoned_log_dirs: (!want_fence).then(Vec::new),
        ..Default::default()
    };
    let sent_at = broker.clock().monotonic();
    match broker.controller().call(Request::from(request)).await {
        Ok(Response::BrokerHeartbeat(response)) if response.error_code == ErrorCode::None.code() => {
            if !response.is_fenced {
                broker.renew_lease(sent_at);
            }
            Some(response)
        }
        Ok(Response::BrokerHeartbeat(response)) => {
            warn!(
                broker_id = broker.id().get(),
                code = response.error_code,
                "heartbeat rejected"
            );
            None
        }
        Ok(_) => None,
        Err(error) => {
            warn!(broker_id = broker.id().get(), %error, "heartbeat failed");
            None
        }
    }
}
