//! DescribeLogDirs with [`SURVEY_TAG`]: surveys the whole cluster with this node's rights. See [`Client::broker_survey`].

use std::sync::Arc;

use client::admin::{ClusterState, SURVEY_TAG};
use client::{CallContext, Client};
use model::BrokerId;
use model::causes::describe;
use network::{Answer, Dispatch, RequestContext};
use protocol::messages::describe_log_dirs_response::DescribeLogDirsResponse;
use tokio::sync::Semaphore;
use tracing::warn;

/// Each survey connects to all nodes. Further requests wait.
const SURVEYS_MAX: usize = 4;

pub(crate) struct Surveys {
    options: client::Options,
    encode: fn(&ClusterState) -> Vec<u8>,
    permits: Semaphore,
}

impl Surveys {
    pub(crate) fn new(options: client::Options, encode: fn(&ClusterState) -> Vec<u8>) -> Self {
        Surveys {
            options,
            encode,
            permits: Semaphore::new(SURVEYS_MAX),
        }
    }

    pub(crate) async fn handle(&self, node: Arc<dyn Dispatch>, id: BrokerId, context: &RequestContext) -> Answer {
        let mut response = DescribeLogDirsResponse::default();
        if node.authorizer().is_super_user(&context.caller) {
            return Answer::now(response);
        }

        let _permit = self.permits.acquire().await;
        // A client that is kept here would hold the node that holds it.
        let client = Client::in_process(node, id, self.options.clone());
        let status = match client.cluster_state(&CallContext::node()).await {
            Ok(state) => (self.encode)(&state),
            Err(error) => {
                warn!(error = describe(&error), "cannot survey the cluster");
                Vec::new()
            }
        };

        response.unknown_tagged_fields.push(SURVEY_TAG, status.into());
        Answer::now(response)
    }
}
