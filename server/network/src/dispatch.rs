//! The interface between connections and a node: request context, dispatch and responses.

use std::future::Future;
use std::ops::RangeInclusive;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use model::Uuid;
use protocol::messages::produce_request::ProduceRequest;
use protocol::{ApiKey, Request, Response, Text};
use security::{Authorizer, CallContext, Verdict};

use crate::held_records::HeldRecords;
use crate::quotas::Quotas;
use crate::sending::BLOCK_BYTES;

/// The information about a request other than its body.
#[derive(Clone, Debug)]
pub struct RequestContext {
    pub caller: CallContext,
    /// The name of the listener that received the request, such as `PLAINTEXT`.
    pub listener: Arc<str>,
    /// Higher for each connection that the process has accepted. 0 for a request that came on none.
    pub connection: u64,
    pub client_id: Option<Text>,
    pub correlation_id: i32,
    pub api_version: i16,
}

impl RequestContext {
    /// Whether the request came over the network.
    #[must_use]
    pub fn is_remote(&self) -> bool {
        self.connection != 0
    }
}

/// The outcome of a request.
pub enum Answer {
    /// The response to a consumer comes with the memory of its records.
    Response(Box<Response>, Option<Box<HeldRecords>>),
    /// A deferred response. The request has made all changes that later requests may depend on, so the next request may
    /// start. Responses are still sent in order.
    Later(Pin<Box<dyn Future<Output = Answer> + Send>>),
    /// No response, as for a produce request with acks=0.
    Nothing,
    /// Closes the connection. This is the only way to report an error to a client that expects no response.
    Close,
}

impl Answer {
    pub fn now(response: impl Into<Response>) -> Self {
        Answer::Response(Box::new(response.into()), None)
    }

    pub fn with_records(response: impl Into<Response>, held: Option<HeldRecords>) -> Self {
        let held = held.filter(|held| held.charge().bytes() > BLOCK_BYTES);
        Answer::Response(Box::new(response.into()), held.map(Box::new))
    }

    /// Tells the client how long it must wait.
    #[must_use]
    pub fn throttled(self, version: i16, delay: Duration) -> Self {
        match self {
            Answer::Response(mut response, held) => {
                if let Some(millis) = response.throttle_time_ms_mut(version) {
                    let wanted = i32::try_from(delay.as_micros().div_ceil(1000)).unwrap_or(i32::MAX);
                    *millis = wanted.max(*millis);
                }
                Answer::Response(response, held)
            }
            Answer::Later(later) => Answer::Later(Box::pin(async move { later.await.throttled(version, delay) })),
            other => other,
        }
    }

    /// Adds the entries of the request that were denied.
    #[must_use]
    pub fn with_refusals(self, refusals: Box<Response>) -> Self {
        match self {
            Answer::Response(mut response, held) => {
                security::merge(&mut response, *refusals);
                Answer::Response(response, held)
            }
            Answer::Later(later) => Answer::Later(Box::pin(async move { later.await.with_refusals(refusals) })),
            Answer::Nothing | Answer::Close => Answer::Close,
        }
    }
}

/// The supported and advertised versions of one API on a listener.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ApiVersionRange {
    pub api_key: ApiKey,
    pub served: RangeInclusive<i16>,
    /// The range that ApiVersions returns. It is wider than `served` only for Produce, whose versions 0–2 are
    /// advertised for librdkafka but rejected (KAFKA-18659).
    pub advertised: RangeInclusive<i16>,
}

impl ApiVersionRange {
    /// Creates a range whose supported and advertised versions are equal.
    #[must_use]
    pub fn plain(api_key: ApiKey, versions: RangeInclusive<i16>) -> Self {
        ApiVersionRange {
            api_key,
            served: versions.clone(),
            advertised: versions,
        }
    }
}

pub type DispatchFuture<T = Answer> = Pin<Box<dyn Future<Output = T> + Send>>;

/// Handles the requests of a listener's connections.
pub trait Dispatch: Send + Sync + 'static {
    /// Returns the supported APIs, sorted by key. As in Kafka, any other request closes the connection.
    fn api_versions(&self) -> &[ApiVersionRange];

    fn authorizer(&self) -> &Authorizer {
        const { &Authorizer::OPEN }
    }

    /// `None` while the cluster has none.
    fn quotas(&self) -> Option<&Quotas> {
        None
    }

    /// Whether another node has sent the request. It has charged its own caller, so no quota applies.
    fn is_from_node(&self, _context: &RequestContext) -> bool {
        false
    }

    /// For the authorizer, which judges topics by their names.
    fn topic_name(&self, _id: Uuid) -> Option<String> {
        None
    }

    /// Whether a broker of this node's cluster runs Apache Kafka.
    fn has_kafka_brokers(&self) -> bool {
        false
    }

    /// Ends the sessions of a connection that takes no more requests.
    fn closed(&self, _connection: u64) {}

    /// Removes what the caller may not do from a request. [`Dispatch::dispatch`] calls this first.
    fn judge(&self, context: &RequestContext, request: &mut Request) -> Verdict {
        let names = |id| self.topic_name(id);
        self.authorizer()
            .judge(&context.caller, request, context.api_version, &names)
    }

    /// Starts a request. Resolves when the response is ready or the connection's next request may start
    /// ([`Answer::Later`]).
    fn dispatch(self: Arc<Self>, context: RequestContext, request: Request) -> DispatchFuture;

    /// Starts produce requests that arrived together, in order, so that their batches can be written together. Returns
    /// one answer per request, like [`Dispatch::dispatch`].
    fn produce_all(self: Arc<Self>, requests: Vec<(RequestContext, ProduceRequest)>) -> DispatchFuture<Vec<Answer>> {
        produce_each(self, requests)
    }
}

/// The APIs that a connection answers itself. Every listener offers them, as in Kafka.
pub const LOGIN_APIS: [(ApiKey, RangeInclusive<i16>); 2] =
    [(ApiKey::SaslHandshake, 0..=1), (ApiKey::SaslAuthenticate, 0..=2)];

/// Lets `handle` start what the caller may do of a request, and refuses the rest.
pub fn authorized<N: Dispatch>(
    node: Arc<N>,
    context: RequestContext,
    mut request: Request,
    handle: impl FnOnce(Arc<N>, RequestContext, Request) -> DispatchFuture,
) -> DispatchFuture {
    let verdict = node.judge(&context, &mut request);
    if !matches!(verdict, Verdict::Refused(_)) {
        let names = |id| node.topic_name(id);
        node.authorizer().record_changes(&context.caller, &request, &names);
    }
    match verdict {
        Verdict::Allowed => handle(node, context, request),
        Verdict::Partly(refusals) => {
            let started = handle(node, context, request);
            Box::pin(async move { started.await.with_refusals(refusals) })
        }
        Verdict::Refused(refusal) => {
            let expects_answer = !matches!(request, Request::Produce(it) if it.acks == 0);
            let answer = refusal
                .filter(|_| expects_answer)
                .map_or(Answer::Close, |refusal| Answer::Response(refusal, None));
            Box::pin(std::future::ready(answer))
        }
    }
}

/// Dispatches produce requests one after the other.
pub fn produce_each<N: Dispatch + ?Sized>(
    node: Arc<N>,
    requests: Vec<(RequestContext, ProduceRequest)>,
) -> DispatchFuture<Vec<Answer>> {
    Box::pin(async move {
        let mut answers = Vec::with_capacity(requests.len());
        for (context, request) in requests {
            answers.push(node.clone().dispatch(context, Request::Produce(request)).await);
        }
        answers
    })
}
