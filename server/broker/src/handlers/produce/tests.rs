//! Tests of produce requests that arrive together.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use model::record_batch::{BatchBuilder, BatchOptions};
use network::Principal;
use protocol::Response;
use storage::LogOptions;

use super::*;
use crate::fixture::{broker, lead};

/// A batch of one record for each topic named.
fn request(acks: i16, topics: &[&str]) -> (RequestContext, ProduceRequest) {
    let context = RequestContext {
        principal: Principal::anonymous(),
        listener: "PLAINTEXT".into(),
        client_id: None,
        client_address: SocketAddr::from((Ipv4Addr::LOCALHOST, 1)),
        correlation_id: 0,
        api_version: 9,
    };
    let mut builder = BatchBuilder::new(BatchOptions::default());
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
        Answer::Response(response) => match *response {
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
async fn each_request_is_told_of_its_own_batches() {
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
    for answer in handle(&broker, requests).await {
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
    partition.set_in_sync_replicas_min(3);
    for (replicas, in_sync, expected) in [
        (1, 1, ErrorCode::None),
        (2, 1, ErrorCode::NotEnoughReplicas),
        (2, 2, ErrorCode::None),
        (5, 3, ErrorCode::None),
    ] {
        partition.set_leadership(model::LeaderEpoch::new(0), replicas, in_sync);
        let answer = handle(&broker, vec![request(ACKS_ALL, &["a"])]).await.remove(0);
        assert_eq!(outcomes(answer).await[0].1, expected.code());
    }
}
