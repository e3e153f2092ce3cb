//! Tests which records come together, and which deliveries count.

use super::*;

const NOW: Monotonic = Monotonic::from_millis(0);

/// A queue with one worker, on batches of ten records.
struct Worker {
    share: SharePartition,
    member: Text,
    log: Vec<LogBatch>,
}

impl Worker {
    fn new(record_count: i64, deliveries_max: i16) -> Self {
        let limits = Limits {
            deliveries_max,
            locks_max: 2000,
            lock_duration: Duration::from_secs(30),
            has_dead_letter_topic: false,
        };
        let batch = |start| LogBatch {
            offsets: start..start + 10,
            is_hidden: false,
        };
        Worker {
            share: SharePartition::load(&StoredState::default(), 0, 0, limits),
            member: Text::from("worker"),
            log: (0..record_count).step_by(10).map(batch).collect(),
        }
    }

    fn fetch(&mut self, records_max: i64) -> Vec<(Range<i64>, i16)> {
        let wanted = Wanted {
            member: &self.member,
            records_max,
            completes_batch: false,
        };
        let from = self.share.next_offset().unwrap();
        let acquired = self.share.acquire(&wanted, from, &self.log, NOW).into_iter();
        acquired.map(|range| (range.offsets, range.deliveries)).collect()
    }

    fn acknowledge(&mut self, offsets: Range<i64>, kind: AcknowledgeType) {
        self.share.acknowledge(&self.member, &[(offsets, kind)], NOW).unwrap();
    }

    /// Releases all that a fetch gets, and returns how many records that were.
    fn fail(&mut self, records_max: i64) -> i64 {
        let acquired = self.fetch(records_max);
        self.share.release(|_, _| true);
        acquired.iter().map(|(offsets, _)| offsets.end - offsets.start).sum()
    }
}

#[test]
fn records_that_keep_failing_are_halved_after_half_of_their_deliveries() {
    for expected in [
        &[100, 100][..],
        &[100, 100, 1],
        &[100, 100, 50, 1],
        &[100, 100, 100, 50, 1],
        &[100, 100, 100, 100, 100, 50, 25, 12, 6, 1],
    ] {
        let mut worker = Worker::new(100, expected.len() as i16);
        let sizes = Vec::from_iter(expected.iter().map(|_| worker.fail(500)));
        assert_eq!(sizes, expected);
    }
}

#[test]
fn a_half_comes_without_other_records() {
    let mut worker = Worker::new(100, 5);
    assert_eq!([40, 40, 40].map(|limit| worker.fail(limit)), [40, 40, 40]);

    assert_eq!(worker.fetch(500), [(0..20, 4)]);
    worker.acknowledge(0..20, AcknowledgeType::Accept);
    assert_eq!(worker.fetch(500), [(20..40, 4)]);
    assert_eq!(worker.fetch(500), [(40..100, 1)]);

    worker.acknowledge(20..100, AcknowledgeType::Accept);
    assert_eq!(worker.share.first_deliveries.len(), 0);
}

#[test]
fn a_new_leader_goes_on_halving() {
    let mut worker = Worker::new(100, 5);
    assert_eq!([500, 500, 500].map(|limit| worker.fail(limit)), [100, 100, 100]);

    let (_, stored) = worker.share.unsaved().unwrap();
    worker.share = SharePartition::load(&stored, 1, 0, worker.share.limits);
    assert_eq!(worker.fetch(500), [(0..50, 4)]);
}

#[test]
fn an_undelivered_record_keeps_its_deliveries() {
    let mut worker = Worker::new(10, 2);
    for delivery in [1, 2] {
        for _ in 0..3 {
            assert_eq!(worker.fetch(10), [(0..10, delivery)]);
            worker.acknowledge(0..10, AcknowledgeType::Undelivered);
        }
        assert_eq!(worker.fail(10), 10);
    }
    assert_eq!(worker.share.start(), 10);
}

#[test]
fn undelivered_records_do_not_count_for_the_size_of_a_half() {
    let mut worker = Worker::new(100, 4);
    worker.fetch(100);
    worker.acknowledge(20..100, AcknowledgeType::Undelivered);
    worker.acknowledge(0..20, AcknowledgeType::Release);

    assert_eq!([20, 100].map(|limit| worker.fail(limit)), [20, 10]);
}
