//! Applies the same operations to a log and to a plain list, and checks that they agree.

use std::path::Path;

use model::record_batch::{Batch, BatchBuilder, BatchOptions, BatchProducer, Compression, DecompressionLimit, records};
use model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Timestamp};
use proptest::prelude::*;
use storage::{
    AppendAs, Disk, Durability, LogOptions, Origin, PartitionLog, ReadError, ReadRequest, SimDisk, Start, Wait,
};

use crate::ledger::{Ledger, MARKER_VALUE, marker};

const DIRECTORY: &str = "/t-0";

#[derive(Clone, Debug)]
enum Step {
    Append {
        records: usize,
        size: usize,
        compression: u8,
        epoch: bool,
        /// Set if the batch is part of a transaction.
        producer: Option<i64>,
    },
    End {
        producer: i64,
        commits: bool,
    },
    Roll,
    Sync,
    /// Per mille of the log.
    Truncate(u64),
    DeleteBefore(u64),
    Retain(u64),
    Reopen {
        clean: bool,
        /// The suffix of the files that are lost.
        lost: Option<&'static str>,
    },
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        8 => (1usize..5, 0usize..150, 0u8..5, prop::bool::weighted(0.1), prop::option::of(0i64..3))
            .prop_map(|(records, size, compression, epoch, producer)| Step::Append { records, size, compression, epoch, producer }),
        4 => (0i64..3, any::<bool>()).prop_map(|(producer, commits)| Step::End { producer, commits }),
        1 => Just(Step::Roll),
        1 => Just(Step::Sync),
        1 => (500u64..1001).prop_map(Step::Truncate),
        1 => (0u64..600).prop_map(Step::DeleteBefore),
        1 => (300u64..3000).prop_map(Step::Retain),
        1 => (any::<bool>(), prop::option::of(prop::sample::select(&[".txnindex", ".txnsum", ".snapshot"][..])))
            .prop_map(|(clean, lost)| Step::Reopen { clean, lost }),
    ];
    prop::collection::vec(step, 1..80)
}

struct Both {
    disk: SimDisk,
    log: Option<PartitionLog<SimDisk>>,
    /// Value, first offset of its batch, leader epoch; one row an offset.
    rows: Vec<(String, i64, i32)>,
    log_start: i64,
    epoch: i32,
    ledger: Ledger,
    /// Whether the `.txnindex` files must be complete before a reader needs them.
    has_indexes: bool,
}

fn options(retention_bytes: Option<u64>) -> LogOptions {
    LogOptions {
        segment_size_bytes: 700,
        index_interval_bytes: 150,
        retention_ms: None,
        retention_bytes,
        durability: Durability::Replicated,
        ..LogOptions::default()
    }
}

impl Both {
    fn new() -> Self {
        let disk = SimDisk::new(3);
        let log = open(&disk, Start::default());
        Both {
            disk,
            log: Some(log),
            rows: Vec::new(),
            log_start: 0,
            epoch: 0,
            ledger: Ledger::default(),
            has_indexes: true,
        }
    }

    fn log(&mut self) -> &mut PartitionLog<SimDisk> {
        self.log.as_mut().unwrap()
    }

    fn end(&self) -> i64 {
        self.rows.len() as i64
    }

    fn part(&self, per_mille: u64) -> i64 {
        self.log_start + (self.end() - self.log_start) * per_mille as i64 / 1000
    }

    fn apply(&mut self, step: &Step) {
        match *step {
            Step::Append {
                records,
                size,
                compression,
                epoch,
                producer,
            } => self.append(records, size, compression, epoch, producer),
            Step::End { producer, commits } => {
                let first = self.end();
                self.rows.push((MARKER_VALUE.to_owned(), first, self.epoch));
                self.send(&marker(producer, 0, commits, first), first);
            }
            Step::Roll => self.log().roll(Timestamp::from_millis(0)).unwrap(),
            Step::Sync => self.log().sync_now().unwrap(),
            Step::Truncate(per_mille) => {
                let target = self.part(per_mille);
                let end = self
                    .log()
                    .truncate_to(Offset::new(target), Timestamp::from_millis(0), |_| Ok(()))
                    .unwrap();
                let expected = self.rows.get(target as usize).map_or(target, |(_, first, _)| *first);
                assert_eq!(end.get(), expected);
                self.rows.truncate(expected as usize);
                self.ledger.truncate(expected);
                self.log_start = self.log_start.min(expected);
            }
            Step::DeleteBefore(per_mille) => {
                let (offset, end) = (self.part(per_mille), self.end());
                self.log()
                    .delete_records_before(Offset::new(offset), Offset::new(end))
                    .unwrap();
                self.log_start = self.log_start.max(offset);
            }
            Step::Retain(bytes) => {
                let end = Offset::new(self.end());
                self.log().set_options(options(Some(bytes)));
                let before = self.log().size_bytes();
                self.log().enforce_retention(Timestamp::from_millis(0), end).unwrap();
                let after = self.log().size_bytes();
                assert!(after >= bytes.min(before) || self.log().log_start_offset().get() >= self.log_start);
                self.log_start = self.log().log_start_offset().get();
            }
            Step::Reopen { clean, lost } => {
                let mut log = self.log.take().unwrap();
                if clean {
                    log.close().unwrap();
                } else {
                    drop(log);
                }
                for entry in self.disk.list(Path::new(DIRECTORY)).unwrap() {
                    if lost.is_some_and(|suffix| entry.name.ends_with(suffix)) {
                        self.disk.remove_file(&Path::new(DIRECTORY).join(entry.name)).unwrap();
                    }
                }
                self.has_indexes = !clean || (self.has_indexes && lost != Some(".txnindex"));
                let start = Start {
                    clean,
                    recovery_point: Offset::new(if clean { self.end() } else { 0 }),
                    log_start_offset: Offset::new(self.log_start),
                    had_segment_list: false,
                };
                self.log = Some(open(&self.disk, start));
                self.log().recall_markers(start.log_start_offset).unwrap();
            }
        }
    }

    fn append(&mut self, count: usize, size: usize, compression: u8, new_epoch: bool, producer: Option<i64>) {
        self.epoch += i32::from(new_epoch);
        let compression = Compression::from_code(compression).unwrap();
        let mut builder = BatchBuilder::new(BatchOptions {
            compression,
            producer: producer.map(|id| BatchProducer {
                id: ProducerId::new(id),
                epoch: ProducerEpoch::ZERO,
                base_sequence: None,
            }),
            transactional: producer.is_some(),
            ..BatchOptions::default()
        });
        let first = self.end();
        for index in 0..count {
            let value = format!("{}-{}-{}", first, index, "v".repeat(size));
            builder
                .append(Timestamp::from_millis(first), None, Some(value.as_bytes()), &[])
                .unwrap();
            self.rows.push((value, first, self.epoch));
        }
        self.send(&builder.build().unwrap(), first);
    }

    fn send(&mut self, batch: &[u8], first: i64) {
        self.ledger.note(first, batch);
        let role = AppendAs::Leader {
            epoch: LeaderEpoch::new(self.epoch),
            origin: Origin::Coordinator,
        };
        let appended = self.log().append(batch, role, Timestamp::from_millis(first)).unwrap();
        assert_eq!(appended.first_offset.get(), first);
        assert_eq!(appended.last_offset.get(), self.end() - 1);
    }

    fn compare_transactions(&self) {
        let log = self.log.as_ref().unwrap();
        if self.has_indexes {
            self.ledger.check_files(log);
        }
        self.ledger.check(log);
        for per_mille in [300, 600, 900] {
            self.ledger.check_stable(log, self.part(per_mille));
        }
    }

    fn compare(&mut self) {
        let reader = self.log().reader();
        assert_eq!(reader.log_end_offset().get(), self.end());
        assert_eq!(reader.log_start_offset().get(), self.log_start);
        let request = |from: i64| ReadRequest {
            from: Offset::new(from),
            max_bytes: 900,
            up_to: Offset::MAX,
            min_one: true,
            wait: Wait::Allowed,
        };
        assert!(matches!(
            reader.read(request(self.end() + 1)),
            Err(ReadError::OutOfRange { .. })
        ));
        let mut from = self.log_start;
        while from < self.end() {
            let read = reader.read(request(from)).unwrap();
            assert_eq!(read.first_offset.get(), self.rows[from as usize].1);
            let mut rest = read.bytes;
            while !rest.is_empty() {
                let size = Batch::split_first(&rest).unwrap().0.bytes().len();
                for record in records(&rest.split_to(size), DecompressionLimit::DEFAULT).unwrap() {
                    let record = record.unwrap();
                    let row = &self.rows[record.offset.get() as usize];
                    assert_eq!(record.value.unwrap(), row.0.as_bytes());
                    // The first batch may begin before the log does.
                    if record.offset.get() >= self.log_start {
                        assert_eq!(reader.epoch_of(record.offset).map(LeaderEpoch::get), Some(row.2));
                    }
                }
            }
            from = read.next_offset.get();
        }
        let middle = self.part(500);
        let wanted = Timestamp::from_millis(middle);
        let found = reader
            .offset_for_timestamp(wanted, DecompressionLimit::DEFAULT, Wait::Allowed)
            .unwrap();
        let is_match = |(value, time, _): &(String, i64, i32)| *time >= middle && value != MARKER_VALUE;
        let expected = (self.log_start..self.end()).find(|offset| is_match(&self.rows[*offset as usize]));
        assert_eq!(found.map(|found| found.offset.get()), expected);
    }
}

fn open(disk: &SimDisk, start: Start) -> PartitionLog<SimDisk> {
    let now = Timestamp::from_millis(0);
    let (log, recovery) = PartitionLog::open(disk.clone(), Path::new(DIRECTORY), options(None), start, now).unwrap();
    assert!(recovery.damage.is_empty() && recovery.bytes_cut == 0, "{recovery:?}");
    log
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 200, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_log_and_a_list_say_the_same(steps in steps()) {
        let mut both = Both::new();
        for step in &steps {
            both.apply(step);
            both.compare();
            both.compare_transactions();
        }
    }
}

#[test]
fn a_snapshot_from_before_the_log_start_does_not_reopen_a_transaction() {
    let append = |records, size, compression, producer| Step::Append {
        records,
        size,
        compression,
        epoch: false,
        producer,
    };
    let plain = |(records, size, compression)| append(records, size, compression, None);
    let (abort, reopen) = (
        |producer| Step::End {
            producer,
            commits: false,
        },
        |clean| Step::Reopen { clean, lost: None },
    );
    let small = plain((1, 0, 0));
    let mut steps = vec![append(1, 0, 0, Some(2)), small.clone(), reopen(true)];
    steps.extend([(2, 0, 1), (1, 0, 1), (2, 1, 1), (4, 20, 3), (4, 59, 2)].map(plain));
    steps.extend([
        abort(2),
        plain((2, 0, 1)),
        small.clone(),
        plain((2, 53, 0)),
        abort(0),
        plain((2, 1, 2)),
        plain((3, 93, 0)),
    ]);
    steps.extend([
        Step::Retain(492),
        small.clone(),
        small.clone(),
        abort(2),
        reopen(false),
        small,
        Step::Retain(300),
        reopen(false),
    ]);
    let mut both = Both::new();
    for step in &steps {
        both.apply(step);
        both.compare();
        both.compare_transactions();
    }
}
