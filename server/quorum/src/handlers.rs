//! The APIs of the controller listener and their handlers.
//!
//! Raft requests and controller operations are passed to the node unchanged. Each other API has its own file.

use std::sync::Arc;

use metadata::Refusal;
use model::ErrorCode;
use network::{Answer, ApiVersionRange, Dispatch, DispatchFuture, RequestContext, authorize_cluster_action};
use protocol::messages::envelope_request::EnvelopeRequest;
use protocol::messages::envelope_response::EnvelopeResponse;
use protocol::{ApiKey, Request, Response};

use crate::handle::ControllerHandle;
use crate::operations::{self, OPERATIONS, is_not_controller, refused};
use crate::{describe_quorum, envelope};

mod api_versions;
mod describe_cluster;
mod describe_configs;

/// Dispatches the requests of the controller listener.
pub struct ControllerDispatch {
    handle: ControllerHandle,
    versions: Vec<ApiVersionRange>,
}

impl ControllerDispatch {
    #[must_use]
    pub fn new(handle: ControllerHandle) -> Self {
        let own = [
            (ApiKey::ApiVersions, api_versions::VERSIONS),
            (ApiKey::DescribeQuorum, describe_quorum::VERSIONS),
            (ApiKey::DescribeCluster, describe_cluster::VERSIONS),
            (ApiKey::DescribeConfigs, describe_configs::VERSIONS),
            (ApiKey::Envelope, envelope::VERSIONS),
        ];
        let decided = OPERATIONS.iter().map(|it| (it.api_key, it.versions.clone()));
        let all = decided.chain(raft::APIS).chain(own);
        let mut versions: Vec<ApiVersionRange> = all
            .map(|(api_key, versions)| ApiVersionRange::plain(api_key, versions))
            .collect();
        versions.sort_by_key(|range| range.api_key);
        ControllerDispatch { handle, versions }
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
                describe_cluster::answer(request, &handle.image(), &context.listener, handle.cluster_id(), leader)
                    .into()
            }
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
            _ => return self.ask_node(context, request).await,
        })
    }

    async fn answer_envelope(
        &self,
        context: &RequestContext,
        request: &EnvelopeRequest,
    ) -> Result<EnvelopeResponse, ErrorCode> {
        authorize_cluster_action(context)?;
        let (context, request) = envelope::open(request, context)?;
        if !self.handle.status().is_leader {
            return Err(ErrorCode::NotController);
        }
        let response = self
            .ask_node(&context, request)
            .await
            .filter(|response| !is_not_controller(response));
        envelope::wrap_response(&response.ok_or(ErrorCode::NotController)?, &context)
    }

    async fn ask_node(&self, context: &RequestContext, request: Request) -> Option<Response> {
        let is_between_nodes = match operations::find(request.api_key()) {
            Some(operation) => operation.is_between_nodes,
            None => request.api_key() != ApiKey::DescribeQuorum,
        };
        if is_between_nodes && let Err(code) = authorize_cluster_action(context) {
            return refused(&request, context.api_version, &Refusal { code, message: None });
        }
        self.handle.call(request, context.api_version).await.ok()
    }
}

impl Dispatch for ControllerDispatch {
    fn api_versions(&self) -> &[ApiVersionRange] {
        &self.versions
    }

    fn dispatch(self: Arc<Self>, context: RequestContext, request: Request) -> DispatchFuture {
        Box::pin(async move { self.answer(&context, request).await.map_or(Answer::Close, Answer::now) })
    }
}
