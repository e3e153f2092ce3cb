//! Tests of reads and lag in partitions with markers, aborted records and open transactions.

use super::*;

/// Offsets: 0 a, 1 aborted, 2 b, 3 commit, 4 aborted, 5 abort, 6 c, 7 commit, 8 aborted, 9 abort.
fn node_with_transactions() -> Arc<FakeNode> {
    let node = FakeNode::with_partitions(2);
    node.append_transactional(0, 70, "a");
    node.append_transactional(0, 80, "aborted");
    node.append_transactional(0, 70, "b");
    node.append_marker(0, 70, true);
    node.append_transactional(0, 80, "aborted");
    node.append_marker(0, 80, false);
    node.append_transactional(0, 80, "c");
    node.append_marker(0, 80, true);
    node.append_transactional(0, 80, "aborted");
    node.append_marker(0, 80, false);
    node
}

#[tokio::test(start_paused = true)]
async fn committed_records_are_the_same_wherever_the_fetches_end() {
    for batches_max in 1..=10 {
        let node = node_with_transactions();
        node.state().fetch_batches_max = Some(batches_max);
        let (mut records, mut next) = (Vec::new(), Offset::ZERO);
        while next < Offset::new(10) {
            let fetched = fetch(&node, Start::Offset(next), &FetchLimits::default())
                .await
                .unwrap();
            assert!(fetched.next > next);
            next = fetched.next;
            records.extend(fetched.records);
        }
        assert_eq!(values(&records), ["a", "b", "c"], "{batches_max}");

        let (mut tail, mut records) = (tail(&node, &[0], TailOptions::default()).await, Vec::new());
        loop {
            let chunk = tail.next().await.unwrap().unwrap();
            records.extend(chunk.records);
            if chunk.next >= chunk.end {
                break;
            }
        }
        assert_eq!(values(&records), ["a", "b", "c"], "{batches_max}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_reader_that_asks_for_them_gets_aborted_and_open_records() {
    let node = node_with_transactions();
    node.append_transactional(0, 70, "open");
    for (isolation, expected, end) in [
        (Isolation::default(), vec!["c"], 10),
        (Isolation::ReadUncommitted, vec!["c", "aborted", "open"], 11),
    ] {
        let limits = FetchLimits {
            isolation,
            ..FetchLimits::default()
        };
        let fetched = fetch(&node, Start::Offset(Offset::new(5)), &limits).await.unwrap();
        assert_eq!(values(&fetched.records), expected);
        let offsets = [
            fetched.next,
            fetched.end,
            fetched.last_stable_offset,
            fetched.high_watermark,
        ];
        assert_eq!(offsets.map(Offset::get), [end, end, 10, 11]);
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_records_are_counted_without_markers_and_aborted_records() {
    let node = node_with_transactions();
    node.append_transactional(0, 70, "open");
    for (count, expected) in [
        (0, vec![]),
        (1, vec!["c"]),
        (2, vec!["b", "c"]),
        (4, vec!["a", "b", "c"]),
    ] {
        let fetched = fetch(&node, Start::Last(count), &FetchLimits::default()).await.unwrap();
        assert_eq!(values(&fetched.records), expected, "{count}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_tail_at_the_end_reports_that_it_has_passed_an_aborted_transaction() {
    let node = FakeNode::with_partitions(1);
    let mut tail = tail(&node, &[0], TailOptions::default()).await;
    tail.next().await.unwrap().unwrap();
    node.append_transactional(0, 70, "aborted");
    node.append_marker(0, 70, false);
    let chunk = tail.next().await.unwrap().unwrap();
    assert_eq!((chunk.records.len(), chunk.next.get(), chunk.end.get()), (0, 2, 2));
}

#[tokio::test(start_paused = true)]
async fn readers_behind_an_open_transaction_do_not_spin() {
    for position in [0, 1] {
        let node = FakeNode::with_partitions(1);
        node.append_transactional(0, 70, "open");
        let (start, wait) = (Start::Offset(Offset::new(position)), Duration::from_secs(3));
        let limits = FetchLimits {
            wait,
            ..FetchLimits::default()
        };
        assert!(fetch(&node, start, &limits).await.unwrap().records.is_empty());
        let (client, context) = (node.client(), CallContext::anonymous());
        let opened = client.tail(&context, vec![(partition("first", 0), start)], TailOptions::default());
        let mut tail = opened.await.unwrap();
        assert!(tail.next().await.unwrap().unwrap().records.is_empty());
        tokio::time::sleep(wait).await;
        assert!(node.asked(ApiKey::Fetch) < 60, "{}", node.asked(ApiKey::Fetch));
        node.append_transactional(0, 70, "second");
        node.append_marker(0, 70, true);
        assert_eq!(
            values(&tail.next().await.unwrap().unwrap().records).last(),
            Some(&"second")
        );
    }
}

/// The offsets below `end` at which a consumer of a partition of `first` has nothing to read.
async fn caught_up(client: &Client, index: i32, end: i64) -> Vec<i64> {
    let partition = partition("first", index);
    let unread = (0..end).map(|offset| (partition.clone(), Offset::new(offset)..Offset::new(end)));
    let found = client.caught_up(unread.collect()).await;
    (0..=end)
        .filter(|offset| found.contains(&partition, Offset::new(*offset)))
        .collect()
}

#[tokio::test(start_paused = true)]
async fn a_consumer_has_caught_up_if_only_markers_and_aborted_records_follow() {
    let node = node_with_transactions();
    node.state().fetch_batches_max = Some(1);
    let client = node.client();
    assert_eq!(caught_up(&client, 0, 10).await, [7, 8, 9]);
    let fetches = node.asked(ApiKey::Fetch);
    assert_eq!(caught_up(&client, 0, 10).await, [7, 8, 9]);
    assert_eq!(node.asked(ApiKey::Fetch), fetches);

    // The partition ends with a marker, but has an open transaction.
    node.append_transactional(0, 70, "open");
    node.append_transactional(0, 80, "aborted");
    node.append_marker(0, 80, false);
    assert_eq!(caught_up(&client, 0, 13).await, [12]);
    node.append_marker(0, 70, false);
    assert_eq!(caught_up(&client, 0, 14).await, [7, 8, 9, 10, 11, 12, 13]);
}

#[tokio::test(start_paused = true)]
async fn a_partition_without_transactions_is_looked_at_once_for_all_its_consumers() {
    let node = FakeNode::with_partitions(1);
    append(&node, 0, &["a", "b", "c"]);
    let client = node.client();
    for _ in 0..2 {
        assert!(caught_up(&client, 0, 3).await.is_empty());
    }
    assert_eq!(node.asked(ApiKey::Fetch), 1);
}

#[tokio::test(start_paused = true)]
async fn a_failed_look_counts_as_lag_and_is_repeated() {
    let node = node_with_transactions();
    let client = node.client();
    for fault in [
        Fault::Refuse(ErrorCode::NotLeaderOrFollower),
        Fault::Delay(Duration::from_secs(3600)),
    ] {
        node.fail_next(ApiKey::Fetch, [fault]);
        assert!(caught_up(&client, 0, 10).await.is_empty());
    }
    assert_eq!(caught_up(&client, 0, 10).await, [7, 8, 9]);
}
