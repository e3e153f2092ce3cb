//! Simulates one flipped bit in any file of a log. Exactly the records outside the affected batch must be served
//! unchanged, no committed data may be truncated, and appends must continue.
//!
//! Each run writes a plain or compacted log with several leader epochs and segments. It flips a bit while the log is
//! open, after a clean shutdown, or after a kill. It then reads from every offset, looks up every timestamp, and
//! compares the results with the originals. A second set of runs writes transactions, and checks what a `read_committed`
//! consumer sees after the flip and after a repair.
//!
//! A failure prints its seed. `STORAGE_SEED=n cargo test -p storage --test log damage_simulation` runs only that seed.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};

use bytes::Bytes;
use model::record_batch::{Batch, BatchBuilder, BatchOptions, BatchProducer, Compression, DecompressionLimit, records};
use model::{
    LeaderEpoch, Offset, PartitionIndex, ProducerEpoch, ProducerId, Sequence, Timestamp, TopicName, TopicPartition,
    Uuid,
};
use storage::compaction::{CleaningLimits, CompactionOptions};
use storage::disk::{File, OpenMode};
use storage::log_directory::{MetaProperties, format};
use storage::{AppendAs, Disk, LogDirectory, LogOptions, Origin, PartitionLog, ReadError, ReadRequest, SimDisk, Wait};

use crate::ledger::{Ledger, marker};
use crate::seeds::{Random, each_seed};

const SEEDS: u64 = 400;
const ROOT: &str = "/d";
const KEYS: u64 = 8;
const PRODUCERS: usize = 3;
const BATCHES_MAX: u64 = 60;
const CHECKPOINTS: [&str; 4] = [
    "recovery-point-offset-checkpoint",
    "replication-offset-checkpoint",
    "log-start-offset-checkpoint",
    "cleaner-offset-checkpoint",
];

/// The state of the log when the bit flips.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Left {
    Open,
    Closed,
    Killed,
}

/// The results of all queries on a log.
#[derive(Clone, PartialEq, Debug)]
struct Answers {
    start: Offset,
    end: Offset,
    /// By first offset.
    batches: BTreeMap<i64, Bytes>,
    times: Vec<(i64, Option<(i64, i64)>)>,
    /// The times whose lookup has failed at a corrupt range.
    refused_times: Vec<i64>,
    /// The offset and timestamp of the record with the largest timestamp. It is an error at a corrupt range.
    greatest: Result<Option<(i64, i64)>, ()>,
    epochs: Vec<Option<(i32, i64)>>,
}

struct World {
    random: Random,
    disk: SimDisk,
    place: TopicPartition,
    options: LogOptions,
    now: i64,
    epoch: i32,
    sequences: [i32; PRODUCERS],
    next_value: u64,
    recorded: Offset,
    /// `None` if the producers write no transactions.
    ledger: Option<Ledger>,
}

impl World {
    fn new(seed: u64) -> Self {
        let disk = SimDisk::new(seed);
        let properties = MetaProperties {
            version: 1,
            cluster_id: Some("c".to_owned()),
            node_id: Some(model::BrokerId::from_wire(1).unwrap()),
            directory_id: Some(Uuid::from_bytes([7; 16])),
        };
        format(&disk, Path::new(ROOT), &properties).unwrap();
        let mut random = Random(seed ^ 0xdada);
        let compact = random.below(2) == 0;
        let options = LogOptions {
            segment_size_bytes: 700 + random.below(1500) as u32,
            index_interval_bytes: 100 + random.below(200) as u32,
            compact,
            delete: !compact,
            compaction: CompactionOptions {
                dirty_ratio_min: 0.0,
                ..CompactionOptions::default()
            },
            ..LogOptions::default()
        };
        World {
            random,
            disk,
            place: TopicPartition {
                topic: TopicName::new("t").unwrap(),
                partition: PartitionIndex::new(0),
            },
            options,
            now: 1_700_000_000_000,
            epoch: 0,
            sequences: [0; PRODUCERS],
            next_value: 0,
            recorded: Offset::ZERO,
            ledger: None,
        }
    }

    fn folder(&self) -> PathBuf {
        Path::new(ROOT).join("t-0")
    }

    fn directory(&self) -> LogDirectory<SimDisk> {
        LogDirectory::open(self.disk.clone(), Path::new(ROOT), Uuid::from_bytes([8; 16])).unwrap()
    }

    fn open(&self, directory: &LogDirectory<SimDisk>) -> PartitionLog<SimDisk> {
        let path = directory
            .create_partition(&self.place, Uuid::from_bytes([9; 16]))
            .unwrap();
        let start = directory.start_of(&self.place);
        let now = Timestamp::from_millis(self.now);
        PartitionLog::open(self.disk.clone(), &path, self.options.clone(), start, now)
            .unwrap()
            .0
    }

    fn append(&mut self, log: &mut PartitionLog<SimDisk>) {
        self.now += 1;
        let producer = self.random.below(PRODUCERS as u64) as usize;
        if self.ledger.is_some() && self.random.below(5) < 2 {
            let batch = marker(producer as i64, 0, self.random.below(2) == 0, self.now);
            return self.send(log, &batch);
        }
        let compressions = [Compression::None, Compression::Lz4, Compression::Zstd];
        let mut builder = BatchBuilder::new(BatchOptions {
            compression: compressions[self.random.below(3) as usize],
            producer: Some(BatchProducer {
                id: ProducerId::from_wire(producer as i64).unwrap(),
                epoch: ProducerEpoch::ZERO,
                base_sequence: Sequence::from_wire(self.sequences[producer]),
            }),
            transactional: self.ledger.is_some(),
            ..BatchOptions::default()
        });
        let count = 1 + self.random.below(3) as i32;
        for _ in 0..count {
            let key = self.random.below(KEYS).to_be_bytes();
            let time = self.now - self.random.below(10) as i64;
            let padding = "x".repeat(self.random.below(80) as usize);
            let mut value = format!("{}-{padding}", self.next_value).into_bytes();
            self.next_value += 1;
            if self.random.below(8) == 0 {
                // Records may contain bytes that look like a batch of this log.
                value.extend(lookalike(log.log_end_offset().plus(1 + self.random.below(5) as i64)));
            }
            builder
                .append(Timestamp::from_millis(time), Some(&key), Some(&value), &[])
                .unwrap();
        }
        self.sequences[producer] += count;
        self.send(log, &builder.build().unwrap());
    }

    fn send(&mut self, log: &mut PartitionLog<SimDisk>, batch: &[u8]) {
        let mut origin = Origin::Client;
        if let Some(ledger) = &mut self.ledger {
            ledger.note(log.log_end_offset().get(), batch);
            // The flip may cost a producer its sequence, which counts for nothing from this origin.
            origin = Origin::Coordinator;
        }
        let epoch = LeaderEpoch::new(self.epoch);
        log.append(
            batch,
            AppendAs::Leader { epoch, origin },
            Timestamp::from_millis(self.now),
        )
        .unwrap();
    }

    /// Writes a log, interleaved with a node's other operations.
    fn fill(&mut self, directory: &mut LogDirectory<SimDisk>, log: &mut PartitionLog<SimDisk>) {
        for _ in 0..1 + self.random.below(BATCHES_MAX) {
            match self.random.below(20) {
                0 => {
                    self.epoch += 1 + self.random.below(3) as i32;
                    log.begin_epoch(LeaderEpoch::new(self.epoch));
                }
                1 => {
                    log.sync_now().unwrap();
                    self.record(directory, log);
                }
                2 if self.options.compact => self.clean(log),
                3 if self.random.below(4) == 0 => {
                    let end = log.log_end_offset();
                    let offset = Offset::new(self.random.below(end.get() as u64 / 2 + 1) as i64);
                    log.delete_records_before(offset, end).unwrap();
                    log.sync_now().unwrap();
                    self.record(directory, log);
                }
                _ => self.append(log),
            }
        }
        // An epoch without a record is forgotten at the next start.
        self.append(log);
        log.sync_now().unwrap();
    }

    fn record(&mut self, directory: &mut LogDirectory<SimDisk>, log: &PartitionLog<SimDisk>) {
        self.recorded = log.recovery_point();
        directory.set_recovery_point(&self.place, self.recorded);
        directory.set_high_watermark(&self.place, self.recorded);
        directory.set_log_start(&self.place, log.log_start_offset());
        directory.set_cleaned_to(&self.place, log.log_start_offset());
        directory.write_recovery_points().unwrap();
        directory.write_log_starts().unwrap();
        directory.write_high_watermarks().unwrap();
        directory.write_cleaned_to().unwrap();
    }

    fn clean(&mut self, log: &mut PartitionLog<SimDisk>) {
        let now = Timestamp::from_millis(self.now);
        let Some(view) = log.compaction_view(log.synced_offset()) else {
            return;
        };
        let backlog = view.backlog(None, now).unwrap();
        if backlog.cleanable_bytes == 0 {
            return;
        }
        let mut cleaning = log.begin_cleaning(&backlog, CleaningLimits::default(), now);
        let pace = &mut |_| ControlFlow::Continue(());
        cleaning.map_keys(pace).unwrap();
        while let Some(cleaned) = cleaning.clean_group(pace).unwrap() {
            for file in log.swap_in(cleaned).unwrap().files {
                self.disk.remove_file(&file).unwrap();
            }
        }
    }

    /// Whether the flip moves a batch within a compaction gap, which is not detected yet.
    fn moves_within_gap(&self, path: &Path, byte: usize) -> bool {
        const BASE_OFFSET_BYTES: usize = 8;
        let mut bytes = vec![0; self.size(path)];
        let file = self.disk.open(path, OpenMode::Read).unwrap();
        storage::disk::read_exact_at(&file, &mut bytes, 0).unwrap();
        let mut rest = &bytes[..];
        let mut expected = path.file_stem().unwrap().to_str().unwrap().parse::<i64>().unwrap();
        while let Ok((batch, after)) = Batch::split_first(rest) {
            let position = bytes.len() - rest.len();
            if (position..position + BASE_OFFSET_BYTES).contains(&byte) {
                let next = Batch::split_first(after).map(|(next, _)| next.header.base_offset);
                let end = batch.header.next_offset().get();
                return batch.header.base_offset > expected || next.is_ok_and(|next| next > end);
            }
            expected = batch.header.next_offset().get();
            rest = after;
        }
        false
    }

    /// Picks a non-empty file of the log and one of its bits.
    fn target(&mut self) -> (PathBuf, usize, u8) {
        let mut files: Vec<PathBuf> = self
            .disk
            .list(&self.folder())
            .unwrap()
            .into_iter()
            // These two have tests of their own.
            .filter(|entry| !["partition.metadata", "segment-checkpoint"].contains(&entry.name.as_str()))
            .map(|entry| self.folder().join(entry.name))
            .collect();
        files.extend(CHECKPOINTS.map(|name| Path::new(ROOT).join(name)));
        files.retain(|file| self.size(file) > 0);
        // Half of the flips hit the log itself.
        if self.random.below(2) == 0 {
            files.retain(|file| is_log(file));
        }
        let file = files[self.random.below(files.len() as u64) as usize].clone();
        let mut byte = self.random.below(self.size(&file) as u64) as usize;
        while is_log(&file) && self.moves_within_gap(&file, byte) {
            byte = self.random.below(self.size(&file) as u64) as usize;
        }
        (file, byte, self.random.below(8) as u8)
    }

    fn size(&self, path: &Path) -> usize {
        match self.disk.open(path, OpenMode::Read) {
            Ok(file) => file.size_bytes().unwrap() as usize,
            Err(_) => 0,
        }
    }

    /// Returns the offsets of the batch at `byte` in an intact log file.
    fn batch_at(&self, path: &Path, byte: usize) -> Range<i64> {
        let mut bytes = vec![0; self.size(path)];
        let file = self.disk.open(path, OpenMode::Read).unwrap();
        storage::disk::read_exact_at(&file, &mut bytes, 0).unwrap();
        let mut rest = &bytes[..];
        loop {
            let (batch, after) = Batch::split_first(rest).unwrap();
            if byte < bytes.len() - after.len() {
                return batch.header.base_offset..batch.header.next_offset().get();
            }
            rest = after;
        }
    }
}

fn is_log(path: &Path) -> bool {
    path.extension().is_some_and(|extension| extension == "log")
}

fn lookalike(offset: Offset) -> Bytes {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder
        .append(Timestamp::from_millis(1), None, Some(b"never served"), &[])
        .unwrap();
    let mut bytes = builder.build().unwrap().to_vec();
    let mut batch = model::record_batch::BatchMut::first(&mut bytes).unwrap();
    batch.set_base_offset(offset).unwrap();
    batch.set_leader_epoch(LeaderEpoch::new(0));
    bytes.into()
}

/// Reads from `from`, skipping corrupt ranges.
fn read_from(log: &PartitionLog<SimDisk>, from: Offset, max_bytes: usize) -> BTreeMap<i64, Bytes> {
    let mut found = BTreeMap::new();
    let mut from = from;
    while from < log.log_end_offset() {
        let request = ReadRequest {
            from,
            max_bytes,
            up_to: Offset::MAX,
            min_one: true,
            wait: Wait::Allowed,
        };
        let read = match log.reader().read(request) {
            Ok(read) => read,
            Err(ReadError::Corrupt(_)) => {
                let damage = log.damage();
                let range = damage.iter().find(|range| range.from <= from && from < range.to);
                from = range.expect("what is refused is known to be damaged").to;
                continue;
            }
            Err(error) => panic!("reading {from}: {error}"),
        };
        if read.bytes.is_empty() {
            // Compaction may leave nothing at the end.
            break;
        }
        let mut rest = read.bytes;
        while !rest.is_empty() {
            let (batch, _) = Batch::split_first(&rest).unwrap();
            let (first, size) = (batch.header.base_offset, batch.bytes().len());
            found.insert(first, rest.split_to(size));
        }
        assert!(read.next_offset > from);
        from = read.next_offset;
    }
    found
}

fn answers(log: &PartitionLog<SimDisk>, now: i64) -> Answers {
    let reader = log.reader();
    let start = log.log_start_offset();
    let batches = read_from(log, start, 600);
    for offset in (start.get()..log.log_end_offset().get()).step_by(3) {
        let behind = read_from(log, Offset::new(offset), 200);
        let expected: BTreeMap<_, _> = batches
            .iter()
            .filter(|(_, bytes)| Batch::split_first(bytes).unwrap().0.header.last_offset().get() >= offset)
            .map(|(first, bytes)| (*first, bytes.clone()))
            .collect();
        assert_eq!(behind, expected, "read from {offset} on");
    }

    let outcome = |found: Result<Option<storage::TimestampOffset>, ReadError>| match found {
        Ok(found) => Ok(found.map(|found| (found.offset.get(), found.timestamp.millis()))),
        Err(ReadError::Corrupt(offset))
            if log
                .damage()
                .iter()
                .any(|range| (range.from..range.to).contains(&offset)) =>
        {
            Err(())
        }
        Err(error) => panic!("looking up a time: {error}"),
    };
    let mut times = Vec::new();
    let mut refused_times = Vec::new();
    for time in 1_700_000_000_000 - 10..=now + 1 {
        match outcome(reader.offset_for_timestamp(
            Timestamp::from_millis(time),
            DecompressionLimit::DEFAULT,
            Wait::Allowed,
        )) {
            Ok(found) => times.push((time, found)),
            Err(()) => refused_times.push(time),
        }
    }
    let greatest = outcome(reader.offset_of_max_timestamp(DecompressionLimit::DEFAULT, Wait::Allowed));

    let epochs = (0..40).map(|epoch| {
        let end = reader.end_of_epoch(LeaderEpoch::new(epoch))?;
        Some((end.epoch.get(), end.end_offset.get()))
    });
    Answers {
        start,
        end: log.log_end_offset(),
        batches,
        times,
        refused_times,
        greatest,
        epochs: epochs.collect(),
    }
}

/// Returns the expected results of timestamp lookups. The first batch with a matching record wins.
fn times_in(
    batches: &BTreeMap<i64, Bytes>,
    start: Offset,
    asked: &[(i64, Option<(i64, i64)>)],
) -> Vec<(i64, Option<(i64, i64)>)> {
    let all: Vec<(i64, i64)> = batches
        .values()
        .flat_map(|bytes| {
            records(bytes, DecompressionLimit::DEFAULT)
                .unwrap()
                .map(|record| record.unwrap())
                .map(|record| (record.offset.get(), record.timestamp.millis()))
                .collect::<Vec<_>>()
        })
        .collect();
    asked
        .iter()
        .map(|(time, _)| {
            let hit = all.iter().find(|(offset, at)| *offset >= start.get() && at >= time);
            (*time, hit.copied())
        })
        .collect()
}

/// Returns the expected results once the batch at `hit` is no longer served.
fn without(before: &Answers, hit: &Range<i64>, cut: bool) -> Answers {
    let mut expected = before.clone();
    let was_read = expected.batches.remove(&hit.start).is_some();
    if cut {
        expected.end = Offset::new(hit.start);
        expected.epochs.clear();
    }
    if was_read {
        expected.times = times_in(&expected.batches, expected.start, &before.times);
        let times = expected.batches.values().filter_map(|bytes| {
            let header = Batch::split_first(bytes).unwrap().0.header;
            (header.record_count > 0).then_some((header.base_offset, header.max_timestamp))
        });
        expected.greatest = Ok(times.max_by_key(|(_, time)| *time));
    }
    expected
}

fn run(seed: u64) -> &'static str {
    let mut world = World::new(seed);
    let mut directory = world.directory();
    let mut log = world.open(&directory);
    world.fill(&mut directory, &mut log);
    let left = [Left::Open, Left::Closed, Left::Killed][world.random.below(3) as usize];
    let before = answers(&log, world.now);
    assert_eq!(before.times, times_in(&before.batches, before.start, &before.times));
    // Half of the open logs have not been written to since their node was started.
    let is_reopened = left == Left::Open && seed % 2 == 1;
    if left == Left::Closed || is_reopened {
        log.close().unwrap();
        world.record(&mut directory, &log);
        directory.mark_clean(None).unwrap();
    }
    if is_reopened {
        drop((log, directory));
        directory = world.directory();
        log = world.open(&directory);
    }
    let (file, byte, bit) = world.target();
    let hit = is_log(&file).then(|| world.batch_at(&file, byte));
    assert!(world.disk.flip_bit(&file, byte, bit));
    let what = format!(
        "{} byte {byte} bit {bit}, {left:?}, compact {}",
        file.display(),
        world.options.compact
    );
    eprintln!("{what}, hit {hit:?}, recorded {}, end {}", world.recorded, before.end);
    if left != Left::Open {
        drop((log, directory));
        directory = world.directory();
        log = world.open(&directory);
    }
    let after = answers(&log, world.now);
    let is_cut = hit.as_ref().is_some_and(|hit| {
        left == Left::Killed
            && after.end.get() == hit.start
            && hit.end == before.end.get()
            && hit.start >= world.recorded.get()
    });
    let mut expected = match &hit {
        Some(hit) => without(&before, hit, is_cut),
        None => before.clone(),
    };
    if is_cut {
        expected.epochs = after.epochs.clone();
    }
    if hit.is_some() && !is_cut {
        expected.times.retain(|(time, _)| !after.refused_times.contains(time));
        expected.refused_times.clone_from(&after.refused_times);
        expected.greatest = after.greatest.and(expected.greatest);
    }
    compare(&after, &expected, &what);
    if let Some(hit) = hit
        .as_ref()
        .filter(|hit| !is_cut && before.batches.contains_key(&hit.start))
    {
        let damage = log.damage();
        assert!(
            damage
                .iter()
                .any(|range| range.from.get() <= hit.start && hit.end <= range.to.get()),
            "{what}: {damage:?}"
        );
    }
    goes_on(&mut world, directory, log, &after);
    match hit {
        None => "beside the log",
        Some(_) if is_cut => "cut",
        Some(_) => "quarantined",
    }
}

/// Field by field, so that a failure says what differs.
fn compare(after: &Answers, expected: &Answers, what: &str) {
    assert_eq!(
        (after.start, after.end),
        (expected.start, expected.end),
        "{what}: start and end"
    );
    let keys = |answers: &Answers| answers.batches.keys().copied().collect::<Vec<_>>();
    assert_eq!(keys(after), keys(expected), "{what}: batches");
    let changed = after
        .batches
        .iter()
        .find(|(first, bytes)| expected.batches[first] != *bytes);
    assert_eq!(changed, None, "{what}: bytes");
    assert_eq!(after.epochs, expected.epochs, "{what}: epochs");
    assert_eq!(after.refused_times, expected.refused_times, "{what}: refused times");
    let differing: Vec<_> = after
        .times
        .iter()
        .zip(&expected.times)
        .filter(|(one, other)| one != other)
        .collect();
    assert_eq!(differing, [], "{what}: look-ups by time");
    // As in Kafka, a record below the log start offset counts while its segment exists.
    if !matches!(after.greatest, Ok(Some((offset, _))) if offset < after.start.get()) {
        let time = |answers: &Answers| answers.greatest.map(|found| found.map(|(_, time)| time));
        assert_eq!(time(after), time(expected), "{what}: greatest time");
    }
}

/// Checks that appends continue at the log end, and that records and corrupt ranges survive a restart.
fn goes_on(world: &mut World, directory: LogDirectory<SimDisk>, mut log: PartitionLog<SimDisk>, after: &Answers) {
    let damage = log.damage();
    world.epoch += 1;
    log.begin_epoch(LeaderEpoch::new(world.epoch));
    world.sequences = [0; PRODUCERS];
    log.remove_expired_producers(Timestamp::from_millis(i64::MAX));
    world.append(&mut log);
    world.append(&mut log);
    log.sync_now().unwrap();
    let more = read_from(&log, after.start, 1000);
    assert_eq!(more.len(), after.batches.len() + 2);
    let first = more.range(after.end.get()..).next().map(|(first, _)| *first);
    assert_eq!(first, Some(after.end.get()), "appends follow the end");
    drop((log, directory));
    let directory = world.directory();
    let log = world.open(&directory);
    assert_eq!(log.damage(), damage, "damage is not forgotten");
    assert_eq!(read_from(&log, after.start, 1000), more, "after the next start");
}

#[test]
fn a_flipped_bit_takes_nothing_but_the_batch_that_it_hit() {
    let mut outcomes: BTreeMap<&str, usize> = BTreeMap::new();
    each_seed(SEEDS, |seed| *outcomes.entry(run(seed)).or_default() += 1);
    let is_partial = ["STORAGE_SEED", "STORAGE_SEEDS"]
        .iter()
        .any(|name| std::env::var(name).is_ok());
    assert!(outcomes.len() == 3 || is_partial, "{outcomes:?}");
}

#[test]
fn a_corrupt_log_start_checkpoint_brings_no_deleted_record_back() {
    for seed in [5000431, 5000864, 5000993, 5001207, 5003842, 5004244, 5005385, 5005501] {
        assert_eq!(run(seed), "beside the log");
    }
}

#[test]
fn a_batch_inside_a_record_of_the_corrupt_last_batch_is_never_served() {
    for seed in [5001991, 5002809] {
        assert_eq!(run(seed), "cut");
    }
}

#[test]
fn a_corrupt_length_that_points_at_a_later_batch_hides_no_batch_in_between() {
    assert_eq!(run(5009198), "quarantined");
}

/// Flips a bit in a log with transactions, lets the producers go on, and repairs the log from a copy. Returns whether there
/// was something to repair.
fn run_transactions(seed: u64) -> bool {
    let mut world = World::new(seed);
    world.ledger = Some(Ledger::default());
    let mut directory = world.directory();
    let mut log = world.open(&directory);
    world.fill(&mut directory, &mut log);
    let mut copy = read_from(&log, log.log_start_offset(), 600);
    let left = [Left::Open, Left::Closed, Left::Killed][world.random.below(3) as usize];
    if left == Left::Closed {
        log.close().unwrap();
        world.record(&mut directory, &log);
        directory.mark_clean(None).unwrap();
    }
    world.ledger.as_ref().unwrap().check_files(&log);
    let (file, byte, bit) = world.target();
    assert!(world.disk.flip_bit(&file, byte, bit));
    eprintln!("{} byte {byte} bit {bit}, {left:?}", file.display());
    if left != Left::Open {
        drop((log, directory));
        directory = world.directory();
        log = world.open(&directory);
    }
    let end = log.log_end_offset();
    copy.split_off(&end.get());
    (0..12).for_each(|_| world.append(&mut log));
    copy.extend(read_from(&log, end, 600));
    let ledger = world.ledger.take().unwrap();
    ledger.check(&log);
    read_from(&log, log.log_start_offset(), 600);
    let Some(repair) = log
        .begin_repair(Offset::ZERO, Timestamp::from_millis(world.now))
        .unwrap()
    else {
        return false;
    };
    let mut peers = |from: Offset| {
        let is_wanted = |bytes: &&Bytes| Batch::split_first(bytes).unwrap().0.header.last_offset() >= from;
        vec![copy.values().filter(is_wanted).flatten().copied().collect()]
    };
    let repaired = repair.run(&mut peers, &mut |_| ControlFlow::Continue(())).unwrap();
    log.complete_repair(repaired).unwrap();
    assert_eq!(*log.damage(), []);
    ledger.check(&log);
    drop((log, directory));
    ledger.check(&world.open(&world.directory()));
    true
}

#[test]
fn a_flipped_bit_neither_shows_an_aborted_record_nor_hides_a_committed_one() {
    let (mut repairs, mut seeds) = (0, 0);
    each_seed(SEEDS, |seed| {
        repairs += u64::from(run_transactions(seed));
        seeds += 1;
    });
    assert!(repairs >= seeds / 10, "{repairs} repairs in {seeds} seeds");
}
