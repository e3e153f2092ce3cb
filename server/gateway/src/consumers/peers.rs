//! Finds the node that runs a consumer, and forwards HTTP requests to it. Also asks all nodes for their processor logs.
//!
//! An address comes only from the metadata and the configuration of a live broker, or from the group of workers. A request
//! can at most name an id. The receiver checks [`FORWARDED_TO`] and never forwards again.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::http::header::HOST;
use axum::http::{HeaderName, HeaderValue, Request, Response, StatusCode};
use bytes::Bytes;
use client::admin::HttpAddress;
use client::{CallContext, Client, Connector};
use http_body_util::{BodyExt, Limited};
use model::BrokerId;
use processors::Plugins;
use security::ForwardingKeys;
use security::scram::{Algorithm, ITERATIONS};
use tokio::sync::OnceCell;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::definition::ConsumerId;
use super::error::Error;
use crate::authentication::{Authenticator, forwarded};
use crate::receipt::Receipt;

/// The cluster and broker that a forwarded request is meant for.
pub const FORWARDED_TO: HeaderName = HeaderName::from_static("x-millstream-forwarded-to");
const CONNECT_WAIT_MAX: Duration = Duration::from_secs(5);
const PROBE_WAIT_MAX: Duration = Duration::from_secs(10);
/// Longer than any read.
const ANSWER_WAIT_MAX: Duration = Duration::from_secs(120);
const LIVENESS_INTERVAL: Duration = Duration::from_secs(1);
const ANSWER_BYTES_MAX: usize = 256 * 1024 * 1024;
const IDLE_CONNECTIONS_MAX: usize = 64;
/// Well below the time after which a node closes an idle connection.
const IDLE_AGE_MAX: Duration = Duration::from_secs(5);
/// The other half of a key's life is for the request's way to the broker.
const KEY_AGE_MAX: Duration = Duration::from_secs(ForwardingKeys::PERIOD.as_secs() / 2);
const OWNERS_MAX: usize = 20_000;
const WORKER_SALT: &[u8] = b"millstream workers";

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The other brokers of the cluster. On a worker, the other workers take their place.
#[derive(Clone)]
pub struct Peers {
    client: Client,
    plugins: Arc<Plugins>,
    own: Option<BrokerId>,
    cluster_id: Arc<OnceCell<String>>,
    with_tls: Connector,
    /// Whether the receiver must know who has called.
    pub(crate) names_callers: bool,
    /// Workers with logins derive it from their own password.
    worker_secret: Option<Arc<[u8]>>,
    cache: Arc<Mutex<Cache>>,
}

#[derive(Default)]
struct Cache {
    /// Where consumers were last found.
    owners: BTreeMap<ConsumerId, BrokerId>,
    idle: Vec<(Connection, Instant)>,
}

struct Connection {
    broker: BrokerId,
    /// Every node accepts an IP address as `Host`.
    address: SocketAddr,
    http: client::http::Connection,
    /// The broker's keys, and when they were asked for.
    keys: Option<(Option<ForwardingKeys>, Instant)>,
}

pub enum Forwarded {
    Answered(Response<Bytes>),
    /// The broker does not run the consumer, and has not acted on the request.
    NotThere,
    /// The broker may have acted on the request.
    Failed(Error),
}

pub enum Search {
    Found(BrokerId),
    Nowhere,
    /// A live broker did not answer.
    Incomplete(Error),
}

impl Peers {
    pub(crate) fn new(
        client: Client,
        plugins: Arc<Plugins>,
        own: Option<BrokerId>,
        authenticator: &Authenticator,
    ) -> Self {
        let has_secret = client.local_id().is_none() && authenticator.has_logins();
        let login = client.connector().login().filter(|_| has_secret);
        let stretched =
            |password: &str| Algorithm::Sha256.salt_password(password.as_bytes(), WORKER_SALT, *ITERATIONS.end());
        Peers {
            worker_secret: login.map(|it| stretched(it.password.expose()).into()),
            names_callers: client.authorizer().has_policy() || authenticator.has_logins(),
            with_tls: authenticator.logins.to_other_nodes.clone(),
            client,
            plugins,
            own,
            cluster_id: Arc::default(),
            cache: Arc::default(),
        }
    }

    pub(crate) fn own_id(&self) -> Option<BrokerId> {
        self.own
    }

    pub async fn cluster_id(&self) -> Result<&str, client::Error> {
        let ask = || async {
            self.client
                .describe_cluster(&CallContext::node())
                .await
                .map(|cluster| cluster.id)
        };
        Ok(self.cluster_id.get_or_try_init(|| Box::pin(ask())).await?)
    }

    /// The value of [`FORWARDED_TO`] for a broker.
    pub(crate) async fn label(&self, broker: BrokerId) -> Result<String, client::Error> {
        Ok(format!("{}/{broker}", self.cluster_id().await?))
    }

    /// The keys with which requests to a worker are signed now, and in the next period. The clocks of workers may differ by one.
    pub(crate) fn worker_keys(&self, receiver: BrokerId) -> Option<[ForwardingKeys; 2]> {
        let secret = Algorithm::Sha256.sign(self.worker_secret.as_ref()?, &receiver.get().to_be_bytes());
        let now = Duration::from_millis(client::clock::now().millis().unsigned_abs());
        Some([now, now + ForwardingKeys::PERIOD].map(|time| ForwardingKeys::derive(&secret, time)))
    }

    pub(crate) fn last_owner(&self, id: &ConsumerId) -> Option<BrokerId> {
        self.cache().owners.get(id).copied()
    }

    /// Sends `probe`, which changes nothing, to all other brokers. The consumer's node answers it with 200.
    pub(crate) async fn search(
        &self,
        caller: &CallContext,
        id: &ConsumerId,
        probe: &Request<Bytes>,
    ) -> Result<Search, Error> {
        self.cache().owners.remove(id);
        let mut asked = JoinSet::new();
        for node in self.others().await? {
            let (peers, caller, probe) = (self.clone(), caller.clone(), probe.clone());
            asked.spawn(async move { (node, peers.send(&caller, node, probe, PROBE_WAIT_MAX).await) });
        }
        let mut outcome = Search::Nowhere;
        while let Some(Ok((broker, answer))) = asked.join_next().await {
            match answer {
                Forwarded::Answered(response) if response.status() == StatusCode::OK => {
                    let owners = &mut self.cache().owners;
                    if owners.len() >= OWNERS_MAX {
                        owners.clear();
                    }
                    owners.insert(id.clone(), broker);
                    return Ok(Search::Found(broker));
                }
                Forwarded::Failed(problem) => outcome = Search::Incomplete(problem),
                Forwarded::Answered(_) | Forwarded::NotThere => {}
            }
        }
        Ok(outcome)
    }

    /// Sends a request to each of the other brokers, and waits for all answers.
    pub async fn ask_all(
        &self,
        caller: &CallContext,
        request: impl Fn(BrokerId) -> Request<Bytes>,
        wait: Duration,
    ) -> Result<Vec<(BrokerId, Forwarded)>, Error> {
        let mut asked = JoinSet::new();
        for node in self.others().await? {
            let (peers, caller, request) = (self.clone(), caller.clone(), request(node));
            asked.spawn(async move { (node, peers.send(&caller, node, request, wait).await) });
        }
        Ok(asked.join_all().await)
    }

    pub async fn forward(
        &self,
        caller: &CallContext,
        broker: BrokerId,
        request: Request<Bytes>,
    ) -> Result<Forwarded, Error> {
        if !self.others().await?.contains(&broker) {
            return Ok(Forwarded::NotThere);
        }
        Ok(self.send(caller, broker, request, ANSWER_WAIT_MAX).await)
    }

    async fn others(&self) -> Result<Vec<BrokerId>, client::Error> {
        let mut ids = self.plugins.workers();
        if self.client.local_id().is_some() {
            let brokers = self.client.live_nodes(&CallContext::node()).await?;
            ids.extend(brokers.iter().map(|broker| broker.id));
        }
        ids.retain(|id| Some(*id) != self.own);
        Ok(ids)
    }

    /// The node's host name, which its certificate must have, and its listeners. A worker is known only by its address.
    async fn addresses(&self, node: BrokerId) -> Result<(Option<String>, Vec<HttpAddress>), client::Error> {
        if self.client.local_id().is_none() {
            // Either all workers have TLS or none has.
            let (sockets, has_tls) = (self.plugins.worker_addresses(node), self.with_tls.is_secure());
            let addresses = sockets.into_iter().map(|socket| HttpAddress { socket, has_tls });
            return Ok((None, addresses.collect()));
        }
        let context = CallContext::node();
        let brokers = self.client.live_nodes(&context).await?;
        let broker = brokers.iter().find(|it| it.id == node);
        let broker = broker.ok_or(client::Error::UnknownBroker(node))?;
        Ok((
            Some(broker.host.to_string()),
            self.client.http_addresses(&context, broker).await?,
        ))
    }

    async fn send(&self, caller: &CallContext, node: BrokerId, request: Request<Bytes>, wait: Duration) -> Forwarded {
        let exchanged = tokio::select! {
            exchanged = Box::pin(self.exchange(caller, node, request)) => exchanged,
            () = Box::pin(self.await_departure(node)) => Err("it has left the cluster".into()),
            () = sleep(wait) => Err("it does not answer".into()),
        };
        exchanged.unwrap_or_else(|error| Forwarded::Failed(Error::Unreachable(node, error.to_string())))
    }

    async fn await_departure(&self, broker: BrokerId) {
        loop {
            sleep(LIVENESS_INTERVAL).await;
            if self.others().await.is_ok_and(|nodes| !nodes.contains(&broker)) {
                return;
            }
        }
    }

    /// Cancelling this resets the connection, so the other node also learns that the client is gone. The response has a
    /// [`Receipt`] that holds the connection, and resets it if the client's connection breaks.
    async fn exchange(
        &self,
        caller: &CallContext,
        node: BrokerId,
        request: Request<Bytes>,
    ) -> Result<Forwarded, Failure> {
        let connection = match self.take_idle(node) {
            None => timeout(CONNECT_WAIT_MAX, self.connect(node)).await??,
            idle => idle,
        };
        let Some(mut connection) = connection else {
            return Ok(Forwarded::NotThere);
        };
        let label = HeaderValue::try_from(self.label(node).await?)?;
        let (mut head, body) = request.into_parts();
        if let Some([keys, _]) = self.worker_keys(node) {
            forwarded::sign(keys.current(), caller, &mut head, &body);
        } else if self.names_callers {
            let (keys, _) = match connection
                .keys
                .take()
                .filter(|(_, since)| since.elapsed() < KEY_AGE_MAX)
            {
                Some(kept) => connection.keys.insert(kept),
                None => {
                    let asked_at = Instant::now();
                    connection
                        .keys
                        .insert((self.client.forwarding_keys(node).await?, asked_at))
                }
            };
            if let Some(keys) = keys {
                forwarded::sign(keys.current(), caller, &mut head, &body);
            }
        }
        head.headers.extend([
            (FORWARDED_TO, label),
            (HOST, connection.address.to_string().try_into()?),
        ]);
        connection.http.set_reset_on_drop(true);
        let (mut head, body) = connection
            .http
            .send(Request::from_parts(head, body))
            .await?
            .into_parts();
        let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await?.to_bytes();
        let (peers, since) = (self.clone(), Instant::now());
        head.extensions.insert(Receipt::then(move |is_broken| {
            let idle = &mut peers.cache().idle;
            connection.http.set_reset_on_drop(is_broken);
            if !is_broken && idle.len() < IDLE_CONNECTIONS_MAX {
                idle.push((connection, since));
            }
        }));
        Ok(match head.status {
            StatusCode::MISDIRECTED_REQUEST => Forwarded::NotThere,
            _ => Forwarded::Answered(Response::from_parts(head, body)),
        })
    }

    fn take_idle(&self, broker: BrokerId) -> Option<Connection> {
        let idle = &mut self.cache().idle;
        idle.retain(|(it, since)| since.elapsed() < IDLE_AGE_MAX && !it.http.is_closed());
        let index = idle.iter().rposition(|(it, _)| it.broker == broker)?;
        Some(idle.swap_remove(index).0)
    }

    /// `None` if the broker has no HTTP listener that other nodes can use.
    async fn connect(&self, node: BrokerId) -> Result<Option<Connection>, Failure> {
        let mut outcome = Ok(None);
        let ((host, addresses), plain) = (self.addresses(node).await?, Connector::default());
        for HttpAddress {
            socket: address,
            has_tls,
        } in addresses
        {
            let host = host.clone().unwrap_or_else(|| address.ip().to_string());
            match client::http::Connection::open(if has_tls { &self.with_tls } else { &plain }, address, &host).await {
                Ok(http) => {
                    return Ok(Some(Connection {
                        broker: node,
                        address,
                        http,
                        keys: None,
                    }));
                }
                Err(error) => outcome = Err(error.into()),
            }
        }
        outcome
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
