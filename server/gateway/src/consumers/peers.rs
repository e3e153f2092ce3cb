//! Finds the node that runs a consumer, and forwards HTTP requests to it. Also asks all nodes for their processor logs.
//!
//! An address comes only from the metadata and the configuration of a live broker. A request can at most name a broker
//! id. The receiver checks [`FORWARDED_TO`] and never forwards again.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::http::header::HOST;
use axum::http::{HeaderName, HeaderValue, Request, Response, StatusCode};
use bytes::Bytes;
use client::{CallContext, Client, Node};
use http_body_util::{BodyExt, Full, Limited};
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use model::BrokerId;
use tokio::net::TcpStream;
use tokio::sync::{OnceCell, oneshot};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};

use super::definition::ConsumerId;
use crate::problem::Problem;
use crate::receipt::Receipt;

/// The cluster and broker that a forwarded request is meant for.
pub(crate) const FORWARDED_TO: HeaderName = HeaderName::from_static("x-millstream-forwarded-to");
const CONNECT_WAIT_MAX: Duration = Duration::from_secs(5);
const PROBE_WAIT_MAX: Duration = Duration::from_secs(10);
/// Longer than any read.
const ANSWER_WAIT_MAX: Duration = Duration::from_secs(120);
const LIVENESS_INTERVAL: Duration = Duration::from_secs(1);
const ANSWER_BYTES_MAX: usize = 256 * 1024 * 1024;
const IDLE_CONNECTIONS_MAX: usize = 64;
/// Well below the time after which a node closes an idle connection.
const IDLE_AGE_MAX: Duration = Duration::from_secs(5);
const OWNERS_MAX: usize = 20_000;

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// The other brokers of the cluster.
#[derive(Clone)]
pub(crate) struct Peers {
    client: Client,
    cluster_id: Arc<OnceCell<String>>,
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
    sender: SendRequest<Full<Bytes>>,
    reset: oneshot::Sender<()>,
}

pub(crate) enum Forwarded {
    Answered(Response<Bytes>),
    /// The broker does not run the consumer, and has not acted on the request.
    NotThere,
    /// The broker may have acted on the request.
    Failed(Problem),
}

pub(crate) enum Search {
    Found(BrokerId),
    Nowhere,
    /// A live broker did not answer.
    Incomplete(Problem),
}

impl Peers {
    pub(super) fn new(client: Client) -> Self {
        Peers {
            client,
            cluster_id: Arc::default(),
            cache: Arc::default(),
        }
    }

    pub(crate) async fn cluster_id(&self) -> Result<&str, client::Error> {
        let ask = || async {
            self.client
                .describe_cluster(&CallContext::anonymous())
                .await
                .map(|cluster| cluster.id)
        };
        Ok(self.cluster_id.get_or_try_init(|| Box::pin(ask())).await?)
    }

    /// The value of [`FORWARDED_TO`] for a broker.
    pub(crate) async fn label(&self, broker: BrokerId) -> Result<String, client::Error> {
        Ok(format!("{}/{broker}", self.cluster_id().await?))
    }

    pub(crate) fn last_owner(&self, id: &ConsumerId) -> Option<BrokerId> {
        self.cache().owners.get(id).copied()
    }

    /// Sends `probe`, which changes nothing, to all other brokers. The consumer's node answers it with 200.
    pub(crate) async fn search(&self, id: &ConsumerId, probe: &Request<Bytes>) -> Result<Search, Problem> {
        self.cache().owners.remove(id);
        let mut asked = JoinSet::new();
        for node in self.others().await? {
            let (peers, probe) = (self.clone(), probe.clone());
            asked.spawn(async move { (node.id, peers.send(&node, probe, PROBE_WAIT_MAX).await) });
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
    pub(crate) async fn ask_all(
        &self,
        request: impl Fn(BrokerId) -> Request<Bytes>,
        wait: Duration,
    ) -> Result<Vec<(BrokerId, Forwarded)>, Problem> {
        let mut asked = JoinSet::new();
        for node in self.others().await? {
            let (peers, request) = (self.clone(), request(node.id));
            asked.spawn(async move { (node.id, peers.send(&node, request, wait).await) });
        }
        Ok(asked.join_all().await)
    }

    pub(crate) async fn forward(&self, broker: BrokerId, request: Request<Bytes>) -> Result<Forwarded, Problem> {
        Ok(match self.others().await?.iter().find(|node| node.id == broker) {
            Some(node) => self.send(node, request, ANSWER_WAIT_MAX).await,
            None => Forwarded::NotThere,
        })
    }

    /// A gateway that runs outside the cluster has no peers.
    async fn others(&self) -> Result<Vec<Node>, client::Error> {
        let Some(own) = self.client.local_id() else {
            return Ok(Vec::new());
        };
        let mut nodes = self.client.live_nodes(&CallContext::anonymous()).await?;
        nodes.retain(|node| node.id != own);
        Ok(nodes)
    }

    async fn send(&self, node: &Node, request: Request<Bytes>, wait: Duration) -> Forwarded {
        let exchanged = tokio::select! {
            exchanged = Box::pin(self.exchange(node, request)) => exchanged,
            () = Box::pin(self.await_departure(node.id)) => Err("it has left the cluster".into()),
            () = sleep(wait) => Err("it does not answer".into()),
        };
        exchanged.unwrap_or_else(|error| {
            let detail = format!(
                "cannot reach the HTTP listener of broker {}, which may run this consumer: {error}",
                node.id
            );
            Forwarded::Failed(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "node_unreachable", detail).retryable())
        })
    }

    async fn await_departure(&self, broker: BrokerId) {
        loop {
            sleep(LIVENESS_INTERVAL).await;
            if self
                .others()
                .await
                .is_ok_and(|nodes| nodes.iter().all(|node| node.id != broker))
            {
                return;
            }
        }
    }

    /// Cancelling this closes the connection, so the other node also learns that the client is gone. The response has a
    /// [`Receipt`] that holds the connection, and resets it if the client's connection breaks.
    async fn exchange(&self, node: &Node, mut request: Request<Bytes>) -> Result<Forwarded, Failure> {
        let connection = match self.take_idle(node.id) {
            None => timeout(CONNECT_WAIT_MAX, self.connect(node)).await??,
            idle => idle,
        };
        let Some(mut connection) = connection else {
            return Ok(Forwarded::NotThere);
        };
        let label = HeaderValue::try_from(self.label(node.id).await?)?;
        request.headers_mut().extend([
            (FORWARDED_TO, label),
            (HOST, connection.address.to_string().try_into()?),
        ]);
        connection.sender.ready().await?;
        let (mut head, body) = connection
            .sender
            .send_request(request.map(Full::new))
            .await?
            .into_parts();
        let body = Limited::new(body, ANSWER_BYTES_MAX).collect().await?.to_bytes();
        let (peers, since) = (self.clone(), Instant::now());
        head.extensions.insert(Receipt::then(move |is_broken| {
            let idle = &mut peers.cache().idle;
            if is_broken {
                let _ = connection.reset.send(());
            } else if idle.len() < IDLE_CONNECTIONS_MAX {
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
        idle.retain(|(it, since)| since.elapsed() < IDLE_AGE_MAX && !it.sender.is_closed());
        let index = idle
            .iter()
            .rposition(|(it, _)| it.broker == broker && it.sender.is_ready())?;
        Some(idle.swap_remove(index).0)
    }

    /// `None` if the broker has no HTTP listener that other nodes can use.
    async fn connect(&self, node: &Node) -> Result<Option<Connection>, Failure> {
        let addresses = self.client.http_addresses(&CallContext::anonymous(), node).await?;
        if addresses.is_empty() {
            return Ok(None);
        }
        let stream = TcpStream::connect(&addresses[..]).await?;
        stream.set_nodelay(true)?;
        let address = stream.peer_addr()?;
        let (sender, mut driver) = handshake(TokioIo::new(stream)).await?;
        let (reset, is_reset) = oneshot::channel();
        tokio::spawn(async move {
            tokio::select! {
                biased;
                Ok(()) = is_reset => drop(driver.into_parts().io.into_inner().set_zero_linger()),
                _ = &mut driver => {}
            }
        });
        Ok(Some(Connection {
            broker: node.id,
            address,
            sender,
            reset,
        }))
    }

    fn cache(&self) -> MutexGuard<'_, Cache> {
        self.cache.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
