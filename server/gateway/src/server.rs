//! Serves HTTP connections with a connection limit, timeouts and graceful shutdown.
//!
//! Each port for webhooks has a limit of its own. Its connections stay in the lobby until they have sent a valid signature, and the
//! lobby is smaller than that limit. Strangers therefore keep nobody waiting, because a new connection closes their oldest.

mod probes;
mod send_queue;

use std::convert::Infallible;
use std::future::{pending, poll_fn};
use std::io;
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::extract::Request;
use axum::http::header::CONNECTION;
use axum::http::{HeaderValue, StatusCode};
use axum::response::Response;
use deployment::source::HOOKS_PATH;
use futures_util::future::select;
use futures_util::{FutureExt, TryFutureExt};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use memory::Purpose;
use network::{Gate, Lobby, Refusal, Seat};
use security::Interface;
use tls::Socket;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, Semaphore, SemaphorePermit, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tower_service::Service;

use crate::authentication::{Logins, tokens};
use crate::connection::ConnectionEnds;
use crate::gateway::{Gateway, GatewayParts, Limits, Shared};
use crate::problem::Problem;
use crate::receipt::Receipt;
use crate::response_memory::{Unsent, is_event_stream};
use crate::routes::{self, Route};
use crate::shutdown::stopped;
pub use probes::ProbeParts;
use probes::Probes;
pub(crate) use probes::{PROMETHEUS_TEXT, check_ready};
use send_queue::SendQueue;

/// Delay after an accept error, such as running out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// Buffer limit per connection for bodies and pipelined responses. It is raised to the header limit if that is larger.
const BUFFER_BYTES_MAX: usize = 128 * 1024;
const HEADERS_MAX: usize = 100;
/// One in this many connections may be in the middle of its first request's head. Clients that stall there keep no others out.
const PARTIAL_SHARE: usize = 4;
/// An estimate for a connection's task, its buffers and a request that waits.
const CONNECTION_BYTES: usize = 32 * 1024;
/// The connections beyond the limit that may each ask one probe or read the metrics.
const PROBE_CONNECTIONS_MAX: usize = 64;
/// How long a request waits for a starting broker. A single node usually needs less.
const START_WAIT_MAX: Duration = Duration::from_secs(2);
/// How long a connection that closes waits for the client to close its side.
const LINGER_MAX: Duration = Duration::from_secs(5);
const BACKGROUND_STOP_WAIT_MAX: Duration = Duration::from_secs(2);

const NEEDS_TLS: &[u8] =
    b"HTTP/1.1 400 Bad Request\r\ncontent-type: text/plain\r\ncontent-length: 41\r\nconnection: close\r\n\r\n\
    This port uses TLS. Connect with https://";

/// A bound socket, and the TLS handshake that its clients must pass.
pub struct Listener {
    pub socket: TcpListener,
    pub gate: Arc<Gate>,
    /// It serves no other route, so it can be public while the API is not.
    pub is_for_webhooks: bool,
}

/// Serves HTTP until `stop` becomes true or its sender is dropped, then lets in-flight requests finish.
///
/// # Errors
/// If a listener's address cannot be read.
pub async fn serve(
    listeners: Vec<TcpListener>,
    parts: GatewayParts,
    routes: &[Route],
    stop: watch::Receiver<bool>,
) -> io::Result<()> {
    let probes = ProbeParts {
        is_broker: true,
        build: parts.build.clone(),
        readiness: parts.readiness.clone(),
        figures: parts.figures.clone(),
        limits: parts.limits.clone(),
        allowed_hosts: parts.allowed_hosts.clone(),
        authorizer: parts.client.authorizer().clone(),
        logins: Logins::default(),
    };
    let gate = Arc::<Gate>::default();
    let listeners = listeners.into_iter().map(|socket| Listener {
        socket,
        gate: gate.clone(),
        is_for_webhooks: false,
    });
    let mut server = Server::start(listeners.collect(), probes, stop)?;
    server.open(parts, routes);
    server.stopped().await;
    Ok(())
}

/// An HTTP server that answers probes from its start, and serves the whole API once it is opened.
pub struct Server {
    front: Arc<Front>,
    stop: watch::Receiver<bool>,
    tasks: JoinSet<()>,
}

/// What all connections share.
struct Front {
    probes: Probes,
    api: watch::Sender<Option<(Gateway, Router)>>,
}

/// The limits of the connections to the API, or to one port for webhooks.
struct Room {
    connections: Semaphore,
    partial: Semaphore,
    probes: Semaphore,
    is_for_webhooks: bool,
}

/// A connection's permits.
struct Admission<'a> {
    room: &'a Room,
    _permit: SemaphorePermit<'a>,
    /// Held until the head of the first request is complete.
    partial: Option<SemaphorePermit<'a>>,
    /// The connection is beyond the limit, and closes after its probe.
    is_for_probe: bool,
}

impl Server {
    /// Accepts connections until `stop` becomes true or its sender is dropped.
    ///
    /// # Errors
    /// If a listener's address cannot be read.
    pub fn start(listeners: Vec<Listener>, parts: ProbeParts, stop: watch::Receiver<bool>) -> io::Result<Self> {
        let api_room = Arc::new(Room::for_api(&parts.limits));
        let front = Arc::new(Front {
            probes: Probes::new(parts),
            api: watch::Sender::new(None),
        });
        let mut tasks = JoinSet::new();
        for listener in listeners {
            tracing::info!(address = %listener.socket.local_addr()?, "serving HTTP");
            let (room, lobby) = if listener.is_for_webhooks {
                let seats = front.limits().unverified_connections_max();
                (Arc::new(Room::for_webhooks(seats)), Lobby::with_seats(seats))
            } else {
                (api_room.clone(), Lobby::default())
            };
            tasks.spawn(accept(listener, room, lobby, front.clone(), stop.clone()));
        }
        Ok(Server { front, stop, tasks })
    }

    /// Serves these routes from now on, also on the connections that are open.
    pub fn open(&mut self, parts: GatewayParts, routes: &[Route]) {
        if self.tasks.is_empty() {
            return;
        }
        let gateway: Gateway = Arc::new(Shared::new(
            parts,
            self.front.probes.authenticator.clone(),
            self.stop.clone(),
        ));
        self.open_logins(&gateway);
        let router = routes::router(&gateway, routes);
        self.front.api.send_replace(Some((gateway.clone(), router)));
        let (recovering, mut stop) = (gateway.clone(), self.stop.clone());
        self.tasks.spawn(async move {
            tokio::select! {
                () = recovering.transactional_producers.recover() => {}
                () = stopped(&mut stop) => {}
            }
        });

        let indexing = gateway.clone();
        let mut stop = self.stop.clone();
        self.tasks.spawn(async move {
            tokio::select! {
                () = indexing.latest_records.drop_idle_indexes() => {}
                () = stopped(&mut stop) => {}
            }
        });

        let mut stop = self.stop.clone();
        self.tasks
            .spawn(async move { gateway.monitor.run(stopped(&mut stop)).await });
    }

    /// A broker follows the tokens, and a worker asks its cluster about passwords.
    fn open_logins(&mut self, gateway: &Shared) {
        let authenticator = &gateway.authenticator;
        if gateway.client.local_id().is_none() {
            authenticator.ask_cluster(&gateway.client);
        } else if authenticator.has_logins() {
            let following = authenticator.tokens.open(tokens::Node {
                client: gateway.client.clone(),
                producer: gateway.producer.clone(),
                topics: gateway.plugins.known_topics(),
            });
            let mut stop = self.stop.clone();
            self.tasks.spawn(async move {
                tokio::select! {
                    () = following => {}
                    () = stopped(&mut stop) => {}
                }
            });
        }
    }

    /// Resolves after the stop signal, when the in-flight requests have finished.
    pub async fn stopped(&mut self) {
        while self.tasks.join_next().await.is_some() {}
        if let Some((gateway, _)) = self.front.api.send_replace(None) {
            // A consumer that does not leave its group keeps its partitions until its session times out. An atomic write goes on
            // without its connection, and would hold readers back until its own timeout.
            let ended = async { tokio::join!(gateway.consumers.ended(), gateway.transactional_producers.idle()) };
            let _ = timeout(BACKGROUND_STOP_WAIT_MAX, ended).await;
        }
    }
}

impl Front {
    fn limits(&self) -> &Limits {
        &self.probes.parts.limits
    }

    fn router(&self) -> Option<Router> {
        self.api.borrow().as_ref().map(|(_, router)| router.clone())
    }

    /// Answers probes, and lets other requests wait for the API.
    async fn answer_early(&self, request: Request, ends: &ConnectionEnds) -> Result<Response, Infallible> {
        let (head, body) = request.into_parts();
        if let Some(response) = self.probes.answer(&head, ends).await {
            return Ok(response);
        }
        drop(timeout(START_WAIT_MAX, self.api.subscribe().wait_for(Option::is_some)).await);
        match self.router() {
            Some(mut router) => router.call(Request::from_parts(head, body)).await,
            None => Ok(self.probes.unavailable()),
        }
    }
}

impl Room {
    fn for_api(limits: &Limits) -> Self {
        Room {
            connections: Semaphore::new(limits.connections_max.max(1)),
            partial: Semaphore::new(limits.connections_max.div_ceil(PARTIAL_SHARE).max(1)),
            probes: Semaphore::new(PROBE_CONNECTIONS_MAX),
            is_for_webhooks: false,
        }
    }

    /// The connections in a lobby with so many seats can fill only half of it.
    fn for_webhooks(seats: usize) -> Self {
        Room {
            connections: Semaphore::new(2 * seats),
            partial: Semaphore::new(seats),
            probes: Semaphore::new(0),
            is_for_webhooks: true,
        }
    }

    fn is_full(&self) -> bool {
        self.connections.available_permits() == 0
    }

    /// Waits until the client has begun a request, and then for room. `None` if it sends none.
    async fn admission(&self, stream: &mut Socket, limits: &Limits) -> Option<Admission<'_>> {
        let begun = async {
            let judge = |piece: &[u8]| (piece.windows(4).any(|end| end == b"\r\n\r\n"), is_probe(piece));
            let (has_head, is_probe) = stream.peek(judge).await.ok()?;
            let partial = if has_head {
                None
            } else {
                self.partial.acquire().await.ok()
            };
            Some((partial, has_head && is_probe))
        };
        let (partial, is_probe) = timeout(limits.header_wait_max, begun).await.ok()??;

        let (permit, is_for_probe) = tokio::select! {
            biased;
            permit = self.connections.acquire() => (permit, false),
            permit = self.probes.acquire(), if is_probe => (permit, true),
        };
        Some(Admission {
            room: self,
            _permit: permit.ok()?,
            partial,
            is_for_probe,
        })
    }
}

/// Whether a request that begins with these bytes is for a health probe or the metrics.
fn is_probe(request: &[u8]) -> bool {
    let path = request.split(|byte| b" ?".contains(byte)).nth(1);
    matches!(path, Some(b"/health/live" | b"/health/ready" | b"/metrics"))
}

/// Any other path would reach the check of logins.
fn is_webhook(path: &str) -> bool {
    path.strip_prefix(HOOKS_PATH)
        .is_some_and(|name| !name.is_empty() && !name.contains('/'))
}

/// Accepts connections on one listener. Returns once they have all closed after shutdown.
async fn accept(
    listener: Listener,
    room: Arc<Room>,
    mut lobby: Lobby,
    front: Arc<Front>,
    mut stop: watch::Receiver<bool>,
) {
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            biased;
            () = stopped(&mut stop) => break,
            accepted = listener.socket.accept() => accepted,
        };
        match accepted {
            Ok((stream, client)) => lobby.spawn(&mut connections, client.ip(), |seat| {
                admit(
                    stream,
                    seat,
                    listener.gate.clone(),
                    room.clone(),
                    front.clone(),
                    stop.clone(),
                )
            }),
            Err(error) => {
                tracing::warn!(%error, "cannot accept an HTTP connection");
                sleep(ACCEPT_PAUSE).await;
            }
        }
        while connections.try_join_next().is_some() {}
    }
    drop(listener);
    let ended = async { while connections.join_next().await.is_some() {} };
    if timeout(front.limits().stop_wait_max, ended).await.is_err() {
        tracing::warn!("aborting HTTP requests that exceeded the shutdown timeout");
        connections.abort_all();
    }
}

/// Serves a connection once it has passed the handshake, has begun a request, and finds room.
async fn admit(
    stream: TcpStream,
    seat: Seat,
    gate: Arc<Gate>,
    room: Arc<Room>,
    front: Arc<Front>,
    mut stop: watch::Receiver<bool>,
) {
    let (Ok(remote), Ok(local)) = (stream.peer_addr(), stream.local_addr()) else {
        return;
    };
    // Responses are written whole, so Nagle's algorithm would only delay them.
    let _ = stream.set_nodelay(true);
    let opened = tokio::select! {
        biased;
        opened = timeout(front.limits().header_wait_max, gate.open(stream, &seat)) => opened,
        () = stopped(&mut stop) => return,
    };
    let (mut stream, certified) = match opened {
        Ok(Ok(opened)) => opened,
        Ok(Err(Refusal::Plaintext(stream))) => return drop(timeout(LINGER_MAX, ask_for_tls(stream)).await),
        Ok(Err(Refusal::Closed)) | Err(_) => return,
        Ok(Err(refusal)) => {
            refusal.record(&front.probes.parts.authorizer, Interface::Http, remote.ip());
            return tracing::info!(%remote, "refused an HTTP connection: {refusal}");
        }
    };
    let admission = tokio::select! {
        biased;
        admission = room.admission(&mut stream, front.limits()) => match admission {
            Some(admission) => admission,
            None => return tracing::debug!(%remote, "closing HTTP connection that sent no request"),
        },
        () = stopped(&mut stop) => return,
    };
    let ends = ConnectionEnds {
        caller: front.probes.parts.authorizer.identify(remote).via(Interface::Http),
        certified,
        local,
        unsent: Unsent::default(),
        verified: room.is_for_webhooks.then(Arc::<Notify>::default),
    };
    let leaving_lobby = pin!(async {
        if let Some(verified) = &ends.verified {
            verified.notified().await;
        }
        drop(seat);
        pending::<()>().await;
    });

    // The box keeps the task of a silent connection small.
    let serving = Box::pin(connection(stream, &ends, gate.tls.is_some(), &front, admission, stop));
    select(leaving_lobby, serving).await;
}

async fn connection(
    stream: Socket,
    ends: &ConnectionEnds,
    has_tls: bool,
    front: &Front,
    admission: Admission<'_>,
    mut stop: watch::Receiver<bool>,
) {
    let remote = ends.caller.address;
    let gateway = front.api.borrow().as_ref().map(|(gateway, _)| gateway.clone());
    let _counted = gateway.as_ref().map(|gateway| gateway.metrics.connection());
    let _memory = Purpose::Connections
        .account()
        .charge(CONNECTION_BYTES + stream.tls_bytes());
    let requests = &AtomicU64::new(0);
    let room = admission.room;
    let partial = &Mutex::new(admission.partial);
    let (receipt, was_turned_away) = (&Mutex::new(None::<Receipt>), &AtomicBool::new(false));
    let is_streaming = &AtomicBool::new(false);
    let replace_receipt =
        move |new| std::mem::replace(&mut *receipt.lock().unwrap_or_else(PoisonError::into_inner), new);
    let service = service_fn(move |mut request: Request<Incoming>| {
        if has_tls {
            // Links in responses take their scheme from this header.
            let scheme = request.headers_mut().entry("x-forwarded-proto");
            scheme.or_insert(HeaderValue::from_static("https"));
        }
        if requests.fetch_add(1, Ordering::Relaxed) == 0 {
            partial.lock().unwrap_or_else(PoisonError::into_inner).take();
        }
        replace_receipt(None);
        request.extensions_mut().insert(ends.clone());
        let answer = match front.router() {
            _ if room.is_for_webhooks && !is_webhook(request.uri().path()) => {
                let problem =
                    Problem::of_status(StatusCode::NOT_FOUND, format!("this port serves only {HOOKS_PATH}NAME"));
                std::future::ready(Ok(problem.document())).boxed().right_future()
            }
            Some(mut router) => router.call(request).left_future(),
            None => front.answer_early(request.map(Body::new), ends).boxed().right_future(),
        };
        answer.map_ok(move |mut response| {
            was_turned_away.store(
                matches!(response.status().as_u16(), 401 | 403 | 413 | 429),
                Ordering::Relaxed,
            );
            is_streaming.store(is_event_stream(&response), Ordering::Relaxed);
            replace_receipt(response.extensions().get().cloned());
            // Clients that are refused and retry must not keep the last connections.
            if response.status() == StatusCode::SERVICE_UNAVAILABLE && room.is_full() {
                response
                    .headers_mut()
                    .insert(CONNECTION, HeaderValue::from_static("close"));
            }
            response
        })
    });
    let mut serving = http1::Builder::new()
        .timer(TokioTimer::new())
        // hyper starts this timer when the previous response ends, so it is the idle timeout.
        .header_read_timeout(front.limits().idle_max)
        .keep_alive(!admission.is_for_probe)
        .max_headers(HEADERS_MAX)
        .max_buf_size(BUFFER_BYTES_MAX.max(front.limits().header_bytes_max))
        .serve_connection(TokioIo::new(SendQueue::new(stream, is_streaming)), service);
    let mut requests_before = 0;
    let served = async {
        loop {
            tokio::select! {
                biased;
                ended = poll_fn(|context| serving.poll_without_shutdown(context)) => return Some(ended),
                () = stopped(&mut stop) => {}
                () = sleep(front.limits().header_wait_max) => {
                    let count = requests.load(Ordering::Relaxed);
                    if count == 0 {
                        tracing::debug!(%remote, "closing HTTP connection that sent no request");
                        return None;
                    }
                    // At the connection limit, idle connections must not keep new clients waiting for minutes.
                    if count > requests_before || !room.is_full() {
                        requests_before = count;
                        continue;
                    }
                }
            }
            Pin::new(&mut serving).graceful_shutdown();
            return Some(poll_fn(|context| serving.poll_without_shutdown(context)).await);
        }
    };
    let ended = tokio::select! {
        biased;
        ended = served => ended,
        () = ends.unsent.overdue() => {
            tracing::info!(%remote, "closing HTTP connection that does not read its response while memory is short");
            None
        }
    };

    let receipt = replace_receipt(None);
    let Some(ended) = ended else {
        if let Some(receipt) = receipt {
            receipt.mark_broken();
        }
        return;
    };
    if let Err(error) = ended {
        tracing::debug!(%error, %remote, "HTTP connection failed");
        receipt
            .iter()
            .filter(|_| error.is_incomplete_message())
            .for_each(Receipt::mark_broken);
    }
    let unread_bytes_max = was_turned_away
        .load(Ordering::Relaxed)
        .then(|| front.limits().data_bytes_max);
    tokio::select! {
        biased;
        () = close(serving.into_parts().io.into_inner().socket, receipt, unread_bytes_max) => {}
        () = stopped(&mut stop) => {}
    }
}

async fn ask_for_tls(mut stream: TcpStream) -> io::Result<u64> {
    stream.write_all(NEEDS_TLS).await?;
    stream.shutdown().await?;
    // Closing with an unread request would reset the connection before the client has the answer.
    tokio::io::copy(&mut stream.take(BUFFER_BYTES_MAX as u64), &mut tokio::io::sink()).await
}

/// A client that closes its socket with unread data resets the connection. After `Connection: close`, that is yet to come.
async fn close(mut stream: Socket, receipt: Option<Receipt>, unread_bytes_max: Option<usize>) {
    let was_reset = receipt.is_some() && stream.tcp().peer_addr().is_err();
    // With TLS this writes, and a client may have stopped reading.
    let _ = timeout(LINGER_MAX, stream.shutdown()).await;
    // A request is turned away before its body is read, and many clients read no response until they have sent all of it.
    if let Some(bytes_max) = unread_bytes_max {
        let (mut body, mut nowhere) = ((&mut stream).take(bytes_max as u64), tokio::io::sink());
        let _ = timeout(LINGER_MAX, tokio::io::copy(&mut body, &mut nowhere)).await;
    }
    let is_reset = |error: &io::Error| error.kind() != io::ErrorKind::UnexpectedEof;
    if let Some(receipt) = receipt
        && (was_reset || matches!(timeout(LINGER_MAX, stream.read(&mut [0])).await, Ok(Err(error)) if is_reset(&error)))
    {
        receipt.mark_broken();
    }
}
