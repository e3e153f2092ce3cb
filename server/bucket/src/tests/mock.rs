//! An HTTP server on loopback that keeps objects as S3 does, unless a test gives it other answers.

use std::collections::{BTreeMap, VecDeque};
use std::convert::Infallible;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::http::request::Parts;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Request, Response};
use hyper_util::rt::TokioIo;
use model::checksum::crc32c;
use percent_encoding::percent_decode_str;
use tokio::net::TcpListener;

const PAGE_OBJECTS_MAX: usize = 3;
const NO_SUCH_KEY: &str = "<Error><Code>NoSuchKey</Code></Error>";

pub(super) struct Mock {
    pub(super) url: String,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) connections: usize,
    pub(super) requests: Vec<Parts>,
    pub(super) objects: BTreeMap<String, Bytes>,
    /// For the next requests, which then have no effect.
    pub(super) answers: VecDeque<Response<Bytes>>,
    pub(super) ignores_conditions: bool,
    pub(super) ignores_versions: bool,
}

impl Mock {
    pub(super) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mock = Mock {
            url: format!("http://{}", listener.local_addr().unwrap()),
            state: Arc::default(),
        };

        let state = mock.state.clone();
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                state.lock().unwrap().connections += 1;
                let state = state.clone();
                let service = service_fn(move |request| serve(state.clone(), request));
                tokio::spawn(http1::Builder::new().serve_connection(TokioIo::new(socket), service));
            }
        });
        mock
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

pub(super) fn response(status: u16, body: impl Into<Bytes>) -> Response<Bytes> {
    let head = Response::builder()
        .status(status)
        .header("etag", "\"1\"")
        .header("last-modified", "Sat, 31 Jan 2026 10:00:00 GMT");
    head.body(body.into()).unwrap()
}

async fn serve(state: Arc<Mutex<State>>, request: Request<Incoming>) -> Result<Response<Full<Bytes>>, Infallible> {
    let (head, body) = request.into_parts();
    let body = body.collect().await.unwrap().to_bytes();

    let mut state = state.lock().unwrap();
    let answer = state.answers.pop_front().unwrap_or_else(|| state.apply(&head, body));
    state.requests.push(head);
    Ok(answer.map(Full::new))
}

impl State {
    fn apply(&mut self, head: &Parts, body: Bytes) -> Response<Bytes> {
        let path = head.uri.path().to_owned();
        match head.method {
            Method::GET if parameter(head, "list-type").is_some() => self.list(head),
            Method::GET => match self.objects.get(&path) {
                Some(content) => with_e_tag(content.clone(), content),
                None => response(404, NO_SUCH_KEY),
            },
            Method::DELETE => {
                self.objects.remove(&path);
                response(204, "")
            }
            Method::PUT => self.put(head, path, body),
            _ => response(405, ""),
        }
    }

    fn put(&mut self, head: &Parts, path: String, body: Bytes) -> Response<Bytes> {
        let must_be_absent = head.headers.contains_key("if-none-match") && !self.ignores_conditions;
        let expected = head.headers.get("if-match").filter(|_| !self.ignores_versions);

        match (self.objects.get(&path), expected) {
            (Some(_), _) if must_be_absent => response(412, ""),
            (Some(content), Some(expected)) if *expected != e_tag(content) => response(412, ""),
            (None, Some(_)) => response(404, NO_SUCH_KEY),
            _ => {
                let answer = with_e_tag(Bytes::new(), &body);
                self.objects.insert(path, body);
                answer
            }
        }
    }

    fn list(&self, head: &Parts) -> Response<Bytes> {
        let bucket = format!("{}/", head.uri.path());
        let prefix = parameter(head, "prefix").unwrap_or_default();
        let after = parameter(head, "continuation-token").unwrap_or_default();
        let keys = self
            .objects
            .iter()
            .filter_map(|(path, content)| Some((path.strip_prefix(&bucket)?, content.len())));
        let matching = keys.filter(|(key, _)| key.starts_with(&prefix) && **key > *after);
        let page = Vec::from_iter(matching.take(PAGE_OBJECTS_MAX));

        let mut elements = Vec::from_iter(page.iter().map(|(key, size)| {
            format!("<Contents><Key>{key}</Key><Size>{size}</Size><LastModified>2026-01-31T10:00:00Z</LastModified></Contents>")
        }));
        if let Some((last, _)) = page.get(PAGE_OBJECTS_MAX - 1) {
            elements.push(format!("<NextContinuationToken>{last}</NextContinuationToken>"));
        }
        response(
            200,
            format!("<ListBucketResult>{}</ListBucketResult>", elements.concat()),
        )
    }
}

fn parameter(head: &Parts, name: &str) -> Option<String> {
    let mut pairs = head.uri.query()?.split('&').filter_map(|pair| pair.split_once('='));
    let (_, value) = pairs.find(|(key, _)| *key == name)?;
    Some(percent_decode_str(value).decode_utf8_lossy().into_owned())
}

fn e_tag(content: &[u8]) -> String {
    format!("\"{:08x}\"", crc32c(content))
}

fn with_e_tag(body: Bytes, content: &[u8]) -> Response<Bytes> {
    let mut answer = response(200, body);
    answer.headers_mut().insert("etag", e_tag(content).parse().unwrap());
    answer
}
