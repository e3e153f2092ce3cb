//! Requests forwarded unchanged to the controller (KIP-590). [`metadata::FORWARDED_APIS`] lists their versions.
//!
//! The response is sent after this broker has applied the resulting metadata, so the client's next request to this
//! broker sees the change.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use coordinator::TopicLookup;
use metadata::FORWARDED_APIS;
use model::ErrorCode;
use network::quotas::Budget;
use network::{Answer, RequestContext};
use protocol::{Request, Text};
use security::Interface;
use security::quotas::QuotaKind;
use tokio::time::sleep;
use tracing::warn;

use crate::node::Broker;
use crate::view::View;

/// The maximum time that a response waits for this broker to apply the change. The controller's response is sent either
/// way.
const FOLLOW_WAIT_MAX: Duration = Duration::from_secs(5);
/// How long a request waits that is over its quota and too old to be refused. Clients give up after 30 seconds.
const MUTATION_DELAY_MAX: Duration = Duration::from_secs(20);

pub(crate) fn is_forwarded(request: &Request) -> bool {
    FORWARDED_APIS.iter().any(|(api_key, _)| *api_key == request.api_key())
}

/// Forwards a request. If this node is stopping, the connection is closed and the client retries.
pub(crate) async fn handle(broker: &Arc<Broker>, context: &RequestContext, request: Request) -> Answer {
    let Some((budget, topics, first_refusable)) = mutations(broker, context, &request) else {
        return forward(broker, context, request).await;
    };
    let (version, delay) = (context.api_version, budget.delay());
    if !delay.is_zero() && version >= first_refusable {
        let reason = format!(
            "{} is over its quota controller_mutation_rate",
            context.caller.principal
        );
        let refusal = request.refusal(version, ErrorCode::ThrottlingQuotaExceeded, Some(&reason));
        return refusal.map_or(Answer::Close, Answer::now).throttled(version, delay);
    }
    sleep(delay.min(MUTATION_DELAY_MAX)).await;
    let counts = || {
        let view = broker.view();
        Vec::from_iter(
            topics
                .iter()
                .map(|name| view.image.topics.by_name(name).map_or(0, |it| it.partitions.len())),
        )
    };
    let before = counts();
    let answer = forward(broker, context, request).await;
    let changed = before
        .into_iter()
        .zip(counts())
        .map(|(before, after)| before.abs_diff(after));
    answer.throttled(version, budget.charge(changed.sum()))
}

/// For a request that has a quota of partitions (KIP-599): that quota, its topics, and its first version that knows the error.
fn mutations(broker: &Broker, context: &RequestContext, request: &Request) -> Option<(Budget, BTreeSet<Text>, i16)> {
    let client_id = match context.caller.interface {
        _ if context.caller.is_node() => return None,
        Interface::Http => client::HTTP_CLIENT_ID,
        _ => context.client_id.as_deref().unwrap_or_default(),
    };
    let budget = broker
        .quotas
        .budget(QuotaKind::Mutations, &context.caller.principal.name, client_id)?;
    let (topics, first_refusable) = match request {
        Request::CreateTopics(it) if !it.validate_only => (it.topics.iter().map(|it| it.name.clone()).collect(), 6),
        Request::CreatePartitions(it) if !it.validate_only => (it.topics.iter().map(|it| it.name.clone()).collect(), 3),
        Request::DeleteTopics(it) => {
            let view = broker.view();
            let others = it
                .topics
                .iter()
                .filter_map(|it| it.name.clone().or_else(|| view.name(it.topic_id).map(Text::from)));
            (it.topic_names.iter().cloned().chain(others).collect(), 5)
        }
        _ => return None,
    };
    Some((budget, topics, first_refusable))
}

async fn forward(broker: &Arc<Broker>, context: &RequestContext, request: Request) -> Answer {
    match broker.controller().forward(request, context).await {
        Ok(mut response) => {
            broker
                .authorizer()
                .filter(&context.caller, &mut response, &|id| broker.view().name(id));
            if let Some(end) = broker.controller().committed_end() {
                let followed = |view: &View| view.image.end_offset >= end;
                broker.await_view(FOLLOW_WAIT_MAX, followed).await;
            }
            Answer::now(response)
        }
        Err(error) => {
            warn!(%error, "cannot forward the request to the controller");
            Answer::Close
        }
    }
}
