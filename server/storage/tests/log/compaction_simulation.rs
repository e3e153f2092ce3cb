//! Simulates random operations on a compacted log with power losses at random disk calls, mostly during cleaning.
//!
//! After each crash the log is opened twice and compared with a model. Every record must be unchanged and at its
//! offset, and the last record of each key must exist. A tombstone may be gone only if it has expired and no older
//! value has reappeared.
//! Odd seeds write transactions too, and check what a `read_committed` consumer sees.
//!
//! A failure prints its seed. `STORAGE_SEED=n cargo test -p storage --test log compaction_simulation` runs only that seed.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::Path;

use model::record_batch::{Batch, BatchBuilder, BatchOptions, BatchProducer, Compression, DecompressionLimit, records};
use model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};
use storage::compaction::{CleaningLimits, CompactionOptions};
use storage::{AppendAs, Disk, LogOptions, Origin, PartitionLog, ReadRequest, Recovery, SimDisk, Start, Wait};

use crate::ledger::{Ledger, marker};
use crate::seeds::{Random, each_seed};

const SEEDS: u64 = 48;
const CRASHES_PER_SEED: usize = 5;
const STEPS_MAX: usize = 300;
const CALLS_BETWEEN_CRASHES_MAX: u64 = 600;
const DIRECTORY: &str = "/t-0";
const KEYS: u64 = 12;
const PRODUCERS: usize = 3;
const DELETE_RETENTION_MS: i64 = 40;
const EPOCH: LeaderEpoch = LeaderEpoch::new(1);

#[derive(Clone, PartialEq, Eq, Debug)]
struct Row {
    key: u64,
    value: Option<String>,
    time: i64,
}

/// The appended records, one row per offset, including those that may be lost.
#[derive(Default)]
struct Model {
    /// `None` for a marker.
    rows: Vec<Option<Row>>,
    ledger: Ledger,
    /// Last offset, producer and last sequence of each batch.
    batches: Vec<(usize, usize, i32)>,
    synced: usize,
    recorded: Offset,
    /// The offset in the cleaner checkpoint.
    cleaned_to: Option<Offset>,
    /// When a round first covered an offset, for tombstones.
    covered: BTreeMap<usize, i64>,
    next_value: u64,
    sequences: [i32; PRODUCERS],
}

struct World {
    random: Random,
    disk: SimDisk,
    model: Model,
    now: i64,
    rounds: usize,
    has_transactions: bool,
}

fn options() -> LogOptions {
    LogOptions {
        segment_size_bytes: 900,
        index_interval_bytes: 150,
        compact: true,
        delete: false,
        compaction: CompactionOptions {
            dirty_ratio_min: 0.0,
            delete_retention_ms: DELETE_RETENTION_MS,
            ..CompactionOptions::default()
        },
        ..LogOptions::default()
    }
}

impl World {
    fn new(seed: u64) -> Self {
        let disk = SimDisk::new(seed);
        disk.create_directory(Path::new(DIRECTORY)).unwrap();
        disk.sync_directory(Path::new("/")).unwrap();
        World {
            random: Random(seed ^ 0xabcd),
            disk,
            model: Model::default(),
            now: 1_700_000_000_000,
            rounds: 0,
            has_transactions: seed % 2 == 1,
        }
    }

    fn open(&self) -> Result<(PartitionLog<SimDisk>, Recovery), storage::OpenError> {
        let start = Start {
            clean: false,
            recovery_point: self.model.recorded,
            log_start_offset: Offset::ZERO,
            had_segment_list: false,
        };
        let now = Timestamp::from_millis(self.now);
        PartitionLog::open(self.disk.clone(), Path::new(DIRECTORY), options(), start, now)
    }

    fn work(&mut self, log: &mut PartitionLog<SimDisk>) {
        for _ in 0..STEPS_MAX {
            if self.disk.has_crashed() {
                return;
            }
            self.now += 1;
            match self.random.below(24) {
                0..=14 => self.append(log),
                15..=17 => self.sync(log),
                18 => drop(log.roll(Timestamp::from_millis(self.now))),
                19 | 20 => {
                    self.model.recorded = log.recovery_point();
                    log.recovery_point_recorded(self.model.recorded);
                }
                21 => self.now += 30,
                _ => {
                    // Sometimes too small for all keys of the dirty part.
                    let map_keys = 2 + self.random.below(12) as usize;
                    self.clean(log, map_keys);
                }
            }
        }
    }

    fn sync(&mut self, log: &mut PartitionLog<SimDisk>) {
        if let Some(handle) = log.begin_sync()
            && let Ok(synced) = log.synced(handle.run())
        {
            self.model.synced = self.model.synced.max(synced.get() as usize);
        }
    }

    fn append(&mut self, log: &mut PartitionLog<SimDisk>) {
        let end = log.log_end_offset().get() as usize;
        self.model.rows.truncate(end);
        self.model.batches.retain(|(last, ..)| *last < end);
        let producer = self.random.below(PRODUCERS as u64) as usize;
        let role = |origin| AppendAs::Leader { epoch: EPOCH, origin };
        let is_open = log
            .producers()
            .open_transaction(ProducerId::new(producer as i64))
            .is_some();
        if is_open && self.random.below(3) > 0 {
            let batch = marker(producer as i64, 0, self.random.below(3) > 0, self.now);
            self.model.rows.push(None);
            self.model.ledger.note(end as i64, &batch);
            let _ = log.append(&batch, role(Origin::Coordinator), Timestamp::from_millis(self.now));
            return;
        }
        let compressions = [Compression::None, Compression::Lz4, Compression::Gzip];
        let mut builder = BatchBuilder::new(BatchOptions {
            compression: compressions[self.random.below(3) as usize],
            producer: Some(BatchProducer {
                id: ProducerId::from_wire(producer as i64).unwrap(),
                epoch: ProducerEpoch::ZERO,
                base_sequence: Sequence::from_wire(self.model.sequences[producer]),
            }),
            transactional: self.has_transactions,
            ..BatchOptions::default()
        });
        let count = 1 + self.random.below(4) as i32;
        for _ in 0..count {
            let key = self.random.below(KEYS);
            let value = (self.random.below(4) > 0).then(|| {
                let padding = "x".repeat(self.random.below(60) as usize);
                format!("{}-{padding}", self.model.next_value)
            });
            self.model.next_value += 1;
            let time = self.now - self.random.below(20) as i64;
            let value_bytes = value.as_ref().map(String::as_bytes);
            builder
                .append(
                    Timestamp::from_millis(time),
                    Some(&key.to_be_bytes()),
                    value_bytes,
                    &[("h", None)],
                )
                .unwrap();
            self.model.rows.push(Some(Row { key, value, time }));
        }
        let last = self.model.rows.len() - 1;
        let sequence = self.model.sequences[producer] + count - 1;
        self.model.batches.push((last, producer, sequence));
        let batch = builder.build().unwrap();
        self.model.ledger.note(end as i64, &batch);
        if log
            .append(&batch, role(Origin::Client), Timestamp::from_millis(self.now))
            .is_ok()
        {
            self.model.sequences[producer] += count;
        }
    }

    fn clean(&mut self, log: &mut PartitionLog<SimDisk>, map_keys: usize) {
        let now = Timestamp::from_millis(self.now);
        let limits = CleaningLimits {
            map_bytes: map_keys * 24,
            map_load_factor: 0.9,
            buffer_bytes: 64 << self.random.below(6),
        };
        let Some(view) = log.compaction_view(log.synced_offset()) else {
            return;
        };
        let Ok(backlog) = view.backlog(self.model.cleaned_to, now) else {
            return;
        };
        if !backlog.is_due(view.options()) {
            return;
        }
        let mut cleaning = log.begin_cleaning(&backlog, limits, now);
        let pace = &mut |_| ControlFlow::Continue(());
        if cleaning.map_keys(pace).is_err() {
            return;
        }
        for offset in 0..cleaning.end().get() as usize {
            self.model.covered.entry(offset).or_insert(self.now);
        }
        loop {
            match cleaning.clean_group(pace) {
                Ok(Some(cleaned)) => {
                    if self.random.below(3) == 0 {
                        self.append(log);
                    }
                    let Ok(removed) = log.swap_in(cleaned) else { return };
                    if self.random.below(2) == 0 {
                        for file in removed.files {
                            let _ = self.disk.remove_file(&file);
                        }
                    }
                }
                Ok(None) => break,
                Err(_) => return,
            }
        }
        self.rounds += 1;
        // The checkpoint may be lost.
        if self.random.below(4) > 0 {
            self.model.cleaned_to = Some(cleaning.end());
        }
    }

    /// Compares the log with the model, and updates the model to the unsynced records that survived.
    fn check(&mut self, log: &PartitionLog<SimDisk>, recovery: &Recovery) {
        assert_eq!(recovery.damage, [], "nothing is taken for damage");
        let end = log.log_end_offset().get() as usize;
        assert!(end >= self.model.synced, "synced {} end {end}", self.model.synced);
        self.model.rows.truncate(end);
        self.model.batches.retain(|(last, ..)| *last < end);
        self.model.covered.split_off(&end);
        self.model.ledger.truncate(end as i64);
        self.model.ledger.check_files(log);
        self.model.ledger.check(log);
        let found = read_all(log);
        for (offset, row) in &found {
            assert_eq!(
                Some(row),
                self.model.rows[*offset].as_ref(),
                "at {offset} is what was written there"
            );
        }
        let mut last = BTreeMap::new();
        for (offset, row) in self.model.rows.iter().enumerate() {
            match (row, self.is_committed(offset)) {
                (Some(row), Some(true)) => drop(last.insert(row.key, (offset, row.value.is_none()))),
                (Some(_), None) => assert!(found.contains_key(&offset), "the open record at {offset} is gone"),
                _ => {}
            }
        }
        for (key, (offset, is_tombstone)) in last {
            if found.contains_key(&offset) {
                continue;
            }
            assert!(is_tombstone, "the last of key {key}, at {offset}, is gone");
            let covered = self.model.covered.get(&offset).copied();
            assert!(
                covered.is_some_and(|covered| covered + DELETE_RETENTION_MS <= self.now),
                "the tombstone at {offset} went before its time"
            );
            let back = found
                .iter()
                .find(|(at, row)| row.key == key && self.is_committed(**at) == Some(true));
            assert_eq!(back, None, "key {key} has come back behind its tombstone at {offset}");
        }
        for producer in log.producers().active() {
            let index = producer.id.get() as usize;
            let known = self.model.batches.iter().rev().find(|(_, of, _)| *of == index);
            let sequence = producer.last_sequence.map(Sequence::get);
            assert_eq!(sequence, known.map(|(.., sequence)| *sequence), "producer {index}");
        }
        let known: std::collections::BTreeSet<_> = self.model.batches.iter().map(|(_, of, _)| *of).collect();
        assert_eq!(log.producers().len(), known.len(), "every producer is known");
    }

    /// Returns `None` for a record of an open transaction.
    fn is_committed(&self, offset: usize) -> Option<bool> {
        match self.has_transactions {
            true => self.model.ledger.outcome(offset as i64).map(|(_, commits)| commits),
            false => Some(true),
        }
    }

    fn resynchronize_producers(&mut self) {
        for producer in 0..PRODUCERS {
            let last = self.model.batches.iter().rev().find(|(_, of, _)| *of == producer);
            self.model.sequences[producer] = last.map_or(0, |(.., sequence)| sequence + 1);
        }
    }

    fn remove_snapshots(&self) {
        for entry in self.disk.list(Path::new(DIRECTORY)).unwrap() {
            if entry.name.ends_with(".snapshot") {
                self.disk.remove_file(&Path::new(DIRECTORY).join(&entry.name)).unwrap();
            }
        }
    }
}

fn read_all(log: &PartitionLog<SimDisk>) -> BTreeMap<usize, Row> {
    let mut found = BTreeMap::new();
    let mut from = Offset::ZERO;
    while from < log.log_end_offset() {
        let request = ReadRequest {
            from,
            max_bytes: 700,
            up_to: Offset::MAX,
            min_one: true,
            wait: Wait::Allowed,
        };
        let read = log.reader().read(request).unwrap();
        assert!(read.next_offset > from, "a read at {from} gets on");
        let mut rest = read.bytes;
        while !rest.is_empty() {
            let header = Batch::split_first(&rest).unwrap().0.header;
            let batch = rest.split_to(header.size_bytes());
            if header.attributes.is_control() {
                continue;
            }
            for record in records(&batch, DecompressionLimit::DEFAULT).unwrap() {
                let record = record.unwrap();
                assert_eq!(record.headers.len(), 1);
                let row = Row {
                    key: u64::from_be_bytes(record.key.unwrap()[..].try_into().unwrap()),
                    value: record.value.map(|value| String::from_utf8(value.to_vec()).unwrap()),
                    time: record.timestamp.millis(),
                };
                found.insert(record.offset.get() as usize, row);
            }
        }
        from = read.next_offset;
    }
    found
}

fn reopen_and_check(world: &mut World) -> PartitionLog<SimDisk> {
    let (first, recovery) = world.open().unwrap();
    world.check(&first, &recovery);
    let before = (first.log_end_offset(), read_all(&first));
    drop(first);
    let (again, recovery) = world.open().unwrap();
    world.check(&again, &recovery);
    assert_eq!(
        (again.log_end_offset(), read_all(&again)),
        before,
        "opening twice is opening once"
    );
    for entry in world.disk.list(Path::new(DIRECTORY)).unwrap() {
        let is_left = [".swap", ".cleaned", ".deleted"]
            .iter()
            .any(|suffix| entry.name.ends_with(suffix));
        assert!(!is_left, "{} is left", entry.name);
    }
    again
}

/// Returns the number of completed rounds.
fn run(seed: u64) -> usize {
    let mut world = World::new(seed);
    let (mut log, _) = world.open().unwrap();
    for _ in 0..CRASHES_PER_SEED {
        let call = world.disk.calls() + 1 + world.random.below(CALLS_BETWEEN_CRASHES_MAX);
        world.disk.crash_at_call(call);
        world.work(&mut log);
        drop(log);
        world.disk.restart();
        // Power may fail again during recovery.
        if world.random.below(2) == 0 {
            world
                .disk
                .crash_at_call(world.disk.calls() + 1 + world.random.below(60));
            let _ = world.open();
            world.disk.restart();
        }
        if world.random.below(4) == 0 {
            world.remove_snapshots();
        }
        log = reopen_and_check(&mut world);
        world.resynchronize_producers();
    }
    world.rounds
}

#[test]
fn the_last_of_each_key_survives_every_crash_and_nothing_comes_back() {
    let mut rounds = 0;
    each_seed(SEEDS, |seed| rounds += run(seed));
    assert!(rounds > 0);
}

/// A log with several groups to clean, synced and recorded; the same each time.
fn prepared(seed: u64) -> (World, PartitionLog<SimDisk>) {
    let mut world = World::new(seed);
    let (mut log, _) = world.open().unwrap();
    for _ in 0..60 {
        world.now += 1;
        world.append(&mut log);
    }
    world.sync(&mut log);
    world.model.recorded = log.recovery_point();
    (world, log)
}

#[test]
fn a_crash_at_any_call_of_a_round_leaves_the_old_or_the_new() {
    // `cargo xtask soak log` sets this, and has the time for more.
    let seeds = if std::env::var_os("STORAGE_SEEDS").is_some() {
        0..3
    } else {
        1..2
    };
    for seed in seeds {
        let (mut world, mut log) = prepared(seed);
        let begun = world.disk.calls();
        world.clean(&mut log, 4 * KEYS as usize);
        assert_eq!(world.rounds, 1);
        let calls = world.disk.calls() - begun;
        assert!(calls > 50, "{calls} calls are few for several groups");
        for call in 1..=calls {
            let (mut world, mut log) = prepared(seed);
            world.disk.crash_at_call(world.disk.calls() + call);
            world.clean(&mut log, 4 * KEYS as usize);
            drop(log);
            world.disk.restart();
            let mut log = reopen_and_check(&mut world);
            // Cleaning then works as if there had been no crash.
            world.model.cleaned_to = None;
            world.resynchronize_producers();
            world.clean(&mut log, 4 * KEYS as usize);
            drop(log);
            drop(reopen_and_check(&mut world));
        }
    }
}
