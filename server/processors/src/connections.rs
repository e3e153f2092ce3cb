//! The outside systems that this node may call or be called by, and its own calls. The binary reads their definitions.
//!
//! Invariants:
//! - A socket is opened only to the host of a connection, and no redirect is followed. A node without connections calls nobody.
//! - No text leaves this module with one of the connection's secrets.

mod database;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock};
use std::time::Duration;

use bucket::Bucket;
use bytes::Bytes;
use client::Connector;
use client::http::Connection as Socket;
use connector::{Answer, BODY_BYTES_MAX, Body, Connection, Message, Sender};
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, RETRY_AFTER};
use hyper::{Request, Response};
use model::causes::describe;
use tokio::time::{Instant, timeout, timeout_at};

pub use self::database::Database;
pub(crate) use self::database::{Failure, Session, TaskRow};

/// For each connection.
const IDLE_SOCKETS_MAX: usize = 256;
/// Firewalls forget a silent socket without a word, and a request on it would wait for its timeout.
const IDLE_TIME_MAX: Duration = Duration::from_secs(30);
const CHECK_WAIT_MAX: Duration = Duration::from_secs(10);

#[derive(Default)]
pub struct Connections {
    by_name: RwLock<BTreeMap<String, Outside>>,
    /// Why the definitions could not be read again. The earlier ones then stay.
    failure: Mutex<Option<String>>,
}

/// The system behind a connection. One that sinks call sends no webhooks, so nobody can pass a sink's signed request off as one.
#[derive(Clone)]
pub enum Outside {
    Receiver(Arc<Endpoint>),
    Database(Arc<Database>),
    Sender(Arc<Sender>),
    Bucket(Arc<Bucket>),
}

/// A connection with its open sockets.
pub struct Endpoint {
    pub connection: Connection,
    connector: Connector,
    /// The latest is last.
    idle: Mutex<Vec<(Instant, Socket)>>,
}

impl Connections {
    #[must_use]
    pub fn get(&self, name: &str) -> Option<Outside> {
        self.by_name
            .read()
            .unwrap_or_else(PoisonError::into_inner)
            .get(name)
            .cloned()
    }

    #[must_use]
    pub fn all(&self) -> BTreeMap<String, Outside> {
        self.by_name.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// The next attempt of each sink uses them, and so does the next webhook.
    pub fn replace(&self, connections: BTreeMap<String, Outside>) {
        *self.by_name.write().unwrap_or_else(PoisonError::into_inner) = connections;
    }

    #[must_use]
    pub fn failure(&self) -> Option<String> {
        self.failure.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    pub fn set_failure(&self, failure: Option<String>) {
        *self.failure.lock().unwrap_or_else(PoisonError::into_inner) = failure;
    }

    /// Call it now and then.
    pub fn close_idle_sockets(&self) {
        for outside in self.all().into_values() {
            match outside {
                Outside::Receiver(endpoint) => endpoint.idle().retain(|(since, _)| since.elapsed() < IDLE_TIME_MAX),
                Outside::Database(database) => database.close_idle_sessions(),
                _ => {}
            }
        }
    }
}

impl Outside {
    #[must_use]
    pub fn receiver(self) -> Option<Arc<Endpoint>> {
        match self {
            Outside::Receiver(endpoint) => Some(endpoint),
            _ => None,
        }
    }

    #[must_use]
    pub fn database(self) -> Option<Arc<Database>> {
        match self {
            Outside::Database(database) => Some(database),
            _ => None,
        }
    }

    #[must_use]
    pub fn bucket(self) -> Option<Arc<Bucket>> {
        match self {
            Outside::Bucket(bucket) => Some(bucket),
            _ => None,
        }
    }

    /// What may be shown of its URL. `None` if it has none.
    #[must_use]
    pub fn origin(&self) -> Option<String> {
        match self {
            Outside::Receiver(endpoint) => Some(endpoint.connection.origin()),
            Outside::Database(database) => Some(database.address.origin()),
            Outside::Sender(_) => None,
            Outside::Bucket(bucket) => Some(bucket.url().to_owned()),
        }
    }

    /// # Errors
    /// With the cause.
    pub async fn check(&self) -> Result<(), String> {
        match self {
            Outside::Receiver(endpoint) => endpoint.check().await,
            Outside::Database(database) => database.check().await,
            Outside::Sender(_) => Ok(()),
            Outside::Bucket(bucket) => match timeout(CHECK_WAIT_MAX, bucket.check()).await {
                Ok(checked) => checked.map_err(|error| error.to_string()),
                Err(_) => Err("the store does not answer in time".to_owned()),
            },
        }
    }
}

impl Endpoint {
    /// `connector` must have TLS if the URL asks for it.
    #[must_use]
    pub fn new(connection: Connection, connector: Connector) -> Self {
        assert_eq!(
            connection.is_secure,
            connector.is_secure(),
            "the connector fits the URL"
        );
        Endpoint {
            connection,
            connector,
            idle: Mutex::default(),
        }
    }

    /// Connects and shakes hands, but sends no request, because any may have an effect.
    ///
    /// # Errors
    /// With the cause.
    async fn check(&self) -> Result<(), String> {
        self.open(Instant::now() + CHECK_WAIT_MAX).await.map(drop)
    }

    /// One attempt, which takes at most `timeout`.
    pub(crate) async fn call(&self, message: &Message, timeout: Duration) -> Answer {
        let deadline = Instant::now() + timeout;
        let mut reused = self.take_idle();

        // The receiver may close an idle socket just as a request goes out. That is nobody's fault, so a new one gets a try.
        loop {
            let is_reused = reused.is_some();
            let opened = match reused.take() {
                Some(socket) => Ok(socket),
                None => self.open(deadline).await,
            };
            let mut socket = match opened {
                Ok(socket) => socket,
                Err(cause) => return Answer::NoConnection(cause),
            };

            match timeout_at(deadline, socket.send(self.request(message))).await {
                Ok(Ok(response)) => return self.read(socket, response, deadline).await,
                Ok(Err(_)) if is_reused => {}
                Ok(Err(error)) => return Answer::NoResponse(self.failure("the request has failed", &error)),
                Err(_) => {
                    let limit = pipeline::duration::shown(timeout.as_millis().try_into().unwrap_or(i64::MAX));
                    return Answer::NoResponse(format!("the receiver does not answer within {limit}"));
                }
            }
        }
    }

    async fn open(&self, deadline: Instant) -> Result<Socket, String> {
        let Connection { host, port, .. } = &self.connection;
        let opening = Socket::open(&self.connector, (host.as_str(), *port), host);

        match timeout_at(deadline, opening).await {
            Ok(opened) => opened.map_err(|error| self.failure("the node cannot connect", &error)),
            Err(_) => Err("the node cannot connect in time".to_owned()),
        }
    }

    fn request(&self, message: &Message) -> Request<Bytes> {
        let request = message.request(&self.connection, client::clock::now());
        let mut builder = Request::builder().method(request.method.name()).uri(request.target);
        for (name, value) in request.headers {
            builder = builder.header(name, value);
        }
        builder
            .body(request.body)
            .expect("the path and the headers have been checked")
    }

    async fn read(&self, socket: Socket, response: Response<Incoming>, deadline: Instant) -> Answer {
        let (head, body) = response.into_parts();
        let body = match timeout_at(deadline, Limited::new(body, BODY_BYTES_MAX).collect()).await {
            Ok(Ok(collected)) => {
                self.put_idle(socket);
                let bytes = collected.to_bytes();
                // The bytes can share a much larger buffer with the socket.
                let owned = self
                    .connection
                    .without_secrets(&bytes)
                    .unwrap_or_else(|| bytes.to_vec());
                Body::Whole(owned.into())
            }
            Ok(Err(error)) if error.is::<LengthLimitError>() => Body::TooLarge,
            Ok(Err(_)) | Err(_) => Body::Broken,
        };

        let header = |name| Some(head.headers.get(name)?.to_str().ok()?.to_owned());
        Answer::Response {
            status: head.status.as_u16(),
            retry_after: header(RETRY_AFTER),
            content_type: header(CONTENT_TYPE),
            body,
        }
    }

    fn failure(&self, what: &str, error: &(dyn std::error::Error + 'static)) -> String {
        let cause = describe(error);
        match self.connection.without_secrets(cause.as_bytes()) {
            Some(hidden) => format!("{what}: {}", String::from_utf8_lossy(&hidden)),
            None => format!("{what}: {cause}"),
        }
    }

    fn take_idle(&self) -> Option<Socket> {
        let mut idle = self.idle();
        let mut latest_first = std::iter::from_fn(|| idle.pop());
        let (_, socket) =
            latest_first.find(|(since, socket)| since.elapsed() < IDLE_TIME_MAX && !socket.is_closed())?;
        Some(socket)
    }

    fn put_idle(&self, socket: Socket) {
        let mut idle = self.idle();
        if idle.len() < IDLE_SOCKETS_MAX {
            idle.push((Instant::now(), socket));
        }
    }

    fn idle(&self) -> MutexGuard<'_, Vec<(Instant, Socket)>> {
        self.idle.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
