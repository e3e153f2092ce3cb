//! Tests that a marker which Kafka loses changes no outcome.

use super::*;
use crate::fake_node::NODE_ID;

async fn start_on_kafka(flavor: Flavor) -> (Arc<FakeNode>, TransactionalProducer) {
    let (node, producer) = start(flavor).await;
    node.state().is_kafka = true;
    (node, producer)
}

fn set_leader(node: &FakeNode, has_leader: bool) {
    node.state().topics.get_mut("first").unwrap().leader = if has_leader { NODE_ID } else { -1 };
}

async fn succeed(node: &Arc<FakeNode>, topics: &[&str]) -> Result<TransactionalProducer, Error> {
    let options = ProducerOptions {
        inherited_topics: topics.iter().map(|name| topic(name)).collect(),
        ..ProducerOptions::default()
    };
    TransactionalProducer::init(node.client(), CallContext::anonymous(), options, "t", 60 * SECOND).await
}

#[tokio::test(start_paused = true)]
async fn the_next_transaction_does_not_decide_the_outcome_of_one_without_its_marker() {
    for flavor in FLAVORS {
        let (node, mut producer) = start_on_kafka(flavor).await;
        write(&producer, &[(0, "aborted")]).await;
        set_leader(&node, false);
        assert!(shown(producer.abort().await).starts_with("aborted"));
        set_leader(&node, true);
        write(&producer, &[(0, "a"), (1, "b")]).await;
        set_leader(&node, false);
        producer.commit().await.unwrap();
        producer.await_markers().await.unwrap_err();
        set_leader(&node, true);
        write(&producer, &[(0, "aborted")]).await;
        producer.abort().await.unwrap();
        assert_eq!(node.committed_values(0), ["a"], "{flavor:?}");
        assert_eq!(node.committed_values(1), ["b"], "{flavor:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_commit_gets_its_marker_after_its_producer_is_closed() {
    let (node, mut producer) = start_on_kafka(Flavor::V2).await;
    write(&producer, &[(0, "a")]).await;
    set_leader(&node, false);
    producer.commit().await.unwrap();
    drop(producer);
    sleep(100 * SECOND).await;
    assert_eq!(node.committed_values(0), NOTHING);
    set_leader(&node, true);
    sleep(2 * SECOND).await;
    assert_eq!(node.committed_values(0), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn a_successor_waits_for_the_inherited_topics_and_ends_what_is_open_there() {
    let (node, producer) = start_on_kafka(Flavor::V2).await;
    write(&producer, &[(0, "aborted"), (1, "aborted")]).await;
    set_leader(&node, false);
    assert!(succeed(&node, &["first"]).await.is_err());
    set_leader(&node, true);
    let mut successor = succeed(&node, &["first", "deleted"]).await.unwrap();
    assert_eq!(node.asked(ApiKey::WriteTxnMarkers), 2);
    write(&successor, &[(0, "a")]).await;
    successor.commit().await.unwrap();
    assert_eq!(node.committed_values(0), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn a_write_ends_an_earlier_transaction_if_its_outcome_is_known_and_is_refused_otherwise() {
    for (flavor, takeovers, is_known) in [
        (Flavor::V2, 1, true),
        (Flavor::V2, 2, false),
        (Flavor::Verified, 1, false),
    ] {
        let (node, mut producer) = start_on_kafka(flavor).await;
        write(&producer, &[(0, "aborted")]).await;
        set_leader(&node, false);
        for _ in 0..takeovers {
            producer = succeed(&node, &[]).await.unwrap();
        }
        set_leader(&node, true);
        let outcome = send(producer.producer(), &[(0, "a")]).await.unwrap().remove(0);
        if is_known {
            producer.commit().await.unwrap();
            assert_eq!(node.committed_values(0), ["a"]);
        } else {
            let refusal = outcome.unwrap_err().to_string();
            assert!(
                refusal.contains("lost the end of the transaction at offset 0 of first-0"),
                "{refusal}"
            );
            assert_eq!(node.values(0), ["aborted"]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_cluster_without_kafka_brokers_is_not_asked_for_producers() {
    let (node, mut producer) = start(Flavor::V2).await;
    write(&producer, &[(0, "a")]).await;
    producer.commit().await.unwrap();
    producer.await_markers().await.unwrap();
    succeed(&node, &["first"]).await.unwrap();
    assert_eq!(node.asked(ApiKey::DescribeProducers), 0);
}
