//! Tests of loading, and of failed writes that span several batches.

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
use crate::node::Broker;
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

fn start(broker: &Broker, partition: &Arc<Partition>) -> Arc<Coordinator<GroupShard>> {
    let config = group_config(&broker.settings());
    let empty_shard = move || GroupShard::new(config.clone());
    Coordinator::start(
        partition.clone(),
        empty_shard,
        Box::new(|_, _| {}),
        broker.clock().clone(),
    )
    .0
}

fn commit(partitions: i32) -> Request {
    let partitions = (0..partitions).map(|partition_index| OffsetCommitRequestPartition {
        partition_index,
        committed_metadata: Some("m".repeat(4000).into()),
        ..Default::default()
    });
    Request::from(OffsetCommitRequest {
        group_id: "g".into(),
        topics: vec![OffsetCommitRequestTopic {
            name: "t".into(),
            partitions: partitions.collect(),
            ..Default::default()
        }],
        ..Default::default()
    })
}

/// The runtime has one thread, so a coordinator's task cannot run before the test awaits something.
#[tokio::test]
async fn only_a_partition_with_records_makes_requests_wait_for_loading() {
    let temporary = tempfile::tempdir().unwrap();
    let broker = broker(temporary.path());
    let partition = lead(&broker, "offsets", LogOptions::default(), |_| {});
    let first = start(&broker, &partition);
    assert_eq!(first.read(|_| ()), Ok(()));
    assert!(call(&first, commit(2)).await.is_some());
    first.resign();

    let second = start(&broker, &partition);
    assert_eq!(second.read(|_| ()), Err(ErrorCode::CoordinatorLoadInProgress));
    assert_eq!(committed_offsets(&second).await, 2);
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
    let coordinator = start(&broker, &partition);
    assert_eq!(call(&coordinator, commit(300)).await, None);
    let served = committed_offsets(&coordinator).await;
    assert!((1..300).contains(&served), "{served}");
    assert_eq!(committed_offsets(&start(&broker, &partition)).await, served);
}

#[test]
fn each_cause_of_refused_appends_is_logged_once_a_minute() {
    let mut logged = LoggedRefusals::default();
    let mut admit = |code, millis| logged.admit(code, Monotonic::from_millis(millis));

    assert!(admit(ErrorCode::KafkaStorageError, 0));
    assert!(admit(ErrorCode::MessageTooLarge, 1));
    assert!(!admit(ErrorCode::KafkaStorageError, 59_999));
    assert!(admit(ErrorCode::KafkaStorageError, 60_000));
    assert!(!admit(ErrorCode::KafkaStorageError, 60_001));
    assert!(!admit(ErrorCode::NotEnoughReplicas, 60_002));
}
