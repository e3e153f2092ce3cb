//! Routes requests to their handlers. This is the only table of the APIs that the broker supports.
//!
//! A handler gets only requests that their callers may make.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use ::metadata::security_description;
use client::admin::{BACKUP_TAG, ClusterState, NodeReport, SURVEY_TAG};
use coordinator::TopicLookup;
use futures_util::future::BoxFuture;
use model::{BrokerId, Uuid};
use network::dispatch::{LOGIN_APIS, authorized, produce_each};
use network::quotas::Quotas;
use network::security_configs::{SecuredListeners, SecuredNode, wrong_node};
use network::{Answer, ApiVersionRange, Dispatch, DispatchFuture, RequestContext};
use protocol::messages::produce_request::ProduceRequest;
use protocol::{ApiKey, Request, Response};
use security::{Authorizer, Operation, Resource, Verdict};

use crate::archiver;
use crate::components::Components;
use crate::consumer_sessions::SESSIONLESS_EPOCH;
use crate::coordinators::{Extras, SHARE_STATE_VERSIONS};
use crate::handlers::loggers::{self, Loggers};
use crate::handlers::survey::Surveys;
use crate::handlers::{
    alter_replica_log_dirs, api_versions, delete_records, describe_cluster, describe_configs, describe_log_dirs,
    describe_producers, describe_topic_partitions, fetch, find_coordinator, forwarded, groups, init_producer_id,
    list_config_resources, list_offsets, metadata, offset_for_leader_epoch, produce, share_fetch, share_offsets,
    transactions, txn_offset_commit, write_txn_markers,
};
use crate::peers::{AskBroker, own_context};
use crate::refusals;

/// Dispatches client requests to the broker's handlers.
pub struct BrokerDispatch {
    components: Arc<Components>,
    report: Arc<Mutex<NodeReport>>,
    loggers: Option<&'static dyn Loggers>,
    listeners: Option<Arc<dyn SecuredListeners>>,
    surveys: Option<Surveys>,
    versions: Vec<ApiVersionRange>,
}

impl BrokerDispatch {
    #[must_use]
    pub fn new(components: Arc<Components>, report: Arc<Mutex<NodeReport>>) -> Self {
        let plain = ApiVersionRange::plain;
        let mut versions = vec![
            ApiVersionRange {
                api_key: ApiKey::Produce,
                served: produce::VERSIONS,
                advertised: produce::ADVERTISED,
            },
            plain(ApiKey::Fetch, fetch::VERSIONS),
            plain(ApiKey::ShareFetch, share_fetch::VERSIONS),
            plain(ApiKey::ShareAcknowledge, share_fetch::VERSIONS),
            plain(ApiKey::ListOffsets, list_offsets::VERSIONS),
            plain(ApiKey::Metadata, metadata::VERSIONS),
            plain(ApiKey::FindCoordinator, find_coordinator::VERSIONS),
            plain(ApiKey::ApiVersions, api_versions::VERSIONS),
            plain(ApiKey::DeleteRecords, delete_records::VERSIONS),
            plain(ApiKey::InitProducerId, init_producer_id::VERSIONS),
            plain(ApiKey::OffsetForLeaderEpoch, offset_for_leader_epoch::VERSIONS),
            plain(ApiKey::DescribeConfigs, describe_configs::VERSIONS),
            plain(ApiKey::ListConfigResources, list_config_resources::VERSIONS),
            plain(ApiKey::DescribeCluster, describe_cluster::VERSIONS),
            plain(ApiKey::AlterReplicaLogDirs, alter_replica_log_dirs::VERSIONS),
            plain(ApiKey::DescribeLogDirs, describe_log_dirs::VERSIONS),
            plain(ApiKey::DescribeTopicPartitions, describe_topic_partitions::VERSIONS),
            plain(ApiKey::DescribeProducers, describe_producers::VERSIONS),
            plain(ApiKey::TxnOffsetCommit, txn_offset_commit::VERSIONS),
            plain(ApiKey::WriteTxnMarkers, write_txn_markers::VERSIONS),
        ];
        let of_coordinators = groups::VERSIONS.into_iter().chain(transactions::VERSIONS);
        let of_coordinators = of_coordinators
            .chain(share_offsets::VERSIONS)
            .chain(SHARE_STATE_VERSIONS);
        let others = of_coordinators.chain(security_description::VERSIONS).chain(LOGIN_APIS);
        versions.extend(others.map(|(api_key, range)| plain(api_key, range)));
        versions.extend(
            ::metadata::FORWARDED_APIS
                .iter()
                .map(|(api_key, range)| plain(*api_key, range.clone())),
        );
        versions.sort_by_key(|range| range.api_key.code());
        BrokerDispatch {
            components,
            report,
            loggers: None,
            listeners: None,
            surveys: None,
            versions,
        }
    }

    /// Lets clients read and change the log levels of the process.
    #[must_use]
    pub fn with_loggers(mut self, loggers: &'static dyn Loggers) -> Self {
        self.loggers = Some(loggers);
        self
    }

    /// Refuses the dynamic settings that these listeners could not use.
    #[must_use]
    pub fn with_listeners(mut self, listeners: Arc<dyn SecuredListeners>) -> Self {
        self.listeners = Some(listeners);
        self
    }

    /// Surveys the cluster for callers who may not see all of it. The options say how to reach the other nodes.
    #[must_use]
    pub fn with_surveys(mut self, options: client::Options, encode: fn(&ClusterState) -> Vec<u8>) -> Self {
        self.surveys = Some(Surveys::new(options, encode));
        self
    }
}

impl Dispatch for BrokerDispatch {
    fn api_versions(&self) -> &[ApiVersionRange] {
        &self.versions
    }

    fn authorizer(&self) -> &Authorizer {
        self.components.broker.authorizer()
    }

    fn judge(&self, context: &RequestContext, request: &mut Request) -> Verdict {
        let (authorizer, names) = (self.authorizer(), |id| self.topic_name(id));
        let mut verdict = authorizer.judge(&context.caller, request, context.api_version, &names);
        if let Verdict::Partly(refusal) | Verdict::Refused(Some(refusal)) = &mut verdict {
            refusals::complete(&self.components.broker, &context.caller, refusal);
            // A session would lack the denied topics, and its client would never hear of them again.
            if let Request::Fetch(fetch) = request {
                self.components.consumer_sessions.close(context.connection);
                if fetch.session_epoch == 0 {
                    fetch.session_epoch = SESSIONLESS_EPOCH;
                }
            }
        }
        verdict
    }

    fn closed(&self, connection: u64) {
        self.components.consumer_sessions.close(connection);
        self.components
            .queues
            .close_connection(&self.components.broker, connection);
    }

    fn quotas(&self) -> Option<&Quotas> {
        Some(&self.components.broker.quotas).filter(|quotas| !quotas.is_empty())
    }

    fn is_from_node(&self, context: &RequestContext) -> bool {
        let client_id = context.client_id.as_deref().unwrap_or_default();
        let broker_id = client_id.strip_prefix("broker-").and_then(|it| it.split_once('-'));
        (client_id == client::NODE_CLIENT_ID || broker_id.is_some_and(|(id, _)| id.parse::<u32>().is_ok()))
            && *context.listener == self.components.broker.settings().listeners.inter_broker_name
            && self
                .authorizer()
                .grants(&context.caller, Operation::ClusterAction, Resource::Cluster)
    }

    fn topic_name(&self, id: Uuid) -> Option<String> {
        self.components.broker.view().name(id)
    }

    fn has_kafka_brokers(&self) -> bool {
        let view = self.components.broker.view();
        view.image.cluster.brokers.values().any(|it| it.is_kafka())
    }

    fn dispatch(self: Arc<Self>, context: RequestContext, request: Request) -> DispatchFuture {
        authorized(self, context, request, |node, context, request| match request {
            Request::Produce(request) => Box::pin(async move {
                let answer = produce::handle(&node.components, vec![(context, request)]).await.pop();
                answer.expect("each request has a response")
            }),
            Request::DescribeLogDirs(request) if request.unknown_tagged_fields.get(SURVEY_TAG).is_some() => {
                Box::pin(async move {
                    match &node.surveys {
                        Some(surveys) => {
                            surveys
                                .handle(node.clone(), node.components.broker.id(), &context)
                                .await
                        }
                        None => node.answer(&context, request.into()).await,
                    }
                })
            }
            request => Box::pin(async move { node.answer(&context, request).await }),
        })
    }

    fn produce_all(self: Arc<Self>, requests: Vec<(RequestContext, ProduceRequest)>) -> DispatchFuture<Vec<Answer>> {
        let (authorizer, names) = (self.authorizer(), |id| self.topic_name(id));
        let is_refused = |(context, request): &(RequestContext, ProduceRequest)| {
            !authorizer.allows_produce(&context.caller, request, &names)
        };
        if requests.iter().any(is_refused) {
            return produce_each(self, requests);
        }
        // Produce has its own future because it is frequent and the future of `answer` is large.
        Box::pin(async move { produce::handle(&self.components, requests).await })
    }
}

impl BrokerDispatch {
    /// Each request copies this future, so only the handlers that readers call all the time are part of it.
    async fn answer(&self, context: &RequestContext, request: Request) -> Answer {
        let components = &self.components;
        let broker = &self.components.broker;
        match request {
            Request::Fetch(request) => fetch::handle(components, context, request).await,
            Request::ListOffsets(request) => list_offsets::handle(broker, context, request).await,
            Request::Metadata(request) => metadata::handle(broker, context, request).await,
            Request::ApiVersions(request) => api_versions::handle(broker, context, &request, &self.versions),
            Request::FindCoordinator(request) => Box::pin(find_coordinator::handle(broker, context, request)).await,
            Request::DeleteRecords(request) => Box::pin(delete_records::handle(broker, request)).await,
            Request::InitProducerId(it) if it.transactional_id.is_none() => {
                Box::pin(init_producer_id::handle(components, &it)).await
            }
            Request::InitProducerId(_)
            | Request::AddPartitionsToTxn(_)
            | Request::AddOffsetsToTxn(_)
            | Request::EndTxn(_)
            | Request::DescribeTransactions(_)
            | Request::ListTransactions(_) => Box::pin(transactions::handle(components, context, request)).await,
            Request::TxnOffsetCommit(request) => {
                Box::pin(txn_offset_commit::handle(components, context, request)).await
            }
            Request::ShareFetch(_) | Request::ShareAcknowledge(_) => {
                Box::pin(share_fetch::handle(components, context, request)).await
            }
            Request::DescribeShareGroupOffsets(_)
            | Request::AlterShareGroupOffsets(_)
            | Request::DeleteShareGroupOffsets(_) => {
                Box::pin(share_offsets::handle(components, context, request)).await
            }
            request
                if SHARE_STATE_VERSIONS
                    .iter()
                    .any(|supported| supported.0 == request.api_key()) =>
            {
                Answer::now(
                    Box::pin(
                        components
                            .coordinators
                            .shares
                            .call(context, &request, Extras::default()),
                    )
                    .await,
                )
            }
            Request::WriteTxnMarkers(request) => write_txn_markers::handle(components, request),
            Request::DescribeProducers(request) => describe_producers::handle(broker, &request),
            Request::OffsetForLeaderEpoch(request) => offset_for_leader_epoch::handle(broker, &request),
            Request::DescribeConfigs(request) => describe_configs::handle(broker, self.loggers, &request),
            Request::IncrementalAlterConfigs(mut request) => {
                let own = loggers::alter(broker, self.loggers, &mut request);
                if request.resources.is_empty() {
                    return Answer::now(own);
                }
                Box::pin(self.alter_configs(context, request.into()))
                    .await
                    .with_refusals(Box::new(own.into()))
            }
            Request::AlterConfigs(_) => Box::pin(self.alter_configs(context, request)).await,
            Request::ListConfigResources(request) => list_config_resources::handle(broker, context, &request),
            Request::DescribeCluster(request) => describe_cluster::handle(broker, context, &request),
            Request::AlterReplicaLogDirs(request) => {
                Box::pin(alter_replica_log_dirs::handle(components, request)).await
            }
            Request::DescribeLogDirs(request) => match request.unknown_tagged_fields.get(BACKUP_TAG) {
                Some(field) => Box::pin(archiver::handle(components, context, field.clone())).await,
                None => Box::pin(describe_log_dirs::handle(components, &self.report, request)).await,
            },
            Request::DescribeTopicPartitions(request) => describe_topic_partitions::handle(broker, context, &request),
            Request::DescribeAcls(_) | Request::DescribeUserScramCredentials(_) | Request::DescribeClientQuotas(_) => {
                let has_authorizer = self.authorizer().has_policy();
                let response =
                    security_description::answer(&request, context.api_version, &broker.view().image, has_authorizer);
                response.map_or(Answer::Close, Answer::now)
            }
            // A connection answers these itself.
            Request::SaslHandshake(_) | Request::SaslAuthenticate(_) => Answer::Close,
            request if forwarded::is_forwarded(&request) => Box::pin(forwarded::handle(broker, context, request)).await,
            // The connection admits only APIs from the table, and the remaining ones are group APIs.
            request => Box::pin(groups::handle(components, context, request)).await,
        }
    }

    async fn alter_configs(&self, context: &RequestContext, mut request: Request) -> Answer {
        let broker = &self.components.broker;
        let refusals = match &self.listeners {
            Some(listeners) => {
                let node = SecuredNode {
                    id: broker.id(),
                    configs: &|| broker.configs(&broker.view()),
                    listeners,
                };
                let elsewhere = |_, _| std::future::ready(Some(wrong_node("broker", broker.id())));
                node.refuse_unusable(&mut request, context.api_version, elsewhere).await
            }
            None => None,
        };

        let answer = forwarded::handle(broker, context, request).await;
        match refusals {
            Some(refusals) => answer.with_refusals(Box::new(refusals)),
            None => answer,
        }
    }
}

impl AskBroker for Components {
    fn ask(
        self: Arc<Self>,
        broker: BrokerId,
        request: Request,
        wait: Duration,
    ) -> BoxFuture<'static, Option<Response>> {
        Box::pin(async move {
            if broker != self.broker.id() {
                return self.coordinators.share_peers.call(broker, request, wait).await.ok();
            }

            let node = Arc::new(BrokerDispatch::new(self, Arc::default()));
            let mut answer = node.dispatch(own_context(&request), request).await;
            while let Answer::Later(later) = answer {
                answer = later.await;
            }
            match answer {
                Answer::Response(response, _) => Some(*response),
                _ => None,
            }
        })
    }
}
