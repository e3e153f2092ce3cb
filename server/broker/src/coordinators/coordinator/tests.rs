//! Tests of failed writes that span several batches.

use std::net::Ipv4Addr;
use std::time::Duration;

use coordinator::{GroupShard, TopicLookup};
use model::Uuid;
use model::record_batch::{BatchBuilder, BatchOptions};
use protocol::Request;
use protocol::messages::offset_commit_request::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use protocol::messages::offset_fetch_request::OffsetFetchRequest;
use storage::{AppendAs, LogOptions};

use super::*;
use crate::fixture::{broker, lead};
use crate::settings::group_config;

const LOAD_WAIT_MAX: Duration = Duration::from_mins(1);

struct AnyTopic;

impl TopicLookup for AnyTopic {
    fn id(&self, _: &str) -> Option<Uuid> {
        Some(Uuid::from_bytes([1; 16]))
    }

    fn partitions(&self, _: &str) -> i32 {
        i32::MAX
    }

    fn name(&self, _: Uuid) -> Option<String> {
        Some("t".to_owned())
    }
}

/// Waits until the shard is loaded. `None` is what the caller reports as NOT_COORDINATOR.
async fn call(coordinator: &Arc<Coordinator<GroupShard>>, request: Request) -> Option<Response> {
    let deadline = Instant::now() + LOAD_WAIT_MAX;
    loop {
        let answer = coordinator.submit(
            Call {
                request: &request,
                version: 7,
                client_id: "",
                client_address: Ipv4Addr::LOCALHOST.into(),
                connection: 0,
                new_producer_id: None,
                may_describe: &|_| true,
                heartbeat: None,
                entropy: [0; 16],
                topics: &AnyTopic,
            },
            None,
        );
        match answer {
            Err(ErrorCode::CoordinatorLoadInProgress) if Instant::now() < deadline => {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            answer => return answer.unwrap().await.ok(),
        }
    }
}

async fn committed_offsets(coordinator: &Arc<Coordinator<GroupShard>>) -> usize {
    let request = OffsetFetchRequest {
        group_id: "g".into(),
        topics: None,
        ..Default::default()
    };
    match call(coordinator, request.into()).await {
        Some(Response::OffsetFetch(response)) => response.topics.iter().map(|topic| topic.partitions.len()).sum(),
        other => panic!("{other:?}"),
    }
}

#[tokio::test]
async fn after_a_partial_append_the_shard_answers_as_it_would_after_a_restart() {
    let temporary = tempfile::tempdir().unwrap();
    let broker = broker(temporary.path());
    // The log has offsets left for the first batch of the write, but not for the second.
    let partition = lead(&broker, "offsets", LogOptions::default(), |log| {
        let now = broker.clock().now();
        let mut builder = BatchBuilder::new(BatchOptions {
            base_offset: Offset::new(i64::MAX - 200),
            ..BatchOptions::default()
        });
        builder.append(now, None, None, &[]).unwrap();
        log.append(&builder.build().unwrap(), AppendAs::Follower, now).unwrap();
    });
    let start = || {
        let config = group_config(&broker.settings());
        Coordinator::start(
            partition.clone(),
            move || GroupShard::new(config.clone()),
            Box::new(|_, _| {}),
            broker.clock().clone(),
        )
        .0
    };
    let partitions = (0..300).map(|partition_index| OffsetCommitRequestPartition {
        partition_index,
        committed_metadata: Some("m".repeat(4000).into()),
        ..Default::default()
    });
    let commit = OffsetCommitRequest {
        group_id: "g".into(),
        topics: vec![OffsetCommitRequestTopic {
            name: "t".into(),
            partitions: partitions.collect(),
            ..Default::default()
        }],
        ..Default::default()
    };
    let coordinator = start();
    assert_eq!(call(&coordinator, commit.into()).await, None);
    let served = committed_offsets(&coordinator).await;
    assert!((1..300).contains(&served), "{served}");
    assert_eq!(committed_offsets(&start()).await, served);
}
