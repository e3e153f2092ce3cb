//! The access rules of the routes. A request passes its rule before its body is read or it is forwarded.
//!
//! A handler then calls the cluster on behalf of the caller, so the rules of Kafka's APIs apply too.

use std::sync::Arc;
use std::time::Duration;

use axum::body::{Body, HttpBody};
use axum::extract::{FromRequestParts, MatchedPath, RawPathParams, Request};
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use axum::response::Response;
use client::CallContext;
use client::clock::monotonic;
use deployment::ProcessorName;
use deployment::records::CHANGELOG_SUFFIX;
use deployment::running::ProcessorStatus;
use deployment::sink::stand_in_topic;
use futures_util::StreamExt;
use futures_util::stream::unfold;
use network::lease::await_renewal;
use schemas::store::{in_context, is_context, topic_of};
use security::{Operation, Resource};
use serde_json::json;
use tokio::time::{Instant, timeout};

use super::endpoint::Next;
use super::forwarding::names_consumer;
use super::quotas;
use super::stream::error_event;
use crate::authentication::forwarded::CALLER;
use crate::authentication::{Proof, outdated};
use crate::bodies::Refused;
use crate::connection::ConnectionEnds;
use crate::consumers::FORWARDED_TO;
use crate::gateway::{Gateway, Shared};
use crate::guard::{self};
use crate::openapi::query_parameters;
use crate::problem::Problem;
use crate::receipt::Receipt;
use crate::response_memory::is_event_stream;
use crate::schema_access::subject_right;

/// The most ACLs that one request may add.
pub const ACLS_MAX: usize = 1_000;
/// How often a silent event stream checks its caller.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);
/// A body that comes with its head needs no second check.
const SAME_MOMENT: Duration = Duration::from_millis(5);
/// They work without a lease, so that monitoring can show that fault.
const MONITORING_PATHS: [&str; 3] = ["/metrics", "/api/v1/cluster/health", "/api/v1/cluster/status"];

/// The right that a route needs. The topic, group, transactional id, processor or pipeline is the one in its path.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Rule {
    Open,
    /// The handler verifies a signature, and acts as the owner of a source.
    Signed,
    /// A list, which omits what the caller may not describe.
    Filtered,
    /// The handler serves what belongs to the caller, and checks a right for anything else.
    Own,
    /// The body names the resource, so the rule of the Kafka request behind it decides.
    InBody,
    Cluster(Operation),
    Topic(Operation),
    Group(Operation),
    Transaction(Operation),
    /// The changelog topic stands for its processor, sink or source, because Kafka's resource types are fixed.
    Processor(Operation),
    /// What quotes a processor's records needs Describe on the processor and Read on all topics whose data reaches it.
    ProcessorRecords,
    /// The topic `NAME.` stands for a pipeline, so one rule for that prefix covers it with its processors and internal topics.
    Pipeline(Operation),
    /// The topic `__connection.NAME` stands for a connection.
    Connection(Operation),
    /// The topic of the modules stands for them.
    Modules(Operation),
    /// AlterConfigs, Read and Write on the topic, because a plugin sees and changes its records.
    TopicPlugins,
    /// The right on the subject's topic. Without a subject, or for a context, a change needs AlterConfigs on the cluster.
    Subject(Operation),
    /// The handler needs Describe on a subject that has the schema or references it.
    Schema,
}

pub(super) async fn admit(
    gateway: &Gateway,
    rule: Rule,
    mut request: Request,
    next: Next<'_>,
) -> Result<Response, Problem> {
    let (caller, proof) = (
        &ConnectionEnds::of(request.extensions()).caller,
        request.extensions().get::<Proof>(),
    );
    let (mut pass, mut is_read) = (None, request.method() == Method::GET);
    if proof.is_some() || !gateway.client.authorizer().allows_all(caller) {
        let checked;
        (checked, request) = Pass::issue(gateway, caller.clone(), proof.cloned(), rule, request).await?;
        let route = request.extensions().get::<MatchedPath>();
        is_read |= route.is_some_and(|it| guard::is_poll(it.as_str()));
        if is_read && request.method() == Method::POST {
            // A poll takes records while it waits, so withholding its response would come too late.
            request.extensions_mut().insert(checked.clone());
        }
        pass = Some(checked);
    }
    // A web page cannot sign a request.
    if rule != Rule::Signed {
        guard::require_content_type(&request, gateway)?;
    }
    refuse_on_worker(gateway, rule)?;
    let quotas = gateway.client.quotas();
    let response = match quotas
        .filter(|_| !matches!(rule, Rule::Open | Rule::Own | Rule::Signed) && !gateway.is_forwarded(&request))
    {
        Some(quotas) => Box::pin(quotas::run_within(quotas, request, next)).await,
        None => next.run(request).await,
    };
    match pass {
        Some(pass) => pass.guard_response(gateway, response, is_read),
        None => Ok(response),
    }
}

/// These changes rely on checks that only our controller and our leaders make.
fn refuse_on_worker(gateway: &Shared, rule: Rule) -> Result<(), Problem> {
    if matches!(rule, Rule::Cluster(Operation::Alter | Operation::ClusterAction))
        && gateway.plugins.worker_id().is_some()
    {
        let detail = "this node is a worker, which does not manage the cluster beside it; use Apache Kafka's own tools";
        return Err(Problem::new(StatusCode::NOT_IMPLEMENTED, "not_a_broker", detail));
    }
    Ok(())
}

/// What has admitted a request.
pub(crate) struct Pass {
    caller: CallContext,
    proof: Option<Proof>,
    rule: Rule,
    path: RawPathParams,
    needs_lease: bool,
    issued_at: Instant,
}

impl Pass {
    /// Checks the request, and returns it with a body that goes on checking.
    async fn issue(
        gateway: &Gateway,
        caller: CallContext,
        proof: Option<Proof>,
        rule: Rule,
        request: Request,
    ) -> Result<(Arc<Self>, Request), Problem> {
        let (mut head, mut body) = request.into_parts();
        let path = RawPathParams::from_request_parts(&mut head, &()).await;
        let path = path.map_err(|rejection| Problem::invalid(format!("invalid path: {}", rejection.body_text())))?;
        // A webhook needs the lease for the owner of its source, and its handler counts the failure.
        let needs_lease = !matches!(rule, Rule::Open | Rule::Signed) && !MONITORING_PATHS.contains(&head.uri.path());
        let check_lease = || gateway.client.authorizer().check_lease(&caller, monotonic);
        if needs_lease && check_lease().is_err() {
            Box::pin(await_renewal(check_lease)).await.map_err(outdated)?;
        }
        let pass = Arc::new(Pass {
            caller,
            proof,
            rule,
            path,
            needs_lease,
            issued_at: Instant::now(),
        });
        pass.check(gateway)?;
        pass.record_change(gateway, &head);
        if !body.is_end_stream() {
            body = pass.clone().guard_pieces(gateway.clone(), body);
        }
        Ok((pass, Request::from_parts(head, body)))
    }

    fn guard_response(
        self: Arc<Self>,
        gateway: &Gateway,
        response: Response,
        is_read: bool,
    ) -> Result<Response, Problem> {
        if is_event_stream(&response) {
            return Ok(response.map(|events| self.guard_events(gateway.clone(), events)));
        }
        if is_read && response.body().size_hint().exact().is_none() {
            return Ok(response.map(|export| self.guard_pieces(gateway.clone(), export)));
        }
        // A read may have waited for records that were written after the caller's right or login had ended.
        if is_read && self.issued_at.elapsed() > RECHECK_INTERVAL {
            let receipt = response.extensions().get::<Receipt>();
            self.check(gateway)
                .inspect_err(|_| receipt.into_iter().for_each(Receipt::mark_broken))?;
        }
        Ok(response)
    }

    pub(super) fn check(&self, gateway: &Shared) -> Result<(), Problem> {
        if let Some(proof) = &self.proof {
            gateway.authenticator.confirm(&self.caller.principal.name, proof)?;
        }
        let authorizer = gateway.client.authorizer();
        if self.needs_lease {
            authorizer.check_lease(&self.caller, monotonic).map_err(outdated)?;
        }
        let check = |operation, resource: Resource<'_>| authorizer.check(&self.caller, operation, resource);
        let named = |wanted: &str| self.named(wanted);
        Ok(gateway.judge(self.rule, &named, &check).map_err(client::Error::from)?)
    }

    fn named(&self, wanted: &str) -> &str {
        let found = self.path.iter().find(|(name, _)| *name == wanted);
        found.map_or("", |(_, value)| value)
    }

    /// Records a change of a processor, a pipeline, a module or a subject, for the topic that stands for it. Other changes are recorded as the
    /// Kafka requests behind them.
    fn record_change(&self, gateway: &Shared, head: &Parts) {
        let is_trial = head.method == Method::POST && head.uri.path().ends_with("/test");
        let topic = match self.rule {
            _ if head.method.is_safe() || is_trial => return,
            Rule::Processor(_) => Some(format!("{}{CHANGELOG_SUFFIX}", self.named("name"))),
            Rule::Pipeline(_) => Some(format!("{}.", self.named("name"))),
            Rule::TopicPlugins => Some(self.named("topic").to_owned()),
            Rule::Modules(_) => None,
            Rule::Subject(Operation::Describe) => return,
            Rule::Subject(_) => match in_context(self.named("context"), self.named("subject")) {
                scope if is_context(&scope) => Some(schemas::store::TOPIC.to_owned()),
                subject => Some(topic_of(&subject).to_owned()),
            },
            _ => return,
        };
        let operation = format!("{} {}", head.method, head.uri.path());
        // Any other parameter is a mistake, and its value may be a secret.
        let known = head.extensions.get::<MatchedPath>();
        let known = known
            .map(|route| query_parameters(route.as_str(), &head.method))
            .unwrap_or_default();
        let pairs = head.uri.query().into_iter().flat_map(|query| query.split('&'));
        let pairs = Vec::from_iter(pairs.filter(|pair| known.contains(&pair.split('=').next().unwrap_or_default())));
        let detail = (!pairs.is_empty()).then(|| json!({ "query": pairs.join("&") })).into();
        let resource = topic.as_deref().map_or(Resource::Modules, Resource::Topic);
        gateway
            .client
            .authorizer()
            .record_change(&self.caller, &operation, resource, detail);
    }

    /// Breaks off an upload or a download when the caller's right or login ends.
    fn guard_pieces(self: Arc<Self>, gateway: Gateway, body: Body) -> Body {
        Body::from_stream(body.into_data_stream().map(move |piece| {
            if self.issued_at.elapsed() >= SAME_MOMENT {
                let checked = self.check(&gateway);
                checked.map_err(|problem| axum::Error::new(Refused(problem)))?;
            }
            piece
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
    pub fn allows(&self, caller: &CallContext, rule: Rule, name: &str) -> bool {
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
    pub fn hide_reasons(&self, caller: &CallContext, status: &mut ProcessorStatus) {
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
            Rule::Open | Rule::Signed | Rule::Filtered | Rule::Own | Rule::InBody | Rule::Schema => Ok(()),
            Rule::Subject(operation) => subject_right(operation, &in_context(named("context"), named("subject")))
                .map_or(Ok(()), |it| check(it.0, it.1)),
            Rule::Cluster(operation) => check(operation, Resource::Cluster),
            Rule::Topic(operation) => on_topic(operation, named("topic")),
            Rule::Group(operation) => check(operation, Resource::Group(named("group"))),
            Rule::Transaction(operation) => check(operation, Resource::TransactionalId(named("transactional_id"))),
            Rule::Processor(operation) => on_topic(operation, &format!("{}{CHANGELOG_SUFFIX}", named("name"))),
            Rule::Pipeline(operation) => on_topic(operation, &format!("{}.", named("name"))),
            Rule::Connection(operation) => on_topic(operation, &stand_in_topic(named("name"))),
            Rule::Modules(operation) => check(operation, Resource::Modules),
            Rule::TopicPlugins => [Operation::AlterConfigs, Operation::Read, Operation::Write]
                .into_iter()
                .try_for_each(|operation| on_topic(operation, named("topic"))),
            Rule::ProcessorRecords => {
                self.judge(Rule::Processor(Operation::Describe), named, check)?;
                let name = ProcessorName::new(named("name")).ok();
                let mut topics = name.iter().flat_map(|name| self.plugins.topics_reaching(name));
                topics.try_for_each(|topic| on_topic(Operation::Read, topic.as_str()))
            }
        }
    }
}

/// A token with a limit could give itself the rights that it lacks.
pub fn refuse_limited(caller: &CallContext) -> Result<(), Problem> {
    let detail = "a token with limited rights cannot change users or ACLs";
    let refusal = || Problem::new(StatusCode::FORBIDDEN, "token_not_allowed", detail);
    caller.limit.is_none().then_some(()).ok_or_else(refusal)
}
