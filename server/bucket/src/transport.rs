//! Carries the requests of `object_store`, each on a connection of its own.
//!
//! Invariants:
//! - A socket is opened only to one of the given origins, and no redirect is followed. That holds whatever the library asks for.
//! - The library sees only successful responses. The body of another can repeat a token, and the library would quote it.

use std::time::Duration;

use bytes::Bytes;
use client::Connector;
use client::http::Connection;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::header::{HOST, HeaderValue};
use hyper::{Method, Request, Response, Uri};
use model::causes::describe;
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};
use tokio::time::timeout;

use crate::Error;
use crate::bucket::OBJECT_BYTES_MAX;
use crate::origin::Origin;

const CONNECT_WAIT_MAX: Duration = Duration::from_secs(10);
/// For the head of a response and for its body, each beside the time that the bytes take.
const ANSWER_WAIT_MAX: Duration = Duration::from_secs(30);
const BYTES_PER_SECOND_MIN: usize = 128 << 10;
/// For every response but an object.
const DOCUMENT_BYTES_MAX: usize = 1 << 20;
const CODE_BYTES_MAX: usize = 48;

#[derive(Clone, Debug)]
pub(crate) struct Transport {
    pub(crate) origins: Vec<Origin>,
    /// For the origins with `https`.
    pub(crate) secure: Connector,
}

impl HttpConnector for Transport {
    fn connect(&self, _options: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        let request = Request::from_parts(head, body.collect().await?.to_bytes());

        match self.exchange(request).await {
            Ok(response) => Ok(response.map(Into::into)),
            Err(error) => Err(HttpError::new(kind_of(&error), error)),
        }
    }
}

impl Transport {
    async fn exchange(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, Error> {
        let url = std::mem::take(request.uri_mut());
        let origin = Origin::of(&url).filter(|origin| self.origins.contains(origin));
        let origin = origin.ok_or(Error::OtherAddress)?;
        let host = HeaderValue::try_from(origin.authority()).map_err(|_| Error::OtherAddress)?;
        request.headers_mut().insert(HOST, host);
        *request.uri_mut() = url.path_and_query().cloned().map(Uri::from).unwrap_or_default();

        let is_read = request.method() == Method::GET;
        let mut connection = self.open(&origin).await?;
        let sent = timeout(wait_for(request.body().len()), connection.send(request)).await;
        let response = sent.map_err(|_| too_slow(&origin))?;
        let (head, body) = response.map_err(|error| broken(&origin, &error))?.into_parts();

        if !head.status.is_success() {
            let body = read_body(&origin, body, DOCUMENT_BYTES_MAX).await;
            return Err(Error::Refused {
                origin: origin.to_string(),
                status: head.status.as_u16(),
                code: body.ok().and_then(|body| code_in(&body)),
            });
        }

        let bytes_max = if is_read { OBJECT_BYTES_MAX } else { DOCUMENT_BYTES_MAX };
        Ok(Response::from_parts(head, read_body(&origin, body, bytes_max).await?))
    }

    async fn open(&self, origin: &Origin) -> Result<Connection, Error> {
        let plain = Connector::default();
        let connector = if origin.is_secure { &self.secure } else { &plain };
        let opening = Connection::open(connector, (origin.host(), origin.port), origin.host());

        let cause = match timeout(CONNECT_WAIT_MAX, opening).await {
            Ok(Ok(connection)) => return Ok(connection),
            Ok(Err(error)) => describe(&error),
            Err(_) => "timed out".to_owned(),
        };
        Err(Error::NoConnection {
            origin: origin.to_string(),
            cause,
        })
    }
}

async fn read_body(origin: &Origin, mut body: Incoming, bytes_max: usize) -> Result<Bytes, Error> {
    let announced = hyper::body::Body::size_hint(&body).lower();
    let announced = usize::try_from(announced).ok().filter(|bytes| *bytes <= bytes_max);
    let announced = announced.ok_or(Error::TooLarge)?;

    let reading = async {
        let mut bytes = Vec::with_capacity(announced);
        while let Some(frame) = body.frame().await {
            let frame = frame.map_err(|error| broken(origin, &error))?;
            let data = frame.into_data().unwrap_or_default();
            if bytes.len() + data.len() > bytes_max {
                return Err(Error::TooLarge);
            }
            bytes.extend_from_slice(&data);
        }
        Ok(bytes.into())
    };
    let read = timeout(wait_for(announced), reading).await;
    read.map_err(|_| too_slow(origin))?
}

fn wait_for(bytes: usize) -> Duration {
    ANSWER_WAIT_MAX + Duration::from_secs((bytes / BYTES_PER_SECOND_MIN) as u64)
}

/// The code of an error document, if it looks like `NoSuchBucket` and so unlike a key or a token.
fn code_in(body: &[u8]) -> Option<String> {
    let (_, rest) = std::str::from_utf8(body).ok()?.split_once("<Code>")?;
    let (code, _) = rest.split_once("</Code>")?;

    let is_words = code.bytes().all(|byte| byte.is_ascii_alphabetic())
        && code.starts_with(|letter: char| letter.is_ascii_uppercase())
        && code.contains(|letter: char| letter.is_ascii_lowercase());
    (is_words && code.len() <= CODE_BYTES_MAX).then(|| code.to_owned())
}

/// The library repeats a request after an error of the kind `Request`. That is safe, because every write is conditional or a deletion.
fn kind_of(error: &Error) -> HttpErrorKind {
    // S3 answers 409 to a conditional write that has met another operation. It does not say that the object exists.
    match error.status() {
        Some(408 | 409 | 429 | 500 | 502..=504) => HttpErrorKind::Request,
        _ => HttpErrorKind::Unknown,
    }
}

fn too_slow(origin: &Origin) -> Error {
    Error::NoAnswer {
        origin: origin.to_string(),
        cause: "timed out".to_owned(),
    }
}

fn broken(origin: &Origin, error: &hyper::Error) -> Error {
    Error::NoAnswer {
        origin: origin.to_string(),
        cause: describe(error),
    }
}
