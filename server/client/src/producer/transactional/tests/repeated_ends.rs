//! Tests of a coordinator that cannot describe its transactions.

use super::*;

#[tokio::test(start_paused = true)]
async fn the_markers_are_awaited_until_the_coordinator_accepts_the_same_end_again() {
    let (node, mut producer) = start(Flavor::Undescribed).await;
    write(&producer, &[(0, "a")]).await;
    producer.commit().await.unwrap();

    node.fail_next(
        ApiKey::EndTxn,
        vec![Fault::Refuse(ErrorCode::ConcurrentTransactions); 2],
    );
    producer.await_markers().await.unwrap();
    assert_eq!(node.asked(ApiKey::EndTxn), 4);
    assert_eq!(node.asked(ApiKey::InitProducerId), 1);

    write(&producer, &[(0, "aborted")]).await;
    producer.await_markers().await.unwrap();
    producer.abort().await.unwrap();
    assert_eq!(node.committed_values(0), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn a_repeated_end_without_an_answer_cannot_commit_the_next_transaction() {
    let (node, mut producer) = start(Flavor::Undescribed).await;
    write(&producer, &[(0, "a")]).await;
    producer.commit().await.unwrap();
    let epoch = node.state().transactions["t"].epoch;

    node.fail_next(ApiKey::EndTxn, [Fault::Delay(10 * SECOND)]);
    timeout(SECOND, producer.await_markers()).await.unwrap_err();
    write(&producer, &[(0, "b")]).await;
    assert!(node.state().transactions["t"].epoch > epoch);

    producer.commit().await.unwrap();
    assert_eq!(node.committed_values(0), ["a", "b"]);
}

#[tokio::test(start_paused = true)]
async fn a_producer_that_is_fenced_after_its_commit_has_committed_and_writes_no_more() {
    let (node, mut producer) = start(Flavor::Undescribed).await;
    write(&producer, &[(0, "a")]).await;
    producer.commit().await.unwrap();
    let _successor = init(&node).await;

    producer.await_markers().await.unwrap();
    drop(send(producer.producer(), &[(0, "fenced")]).await);
    assert_eq!(shown(producer.commit().await), "fenced");
    assert_eq!(node.committed_values(0), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn a_marker_that_kafka_loses_is_written_before_the_next_transaction() {
    let (node, mut producer) = start(Flavor::Undescribed).await;
    node.state().is_kafka = true;
    let set_leader = |leader| node.state().topics.get_mut("first").unwrap().leader = leader;

    write(&producer, &[(0, "a")]).await;
    set_leader(-1);
    producer.commit().await.unwrap();
    producer.await_markers().await.unwrap_err();
    set_leader(crate::fake_node::NODE_ID);

    write(&producer, &[(0, "aborted")]).await;
    producer.abort().await.unwrap();
    assert_eq!(node.committed_values(0), ["a"]);
}
