//! Requests forwarded unchanged to the controller (KIP-590): CreateTopics 2–7, DeleteTopics 1–6, CreatePartitions 0–3,
//! IncrementalAlterConfigs 0–1, AlterPartitionReassignments 0–1, ListPartitionReassignments 0 and DescribeQuorum 0–2.
//!
//! The response is sent after this broker has applied the resulting metadata, so the client's next request to this
//! broker sees the change.

use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use network::{Answer, RequestContext};
use protocol::Request;
use tracing::warn;

use crate::node::Broker;
use crate::view::View;

pub(crate) const CREATE_TOPICS: RangeInclusive<i16> = 2..=7;
pub(crate) const DELETE_TOPICS: RangeInclusive<i16> = 1..=6;
pub(crate) const CREATE_PARTITIONS: RangeInclusive<i16> = 0..=3;
pub(crate) const INCREMENTAL_ALTER_CONFIGS: RangeInclusive<i16> = 0..=1;
pub(crate) const ALTER_PARTITION_REASSIGNMENTS: RangeInclusive<i16> = 0..=1;
pub(crate) const LIST_PARTITION_REASSIGNMENTS: RangeInclusive<i16> = 0..=0;
pub(crate) const DESCRIBE_QUORUM: RangeInclusive<i16> = 0..=2;

/// The maximum time that a response waits for this broker to apply the change. The controller's response is sent either
/// way.
const FOLLOW_WAIT_MAX: Duration = Duration::from_secs(5);

/// Forwards a request. If the controller is unreachable, the connection is closed and the client retries.
pub(crate) async fn handle(broker: &Arc<Broker>, context: &RequestContext, request: Request) -> Answer {
    match broker.controller().forward(request, context.api_version).await {
        Ok(response) => {
            if let Some(end) = broker.controller().committed_end() {
                let followed = |view: &View| view.image.end_offset >= end;
                broker.await_view(FOLLOW_WAIT_MAX, followed).await;
            }
            Answer::Response(Box::new(response))
        }
        Err(error) => {
            warn!(%error, "cannot forward the request to the controller");
            Answer::Close
        }
    }
}
