//! Both sides of a fetch session, connected directly.

use bytes::Bytes;
use model::{LeaderEpoch, Offset, Uuid};

use super::*;
use crate::{FetchSession, LogEnds};

/// Logs whose records are one byte each.
struct Link {
    fetcher: Fetcher,
    session: FetchSession,
    leader: Vec<i64>,
    follower: Vec<i64>,
}

fn key(index: usize) -> PartitionKey {
    (Uuid::from_bytes([1; 16]), PartitionIndex::new(index as i32))
}

impl Link {
    fn new(leader: Vec<i64>) -> Self {
        let options = FetcherOptions {
            partition_bytes_max: 10,
            response_bytes_max: 10,
            bytes_min: 1,
            wait_max: Duration::from_millis(500),
            backoff_max: Duration::from_secs(1),
        };
        let mut fetcher = Fetcher::new(BrokerId::new(2), 7, options);
        (0..leader.len()).for_each(|index| fetcher.add(key(index)));
        Link {
            fetcher,
            session: FetchSession::new(9),
            follower: vec![0; leader.len()],
            leader,
        }
    }

    fn request(&mut self, millis: u64) -> FetchRequest {
        let position = |(_, index): PartitionKey| {
            Some(FetchPosition {
                leader_epoch: Some(LeaderEpoch::ZERO),
                offset: Offset::new(self.follower[index.get() as usize]),
                last_epoch: None,
                log_start_offset: Offset::ZERO,
            })
        };
        self.fetcher.request(Monotonic::from_millis(millis), position).unwrap()
    }

    /// Returns how many partitions were requested, read and answered.
    fn round(&mut self, millis: u64) -> (usize, usize, usize) {
        let request = self.request(millis);
        self.session
            .on_request(&request, Monotonic::from_millis(millis))
            .unwrap();
        let mut reads = 0;
        self.session.read(10, |read| {
            reads += 1;
            let behind = (self.leader[read.key.1.get() as usize] - read.position.offset.get()) as usize;
            let records = Bytes::from(vec![0; behind.min(read.bytes_max)]);
            let ends = LogEnds {
                log_start_offset: Offset::ZERO,
                last_stable_offset: Offset::ZERO,
                high_watermark: Offset::ZERO,
            };
            Some((Fetched::records(records, ends), behind > read.bytes_max))
        });
        let answers = self.fetcher.on_response(self.session.respond()).unwrap();
        for ((_, index), _, fetched) in &answers {
            self.follower[index.get() as usize] += fetched.size_bytes() as i64;
        }
        let requested = request.topics.iter().map(|topic| topic.partitions.len()).sum();
        (requested, reads, answers.len())
    }
}

#[test]
fn idle_partitions_cost_nothing_between_sweeps() {
    let mut link = Link::new(vec![0; 1000]);
    assert_eq!(link.round(0), (1000, 1000, 1000));
    link.leader[5] = 3;
    link.session.wake(key(5));
    assert_eq!(link.round(1), (0, 1, 1));
    assert_eq!(link.round(2), (1, 1, 0));
    assert_eq!(link.round(500), (0, 1000, 0));
}

#[test]
fn full_responses_serve_the_partitions_in_turn() {
    let mut link = Link::new(vec![1000; 3]);
    for millis in 0..6 {
        link.round(millis);
    }
    assert_eq!(link.follower, [20, 20, 20]);
}

#[test]
fn a_failed_partition_leaves_the_session_until_its_delay_ends() {
    let mut link = Link::new(vec![0; 2]);
    link.round(0);
    link.fetcher.on_failure(key(1), Monotonic::from_millis(0));
    let request = link.request(1);
    assert_eq!(request.forgotten_topics_data[0].partitions, [1]);
    assert_eq!(request.max_wait_ms, 4);
    assert_eq!(link.request(5).topics[0].partitions[0].partition, 1);
}

#[test]
fn a_repeated_request_is_refused_and_a_new_session_names_every_partition() {
    let mut link = Link::new(vec![0; 4]);
    link.round(0);
    let request = link.request(1);
    link.session.on_request(&request, Monotonic::default()).unwrap();
    let repeated = link.session.on_request(&request, Monotonic::default());
    assert_eq!(repeated, Err(ErrorCode::InvalidFetchSessionEpoch));
    link.fetcher.reset();
    link.session = FetchSession::new(10);
    assert_eq!(link.round(2), (4, 4, 4));
}
