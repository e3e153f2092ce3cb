//! The access rules of the routes. A request passes its rule before its body is read or it is forwarded.
//!
//! A handler then calls the cluster on behalf of the caller, so the rules of Kafka's APIs apply too.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::extract::{FromRequestParts, MatchedPath, RawPathParams, Request, State};
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use client::CallContext;
use futures_util::StreamExt;
use futures_util::stream::unfold;
use plugin::ProcessorName;
use plugin::deployment::CHANGELOG_SUFFIX;
use plugin::running::ProcessorStatus;
use security::{Operation, Resource};
use serde_json::json;
use tokio::time::timeout;

use super::forwarding::names_consumer;
use super::parameters::Caller;
use super::quotas;
use super::stream::error_event;
use crate::authentication::Proof;
use crate::authentication::forwarded::CALLER;
use crate::consumers::FORWARDED_TO;
use crate::gateway::{Gateway, Shared};
use crate::guard;
use crate::problem::Problem;

/// How often a silent event stream checks its caller.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The right that a route needs. The topic, group, transactional id, processor or pipeline is the one in its path.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rule {
    Open,
    /// A list, which omits what the caller may not describe.
    Filtered,
    /// The body names the resource, so the rule of the Kafka request behind it decides.
    InBody,
    Cluster(Operation),
    Topic(Operation),
    Group(Operation),
    Transaction(Operation),
    /// The changelog topic stands for its processor, because Kafka's resource types are fixed.
    Processor(Operation),
    /// What quotes a processor's records needs Describe on the processor and Read on its inputs and lookup topics.
    ProcessorRecords,
    /// The topic `NAME.` stands for a pipeline, so one rule for that prefix covers it with its processors and internal topics.
    Pipeline(Operation),
    /// The topic of the modules stands for them.
    Modules(Operation),
    /// AlterConfigs, Read and Write on the topic, because a plugin sees and changes its records.
    TopicPlugins,
}

pub(super) async fn admit(
    State((gateway, rule)): State<(Gateway, Rule)>,
    Caller(caller): Caller,
    mut request: Request,
    next: Next,
) -> Result<Response, Problem> {
    let mut pass = None;
    let proof = request.extensions_mut().remove::<Proof>();
    if proof.is_some() || !gateway.client.authorizer().allows_all(&caller) {
        let (mut head, body) = request.into_parts();
        let path = RawPathParams::from_request_parts(&mut head, &()).await;
        let path = path.map_err(|rejection| Problem::invalid(format!("invalid path: {}", rejection.body_text())))?;
        let checked = pass.insert(Arc::new(Pass {
            caller: caller.clone(),
            proof,
            rule,
            path,
        }));
        checked.check(&gateway)?;
        record_change(&gateway, &caller, rule, &head);
        let body = match body.is_end_stream() {
            true => body,
            false => checked.clone().guard_pieces(gateway.clone(), body),
        };
        request = Request::from_parts(head, body);
    }
    let is_read = request.method() == Method::GET;
    guard::require_content_type(&request)?;
    // These changes rely on checks that only our controller and our leaders make.
    if matches!(rule, Rule::Cluster(Operation::Alter | Operation::ClusterAction))
        && gateway.plugins.worker_id().is_some()
    {
        let detail = "this node is a worker, which does not manage the cluster beside it; use Apache Kafka's own tools";
        return Err(Problem::new(StatusCode::NOT_IMPLEMENTED, "not_a_broker", detail));
    }
    let response = match gateway
        .client
        .quotas()
        .filter(|_| rule != Rule::Open && !gateway.is_forwarded(&request))
    {
        Some(quotas) => Box::pin(quotas::run_within(quotas, &caller, request, next)).await,
        None => next.run(request).await,
    };
    let Some(pass) = pass else { return Ok(response) };
    let kind = response.headers().get(CONTENT_TYPE);
    Ok(if kind.is_some_and(|it| it == "text/event-stream") {
        response.map(|events| pass.guard_events(gateway, events))
    } else if is_read && response.body().size_hint().exact().is_none() {
        response.map(|export| pass.guard_pieces(gateway, export))
    } else {
        response
    })
}

/// Records a change of a processor, a pipeline or a module. Other changes are recorded as the Kafka requests behind them.
fn record_change(gateway: &Shared, caller: &CallContext, rule: Rule, head: &Parts) {
    let is_own = matches!(
        rule,
        Rule::Processor(_) | Rule::Pipeline(_) | Rule::Modules(_) | Rule::TopicPlugins
    );
    let is_trial = head.method == Method::POST && head.uri.path().ends_with("/test");
    if is_own && !head.method.is_safe() && !is_trial {
        let (operation, query) = (format!("{} {}", head.method, head.uri.path()), head.uri.query());
        let detail = query.map(|query| json!({ "query": query })).into();
        gateway
            .client
            .authorizer()
            .record_change(caller, &operation, Resource::Cluster, detail);
    }
}

/// What has admitted a request.
struct Pass {
    caller: CallContext,
    proof: Option<Proof>,
    rule: Rule,
    path: RawPathParams,
}

impl Pass {
    fn check(&self, gateway: &Shared) -> Result<(), Problem> {
        if let Some(proof) = &self.proof {
            gateway.authenticator.confirm(&self.caller, proof)?;
        }
        let named = |wanted: &str| {
            self.path
                .iter()
                .find(|(name, _)| *name == wanted)
                .map_or("", |(_, value)| value)
        };
        let check =
            |operation, resource: Resource<'_>| gateway.client.authorizer().check(&self.caller, operation, resource);
        Ok(gateway.judge(self.rule, &named, &check).map_err(client::Error::from)?)
    }

    /// Breaks off an upload or a download when the caller's right or login ends.
    fn guard_pieces(self: Arc<Self>, gateway: Gateway, body: Body) -> Body {
        Body::from_stream(body.into_data_stream().map(move |piece| match self.check(&gateway) {
            Ok(()) => piece,
            Err(problem) => Err(axum::Error::new(problem.detail().to_owned())),
        }))
    }

    /// Ends an event stream with an `error` event when the caller's right or login ends. No piece passes after that.
    fn guard_events(self: Arc<Self>, gateway: Gateway, events: Body) -> Body {
        Body::from_stream(unfold(
            Some((self, gateway, events.into_data_stream())),
            async |state| {
                let (pass, gateway, mut events) = state?;
                loop {
                    let next = timeout(RECHECK_INTERVAL, events.next()).await;
                    match (pass.check(&gateway), next) {
                        (Err(problem), _) => return Some((Ok(error_event(problem).into()), None)),
                        (Ok(()), Ok(piece)) => return Some((piece?, Some((pass, gateway, events)))),
                        (Ok(()), Err(_)) => {}
                    }
                }
            },
        ))
    }
}

impl Shared {
    /// Whether the caller passes `rule` for the resource of this name.
    pub(super) fn allows(&self, caller: &CallContext, rule: Rule, name: &str) -> bool {
        let authorizer = self.client.authorizer();
        let allows =
            |operation, resource: Resource<'_>| authorizer.allows(caller, operation, resource).then_some(()).ok_or(());
        authorizer.allows_all(caller) || self.judge(rule, &|_| name, &allows).is_ok()
    }

    /// Whether another node has charged the request already. Without logins, nodes sign nothing.
    fn is_forwarded(&self, request: &Request) -> bool {
        let (headers, route) = (request.headers(), request.extensions().get::<MatchedPath>());
        match self.consumers.peers.names_callers {
            true => headers.contains_key(CALLER),
            false => headers.contains_key(FORWARDED_TO) && route.is_some_and(|it| names_consumer(it.as_str())),
        }
    }

    /// The reasons in a status can quote records.
    pub(super) fn hide_reasons(&self, caller: &CallContext, status: &mut ProcessorStatus) {
        if !self.allows(caller, Rule::ProcessorRecords, status.deployed.name.as_str()) {
            status.hide_reasons();
        }
    }

    /// Calls `check` for each right that the rule needs. `named` returns a parameter of the path.
    fn judge<'a, E>(
        &self,
        rule: Rule,
        named: &dyn Fn(&str) -> &'a str,
        check: &dyn Fn(Operation, Resource<'_>) -> Result<(), E>,
    ) -> Result<(), E> {
        let on_topic = |operation, name: &str| check(operation, Resource::Topic(name));
        match rule {
            Rule::Open | Rule::Filtered | Rule::InBody => Ok(()),
            Rule::Cluster(operation) => check(operation, Resource::Cluster),
            Rule::Topic(operation) => on_topic(operation, named("topic")),
            Rule::Group(operation) => check(operation, Resource::Group(named("group"))),
            Rule::Transaction(operation) => check(operation, Resource::TransactionalId(named("transactional_id"))),
            Rule::Processor(operation) => on_topic(operation, &format!("{}{CHANGELOG_SUFFIX}", named("name"))),
            Rule::Pipeline(operation) => on_topic(operation, &format!("{}.", named("name"))),
            Rule::Modules(operation) => check(operation, Resource::Modules),
            Rule::TopicPlugins => [Operation::AlterConfigs, Operation::Read, Operation::Write]
                .into_iter()
                .try_for_each(|operation| on_topic(operation, named("topic"))),
            Rule::ProcessorRecords => {
                self.judge(Rule::Processor(Operation::Describe), named, check)?;
                let found = ProcessorName::new(named("name"))
                    .ok()
                    .and_then(|name| self.plugins.processor(&name));
                let mut inputs = found
                    .iter()
                    .flat_map(|it| it.deployment.inputs().chain(it.deployment.lookup_topics()));
                inputs.try_for_each(|topic| on_topic(Operation::Read, topic.as_str()))
            }
        }
    }
}
