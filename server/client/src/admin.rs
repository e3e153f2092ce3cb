//! Admin operations on the cluster, its replicas and voters, topics, configurations, offsets, groups and transactions.
//!
//! Each call performs one operation and returns a typed result. Operations that are safe to repeat are retried on
//! transient errors. An unknown topic or group fails immediately.
//!
//! `survey` collects the state of a cluster with Kafka's requests. The crate `monitor` judges its health and plans moves from it.

mod access;
mod backups;
mod balance;
mod broker_survey;
mod brokers;
mod cluster;
mod config_hints;
mod configs;
mod directories;
mod elections;
mod groups;
mod http_listeners;
mod kafka_cluster;
mod moves;
mod new_topics;
mod node_report;
mod offsets;
mod open_transactions;
mod probe;
mod producers;
mod quotas;
mod reported_faults;
mod sample;
mod share_groups;
mod state;
mod survey;
#[cfg(test)]
mod tests;
mod throttles;
mod topics;
mod transactions;
mod voters;

pub(crate) use groups::commit_request;
pub(crate) use sample::OFFSETS_TOPIC;

pub use access::User;
pub use backups::{BACKUP_AGE_TAG, BACKUP_TAG, backup_request};
pub use balance::BalanceKeys;
pub use broker_survey::SURVEY_TAG;
pub use cluster::Cluster;
pub use config_hints::ConfigHints;
pub use configs::{
    CONFIG_TEXT_BYTES_MAX, ConfigChange, ConfigEntry, ConfigResource, ConfigSource, ConfigSynonym, ConfigType,
};
pub use elections::{Elected, Election};
pub use groups::{CommittedOffset, GroupDescription, GroupKind, GroupListing, GroupMemberDescription};
pub use http_listeners::{FORWARDING_KEY_TAG, HttpAddress};
pub use moves::{Move, MoveOptions};
pub use node_report::{NodeReport, Warning};
pub use offsets::{ListedOffset, ListedOffsets, OffsetSpec};
pub use open_transactions::{OpenTransaction, OpenTransactions, StableEnds, TransactionStatus};
pub use producers::ActiveProducer;
pub use quotas::{QuotaEntity, quota_entity, quota_names};
pub use reported_faults::{FAULTS_TAG, encode_faults};
pub use sample::{ClusterSample, Commit, GroupSample, Retention};
pub use share_groups::ShareProgress;
#[cfg(any(test, feature = "testing"))]
pub use state::fixture;
pub use state::{
    BrokerLoad, BrokerState, ClusterState, LogDirectory, NodeSettings, PartitionState, Quorum, QuorumAccess,
    QuorumMember, ReplicaLog, Selection, except, refusal,
};
pub use topics::{CreatedTopic, NewTopic};
pub use transactions::{Outcome, TransactionAbort, TransactionDescription, TransactionList, TransactionListing};
pub use voters::{CONTROLLER_LISTENER_TAG, quorum_request};

use model::ErrorCode;
use protocol::{Request, Response};

use crate::retry::Retry;
use crate::{CallContext, Client, Error, Target};

/// Extracts the expected response variant, or returns an error if the response belongs to another API.
macro_rules! answer_of {
    ($response:expr, $api:ident) => {
        match $response {
            protocol::Response::$api(response) => response,
            _ => return Err($crate::routing::unexpected(protocol::ApiKey::$api)),
        }
    };
}
pub(crate) use answer_of;

impl Client {
    /// Sends the request and parses the response with `read`, retrying on transient errors.
    pub(crate) async fn administer<T>(
        &self,
        context: &CallContext,
        target: Target,
        request: impl Into<Request>,
        read: impl Fn(Response) -> Result<T, Error>,
    ) -> Result<T, Error> {
        let request = request.into();
        let mut retry = Retry::within(self.options().call_wait_max);
        loop {
            let result = match self.call(context, target.clone(), request.clone()).await {
                Ok(response) => read(response).inspect_err(|error| self.invalidate_route(&target, error)),
                Err(error) => Err(error),
            };
            let Err(error) = result else { return result };
            let is_behind = match &target {
                Target::LeaderOf(partition) => self.is_leader_behind(context, partition, &error).await,
                _ => false,
            };
            if !(is_behind || is_transient(&error)) || !retry.pause().await {
                return Err(error);
            }
            tracing::debug!(%error, "retrying");
        }
    }
}

fn is_transient(error: &Error) -> bool {
    let is_answer = matches!(
        error.code(),
        ErrorCode::UnknownTopicOrPartition | ErrorCode::UnknownTopicId | ErrorCode::RequestTimedOut
    );
    error.is_retriable() && !is_answer
}
