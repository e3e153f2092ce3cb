//! The broker lifecycle: registration, catch-up, unfencing, heartbeats and controlled shutdown (KIP-631).
//!
//! ```text
//! register ──> catch up (fenced, heartbeat every 10 ms) ──> running (every 2 s) ──> request shutdown ──> stop
//! ```

use std::sync::Arc;
use std::time::Duration;

use metadata::image::TopicImage;
use metadata::{Image, mark_millstream_broker};
use model::{ErrorCode, Uuid};
use protocol::messages::broker_heartbeat_request::BrokerHeartbeatRequest;
use protocol::messages::broker_heartbeat_response::BrokerHeartbeatResponse;
use protocol::messages::broker_registration_request::{BrokerRegistrationRequest, Feature, Listener};
use protocol::{Request, Response, Text};
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tracing::{info, warn};

use crate::election_reports::log_reports;
use crate::node::Broker;
use crate::peers;

/// The heartbeat interval until the broker has caught up with the metadata log.
const CATCH_UP_BEAT: Duration = Duration::from_millis(10);
/// The delay before a failed registration or heartbeat is retried.
const RETRY_WAIT: Duration = Duration::from_millis(200);
/// The maximum wait for another broker with the same id to respond.
const DUPLICATE_WAIT_MAX: Duration = Duration::from_secs(1);
/// The maximum wait for one response during a shutdown. It is enough for an election. After it the quorum is taken to be
/// gone, as it is for the last nodes when a whole cluster stops.
const SHUTDOWN_SILENCE_MAX: Duration = Duration::from_secs(3);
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

/// The reason why a broker cannot join or stay in its cluster.
#[derive(Debug, thiserror::Error)]
pub enum RegistrationError {
    #[error("the controller rejected the registration of broker {broker_id}: {code}")]
    Refused { broker_id: i32, code: ErrorCode },
    #[error(
        "the controller rejected broker {broker_id} with UNSUPPORTED_VERSION: the cluster uses feature levels that this \
         broker does not serve: {features}"
    )]
    Features { broker_id: i32, features: String },
    #[error("duplicate node.id: broker {broker_id} is already running at {address}; give this node another id")]
    Duplicate { broker_id: i32, address: String },
    #[error("the controller did not register broker {broker_id} within {} s", wait.as_secs())]
    Timeout { broker_id: i32, wait: Duration },
    #[error(
        "broker {broker_id} was unregistered, another process has registered with its node.id, or the controllers have lost \
         their metadata"
    )]
    Replaced { broker_id: i32 },
}

/// Registers the broker and returns its epoch.
///
/// # Errors
/// If the controller returns a non-retriable error, or registration times out.
pub(crate) async fn register(broker: &Arc<Broker>, registration: &Registration) -> Result<i64, RegistrationError> {
    let (broker_id, wait) = (
        broker.id().get(),
        broker.settings().heartbeat.initial_registration_timeout,
    );
    let deadline = Instant::now() + wait;
    let mut request = registration_request(broker, registration);
    mark_millstream_broker(&mut request);
    let mut duplicate_since = None;
    loop {
        let code = match broker.controller().call(request.clone().into()).await {
            Ok(Response::BrokerRegistration(response)) if response.error_code == ErrorCode::None.code() => {
                info!(broker_id, broker_epoch = response.broker_epoch, "registered");
                return Ok(response.broker_epoch);
            }
            Ok(Response::BrokerRegistration(response)) => ErrorCode::from_code(response.error_code),
            Ok(_) => None,
            Err(error) => {
                warn!(broker_id, %error, "registration failed");
                Some(ErrorCode::RequestTimedOut)
            }
        };
        match code.unwrap_or(ErrorCode::UnknownServerError) {
            ErrorCode::DuplicateBrokerRegistration => {
                let since = duplicate_since.get_or_insert_with(|| {
                    warn!(
                        broker_id,
                        "another process is registered with this node.id; checking whether it has ended"
                    );
                    Instant::now()
                });
                check_duplicate(broker, since.elapsed()).await?;
            }
            ErrorCode::NotController | ErrorCode::RequestTimedOut => {}
            ErrorCode::UnsupportedVersion => {
                let features = unserved_features(registration, &broker.controller().committed_image());
                return Err(RegistrationError::Features { broker_id, features });
            }
            code => return Err(RegistrationError::Refused { broker_id, code }),
        }
        if Instant::now() >= deadline {
            return Err(RegistrationError::Timeout { broker_id, wait });
        }
        sleep(RETRY_WAIT).await;
    }
}

/// Fails if the process that is registered with this broker's id is alive: it responds, or it keeps renewing its session.
/// This broker does not respond yet, so it cannot mistake itself for the other.
async fn check_duplicate(broker: &Broker, waited: Duration) -> Result<(), RegistrationError> {
    let (image, settings) = (broker.controller().committed_image(), broker.settings());
    let other = image.cluster.broker(broker.id());
    let endpoint = other.and_then(|it| {
        it.endpoint(&settings.listeners.inter_broker_name)
            .or(it.endpoints.first())
    });
    let Some(endpoint) = endpoint else { return Ok(()) };
    let address = peers::address(endpoint);
    let connector = broker.connector.named(&broker.id().to_string());
    let responds = peers::is_node_at(&connector, &address, broker.id(), DUPLICATE_WAIT_MAX).await;
    // A new controller starts all sessions again, so one session timeout is not proof enough.
    if responds || waited > 3 * settings.heartbeat.session_timeout {
        return Err(RegistrationError::Duplicate {
            broker_id: broker.id().get(),
            address,
        });
    }
    Ok(())
}

fn unserved_features(registration: &Registration, image: &Image) -> String {
    let unserved = registration.features.iter().filter_map(|(name, least, greatest)| {
        let level = image.features.level(name);
        (!(*least..=*greatest).contains(&level)).then(|| format!("{name}={level}"))
    });
    unserved.collect::<Vec<_>>().join(", ")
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
pub(crate) async fn catch_up(broker: &Arc<Broker>) -> Result<(), RegistrationError> {
    let mut is_caught_up = false;
    loop {
        match beat(broker, !is_caught_up, false).await? {
            Some(response) if !response.is_fenced => return Ok(()),
            Some(response) if response.is_caught_up && !is_caught_up => is_caught_up = true,
            Some(_) => sleep(CATCH_UP_BEAT).await,
            None => sleep(RETRY_WAIT).await,
        }
    }
}

impl Broker {
    /// The replicas on this broker that have a leader and are not in sync with it yet. Those that a move adds do not
    /// count, and neither do those whose log cannot be opened.
    #[must_use]
    pub fn replicas_catching_up(&self) -> usize {
        let (id, image) = (self.id(), self.view().image);
        let behind_in = |topic: &Arc<TopicImage>| {
            let behind = topic.partitions.iter().filter(|(index, it)| {
                let is_follower = it.leader.is_some() && it.replicas.contains(&id) && !it.adding_replicas.contains(&id);
                is_follower && !it.in_sync_replicas.contains(&id) && self.partitions().get(topic.id, **index).is_some()
            });
            behind.count()
        };
        image.topics.iter().map(behind_in).sum()
    }
}

/// Sends heartbeats until the task is aborted. Reports to `fail` if the registration is no longer valid.
pub(crate) async fn send_heartbeats(broker: Arc<Broker>, fail: watch::Sender<Option<String>>) {
    let mut views = broker.views();
    let mut was_running = true;
    loop {
        let (sent_at, known) = (Instant::now(), broker.view().image);
        let is_running = match beat(&broker, false, false).await {
            Ok(response) => response.is_some_and(|response| !response.is_fenced),
            Err(error) => return drop(fail.send_replace(Some(error.to_string()))),
        };
        if was_running && !is_running {
            warn!(broker_id = %broker.id(), "the broker is fenced or cannot reach the controller");
        }
        was_running = is_running;
        let interval = if is_running {
            broker.settings().heartbeat.interval
        } else {
            RETRY_WAIT
        };
        sleep(CATCH_UP_BEAT).await;
        let news = views.wait_for(|view| calls_for_heartbeat(&known, &view.image));
        let _is_early = timeout_at(sent_at + interval, news).await.is_ok();
    }
}

/// Whether a change of the metadata should not wait for the next regular heartbeat: there is a new controller, a
/// registration has changed so that an election may need this broker's logs, or another broker may stop only after this
/// one has reported the change.
fn calls_for_heartbeat(before: &Image, now: &Image) -> bool {
    let is_awaited = now
        .cluster
        .brokers
        .values()
        .any(|other| other.in_controlled_shutdown && !other.fenced);
    now.epoch != before.epoch
        || now.cluster.brokers != before.cluster.brokers
        || is_awaited && now.end_offset > before.end_offset
}

/// Sends heartbeats until the controller has received the list of failed directories.
pub(crate) async fn report_failed_directories(broker: &Arc<Broker>) {
    while !matches!(beat(broker, false, false).await, Ok(Some(_))) {
        sleep(RETRY_WAIT).await;
    }
}

/// Requests a controlled shutdown, if that is enabled, and waits a limited time for approval.
pub(crate) async fn leave(broker: &Arc<Broker>) {
    if !broker.settings().controlled_shutdown {
        return;
    }
    let deadline = Instant::now() + SHUTDOWN_WAIT_MAX;
    while Instant::now() < deadline
        && let Ok(Ok(Some(response))) = timeout(SHUTDOWN_SILENCE_MAX, beat(broker, false, true)).await
    {
        if response.should_shut_down {
            return;
        }
        sleep(CATCH_UP_BEAT).await;
    }
    warn!(broker_id = %broker.id(), "stopping without the controller's approval");
}

/// Sends one heartbeat. Returns `None` if it failed and may be repeated.
async fn beat(
    broker: &Arc<Broker>,
    want_fence: bool,
    want_shut_down: bool,
) -> Result<Option<BrokerHeartbeatResponse>, RegistrationError> {
    let broker_id = broker.id().get();
    let image = broker.view().image;
    let version = image.features.metadata_version();
    let has_cordons = version.is_some_and(|version| version.has_cordoned_directories());
    let mut request = BrokerHeartbeatRequest {
        broker_id,
        broker_epoch: broker.epoch(),
        current_metadata_offset: broker.metadata_offset(),
        want_fence,
        want_shut_down,
        offline_log_dirs: broker.directories().offline_ids(),
        cordoned_log_dirs: (!want_fence && has_cordons).then(Vec::new),
        ..Default::default()
    };
    log_reports(broker, &image).add_to(&mut request);
    let sent_at = broker.clock().monotonic();
    match broker.controller().call(Request::from(request)).await {
        Ok(Response::BrokerHeartbeat(response)) => match ErrorCode::from_code(response.error_code) {
            Some(ErrorCode::None) => {
                if !response.is_fenced {
                    broker.renew_lease(sent_at);
                }
                return Ok(Some(response));
            }
            Some(ErrorCode::StaleBrokerEpoch) => return Err(RegistrationError::Replaced { broker_id }),
            _ => warn!(broker_id, code = response.error_code, "heartbeat rejected"),
        },
        Ok(_) => {}
        Err(error) => warn!(broker_id, %error, "heartbeat failed"),
    }
    Ok(None)
}
