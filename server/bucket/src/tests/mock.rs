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
use tokio::net::TcpListener;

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
        let is_conditional = head.headers.contains_key("if-none-match") && !self.ignores_conditions;

        match self.objects.get(&path) {
            Some(content) if head.method == Method::GET => response(200, content.clone()),
            None if head.method == Method::GET => response(404, "<Error><Code>NoSuchKey</Code></Error>"),
            Some(_) if is_conditional => response(412, ""),
            _ => {
                self.objects.insert(path, body);
                response(200, "")
            }
        }
    }
}
