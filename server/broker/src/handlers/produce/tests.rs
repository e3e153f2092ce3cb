//! Tests of produce requests that arrive together.

use std::path::Path;

use model::record_batch::{BatchBuilder, BatchOptions, BatchProducer};
use protocol::Response;
use storage::LogOptions;

use super::*;
use crate::fixture::{broker, lead};

/// A batch of one record for each topic named.
fn request(acks: i16, topics: &[&str]) -> (RequestContext, ProduceRequest) {
    request_from(None, acks, topics)
}

fn request_from(producer: Option<BatchProducer>, acks: i16, topics: &[&str]) -> (RequestContext, ProduceRequest) {
    let context = RequestContext {
        connection: 0,
        caller: security::CallContext::anonymous(),
        listener: "PLAINTEXT".into(),
        client_id: None,
        correlation_id: 0,
        api_version: 9,
    };
    let mut builder = BatchBuilder::new(BatchOptions {
        producer,
        ..BatchOptions::default()
    });
    builder
        .append(model::Timestamp::default(), None, Some(b"v"), &[])
        .unwrap();
    let batch = builder.build().unwrap();
    let topic_data = topics.iter().map(|topic| TopicProduceData {
        name: (*topic).into(),
        partition_data: vec![PartitionProduceData {
            records: Some(batch.clone()),
            ..Default::default()
        }],
        ..Default::default()
    });
    let request = ProduceRequest {
        acks,
        timeout_ms: 60_000,
        topic_data: topic_data.collect(),
        ..Default::default()
    };
    (context, request)
}

/// Topic, error and base offset of each batch.
async fn outcomes(answer: Answer) -> Vec<(String, i16, i64)> {
    let answer = match answer {
        Answer::Later(later) => later.await,
        answer => answer,
    };
    match answer {
        Answer::Response(response, _) => match *response {
            Response::Produce(response) => {
                let of_topic = |topic: &TopicProduceResponse| {
                    let partition = &topic.partition_responses[0];
                    (topic.name.to_string(), partition.error_code, partition.base_offset)
                };
                response.responses.iter().map(of_topic).collect()
            }
            other => panic!("{other:?}"),
        },
        Answer::Nothing => Vec::new(),
        _ => panic!("the connection would end"),
    }
}

#[tokio::test]
async fn each_response_reports_the_batches_of_its_request() {
    let temporary = tempfile::tempdir().unwrap();
    let broker = broker(Path::new(temporary.path()));
    for topic in ["a", "b"] {
        lead(&broker, topic, LogOptions::default(), |_| {});
    }
    let requests = vec![
        request(1, &["a", "b"]),
        request(0, &["b"]),
        request(ACKS_ALL, &["b", "none", "a"]),
        request(1, &["a"]),
    ];
    let mut found = Vec::new();
    for answer in handle(&Components::new(broker.clone()), requests).await {
        found.push(outcomes(answer).await);
    }
    let unknown = ErrorCode::UnknownTopicOrPartition.code();
    let expected = [
        vec![("a", 0, 0), ("b", 0, 0)],
        vec![],
        vec![("b", 0, 2), ("none", unknown, -1), ("a", 0, 1)],
        vec![("a", 0, 2)],
    ];
    let named = |(topic, code, offset): (&str, i16, i64)| (topic.to_owned(), code, offset);
    let expected = expected.map(|batches| batches.into_iter().map(named).collect::<Vec<_>>());
    assert_eq!(found, expected);
}

#[tokio::test]
async fn min_insync_replicas_is_capped_by_the_replica_count_only() {
    let temporary = tempfile::tempdir().unwrap();
    let broker = broker(temporary.path());
    let partition = lead(&broker, "a", LogOptions::default(), |_| {});
    for (replicas, in_sync, expected) in [
        (1, 1, ErrorCode::None),
        (2, 1, ErrorCode::NotEnoughReplicas),
        // The batch is appended, and waits for followers that never fetch.
        (2, 2, ErrorCode::RequestTimedOut),
        (5, 3, ErrorCode::RequestTimedOut),
    ] {
        let image = metadata::image::PartitionImage {
            leader: Some(broker.id()),
            replicas: (1..=replicas).map(model::BrokerId::new).collect(),
            in_sync_replicas: (1..=in_sync).map(model::BrokerId::new).collect(),
            ..Default::default()
        };
        let now = broker.clock().monotonic();
        partition.assign(replication::PartitionState::of(&image, 3), now);
        broker.renew_lease(now);
        let mut request = request(ACKS_ALL, &["a"]);
        if in_sync > 1 {
            request.1.timeout_ms = 0;
        }
        let answer = handle(&Components::new(broker.clone()), vec![request]).await.remove(0);
        assert_eq!(outcomes(answer).await[0].1, expected.code());
    }
}

/// Sends batches of one idempotent producer to topic `a` together. Returns the offset or error of each.
async fn send(components: &Arc<Components>, acks: i16, sequences: &[i32]) -> Vec<Result<i64, ErrorCode>> {
    let requests = sequences.iter().map(|sequence| {
        let producer = BatchProducer {
            id: model::ProducerId::new(7),
            epoch: model::ProducerEpoch::ZERO,
            base_sequence: model::Sequence::from_wire(*sequence),
        };
        request_from(Some(producer), acks, &["a"])
    });
    let mut found = Vec::new();
    for answer in handle(components, requests.collect()).await {
        found.push(match outcomes(answer).await.remove(0) {
            (_, 0, offset) => Ok(offset),
            (_, code, _) => Err(ErrorCode::from_code(code).unwrap()),
        });
    }
    found
}

const HELD_BACK: Result<i64, ErrorCode> = Err(ErrorCode::LeaderNotAvailable);

#[tokio::test]
async fn no_batch_overtakes_one_that_was_refused_before_the_topic_was_known() {
    let temporary = tempfile::tempdir().unwrap();
    let components = Components::new(broker(temporary.path()));
    assert_eq!(
        send(&components, 1, &[0]).await,
        [Err(ErrorCode::UnknownTopicOrPartition)]
    );
    lead(&components.broker, "a", LogOptions::default(), |_| {});
    handle(&components, vec![request(1, &["a"])]).await;
    assert_eq!(send(&components, 1, &[1, 2, 1]).await, [HELD_BACK; 3]);
    assert_eq!(send(&components, 1, &[0, 1, 2]).await, [Ok(1), Ok(2), Ok(3)]);
}

#[tokio::test]
async fn no_batch_overtakes_a_refused_one_when_the_producer_expires_in_between() {
    let temporary = tempfile::tempdir().unwrap();
    let components = Components::new(broker(temporary.path()));
    let partition = lead(&components.broker, "a", LogOptions::default(), |_| {});
    let require = |in_sync_min| {
        let mut state = (*partition.assignment()).clone();
        state.in_sync_min = in_sync_min;
        partition.assign(state, components.broker.clock().monotonic());
    };
    let expire = || {
        partition.with_replica(|replica| {
            replica
                .log_mut()
                .remove_expired_producers(components.broker.clock().now())
        })
    };
    assert_eq!(send(&components, ACKS_ALL, &[0]).await, [Ok(0)]);
    require(2);
    assert_eq!(
        send(&components, ACKS_ALL, &[1]).await,
        [Err(ErrorCode::NotEnoughReplicas)]
    );
    require(1);
    expire();
    assert_eq!(send(&components, ACKS_ALL, &[2, 1, 2]).await, [HELD_BACK, Ok(1), Ok(2)]);
    expire();
    assert_eq!(send(&components, ACKS_ALL, &[3]).await, [Ok(3)], "nothing was refused");
}

#[tokio::test]
async fn an_empty_log_takes_a_sequence_above_zero_only_as_the_first_of_a_retry() {
    for retried in [[0, 1, 2], [1, 2, 3]] {
        let temporary = tempfile::tempdir().unwrap();
        let components = Components::new(broker(temporary.path()));
        lead(&components.broker, "a", LogOptions::default(), |_| {});
        assert_eq!(send(&components, 1, &[1, 2]).await, [HELD_BACK; 2]);
        assert_eq!(send(&components, 1, &retried).await, [Ok(0), Ok(1), Ok(2)]);
    }
}
