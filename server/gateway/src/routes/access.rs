//! The access rules of the routes. A request passes its rule before its body is read or it is forwarded.
//!
//! A handler then calls the cluster on behalf of the caller, so the rules of Kafka's APIs apply too.

use axum::extract::{FromRequestParts, RawPathParams, Request, State};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::Response;
use client::CallContext;
use plugin::ProcessorName;
use plugin::deployment::{CHANGELOG_SUFFIX, PLUGINS_TOPIC};
use plugin::running::{ProcessorStatus, TaskPhase};
use security::{Denial, Operation, Resource};

use super::parameters::Caller;
use crate::gateway::{Gateway, Shared};
use crate::guard;
use crate::problem::Problem;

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
    /// What quotes a processor's records needs Describe on the processor and Read on its inputs.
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
    if !gateway.client.authorizer().allows_all(&caller) {
        let (mut head, body) = request.into_parts();
        let path = RawPathParams::from_request_parts(&mut head, &()).await;
        let path = path.map_err(|rejection| Problem::invalid(format!("invalid path: {}", rejection.body_text())))?;
        let named = |wanted: &str| {
            path.iter()
                .find(|(name, _)| *name == wanted)
                .map_or("", |(_, value)| value)
        };
        gateway.check(&caller, rule, &named).map_err(client::Error::from)?;
        request = Request::from_parts(head, body);
    }
    guard::require_content_type(&request)?;
    // These changes rely on checks that only our controller and our leaders make.
    if matches!(rule, Rule::Cluster(Operation::Alter | Operation::ClusterAction))
        && gateway.plugins.worker_id().is_some()
    {
        let detail = "this node is a worker, which does not manage the cluster beside it; use Apache Kafka's own tools";
        return Err(Problem::new(StatusCode::NOT_IMPLEMENTED, "not_a_broker", detail));
    }
    Ok(next.run(request).await)
}

impl Shared {
    /// Whether the caller passes `rule` for the resource of this name.
    pub(super) fn allows(&self, caller: &CallContext, rule: Rule, name: &str) -> bool {
        self.client.authorizer().allows_all(caller) || self.check(caller, rule, &|_| name).is_ok()
    }

    /// The reasons in a status can quote records.
    pub(super) fn hide_reasons(&self, caller: &CallContext, status: &mut ProcessorStatus) {
        if self.allows(caller, Rule::ProcessorRecords, status.deployed.name.as_str()) {
            return;
        }
        for task in &mut status.tasks {
            let of_phase = match &mut task.phase {
                TaskPhase::BackingOff { reason } | TaskPhase::Stopped { reason } => Some(reason),
                _ => None,
            };
            for reason in task.last_rejection.iter_mut().chain(of_phase) {
                "the reason is shown to those who may read the inputs".clone_into(reason);
            }
        }
    }

    /// `named` returns a parameter of the path.
    fn check<'a>(&self, caller: &CallContext, rule: Rule, named: &dyn Fn(&str) -> &'a str) -> Result<(), Denial> {
        let authorizer = self.client.authorizer();
        let on_topic = |operation, name: &str| authorizer.check(caller, operation, Resource::Topic(name));
        match rule {
            Rule::Open | Rule::Filtered | Rule::InBody => Ok(()),
            Rule::Cluster(operation) => authorizer.check(caller, operation, Resource::Cluster),
            Rule::Topic(operation) => on_topic(operation, named("topic")),
            Rule::Group(operation) => authorizer.check(caller, operation, Resource::Group(named("group"))),
            Rule::Transaction(operation) => {
                authorizer.check(caller, operation, Resource::TransactionalId(named("transactional_id")))
            }
            Rule::Processor(operation) => on_topic(operation, &format!("{}{CHANGELOG_SUFFIX}", named("name"))),
            Rule::Pipeline(operation) => on_topic(operation, &format!("{}.", named("name"))),
            Rule::Modules(operation) => on_topic(operation, PLUGINS_TOPIC),
            Rule::TopicPlugins => [Operation::AlterConfigs, Operation::Read, Operation::Write]
                .into_iter()
                .try_for_each(|operation| on_topic(operation, named("topic"))),
            Rule::ProcessorRecords => {
                self.check(caller, Rule::Processor(Operation::Describe), named)?;
                let found = ProcessorName::new(named("name"))
                    .ok()
                    .and_then(|name| self.plugins.processor(&name));
                let mut inputs = found.iter().flat_map(|it| it.deployment.inputs());
                inputs.try_for_each(|topic| on_topic(Operation::Read, topic.as_str()))
            }
        }
    }
}
