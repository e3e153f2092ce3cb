//! Requests forwarded unchanged to the controller (KIP-590). [`metadata::FORWARDED_APIS`] lists their versions.
//!
//! The response is sent after this broker has applied the resulting metadata, so the client's next request to this
//! broker sees the change.

use std::sync::Arc;
use std::time::Duration;

use coordinator::TopicLookup;
use metadata::FORWARDED_APIS;
use network::{Answer, RequestContext};
use protocol::Request;
use tracing::warn;

use crate::node::Broker;
use crate::view::View;

/// The maximum time that a response waits for this broker to apply the change. The controller's response is sent either
/// way.
const FOLLOW_WAIT_MAX: Duration = Duration::from_secs(5);

pub(crate) fn is_forwarded(request: &Request) -> bool {
    FORWARDED_APIS.iter().any(|(api_key, _)| *api_key == request.api_key())
}

/// Forwards a request. If this node is stopping, the connection is closed and the client retries.
pub(crate) async fn handle(broker: &Arc<Broker>, context: &RequestContext, request: Request) -> Answer {
    match broker.controller().forward(request, context).await {
        Ok(mut response) => {
            broker
                .authorizer()
                .filter(&context.caller, &mut response, &|id| broker.view().name(id));
            if let Some(end) = broker.controller().committed_end() {
                let followed = |view: &View| view.image.end_offset >= end;
                broker.await_view(FOLLOW_WAIT_MAX, followed).await;
            }
            Answer::Response(Box::new(response))
        }
        Err(error) => {
            warn!(%error, "cannot forward the request to the controller");
            Answer::Close
        }
    }
}
