//! The APIs of the controller listener and their handlers.
//!
//! Raft requests and controller operations are passed to the node unchanged. Each other API has its own file.

use std::sync::Arc;

use metadata::security_description;
use model::{ErrorCode, Uuid};
use network::dispatch::{LOGIN_APIS, authorized};
use network::security_configs::SecuredListeners;
use network::{Answer, ApiVersionRange, Dispatch, DispatchFuture, RequestContext};
use protocol::messages::envelope_request::EnvelopeRequest;
use protocol::messages::envelope_response::EnvelopeResponse;
use protocol::{ApiKey, Request, Response};
use security::{Authorizer, Operation, Resource, Verdict};

use crate::handle::ControllerHandle;
use crate::operations::{OPERATIONS, is_not_controller};
use crate::{describe_quorum, envelope};

mod api_versions;
mod describe_cluster;
mod describe_configs;
mod fetch;
mod leader_address;
mod security_configs;

/// Dispatches the requests of the controller listener.
pub struct ControllerDispatch {
    handle: ControllerHandle,
    authorizer: Authorizer,
    listeners: Arc<dyn SecuredListeners>,
    versions: Vec<ApiVersionRange>,
}

impl ControllerDispatch {
    #[must_use]
    pub fn new(handle: ControllerHandle, authorizer: Authorizer, listeners: Arc<dyn SecuredListeners>) -> Self {
        let own = [
            (ApiKey::ApiVersions, api_versions::VERSIONS),
            (ApiKey::DescribeQuorum, describe_quorum::VERSIONS),
            (ApiKey::DescribeCluster, describe_cluster::VERSIONS),
            (ApiKey::DescribeConfigs, describe_configs::VERSIONS),
            (ApiKey::Envelope, envelope::VERSIONS),
            (ApiKey::Fetch, fetch::VERSIONS),
        ];
        let of_raft = raft::APIS.into_iter().filter(|(api_key, _)| *api_key != ApiKey::Fetch);
        let decided = OPERATIONS.iter().map(|it| (it.api_key, it.versions.clone()));
        let described = security_description::VERSIONS
            .into_iter()
            .filter(|(it, _)| *it != ApiKey::DescribeClientQuotas);
        let all = decided.chain(of_raft).chain(own).chain(described).chain(LOGIN_APIS);
        let mut versions: Vec<ApiVersionRange> = all
            .map(|(api_key, versions)| ApiVersionRange::plain(api_key, versions))
            .collect();
        versions.sort_by_key(|range| range.api_key);
        ControllerDispatch {
            handle,
            authorizer,
            listeners,
            versions,
        }
    }

    /// `None` if the node has stopped.
    async fn answer(&self, context: &RequestContext, request: Request) -> Option<Response> {
        let handle = &self.handle;
        Some(match &request {
            Request::ApiVersions(request) => {
                let kraft_version = handle.status().kraft_version.level();
                api_versions::answer(
                    request,
                    context.api_version,
                    &self.versions,
                    &handle.image(),
                    kraft_version,
                )
                .into()
            }
            Request::DescribeCluster(request) => {
                let leader = handle.status().leader.map(|(id, _)| id);
                let mut response =
                    describe_cluster::answer(request, &handle.image(), &context.listener, handle.cluster_id(), leader);
                if request.include_cluster_authorized_operations {
                    response.cluster_authorized_operations =
                        self.authorizer.operations(&context.caller, Resource::Cluster);
                }
                response.into()
            }
            Request::DescribeAcls(_) | Request::DescribeUserScramCredentials(_) => security_description::answer(
                &request,
                context.api_version,
                &handle.image(),
                self.authorizer.has_policy(),
            )?,
            Request::DescribeConfigs(request) => {
                describe_configs::answer(request, &handle.image(), &handle.options.controller).into()
            }
            Request::Envelope(request) => {
                let response = self.answer_envelope(context, request).await;
                response
                    .unwrap_or_else(|code| EnvelopeResponse {
                        error_code: code.code(),
                        ..Default::default()
                    })
                    .into()
            }
            Request::Fetch(_) if context.api_version < fetch::FIRST_WITH_TOPIC_IDS => {
                fetch::refusal(&request, context.api_version, ErrorCode::InvalidRequest)?
            }
            Request::IncrementalAlterConfigs(_) | Request::AlterConfigs(_) => {
                return Box::pin(self.alter_configs(context, request)).await;
            }
            _ => return self.decide(context, request).await,
        })
    }

    /// A request in an envelope does not come here, because its broker has tried it.
    async fn alter_configs(&self, context: &RequestContext, mut request: Request) -> Option<Response> {
        let version = context.api_version;
        let refusals = security_configs::refuse_unusable(&self.handle, &self.listeners, &mut request, version).await;

        let mut response = self.decide(context, request).await?;
        if let Some(refusals) = refusals {
            security::merge(&mut response, refusals);
        }
        Some(response)
    }

    async fn decide(&self, context: &RequestContext, request: Request) -> Option<Response> {
        let mut response = self.handle.call(request, context.api_version).await.ok()?;
        if !context.listener.eq_ignore_ascii_case(&self.handle.options.listener) {
            leader_address::translate(&mut response, &self.handle.image(), &context.listener);
        }
        self.authorizer
            .filter(&context.caller, &mut response, &|id| self.topic_name(id));
        Some(response)
    }

    async fn answer_envelope(
        &self,
        context: &RequestContext,
        request: &EnvelopeRequest,
    ) -> Result<EnvelopeResponse, ErrorCode> {
        let (context, mut request) = envelope::open(request, context)?;
        if !self.handle.status().is_leader {
            return Err(ErrorCode::NotController);
        }
        let response = match self.judge(&context, &mut request) {
            Verdict::Refused(refusal) => Some(*refusal.ok_or(ErrorCode::ClusterAuthorizationFailed)?),
            Verdict::Allowed => self.decide(&context, request).await,
            Verdict::Partly(refusals) => self.decide(&context, request).await.map(|mut response| {
                security::merge(&mut response, *refusals);
                response
            }),
        };
        let response = response.filter(|response| !is_not_controller(response));
        envelope::wrap_response(&response.ok_or(ErrorCode::NotController)?, &context)
    }
}

impl Dispatch for ControllerDispatch {
    fn api_versions(&self) -> &[ApiVersionRange] {
        &self.versions
    }

    fn authorizer(&self) -> &Authorizer {
        &self.authorizer
    }

    fn topic_name(&self, id: Uuid) -> Option<String> {
        self.handle.image().topics.by_id(id).map(|it| it.name.to_string())
    }

    fn judge(&self, context: &RequestContext, request: &mut Request) -> Verdict {
        let caller = &context.caller;
        let version = context.api_version;
        if request.api_key() == ApiKey::Fetch
            && let Err(denial) = self
                .authorizer
                .check(caller, Operation::ClusterAction, Resource::Cluster)
        {
            return Verdict::Refused(fetch::refusal(request, version, denial.code).map(Box::new));
        }
        self.authorizer
            .judge(caller, request, version, &|id| self.topic_name(id))
    }

    fn dispatch(self: Arc<Self>, context: RequestContext, request: Request) -> DispatchFuture {
        authorized(self, context, request, |node, context, request| {
            Box::pin(async move { node.answer(&context, request).await.map_or(Answer::Close, Answer::now) })
        })
    }
}
