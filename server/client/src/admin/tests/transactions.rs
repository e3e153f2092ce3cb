//! Tests of finding and aborting transactions.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{BrokerId, PartitionIndex};

use super::*;
use crate::fake_node::{Flavor, NODE_ID};
use crate::{ProduceRecord, ProducerOptions, TransactionError, TransactionalProducer};

const TIMEOUT: Duration = Duration::from_secs(900);

/// Opens a transaction of the id `t` in partition 0, with a record that has an old event time.
async fn open(node: &Arc<FakeNode>) -> TransactionalProducer {
    let started = TransactionalProducer::init(node.client(), context(), ProducerOptions::default(), "t", TIMEOUT);
    let producer = started.await.unwrap();
    let record = ProduceRecord {
        partition: Some(PartitionIndex::new(0)),
        timestamp: Some(Timestamp::from_millis(0)),
        value: Some("a".into()),
        ..ProduceRecord::default()
    };
    assert!(producer.producer().send(&topic("first"), vec![record]).await.unwrap()[0].is_ok());
    producer
}

fn cluster() -> Arc<FakeNode> {
    let node = FakeNode::with_partitions(2);
    node.add_topic("__transaction_state", 1);
    node
}

async fn statuses(node: &Arc<FakeNode>) -> Vec<TransactionStatus> {
    let partitions = BTreeSet::from([partition("first", 0), partition("first", 1)]);
    let found = node.client().open_transactions(&context(), &partitions).await;
    assert!(found.unchecked.is_empty());
    found.transactions.into_iter().map(|it| it.status).collect()
}

async fn abort_hanging(node: &Arc<FakeNode>, offset: i64) -> Result<(), ErrorCode> {
    let (client, partition) = (node.client(), partition("first", 0));
    let aborted = client
        .abort_hanging_transaction(&context(), &partition, Offset::new(offset))
        .await;
    aborted.map_err(|error| error.code())
}

#[tokio::test(start_paused = true)]
async fn a_transaction_is_listed_and_described_and_a_failed_broker_is_reported() {
    let node = cluster();
    let (_producer, client) = (open(&node).await, node.client());
    let list = client.list_transactions(&context()).await.unwrap();
    assert!(list.is_complete && list.failures.is_empty());
    assert_eq!(
        (&*list.transactions[0].transactional_id, &*list.transactions[0].state),
        ("t", "Ongoing")
    );
    let described = client.describe_transaction(&context(), "t").await.unwrap();
    assert_eq!(
        (described.partitions, described.timeout),
        (BTreeSet::from([partition("first", 0)]), TIMEOUT)
    );
    let producers = client
        .describe_producers(&context(), &partition("first", 0))
        .await
        .unwrap();
    assert_eq!(
        (producers[0].id, producers[0].open_since),
        (described.producer_id, Some(Offset::ZERO))
    );

    node.fail_next(
        ApiKey::ListTransactions,
        [Fault::Refuse(ErrorCode::CoordinatorLoadInProgress)],
    );
    let list = client.list_transactions(&context()).await.unwrap();
    assert!(!list.is_complete && list.failures.contains_key(&BrokerId::new(NODE_ID)));
}

#[tokio::test(start_paused = true)]
async fn only_partitions_that_are_held_back_are_asked_for_their_producers() {
    let node = cluster();
    open(&node).await.commit().await.unwrap();
    assert!(statuses(&node).await.is_empty());
    assert_eq!(
        (
            node.asked(ApiKey::DescribeProducers),
            node.asked(ApiKey::ListTransactions)
        ),
        (0, 0)
    );
}

#[tokio::test(start_paused = true)]
async fn the_age_of_a_transaction_comes_from_its_coordinator() {
    let node = cluster();
    let _producer = open(&node).await;
    let day = Duration::from_secs(86_400);
    node.state().transactions.get_mut("t").unwrap().started_at -= 86_400_000;
    let found = statuses(&node).await;
    let [
        TransactionStatus::Coordinated {
            transactional_id,
            age,
            timeout,
        },
    ] = &found[..]
    else {
        panic!("{found:?}")
    };
    assert_eq!((transactional_id.as_deref(), *timeout), (Some("t"), TIMEOUT));
    assert!((day / 2..day * 2).contains(age), "{age:?}");
}

#[tokio::test(start_paused = true)]
async fn a_transaction_that_ends_during_the_survey_is_not_hanging() {
    let node = cluster();
    let mut producer = open(&node).await;
    node.fail_next(ApiKey::ListTransactions, [Fault::Delay(Duration::from_secs(1))]);
    let commit = async {
        tokio::time::sleep(Duration::from_millis(500)).await;
        producer.commit().await.unwrap();
    };
    let (found, ()) = tokio::join!(statuses(&node), commit);
    assert!(found.is_empty(), "{found:?}");
    assert_eq!(node.asked(ApiKey::DescribeProducers), 2);
}

#[tokio::test(start_paused = true)]
async fn a_transaction_is_hanging_and_can_be_aborted_only_if_all_coordinators_deny_it() {
    let node = cluster();
    node.append_transactional(0, 70, "hanging");
    node.state().topics.get_mut("__transaction_state").unwrap().leader = -1;
    assert!(matches!(statuses(&node).await[..], [TransactionStatus::Unknown { .. }]));
    assert_eq!(abort_hanging(&node, 0).await, Err(ErrorCode::CoordinatorNotAvailable));

    node.state().topics.get_mut("__transaction_state").unwrap().leader = NODE_ID;
    assert_eq!(statuses(&node).await, [TransactionStatus::Hanging]);
    assert_eq!(abort_hanging(&node, 1).await, Err(ErrorCode::ResourceNotFound));
    assert_eq!(abort_hanging(&node, 0).await, Ok(()));
    assert!(statuses(&node).await.is_empty() && node.committed_values(0).is_empty());
}

#[tokio::test(start_paused = true)]
async fn no_marker_is_written_while_the_producer_could_still_commit() {
    let node = cluster();
    node.state().flavor = Flavor::Verified;
    let _producer = open(&node).await;
    assert_eq!(abort_hanging(&node, 0).await, Err(ErrorCode::InvalidTxnState));
    // The coordinator has forgotten the transaction, but the producer can begin another with the same epoch.
    node.state().transactions.get_mut("t").unwrap().state = "CompleteAbort";
    assert_eq!(abort_hanging(&node, 0).await, Err(ErrorCode::InvalidTxnState));
    assert_eq!(node.asked(ApiKey::WriteTxnMarkers), 0);
    let fenced = node.client().abort_transaction(&context(), "t").await;
    assert_eq!(fenced.unwrap(), TransactionAbort::NoneOpen { last_committed: false });
    assert_eq!(abort_hanging(&node, 0).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn an_abort_by_id_fences_the_producer_unless_the_id_is_unknown_or_commits() {
    let node = cluster();
    let (mut producer, client) = (open(&node).await, node.client());
    let error = client.abort_transaction(&context(), "other").await.unwrap_err();
    assert_eq!(error.code(), ErrorCode::TransactionalIdNotFound);
    node.state().transactions.get_mut("t").unwrap().state = "PrepareCommit";
    let outcome = client.abort_transaction(&context(), "t").await.unwrap();
    assert_eq!(
        (outcome, node.asked(ApiKey::InitProducerId)),
        (TransactionAbort::AlreadyCommitting, 1)
    );

    node.state().transactions.get_mut("t").unwrap().state = "Ongoing";
    assert_eq!(
        client.abort_transaction(&context(), "t").await.unwrap(),
        TransactionAbort::Aborted
    );
    assert!(matches!(producer.commit().await, Err(TransactionError::Fenced(_))));
    assert!(statuses(&node).await.is_empty() && node.committed_values(0).is_empty());
}

#[tokio::test(start_paused = true)]
async fn an_abort_by_id_says_if_a_commit_came_first() {
    let node = cluster();
    let (mut producer, client, context) = (open(&node).await, node.client(), context());
    node.fail_next(ApiKey::InitProducerId, [Fault::Delay(Duration::from_secs(2))]);
    let (outcome, committed) = tokio::join!(client.abort_transaction(&context, "t"), async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        producer.commit().await
    });
    assert!(committed.is_ok(), "{committed:?}");
    assert_eq!(outcome.unwrap(), TransactionAbort::CommittedFirst);
    assert_eq!(node.committed_values(0), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn an_abort_by_id_that_is_decided_succeeds_although_its_markers_wait() {
    let node = cluster();
    let (_producer, client, context) = (open(&node).await, node.client(), context());
    let busy = std::iter::repeat_with(|| Fault::Refuse(ErrorCode::ConcurrentTransactions));
    node.fail_next(ApiKey::InitProducerId, busy.take(100_000));
    let (outcome, ()) = tokio::join!(client.abort_transaction(&context, "t"), async {
        tokio::time::sleep(Duration::from_secs(1)).await;
        node.state().transactions.get_mut("t").unwrap().state = "PrepareAbort";
    });
    assert_eq!(outcome.unwrap(), TransactionAbort::Aborted);
}

#[tokio::test(start_paused = true)]
async fn a_leader_that_does_not_describe_producers_leaves_its_partition_unchecked() {
    let node = cluster();
    node.append_transactional(0, 70, "open");
    node.fail_next(ApiKey::DescribeProducers, [Fault::Close]);
    let partitions = BTreeSet::from([partition("first", 0)]);
    let found = node.client().open_transactions(&context(), &partitions).await;
    assert_eq!((found.transactions.len(), found.unchecked), (0, partitions));
}

#[tokio::test(start_paused = true)]
async fn an_abort_by_id_says_if_it_cannot_read_the_outcome() {
    let node = cluster();
    let _producer = open(&node).await;
    node.fail_next(ApiKey::Fetch, [Fault::Refuse(ErrorCode::TopicAuthorizationFailed)]);
    let outcome = node.client().abort_transaction(&context(), "t").await;
    assert_eq!(outcome.unwrap(), TransactionAbort::Unconfirmed);
}
