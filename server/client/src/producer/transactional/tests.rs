//! Tests that a transaction takes effect whole or not at all, in each protocol and despite failures.

use std::collections::BTreeMap;

use model::record_batch::{Batch, BatchBuilder, BatchOptions};
use model::{PartitionIndex, Timestamp};
use protocol::ApiKey;
use tokio::time::{sleep, timeout};

use super::*;
use crate::fake_node::{FakeNode, Fault, Flavor, partition, topic};
use crate::{Outcome, ProduceRecord};

const FLAVORS: [Flavor; 3] = [Flavor::V2, Flavor::Verified, Flavor::Unverified];
const SECOND: Duration = Duration::from_secs(1);
const NOTHING: [&str; 0] = [];

async fn init(node: &Arc<FakeNode>) -> TransactionalProducer {
    let (context, options) = (CallContext::anonymous(), ProducerOptions::default());
    TransactionalProducer::init(node.client(), context, options, "t", 60 * SECOND)
        .await
        .unwrap()
}

async fn start(flavor: Flavor) -> (Arc<FakeNode>, TransactionalProducer) {
    let node = FakeNode::with_partitions(3);
    node.state().flavor = flavor;
    let producer = init(&node).await;
    (node, producer)
}

fn record(index: i32, value: &str) -> ProduceRecord {
    ProduceRecord {
        partition: Some(PartitionIndex::new(index)),
        value: Some(Bytes::copy_from_slice(value.as_bytes())),
        ..ProduceRecord::default()
    }
}

async fn send(producer: &Producer, records: &[(i32, &str)]) -> Result<Vec<Outcome>, Error> {
    let records = records.iter().map(|(index, value)| record(*index, value)).collect();
    producer.send(&topic("first"), records).await
}

async fn write(producer: &TransactionalProducer, records: &[(i32, &str)]) {
    let outcomes = send(producer.producer(), records).await.unwrap();
    assert!(outcomes.iter().all(Result::is_ok), "{outcomes:?}");
}

async fn send_offset(
    producer: &TransactionalProducer,
    member: Option<&MemberGeneration>,
    offset: i64,
) -> Result<(), Error> {
    let commit = Commit {
        offsets: BTreeMap::from([(partition("first", 2), Offset::new(offset))]),
        ..Commit::default()
    };
    let (caller, group) = (CallContext::anonymous(), GroupId::new("g").unwrap());
    producer.send_offsets(&caller, &group, member, &commit).await
}

fn committed_offset(node: &FakeNode) -> Option<i64> {
    node.state().groups.get("g")?.offsets.values().next().copied()
}

/// The kind of a result, and the code of its cause.
fn shown(result: Result<(), TransactionError>) -> String {
    match result {
        Ok(()) => "ok".to_owned(),
        Err(TransactionError::Aborted(cause)) => format!("aborted {}", cause.code()),
        Err(TransactionError::Fenced(_)) => "fenced".to_owned(),
        Err(TransactionError::OutcomeUnknown(_)) => "unknown".to_owned(),
        Err(TransactionError::AlreadyCommitted) => "committed".to_owned(),
    }
}

fn forever(code: ErrorCode) -> impl Iterator<Item = Fault> {
    std::iter::repeat_n(Fault::Refuse(code), 1000)
}

#[tokio::test(start_paused = true)]
async fn records_and_offsets_take_effect_only_with_the_commit() {
    for flavor in FLAVORS {
        let (node, mut producer) = start(flavor).await;
        write(&producer, &[(0, "a"), (1, "b")]).await;
        send_offset(&producer, None, 5).await.unwrap();
        assert_eq!((node.committed_values(0).len(), committed_offset(&node)), (0, None));
        producer.commit().await.unwrap();
        write(&producer, &[(0, "c")]).await;
        producer.commit().await.unwrap();
        write(&producer, &[(0, "aborted"), (1, "aborted")]).await;
        send_offset(&producer, None, 9).await.unwrap();
        producer.abort().await.unwrap();
        write(&producer, &[(0, "d")]).await;
        producer.commit().await.unwrap();
        assert_eq!(node.committed_values(0), ["a", "c", "d"], "{flavor:?}");
        assert_eq!(node.committed_values(1), ["b"], "{flavor:?}");
        assert_eq!(committed_offset(&node), Some(5));
        // The older protocol raises the epoch after the abort, and only then.
        assert_eq!(
            node.asked(ApiKey::InitProducerId),
            if flavor == Flavor::V2 { 1 } else { 2 }
        );
    }
}

#[tokio::test(start_paused = true)]
async fn batches_for_one_leader_share_a_request_and_keep_their_own_outcomes() {
    for flavor in FLAVORS {
        let (node, mut producer) = start(flavor).await;
        node.state().forbidden_value = Some("bad".into());
        write(&producer, &[(2, "a")]).await;

        let lenient = producer.producer().allowing_rejections();
        let outcomes = send(&lenient, &[(0, "b"), (1, "bad"), (2, "c")]).await.unwrap();
        producer.commit().await.unwrap();

        let offsets = outcomes
            .into_iter()
            .map(|outcome| outcome.map(|written| written.offset.get()));
        let offsets = Vec::from_iter(offsets.map(|offset| offset.map_err(|error| error.code)));
        assert_eq!(offsets, [Ok(0), Err(ErrorCode::InvalidRecord), Ok(1)], "{flavor:?}");
        assert_eq!(node.asked(ApiKey::Produce), 2, "{flavor:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_shared_request_without_a_response_leaves_all_its_outcomes_open() {
    for flavor in FLAVORS {
        let (node, mut producer) = start(flavor).await;
        node.fail_next(ApiKey::Produce, [Fault::CloseAfter]);

        let outcomes = send(producer.producer(), &[(0, "a"), (1, "b")]).await.unwrap();

        assert!(outcomes.into_iter().all(|outcome| outcome.unwrap_err().outcome_open));
        producer.commit().await.unwrap_err();
        assert_eq!([0, 1].map(|index| node.committed_values(index)), [NOTHING; 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_shared_request_that_times_out_is_repeated_and_writes_each_batch_once() {
    for flavor in FLAVORS {
        let (node, mut producer) = start(flavor).await;
        node.fail_next(ApiKey::Produce, [Fault::RefuseAfter(ErrorCode::RequestTimedOut)]);

        write(&producer, &[(0, "a"), (1, "b"), (2, "c")]).await;
        producer.commit().await.unwrap();

        let values = [0, 1, 2].map(|index| node.committed_values(index));
        assert_eq!(values, [["a"], ["b"], ["c"]], "{flavor:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn batches_beyond_a_mebibyte_get_another_request() {
    for (value_bytes, requests) in [(300_000, 1), (400_000, 2), (1_100_000, 3)] {
        let (node, mut producer) = start(Flavor::V2).await;
        let value = "x".repeat(value_bytes);

        write(&producer, &[(0, &value), (1, &value), (2, &value)]).await;
        producer.commit().await.unwrap();

        assert_eq!(node.asked(ApiKey::Produce), requests, "{value_bytes}");
        assert!((0..3).all(|index| node.committed_values(index) == [value.as_str()]));
    }
}

#[tokio::test(start_paused = true)]
async fn an_empty_transaction_takes_no_request() {
    for flavor in FLAVORS {
        let (node, mut producer) = start(flavor).await;
        let before = node.state().asked.len();
        producer.commit().await.unwrap();
        producer.abort().await.unwrap();
        assert_eq!(node.state().asked.len(), before);
    }
}

#[tokio::test(start_paused = true)]
async fn partitions_that_wait_are_added_in_one_request() {
    let (node, mut producer) = start(Flavor::Verified).await;
    node.fail_next(ApiKey::AddPartitionsToTxn, [Fault::Delay(SECOND)]);
    write(&producer, &[(0, "a"), (1, "b"), (2, "c")]).await;
    write(&producer, &[(0, "d")]).await;
    producer.commit().await.unwrap();
    assert_eq!(node.asked(ApiKey::AddPartitionsToTxn), 2);
}

#[tokio::test(start_paused = true)]
async fn the_producer_follows_a_new_producer_id() {
    let node = FakeNode::with_partitions(1);
    init(&node).await;
    node.state().transactions.get_mut("t").unwrap().epoch = i16::MAX - 2;
    let mut producer = init(&node).await;
    for value in ["a", "b"] {
        write(&producer, &[(0, value)]).await;
        producer.commit().await.unwrap();
    }
    assert_eq!(node.committed_values(0), ["a", "b"]);
    assert_eq!(node.state().transactions["t"].producer_id, 2);
}

#[tokio::test(start_paused = true)]
async fn a_successor_aborts_the_open_transaction_and_fences_its_producer() {
    for flavor in FLAVORS {
        let (node, mut stale) = start(flavor).await;
        write(&stale, &[(0, "stale")]).await;
        let mut successor = init(&node).await;
        assert_eq!(node.state().transactions["t"].state, "Empty");
        write(&successor, &[(0, "a")]).await;
        assert_eq!(shown(stale.commit().await), "fenced");
        assert!(send(stale.producer(), &[(0, "late")]).await.is_err());
        assert_eq!(shown(stale.commit().await), "fenced");
        successor.commit().await.unwrap();
        assert_eq!(node.committed_values(0), ["a"], "{flavor:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_fenced_producer_does_not_take_a_new_id_for_its_batch() {
    for flavor in FLAVORS {
        let (node, mut stale) = start(flavor).await;
        init(&node).await;
        assert!(send(stale.producer(), &[(0, "stale")]).await.unwrap()[0].is_err());
        assert_eq!(shown(stale.abort().await), "fenced");
        assert_eq!((node.values(0).len(), node.asked(ApiKey::InitProducerId)), (0, 2));
    }
}

#[tokio::test(start_paused = true)]
async fn a_coordinator_that_is_busy_or_moves_is_waited_for() {
    for flavor in FLAVORS {
        let node = FakeNode::with_partitions(3);
        node.state().flavor = flavor;
        let faults = [ErrorCode::ConcurrentTransactions, ErrorCode::NotCoordinator].map(Fault::Refuse);
        for api_key in [
            ApiKey::InitProducerId,
            ApiKey::AddPartitionsToTxn,
            ApiKey::TxnOffsetCommit,
            ApiKey::EndTxn,
        ] {
            node.fail_next(api_key, faults.clone());
        }
        node.fail_next(ApiKey::Produce, [Fault::RefuseAfter(ErrorCode::RequestTimedOut)]);
        let mut producer = init(&node).await;
        assert_eq!(node.asked(ApiKey::FindCoordinator), 2);
        write(&producer, &[(0, "a")]).await;
        send_offset(&producer, None, 5).await.unwrap();
        producer.commit().await.unwrap();
        assert_eq!(node.committed_values(0), ["a"]);
        assert_eq!(committed_offset(&node), Some(5));
    }
}

#[tokio::test(start_paused = true)]
async fn a_commit_waits_for_a_send_of_a_clone() {
    let (node, mut producer) = start(Flavor::V2).await;
    node.fail_next(ApiKey::Produce, [Fault::Delay(SECOND)]);
    let clone = producer.producer().for_caller(&CallContext::anonymous());
    let sending = tokio::spawn(async move { send(&clone, &[(0, "slow")]).await });
    sleep(SECOND / 2).await;
    producer.commit().await.unwrap();
    assert_eq!(node.committed_values(0), ["slow"]);
    assert!(sending.await.unwrap().unwrap()[0].is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_commit_aborts_if_a_record_has_failed_or_has_no_known_outcome() {
    let faults = [
        (Fault::Refuse(ErrorCode::InvalidRecord), "aborted INVALID_RECORD"),
        (
            Fault::Refuse(ErrorCode::OutOfOrderSequenceNumber),
            "aborted OUT_OF_ORDER_SEQUENCE_NUMBER",
        ),
        (Fault::CloseAfter, "aborted BROKER_NOT_AVAILABLE"),
    ];
    for flavor in [Flavor::V2, Flavor::Verified] {
        for (fault, expected) in faults.clone() {
            let (node, mut producer) = start(flavor).await;
            write(&producer, &[(1, "part")]).await;
            node.fail_next(ApiKey::Produce, [fault]);
            assert!(send(producer.producer(), &[(0, "failed")]).await.unwrap()[0].is_err());
            let refused = send(producer.producer(), &[(0, "later")]).await.unwrap_err();
            assert_eq!(refused.code(), ErrorCode::TransactionAbortable);
            assert_eq!(shown(producer.commit().await), expected);
            write(&producer, &[(0, "a"), (1, "b")]).await;
            producer.commit().await.unwrap();
            assert_eq!([node.committed_values(0), node.committed_values(1)], [["a"], ["b"]]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_send_to_an_unknown_topic_fails_the_transaction() {
    let (node, mut producer) = start(Flavor::V2).await;
    write(&producer, &[(0, "part")]).await;
    assert!(
        producer
            .producer()
            .send(&topic("other"), vec![record(0, "a")])
            .await
            .is_err()
    );
    assert_eq!(shown(producer.commit().await), "aborted UNKNOWN_TOPIC_OR_PARTITION");
    assert_eq!(node.committed_values(0), NOTHING);
}

#[tokio::test(start_paused = true)]
async fn a_caller_that_handles_rejections_commits_the_other_records() {
    for flavor in FLAVORS {
        let (node, mut producer) = start(flavor).await;
        node.state().forbidden_value = Some("bad".into());
        let lenient = producer.producer().allowing_rejections();
        for records in [&[(0, "bad")][..], &[(0, "a"), (0, "bad"), (0, "b")]] {
            let outcomes = send(&lenient, records).await.unwrap();
            assert!(outcomes[records.len() / 2].as_ref().unwrap_err().is_rejection());
            producer.commit().await.unwrap();
        }
        assert_eq!(node.committed_values(0), ["a", "b"]);
        node.fail_next(ApiKey::Produce, [Fault::Refuse(ErrorCode::TopicAuthorizationFailed)]);
        send(&lenient, &[(0, "c")]).await.unwrap();
        assert_eq!(shown(producer.commit().await), "aborted TOPIC_AUTHORIZATION_FAILED");
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_send_fails_the_transaction() {
    let (node, mut producer) = start(Flavor::V2).await;
    node.fail_next(ApiKey::Produce, [Fault::Delay(SECOND)]);
    assert!(
        timeout(SECOND / 2, send(producer.producer(), &[(0, "a"), (1, "b")]))
            .await
            .is_err()
    );
    sleep(SECOND).await;
    assert_eq!(shown(producer.commit().await), "aborted TRANSACTION_ABORTABLE");
    assert_eq!([node.committed_values(0), node.committed_values(1)], [NOTHING; 2]);
}

#[tokio::test(start_paused = true)]
async fn batches_that_are_in_flight_or_queued_at_an_abort_stay_out_of_the_next_transaction() {
    for flavor in [Flavor::V2, Flavor::Verified] {
        let (node, mut producer) = start(flavor).await;
        node.fail_next(ApiKey::Produce, [Fault::Delay(ANSWERS_WAIT_MAX * 2)]);
        let mut sends = Vec::new();
        for value in ["in flight", "queued"] {
            let clone = producer.producer().clone();
            sends.push(tokio::spawn(async move { send(&clone, &[(0, value)]).await }));
            sleep(SECOND / 10).await;
        }
        producer.abort().await.unwrap();
        write(&producer, &[(0, "a")]).await;
        producer.commit().await.unwrap();
        assert_eq!(node.committed_values(0), ["a"], "{flavor:?}");
        for sending in sends {
            assert!(sending.await.unwrap().unwrap()[0].is_err());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn without_verification_a_late_batch_is_fenced_together_with_its_producer() {
    let (node, mut producer) = start(Flavor::Unverified).await;
    node.fail_next(ApiKey::Produce, [Fault::Delay(ANSWERS_WAIT_MAX * 2)]);
    let clone = producer.producer().clone();
    let sending = tokio::spawn(async move { send(&clone, &[(0, "late")]).await });
    sleep(SECOND / 10).await;
    assert_eq!(shown(producer.abort().await), "fenced");
    assert!(sending.await.unwrap().unwrap()[0].is_err());
    let mut successor = init(&node).await;
    write(&successor, &[(0, "a")]).await;
    successor.commit().await.unwrap();
    assert_eq!(node.committed_values(0), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn an_abort_that_the_coordinator_missed_precedes_the_next_transaction() {
    for flavor in FLAVORS {
        let (node, mut producer) = start(flavor).await;
        write(&producer, &[(0, "aborted")]).await;
        node.fail_next(ApiKey::EndTxn, forever(ErrorCode::CoordinatorLoadInProgress));
        assert_eq!(shown(producer.abort().await), "aborted COORDINATOR_LOAD_IN_PROGRESS");
        node.state().faults.clear();
        write(&producer, &[(0, "a")]).await;
        producer.commit().await.unwrap();
        assert_eq!(node.committed_values(0), ["a"], "{flavor:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_commit_whose_answer_was_lost_is_unknown_until_it_is_asked_for_again() {
    for flavor in FLAVORS {
        let (node, mut producer) = start(flavor).await;
        write(&producer, &[(0, "a")]).await;
        node.fail_next(ApiKey::EndTxn, [Fault::CloseAfter]);
        assert_eq!(shown(producer.commit().await), "unknown");
        assert!(send(producer.producer(), &[(0, "refused")]).await.is_err());
        assert_eq!(shown(producer.abort().await), "committed");
        write(&producer, &[(0, "b")]).await;
        // The first request could arrive once more, and must not commit this transaction.
        assert_eq!(node.state().transactions["t"].epoch, 1);
        producer.commit().await.unwrap();
        assert_eq!(node.committed_values(0), ["a", "b"], "{flavor:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn fencing_after_an_interrupted_commit_does_not_pass_for_an_abort() {
    let (node, mut producer) = start(Flavor::V2).await;
    write(&producer, &[(0, "a")]).await;
    let faults = [
        Fault::RefuseAfter(ErrorCode::NotCoordinator),
        Fault::Refuse(ErrorCode::ProducerFenced),
    ];
    node.fail_next(ApiKey::EndTxn, faults);
    assert_eq!(shown(producer.commit().await), "unknown");
    init(&node).await;
    assert_eq!(shown(producer.abort().await), "unknown");
    assert_eq!(node.committed_values(0), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_commit_takes_no_further_records_and_can_be_completed() {
    let (node, mut producer) = start(Flavor::V2).await;
    write(&producer, &[(0, "a")]).await;
    node.fail_next(ApiKey::EndTxn, [Fault::Delay(SECOND)]);
    assert!(timeout(SECOND / 2, producer.commit()).await.is_err());
    assert!(send(producer.producer(), &[(0, "refused")]).await.is_err());
    assert_eq!(node.committed_values(0), NOTHING);
    producer.commit().await.unwrap();
    assert_eq!(node.committed_values(0), ["a"]);
}

#[tokio::test(start_paused = true)]
async fn a_commit_after_a_cancelled_abort_commits_nothing() {
    let (node, mut producer) = start(Flavor::V2).await;
    write(&producer, &[(0, "a")]).await;
    node.fail_next(ApiKey::EndTxn, [Fault::Delay(SECOND)]);
    assert!(timeout(SECOND / 2, producer.abort()).await.is_err());
    assert_eq!(shown(producer.commit().await), "aborted TRANSACTION_ABORTABLE");
    assert_eq!(node.state().transactions["t"].state, "CompleteAbort");
}

#[tokio::test(start_paused = true)]
async fn clones_of_a_dropped_producer_write_nothing() {
    let (_node, producer) = start(Flavor::V2).await;
    let clone = producer.producer().clone();
    drop(producer);
    assert!(send(&clone, &[(0, "a")]).await.is_err());
}

#[tokio::test(start_paused = true)]
async fn offsets_of_an_ended_generation_fail_the_transaction() {
    for flavor in FLAVORS {
        let (node, mut producer) = start(flavor).await;
        write(&producer, &[(0, "a")]).await;
        let member = MemberGeneration {
            member_id: "member-1".to_owned(),
            generation: 3,
            instance_id: None,
        };
        assert!(
            send_offset(&producer, Some(&member), 5)
                .await
                .unwrap_err()
                .ends_generation()
        );
        assert_eq!(shown(producer.commit().await), "aborted ILLEGAL_GENERATION");
        assert_eq!(node.committed_values(0), NOTHING);
    }
}

fn encoded(node: &FakeNode, expected_offset: i64, values: &[&str]) -> EncodedBatch {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    for value in values {
        builder
            .append(Timestamp::from_millis(1), None, Some(value.as_bytes()), &[])
            .unwrap();
    }
    EncodedBatch {
        partition: partition("first", 0),
        topic_id: node.state().topics["first"].id,
        expected_offset: Some(Offset::new(expected_offset)),
        batch: builder.build().unwrap(),
    }
}

#[tokio::test(start_paused = true)]
async fn an_encoded_batch_is_written_at_its_offset_or_fails_the_transaction() {
    for flavor in FLAVORS {
        let (node, mut producer) = start(flavor).await;
        write(&producer, &[(0, "a")]).await;
        let written = producer.send_batch(&encoded(&node, 1, &["b", "c"])).await;
        assert_eq!(written.unwrap(), BatchOutcome::Written(Offset::new(1)));
        let stored = node.state().topics["first"].partitions[0].batches[1].clone();
        Batch::split_first(&stored).unwrap().0.check_crc().unwrap();
        write(&producer, &[(0, "d")]).await;
        producer.commit().await.unwrap();
        // The marker has this offset.
        let written = producer.send_batch(&encoded(&node, 4, &["conflict"])).await;
        assert_eq!(written.unwrap(), BatchOutcome::Conflict);
        assert_eq!(shown(producer.commit().await), "aborted OFFSET_OUT_OF_RANGE");
        assert_eq!(node.committed_values(0), ["a", "b", "c", "d"], "{flavor:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_encoded_batch_stays_out_of_a_recreated_topic() {
    let (node, producer) = start(Flavor::Verified).await;
    let batch = encoded(&node, 0, &["a"]);
    node.add_topic("first", 3);
    assert_eq!(
        producer.send_batch(&batch).await.unwrap_err().code(),
        ErrorCode::UnknownTopicId
    );
    assert_eq!(node.asked(ApiKey::Produce), 0);
}

mod lost_markers;
mod repeated_ends;
