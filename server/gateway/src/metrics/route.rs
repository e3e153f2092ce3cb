//! Counts the requests of one route, and the bytes of their bodies as they pass.
//!
//! A series appears with its first count. The usual ones are then kept here, because finding one by its labels takes a lock and a hash.

use std::pin::Pin;
use std::sync::OnceLock;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use axum::body::{Body, HttpBody};
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use prometheus::{Histogram, HistogramVec, IntCounter, IntCounterVec};

use super::Metrics;

/// Clients can send any method, so only these become label values. The server chooses the routes and statuses.
const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

pub(crate) struct RouteMetrics {
    route: String,
    requests: IntCounterVec,
    durations: HistogramVec,
    /// The series of status 200, by method.
    successes: [OnceLock<(IntCounter, Histogram)>; METHODS.len()],
    request_bytes: (IntCounterVec, OnceLock<IntCounter>),
    response_bytes: (IntCounterVec, OnceLock<IntCounter>),
}

impl Metrics {
    pub(crate) fn of_route(&self, route: &str) -> RouteMetrics {
        RouteMetrics {
            route: route.to_owned(),
            requests: self.requests.clone(),
            durations: self.durations.clone(),
            successes: Default::default(),
            request_bytes: (self.request_bytes.clone(), OnceLock::new()),
            response_bytes: (self.response_bytes.clone(), OnceLock::new()),
        }
    }
}

impl RouteMetrics {
    /// Records a response when its headers are ready.
    pub(crate) fn answered(&self, method: &str, status: u16, took: Duration) {
        let known = METHODS.iter().position(|it| *it == method);
        let find = || {
            let labels = [known.map_or("other", |_| method), &self.route, &status.to_string()];
            (
                self.requests.with_label_values(&labels),
                self.durations.with_label_values(&labels),
            )
        };
        let (requests, durations) = match known.filter(|_| status == 200) {
            Some(at) => self.successes[at].get_or_init(find),
            None => &find(),
        };
        requests.inc();
        durations.observe(took.as_secs_f64());
    }

    pub(crate) fn count_request_bytes(&self, body: &mut Body) {
        self.count(body, &self.request_bytes);
    }

    pub(crate) fn count_response_bytes(&self, body: &mut Body) {
        self.count(body, &self.response_bytes);
    }

    fn count(&self, body: &mut Body, (all, own): &(IntCounterVec, OnceLock<IntCounter>)) {
        if !body.is_end_stream() {
            *body = Body::new(CountedBody {
                body: std::mem::take(body),
                bytes: own.get_or_init(|| all.with_label_values(&[&self.route])).clone(),
            });
        }
    }
}

struct CountedBody {
    body: Body,
    bytes: IntCounter,
}

impl HttpBody for CountedBody {
    type Data = Bytes;
    type Error = axum::BoxError;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Frame<Bytes>, Self::Error>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if let Some(Ok(frame)) = &frame {
            self.bytes.inc_by(frame.data_ref().map_or(0, Bytes::len) as u64);
        }
        Poll::Ready(frame.map(|frame| frame.map_err(axum::Error::into_inner)))
    }

    fn is_end_stream(&self) -> bool {
        self.body.is_end_stream()
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}
