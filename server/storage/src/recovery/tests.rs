//! Tests that the recovered state does not depend on how much of the log is scanned.

use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;

use bytes::Bytes;
use model::record_batch::{BatchBuilder, BatchOptions, BatchProducer};
use model::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};

use super::{Recovery, Start};
use crate::disk::RealDisk;
use crate::epoch_files::copy_of;
use crate::file_names::{Kind, LEADER_EPOCH_CHECKPOINT, LEADER_EPOCH_COPY};
use crate::leader_epochs::LeaderEpochs;
use crate::producer_state::ActiveProducer;
use crate::{AppendAs, LogOptions, Origin, PartitionLog, ReadError, ReadRequest, Wait};

const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);
const BATCHES: i32 = 24;
const BATCHES_PER_EPOCH: i32 = 5;
const PRODUCERS: i32 = 3;

fn options() -> LogOptions {
    LogOptions {
        segment_size_bytes: 400,
        index_interval_bytes: 100,
        ..LogOptions::default()
    }
}

/// A batch of two records; `PRODUCERS` producers take turns.
fn batch(number: i32) -> Bytes {
    let producer = BatchProducer {
        id: ProducerId::from_wire(i64::from(number % PRODUCERS)).unwrap(),
        epoch: ProducerEpoch::ZERO,
        base_sequence: Sequence::from_wire(number / PRODUCERS * 2),
    };
    let mut builder = BatchBuilder::new(BatchOptions {
        producer: Some(producer),
        ..BatchOptions::default()
    });
    for _ in 0..2 {
        builder.append(NOW, None, Some(b"value"), &[]).unwrap();
    }
    builder.build().unwrap()
}

fn open(path: &Path, start: Start) -> (PartitionLog<RealDisk>, Recovery) {
    PartitionLog::open(RealDisk, path, options(), start, NOW).unwrap()
}

type Known = (LeaderEpochs, Vec<ActiveProducer>, Offset);

/// Returns the last batch of each producer, which is all that a snapshot stores.
fn known(log: &PartitionLog<RealDisk>) -> Known {
    let epochs = log.shared().with_epochs(Clone::clone);
    (epochs, log.producers().active().collect(), log.log_end_offset())
}

/// Writes a log of several segments and returns its state at the time of the crash.
fn crashed(path: &Path) -> Known {
    let (mut log, _) = open(path, Start::default());
    for number in 0..BATCHES {
        let role = AppendAs::Leader {
            epoch: LeaderEpoch::new(number / BATCHES_PER_EPOCH),
            origin: Origin::Client,
        };
        log.append(&batch(number), role, NOW).unwrap();
    }
    log.sync_now().unwrap();
    known(&log)
}

fn remove(path: &Path, is_meant: impl Fn(&str) -> bool) -> usize {
    let names = fs::read_dir(path).unwrap().map(|entry| entry.unwrap().path());
    let meant: Vec<_> = names
        .filter(|file| is_meant(file.file_name().unwrap().to_str().unwrap()))
        .collect();
    for file in &meant {
        fs::remove_file(file).unwrap();
    }
    meant.len()
}

#[test]
fn epochs_that_nothing_vouches_for_hide_no_batch() {
    let wrong = [
        // Checkpoints from another log, from an earlier time and from a later time.
        "0\n1\n9 0\n",
        "0\n1\n0 0\n",
        "0\n2\n0 0\n3 12\n",
        "0\n2\n0 0\n70 90\n",
        // A checkpoint from a log that starts later, and the one that Kafka writes after losing its own.
        "0\n5\n0 4\n1 10\n2 20\n3 30\n4 40\n",
        "0\n1\n4 40\n",
    ];
    for text in wrong {
        for (clean, recovery_point) in [(true, 48), (false, 0), (false, 12), (false, 31), (false, 48)] {
            for changed in ["the checkpoint", "the checkpoint, without its copy", "the copy"] {
                let temporary = tempfile::tempdir().unwrap();
                let path = temporary.path().join("t-0");
                let before = crashed(&path);
                match changed {
                    "the copy" => fs::write(path.join(LEADER_EPOCH_COPY), copy_of(&RealDisk, text)).unwrap(),
                    _ => fs::write(path.join(LEADER_EPOCH_CHECKPOINT), text).unwrap(),
                }
                if changed.ends_with("without its copy") {
                    assert_eq!(remove(&path, |name| name == LEADER_EPOCH_COPY), 1);
                }
                let start = Start {
                    clean,
                    recovery_point: Offset::new(recovery_point),
                    log_start_offset: Offset::ZERO,
                    had_segment_list: false,
                };
                for time in ["first", "second"] {
                    let (log, recovery) = open(&path, start);
                    let what = format!("{changed}: {text:?} {clean} {recovery_point}, the {time} time");
                    assert_eq!(recovery.damage, Vec::new(), "{what}");
                    assert_eq!(known(&log), before, "{what}");
                    assert_eq!(log.log_start_offset(), Offset::ZERO, "{what}");
                }
            }
        }
    }
}

#[test]
fn segments_that_are_put_back_are_served_again() {
    // Either all segments or only the first ones. The log continued without them.
    for kept in [0, 2] {
        for clean in [true, false] {
            let temporary = tempfile::tempdir().unwrap();
            let path = temporary.path().join("t-0");
            let (epochs, _, end) = crashed(&path);
            let mut files: Vec<_> = fs::read_dir(&path)
                .unwrap()
                .map(|entry| entry.unwrap().path())
                .filter(|file| file.extension().is_some_and(|it| it == "log"))
                .collect();
            files.sort();
            files.truncate(files.len() - kept);
            let backup = temporary.path().join("backup");
            fs::create_dir(&backup).unwrap();
            for file in &files {
                fs::rename(file, backup.join(file.file_name().unwrap())).unwrap();
            }
            let start = |end: Offset| Start {
                clean,
                recovery_point: end,
                log_start_offset: Offset::ZERO,
                had_segment_list: false,
            };
            let (mut log, _) = open(&path, start(end));
            assert_eq!(log.log_end_offset(), end);
            let role = AppendAs::Leader {
                epoch: LeaderEpoch::new(BATCHES / BATCHES_PER_EPOCH),
                origin: Origin::Client,
            };
            log.append(&batch(BATCHES), role, NOW).unwrap();
            log.close().unwrap();
            let end = log.log_end_offset();
            drop(log);
            for file in &files {
                fs::rename(backup.join(file.file_name().unwrap()), file).unwrap();
            }
            for time in ["first", "second"] {
                let (log, recovery) = open(&path, start(end));
                let what = format!("kept {kept}, clean {clean}, the {time} time");
                assert_eq!(recovery.damage, Vec::new(), "{what}");
                assert_eq!(
                    (log.log_start_offset(), log.log_end_offset()),
                    (Offset::ZERO, end),
                    "{what}"
                );
                let known = log.shared().with_epochs(Clone::clone);
                assert_eq!(&known.entries()[..epochs.entries().len()], epochs.entries(), "{what}");
            }
        }
    }
}

#[test]
fn a_lone_batch_out_of_its_place_keeps_its_offsets() {
    // Up, down, and below zero.
    for (byte, bit) in [(7, 1), (7, 2), (0, 0x80)] {
        let temporary = tempfile::tempdir().unwrap();
        let path = temporary.path().join("t-0");
        let (mut log, _) = open(&path, Start::default());
        let (epoch, origin) = (LeaderEpoch::new(0), Origin::Client);
        for number in 0..2 {
            log.roll(NOW).unwrap();
            log.append(&batch(number), AppendAs::Leader { epoch, origin }, NOW)
                .unwrap();
        }
        log.sync_now().unwrap();
        let (end, segment) = (log.log_end_offset(), log.segments().last().unwrap().base_offset);
        drop(log);
        let file = Kind::Log.path(&path, segment);
        let mut bytes = fs::read(&file).unwrap();
        bytes[byte] ^= bit;
        fs::write(&file, bytes).unwrap();
        let (log, recovery) = open(&path, Start::default());
        assert_eq!(log.log_end_offset(), end, "byte {byte}");
        assert_eq!(recovery.damage.len(), 1, "byte {byte}");
    }
}

#[test]
fn a_log_knows_its_end_before_anything_is_appended() {
    let temporary = tempfile::tempdir().unwrap();
    let path = temporary.path().join("t-0");
    let (_, _, end) = crashed(&path);
    let (log, _) = open(&path, Start::default());
    let segment = log.segments().last().unwrap().clone();
    let last = Offset::new(end.get() - 2);
    let position = segment.find(last, Wait::Allowed).unwrap().unwrap().position;
    let file = fs::OpenOptions::new()
        .write(true)
        .open(Kind::Log.path(&path, segment.base_offset))
        .unwrap();
    // The batch now appears to be above the high watermark.
    file.write_all_at(&[1], position + 6).unwrap();
    let request = ReadRequest {
        from: last,
        max_bytes: 1000,
        up_to: end,
        min_one: true,
        wait: Wait::Allowed,
    };
    let read = log.reader().read(request);
    assert!(
        matches!(read, Err(ReadError::Corrupt(offset)) if offset == last),
        "{read:?}"
    );
}

/// Installs the epoch checkpoint of another log, together with its copy.
fn bring_epochs(path: &Path, text: &str) {
    fs::write(path.join(LEADER_EPOCH_CHECKPOINT), text).unwrap();
    fs::write(path.join(LEADER_EPOCH_COPY), copy_of(&RealDisk, text)).unwrap();
}

/// Checks that logs with these epoch files open unchanged, after a clean shutdown and after crashes with these recovery
/// points.
fn survives_epochs(texts: &[&str], recovery_points: [i64; 3]) {
    let crashes = recovery_points.map(|recovery_point| (false, recovery_point));
    for text in texts {
        for (clean, recovery_point) in [(true, 48)].into_iter().chain(crashes) {
            let temporary = tempfile::tempdir().unwrap();
            let path = temporary.path().join("t-0");
            let before = crashed(&path);
            bring_epochs(&path, text);
            let start = Start {
                clean,
                recovery_point: Offset::new(recovery_point),
                log_start_offset: Offset::ZERO,
                had_segment_list: false,
            };
            let (log, recovery) = open(&path, start);
            let what = format!("{text:?} {clean} {recovery_point}");
            assert_eq!(recovery.damage, Vec::new(), "{what}");
            assert_eq!(known(&log), before, "{what}");
            assert_eq!(log.log_start_offset(), Offset::ZERO, "{what}");
        }
    }
}

#[test]
fn epochs_of_another_log_that_no_batch_bears_out_are_made_anew() {
    survives_epochs(&["0\n1\n9 0\n", "0\n1\n7 20\n", "0\n2\n8 0\n9 30\n"], [48, 12, 0]);
}

#[test]
fn epochs_of_an_earlier_time_hide_no_later_batch_and_give_no_offset_away_again() {
    let earlier = ["0\n1\n0 0\n", "0\n2\n0 0\n1 10\n", "0\n4\n0 0\n1 10\n2 20\n3 30\n"];
    survives_epochs(&earlier, [48, 31, 0]);
}

#[test]
fn an_epoch_that_starts_before_the_first_segment_is_checked_too() {
    let temporary = tempfile::tempdir().unwrap();
    let path = temporary.path().join("t-0");
    crashed(&path);
    let is_first_segment = |name: &str| Kind::parse(name).is_some_and(|(_, base)| base == Offset::ZERO);
    assert!(remove(&path, |name| is_first_segment(name) || name == LEADER_EPOCH_COPY) > 1);
    fs::write(path.join(LEADER_EPOCH_CHECKPOINT), "0\n2\n3 4\n4 40\n").unwrap();
    let start = Start {
        recovery_point: Offset::new(48),
        ..Start::default()
    };
    let (log, _) = open(&path, start);
    assert_eq!(log.reader().epoch_of(Offset::new(25)), Some(LeaderEpoch::new(2)));
}

#[test]
fn a_log_that_is_led_in_an_earlier_epoch_stays_in_its_latest() {
    let temporary = tempfile::tempdir().unwrap();
    let path = temporary.path().join("t-0");
    let (epochs, _, end) = crashed(&path);
    for clean in [true, false] {
        let start = Start {
            clean,
            recovery_point: end,
            log_start_offset: Offset::ZERO,
            had_segment_list: false,
        };
        let (mut log, _) = open(&path, start);
        let epoch = LeaderEpoch::new(1);
        log.begin_epoch(epoch);
        let origin = Origin::Client;
        log.append(&batch(BATCHES), AppendAs::Leader { epoch, origin }, NOW)
            .unwrap();
        log.sync_now().unwrap();
        assert_eq!(log.shared().with_epochs(Clone::clone), epochs);
        drop(log);
        let (log, recovery) = open(&path, Start::default());
        assert_eq!(recovery.damage, Vec::new());
        assert_eq!(log.shared().with_epochs(Clone::clone), epochs);
    }
}

#[test]
fn batches_whose_epochs_cannot_be_right_keep_their_offsets() {
    let temporary = tempfile::tempdir().unwrap();
    let path = temporary.path().join("t-0");
    let (_, _, end) = crashed(&path);
    // Epochs earlier than those of the last batches, and epochs later than those listed.
    bring_epochs(&path, "0\n2\n0 0\n9 38\n");
    let (log, recovery) = open(&path, Start::default());
    assert_ne!(recovery.damage, Vec::new());
    assert_eq!(log.log_end_offset(), end);
}

#[test]
fn what_epochs_of_another_log_have_quarantined_is_served_once_they_are_removed() {
    let temporary = tempfile::tempdir().unwrap();
    let path = temporary.path().join("t-0");
    let before = crashed(&path);
    // Some batches match these epochs, so the others may be corrupt.
    bring_epochs(&path, "0\n2\n0 0\n1 30\n");
    let start = Start {
        clean: false,
        recovery_point: Offset::ZERO,
        log_start_offset: Offset::ZERO,
        had_segment_list: false,
    };
    let (log, recovery) = open(&path, start);
    assert_ne!(recovery.damage, Vec::new());
    drop(log);
    assert_eq!(remove(&path, |name| name == LEADER_EPOCH_CHECKPOINT), 1);
    let (log, recovery) = open(&path, start);
    assert_eq!(recovery.damage, Vec::new());
    assert_eq!(known(&log), before);
}

#[test]
fn producers_and_epochs_are_the_same_wherever_reading_begins() {
    for recovery_point in [0, 2, 10, 12, 20, 31, 40, 48] {
        for (without_epochs, without_snapshots) in [(false, false), (true, false), (false, true), (true, true)] {
            let temporary = tempfile::tempdir().unwrap();
            let path = temporary.path().join("t-0");
            let before = crashed(&path);
            if without_epochs {
                assert_eq!(remove(&path, |name| name == LEADER_EPOCH_CHECKPOINT), 1);
            }
            if without_snapshots {
                assert!(
                    remove(&path, |name| matches!(
                        Kind::parse(name),
                        Some((Kind::ProducerSnapshot, _))
                    )) > 3
                );
            }
            let start = Start {
                clean: false,
                recovery_point: Offset::new(recovery_point),
                log_start_offset: Offset::ZERO,
                had_segment_list: false,
            };
            let what = format!("{recovery_point} {without_epochs} {without_snapshots}");
            let (log, recovery) = open(&path, start);
            assert_eq!(known(&log), before, "{what}");
            assert_eq!((recovery.damage, recovery.bytes_cut), (Vec::new(), 0), "{what}");
            drop(log);
            let (log, _) = open(&path, start);
            assert_eq!(known(&log), before, "{what}, the second time");
        }
    }
}
