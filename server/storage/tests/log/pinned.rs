//! What a pinned log returns after its log has changed.

use std::ops::ControlFlow;
use std::path::Path;

use model::record_batch::{BatchBuilder, BatchOptions};
use model::{LeaderEpoch, Offset, Timestamp};
use storage::compaction::CleaningLimits;
use storage::{AppendAs, Disk, LogOptions, Origin, PartitionLog, PinnedLog, ReadError, RealDisk, SimDisk, Start};

const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);
const BATCHES_PER_SEGMENT: i32 = 3;
const BATCH_BYTES: usize = 70;
/// Inside the active segment, and below the log end offset.
const PINNED_END: Offset = Offset::new(7);

/// Eight batches of one record with the same key, in three segments. Each segment has its own epoch.
fn filled<D: Disk>(disk: D, directory: &Path, compact: bool) -> PartitionLog<D> {
    let options = LogOptions {
        compact,
        delete: !compact,
        index_interval_bytes: 1,
        ..LogOptions::default()
    };
    let (mut log, _) = PartitionLog::open(disk, directory, options, Start::default(), NOW).unwrap();

    for number in 0..8 {
        if number % BATCHES_PER_SEGMENT == 0 {
            log.roll(NOW).unwrap();
        }
        let mut batch = BatchBuilder::new(BatchOptions::default());
        batch.append(NOW, Some(b"k"), Some(&[number as u8]), &[]).unwrap();
        let role = AppendAs::Leader {
            epoch: LeaderEpoch::new(number / BATCHES_PER_SEGMENT),
            origin: Origin::Client,
        };
        log.append(&batch.build().unwrap(), role, NOW).unwrap();
    }
    log
}

fn simulated() -> PartitionLog<SimDisk> {
    filled(SimDisk::new(1), Path::new("/log"), false)
}

/// Reads one batch at a time, so that each read needs the index.
fn read_all<D: Disk>(pinned: &PinnedLog<D>) -> Result<Vec<u8>, ReadError> {
    let mut offsets = pinned.offsets();
    let mut bytes = Vec::new();
    while !offsets.is_empty() {
        let read = pinned.read(offsets.clone(), 1)?;
        bytes.extend_from_slice(&read.bytes);
        offsets.start = read.next_offset;
    }
    Ok(bytes)
}

#[test]
fn a_pinned_log_ends_at_its_pin() {
    let pinned = simulated().pin(PINNED_END);

    assert_eq!(read_all(&pinned).unwrap().len(), 7 * BATCH_BYTES);
    let last = pinned.read(Offset::new(6)..Offset::MAX, 1 << 20).unwrap();
    assert_eq!(last.next_offset, PINNED_END);
    for from in 0..=7 {
        assert_eq!(
            pinned.bytes_from(Offset::new(from)),
            (7 - from as u64) * BATCH_BYTES as u64
        );
    }
}

#[test]
fn retention_after_the_pin_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = filled(RealDisk, directory.path(), false);
    let pinned = log.pin(PINNED_END);
    let before = read_all(&pinned).unwrap();

    let end = log.log_end_offset();
    log.roll(NOW).unwrap();
    log.delete_records_before(end, end).unwrap();
    for file in log.enforce_retention(NOW, end).unwrap().files {
        RealDisk.remove_file(&file).unwrap();
    }

    assert_eq!(log.size_bytes(), 0);
    assert_eq!(read_all(&pinned).unwrap(), before);
    assert_eq!(pinned.epoch_of(Offset::new(4)), Some(LeaderEpoch::new(1)));
}

#[test]
fn compaction_after_the_pin_changes_nothing() {
    let directory = tempfile::tempdir().unwrap();
    let mut log = filled(RealDisk, directory.path(), true);
    let pinned = log.pin(PINNED_END);
    let before = read_all(&pinned).unwrap();

    log.roll(NOW).unwrap();
    let view = log.compaction_view(log.log_end_offset()).unwrap();
    let mut cleaning = log.begin_cleaning(&view.backlog(None, NOW).unwrap(), CleaningLimits::default(), NOW);
    let pace = &mut |_| ControlFlow::Continue(());
    cleaning.map_keys(pace).unwrap();
    while let Some(cleaned) = cleaning.clean_group(pace).unwrap() {
        for file in log.swap_in(cleaned).unwrap().files {
            RealDisk.remove_file(&file).unwrap();
        }
    }

    assert_eq!(log.size_bytes(), BATCH_BYTES as u64);
    assert_eq!(read_all(&pinned).unwrap(), before);
}

#[test]
fn a_truncation_after_the_pin_fails_every_read() {
    let mut log = simulated();
    let pinned = log.pin(PINNED_END);
    log.truncate_to(Offset::new(5), NOW, |_| Ok(())).unwrap();

    let read = pinned.read(Offset::ZERO..Offset::new(1), 1);
    assert!(matches!(read, Err(ReadError::Io(_))));
}

#[test]
fn corruption_after_the_pin_is_never_taken_for_a_gap() {
    for compact in [false, true] {
        let disk = SimDisk::new(1);
        let log = filled(disk.clone(), Path::new("/log"), compact);
        let pinned = log.pin(PINNED_END);
        assert!(disk.flip_bit(Path::new("/log/00000000000000000003.log"), 2 * BATCH_BYTES - 2, 0));

        // The first read finds the corruption, and the second one finds it quarantined.
        for _ in 0..2 {
            assert!(matches!(read_all(&pinned), Err(ReadError::Corrupt(_))));
            assert_eq!(log.damage()[0].from, Offset::new(4));
        }
        assert!(matches!(read_all(&log.pin(PINNED_END)), Err(ReadError::Corrupt(_))));
    }
}
