//! Tests arrival times through a log on the simulated disk.

use model::LeaderEpoch;
use model::record_batch::{BatchBuilder, BatchOptions};
use proptest::prelude::*;

use super::*;
use crate::{AppendAs, LogOptions, Origin, PartitionLog, SimDisk, Start};

const START_MS: i64 = 1_700_000_000_000;
const PATH: &str = "/t-0/arrival-times";
const SEGMENT: &str = "/t-0/00000000000000000000.log";

/// A log, and the time at which each of its records has arrived.
struct Node {
    disk: SimDisk,
    log: PartitionLog<SimDisk>,
    now_ms: i64,
    expected: Vec<Option<i64>>,
}

fn open(disk: &SimDisk) -> PartitionLog<SimDisk> {
    let options = LogOptions {
        keeps_arrival_times: true,
        ..LogOptions::default()
    };
    let now = Timestamp::from_millis(START_MS);
    let opened = PartitionLog::open(disk.clone(), Path::new("/t-0"), options, Start::default(), now);
    opened.unwrap().0
}

impl Node {
    fn new(seed: u64) -> Self {
        let disk = SimDisk::new(seed);
        Node {
            log: open(&disk),
            disk,
            now_ms: START_MS,
            expected: Vec::new(),
        }
    }

    fn now(&self) -> Timestamp {
        Timestamp::from_millis(self.now_ms)
    }

    fn append_after(&mut self, pause_ms: i64) {
        self.now_ms += pause_ms;
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(self.now(), None, None, &[]).unwrap();
        let (epoch, origin) = (LeaderEpoch::new(0), Origin::Client);
        let role = AppendAs::Leader { epoch, origin };
        self.log.append(&batch.build().unwrap(), role, self.now()).unwrap();
        self.expected.push(Some((self.now_ms + 999) / 1000 * 1000));
    }

    fn reopen(&mut self) {
        self.log = open(&self.disk);
        self.expected.truncate(self.log.log_end_offset().get() as usize);
    }

    /// Looks up `width` offsets at a time.
    fn times(&self, width: i64) -> Vec<Option<i64>> {
        let time = |offset: i64| {
            let start = Offset::new(offset - offset % width);
            let arrivals = self.log.reader().arrivals(start..start.plus(width), Wait::Allowed);
            arrivals.unwrap().time_of(Offset::new(offset)).map(Timestamp::millis)
        };
        (0..self.expected.len() as i64).map(time).collect()
    }
}

#[derive(Clone, Debug)]
enum Event {
    Append { pause_ms: i64 },
    Truncate { count: i64 },
    Sync,
    Restart,
}

fn events() -> impl Strategy<Value = Vec<Event>> {
    let event = prop_oneof![
        40 => (0..2500_i64).prop_map(|pause_ms| Event::Append { pause_ms }),
        1 => (0..40_i64).prop_map(|count| Event::Truncate { count }),
        2 => Just(Event::Sync),
        1 => Just(Event::Restart),
    ];
    prop::collection::vec(event, 0..200)
}

fn run(seed: u64, events: Vec<Event>, stop: impl Fn(&mut Node)) -> Node {
    let mut node = Node::new(seed);
    for event in events {
        match event {
            Event::Append { pause_ms } => node.append_after(pause_ms),
            Event::Truncate { count } => {
                let end = (node.log.log_end_offset().get() - count).max(0);
                node.log.truncate_to(Offset::new(end), node.now(), |_| Ok(())).unwrap();
                node.expected.truncate(end as usize);
            }
            Event::Sync => node.log.sync_now().unwrap(),
            Event::Restart => {
                stop(&mut node);
                node.reopen();
            }
        }
    }
    node
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn records_keep_their_second_across_truncations_and_restarts(events in events(), width in 1..50_i64) {
        let node = run(0, events, |node| assert!(node.log.close().is_ok()));
        prop_assert_eq!(node.times(width), node.expected);
    }

    #[test]
    fn a_power_loss_never_makes_a_record_look_older(seed: u64, events in events()) {
        let node = run(seed, events, |node| node.disk.restart());
        for (time, expected) in node.times(7).into_iter().zip(node.expected) {
            prop_assert!(time.is_none() || time >= expected, "{time:?} is before {expected:?}");
        }
    }
}

#[test]
fn after_a_kill_only_a_matching_modification_time_completes_the_last_second() {
    for (modified_after_ms, is_confirmed) in [(0, true), (5000, false), (-START_MS, false)] {
        let mut node = Node::new(0);
        [1, 1, 1].into_iter().for_each(|pause_ms| node.append_after(pause_ms));
        let segment = node.disk.open(Path::new(SEGMENT), OpenMode::ReadWrite).unwrap();
        segment.set_modified(Timestamp::from_millis(node.now_ms + modified_after_ms));
        node.reopen();
        let (first, others) = (node.expected[0], node.expected[0].filter(|_| is_confirmed));
        assert_eq!(node.times(3), [first, others, others]);
    }
}

#[test]
fn a_corrupt_entry_gives_its_record_the_next_time_and_spares_the_others() {
    for corrupt in 0..60 {
        let mut node = Node::new(0);
        (0..100).for_each(|_| node.append_after(1000));
        assert!(node.disk.flip_bit(Path::new(PATH), corrupt * 16 + corrupt % 16, 3));
        node.reopen();
        node.expected[corrupt] = node.expected[corrupt + 1];
        assert_eq!(node.times(10), node.expected, "entry {corrupt}");
    }
}

#[test]
fn a_lookup_in_the_file_does_not_block_unless_it_may() {
    let mut node = Node::new(0);
    (0..100).for_each(|_| node.append_after(1000));
    node.disk.nowait_blocks(true);
    let from = |start| {
        node.log
            .reader()
            .arrivals(Offset::new(start)..Offset::new(100), Wait::Refused)
    };
    assert_eq!((from(0), from(90).unwrap().as_slice().len()), (None, 10));
}

#[test]
fn the_file_loses_deleted_records_and_is_thinned_at_its_limit() {
    let disk = SimDisk::new(0);
    disk.create_directory(Path::new("/t-0")).unwrap();
    let times = ArrivalTimes::new(disk.clone(), Path::new("/t-0"));
    times.note((1..=80_000).map(|second| Arrival::new(Offset::new(second), Timestamp::from_millis(second * 1000))));
    let shrunk = |start: i64, size_bytes: u64| {
        times
            .shrink(Offset::new(start)..Offset::new(80_000), size_bytes)
            .unwrap();
        count(&disk.open(Path::new(PATH), OpenMode::Read).unwrap()).unwrap()
    };
    let second = |offset: i64| {
        let found = times.lookup(Offset::new(offset)..Offset::new(offset + 1), Wait::Allowed);
        found.unwrap().as_slice()[0].second
    };
    assert_eq!([shrunk(0, 1 << 30), shrunk(0, 1000)], [80_000, 60_000]);
    assert_eq!([0, 1, 40_000, 79_999].map(second), [2, 2, 40_001, 80_000]);
    assert_eq!([shrunk(40_000, 1000), shrunk(70_000, 1000)], [60_000, 10_000]);
    assert_eq!(second(70_000), 70_001);
}
