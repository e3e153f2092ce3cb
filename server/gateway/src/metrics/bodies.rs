//! Middleware that counts the bytes of HTTP bodies by route, as they pass.

use std::pin::Pin;
use std::task::{Context, Poll, ready};

use axum::body::{Body, HttpBody};
use axum::extract::{MatchedPath, Request, State};
use axum::middleware::Next;
use axum::response::Response;
use bytes::Bytes;
use hyper::body::{Frame, SizeHint};
use prometheus::{IntCounter, IntCounterVec};

use super::NO_ROUTE;
use crate::gateway::Gateway;

pub(crate) async fn count_body_bytes(State(gateway): State<Gateway>, request: Request, next: Next) -> Response {
    let route = request.extensions().get::<MatchedPath>().cloned();
    let route = route.as_ref().map_or(NO_ROUTE, MatchedPath::as_str);
    let request = request.map(|body| counted(body, &gateway.metrics.request_bytes, route));
    let response = next.run(request).await;
    response.map(|body| counted(body, &gateway.metrics.response_bytes, route))
}

fn counted(body: Body, counters: &IntCounterVec, route: &str) -> Body {
    if body.is_end_stream() {
        return body;
    }
    let bytes = counters.with_label_values(&[route]);
    Body::new(CountedBody { body, bytes })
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
