//! An HTTP connection, for the command line, for other nodes, for identity providers and for schema registries.

use std::fmt::Write as _;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::body::Incoming;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper::header::{ACCEPT, HOST, HeaderValue};
use hyper::{Request, Response, Uri};
use hyper_util::rt::TokioIo;
use network::Connector;
use tokio::net::ToSocketAddrs;

/// A schema of 1 MiB grows when it is quoted.
const DOCUMENT_BYTES_MAX: usize = 4 << 20;
const FETCH_WAIT_MAX: Duration = Duration::from_secs(10);

/// Encodes all but the unreserved characters of RFC 3986.
#[must_use]
pub fn percent_encoded(segment: &str) -> String {
    let mut encoded = String::with_capacity(segment.len());
    for byte in segment.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            encoded.push(char::from(byte));
        } else {
            let _ = write!(encoded, "%{byte:02X}");
        }
    }
    encoded
}

/// Sends a request with an absolute URL to an identity provider or a schema registry, on a connection of its own.
/// `secure` is for an `https` URL.
///
/// # Errors
/// If the response is not complete in time, or too large.
pub async fn fetch_document(secure: &Connector, request: Request<Bytes>) -> io::Result<Response<Bytes>> {
    let (mut head, body) = request.into_parts();
    let url = std::mem::take(&mut head.uri);
    let authority = url.authority().ok_or_else(|| io::Error::other("the URL has no host"))?;
    let (connector, default_port) = match url.scheme_str() {
        Some("http") => (Connector::default(), 80),
        _ if secure.is_secure() => (secure.clone(), 443),
        _ => return Err(io::Error::other("the URL has https, but that of the issuer has not")),
    };
    head.uri = url.path_and_query().cloned().map(Uri::from).unwrap_or_default();
    head.headers.extend([
        (HOST, authority.as_str().try_into().map_err(io::Error::other)?),
        (ACCEPT, HeaderValue::from_static("application/json")),
    ]);
    let (host, port) = (authority.host().trim_matches(['[', ']']), authority.port_u16());
    let exchange = async {
        let mut connection = Connection::open(&connector, (host, port.unwrap_or(default_port)), host).await?;
        let response = connection.send(Request::from_parts(head, body)).await;
        let (head, body) = response.map_err(io::Error::other)?.into_parts();
        let body = Limited::new(body, DOCUMENT_BYTES_MAX).collect().await;
        Ok(Response::from_parts(head, body.map_err(io::Error::other)?.to_bytes()))
    };
    let exchanged = tokio::time::timeout(FETCH_WAIT_MAX, exchange).await;
    exchanged.unwrap_or_else(|_| Err(io::Error::other("the server does not answer")))
}

/// Dropping it closes the connection, once a response that has begun is read.
pub struct Connection {
    sender: SendRequest<Full<Bytes>>,
    ends_with_reset: Arc<AtomicBool>,
}

impl Connection {
    /// # Errors
    /// See [`Connector::stream`].
    pub async fn open(connector: &Connector, address: impl ToSocketAddrs, host: &str) -> io::Result<Self> {
        let stream = TokioIo::new(connector.stream(address, host).await?);
        let (sender, driver) = handshake(stream).await.map_err(io::Error::other)?;
        let ends_with_reset = Arc::<AtomicBool>::default();
        let is_reset = ends_with_reset.clone();
        tokio::spawn(async move {
            // `send` reports the connection's errors.
            if let Ok(parts) = driver.without_shutdown().await
                && is_reset.load(Ordering::Relaxed)
            {
                // A socket that refuses the option is closed already.
                let _ = parts.io.inner().tcp().set_zero_linger();
            }
        });
        Ok(Connection {
            sender,
            ends_with_reset,
        })
    }

    /// # Errors
    /// If the connection ends before the head of the response.
    pub async fn send(&mut self, request: Request<Bytes>) -> hyper::Result<Response<Incoming>> {
        self.sender.ready().await?;
        self.sender.send_request(request.map(Full::new)).await
    }

    #[must_use]
    pub fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// While this is set, dropping the connection or a request makes the server take its last response for lost.
    pub fn set_reset_on_drop(&self, resets: bool) {
        self.ends_with_reset.store(resets, Ordering::Relaxed);
    }
}
