//! Corrupt segments are repaired with a peer's batches, also across a crash.

use std::ops::ControlFlow;
use std::path::Path;

use bytes::Bytes;
use model::record_batch::{BatchBuilder, BatchHeader, BatchOptions};
use model::{LeaderEpoch, Offset, Timestamp};
use storage::compaction::Compacted;
use storage::disk::replace_file;
use storage::{AppendAs, Disk, LogOptions, Origin, PartitionLog, Read, ReadRequest, SimDisk, Start, Wait};

const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);
const END: Offset = Offset::new(24);
const MIDDLE: &str = "/log/t-0/00000000000000000008.log";
const ACTIVE: &str = "/log/t-0/00000000000000000016.log";

type Log = PartitionLog<SimDisk>;

fn open(disk: &SimDisk, recovery_point: Offset) -> Log {
    open_with(disk, recovery_point, LogOptions::default())
}

fn open_with(disk: &SimDisk, recovery_point: Offset, options: LogOptions) -> Log {
    let start = Start {
        recovery_point,
        ..Start::default()
    };
    PartitionLog::open(disk.clone(), Path::new("/log/t-0"), options, start, NOW)
        .unwrap()
        .0
}

/// Three segments, each with four batches of two records. The next epoch begins at offset 20.
fn filled(seed: u64, epoch: i32) -> Log {
    fill(empty(seed, LogOptions::default()), epoch)
}

fn empty(seed: u64, options: LogOptions) -> Log {
    let disk = SimDisk::new(seed);
    disk.create_directory(Path::new("/log")).unwrap();
    disk.sync_directory(Path::new("/")).unwrap();
    open_with(&disk, Offset::ZERO, options)
}

fn fill(mut log: Log, epoch: i32) -> Log {
    for number in 0..12 {
        if number % 4 == 0 {
            log.roll(NOW).unwrap();
        }
        let mut batch = BatchBuilder::new(BatchOptions::default());
        for _ in 0..2 {
            batch.append(NOW, Some(&[]), Some(&[number]), &[]).unwrap();
        }
        let (epoch, origin) = (LeaderEpoch::new(epoch + i32::from(number >= 10)), Origin::Client);
        log.append(&batch.build().unwrap(), AppendAs::Leader { epoch, origin }, NOW)
            .unwrap();
    }
    log.sync_now().unwrap();
    log
}

fn read(log: &Log, from: Offset) -> Option<Read> {
    let request = ReadRequest {
        from,
        max_bytes: 200,
        up_to: END,
        min_one: true,
        wait: Wait::Allowed,
    };
    log.reader().read(request).ok()
}

fn contents(log: &Log) -> Vec<Option<Bytes>> {
    (0..END.get())
        .map(|offset| Some(read(log, Offset::new(offset))?.bytes))
        .collect()
}

fn repair(log: &mut Log, peer: &Log) -> Option<()> {
    let repair = log.begin_repair(Offset::ZERO, NOW).ok()??;
    let mut peers = |from| read(peer, from).map(|read| read.bytes).into_iter().collect();
    let repaired = repair.run(&mut peers, &mut |_| ControlFlow::Continue(())).ok()?;
    log.complete_repair(repaired).ok().map(|_| ())
}

#[test]
fn a_flipped_bit_in_any_byte_is_repaired() {
    let peer = filled(0, 3);
    for (file, byte) in [MIDDLE, ACTIVE]
        .into_iter()
        .flat_map(|file| (0..308).map(move |byte| (file, byte)))
    {
        let mut log = filled(1, 3);
        assert!(log.disk().flip_bit(Path::new(file), byte, (byte % 8) as u8));
        assert_ne!(contents(&log), contents(&peer));
        assert_eq!(repair(&mut log, &peer), Some(()), "{file} {byte}");
        assert_eq!(contents(&log), contents(&peer), "{file} {byte}");
        assert!(log.damage().is_empty());
    }
}

#[test]
fn a_missing_segment_is_restored() {
    let (disk, peer) = (filled(1, 3).disk().clone(), filled(0, 3));
    disk.remove_file(Path::new(MIDDLE)).unwrap();
    let mut log = open(&disk, END);
    assert!(contents(&log).contains(&None));
    repair(&mut log, &peer).unwrap();
    assert!(!contents(&log).contains(&None));
    disk.restart();
    assert!(!contents(&open(&disk, END)).contains(&None));
}

#[test]
fn batches_of_another_epoch_are_not_used() {
    let mut log = filled(1, 3);
    log.disk().flip_bit(Path::new(MIDDLE), 150, 0);
    let before = contents(&log);
    assert_eq!(repair(&mut log, &filled(0, 2)), None);
    assert_eq!(contents(&log), before);
}

#[test]
fn a_crash_at_any_step_of_a_repair_loses_nothing_more() {
    let peer = filled(0, 3);
    for call in 0.. {
        let mut log = filled(call, 3);
        let disk = log.disk().clone();
        disk.flip_bit(Path::new(ACTIVE), 150, 0);
        let damaged = contents(&log);
        disk.crash_at_call(disk.calls() + call);
        repair(&mut log, &peer);
        if !disk.has_crashed() {
            return assert!(call > 10);
        }
        disk.restart();
        let mut log = open(&disk, END);
        if contents(&log) == damaged {
            repair(&mut log, &peer).unwrap();
        }
        assert_eq!(contents(&log), contents(&peer), "call {call}");
    }
}

#[test]
fn the_first_batch_of_an_epoch_is_repaired_although_its_entry_was_lost_too() {
    let (disk, peer) = (filled(1, 3).disk().clone(), filled(0, 3));
    for name in ["leader-epoch-checkpoint", "leader-epoch-checkpoint.copy"] {
        disk.remove_file(&Path::new("/log/t-0").join(name)).unwrap();
    }
    disk.flip_bit(Path::new(ACTIVE), 225, 0);
    let mut log = open(&disk, Offset::ZERO);
    assert_eq!(log.reader().epoch_of(Offset::new(20)), Some(LeaderEpoch::new(3)));
    repair(&mut log, &peer).unwrap();
    assert_eq!(contents(&log), contents(&peer));
    disk.restart();
    assert_eq!(contents(&open(&disk, END)), contents(&peer));
}

fn compacted() -> LogOptions {
    LogOptions {
        compact: true,
        ..LogOptions::default()
    }
}

/// Removes the files of a segment whose names end in `suffix`.
fn remove_segment(disk: &SimDisk, base: i64, suffix: &str) {
    let folder = Path::new("/log/t-0");
    for entry in disk.list(folder).unwrap() {
        if entry.name.starts_with(&format!("{base:020}")) && entry.name.ends_with(suffix) {
            disk.remove_file(&folder.join(entry.name)).unwrap();
        }
    }
    disk.sync_directory(folder).unwrap();
}

fn damage(log: &Log) -> Vec<(i64, i64)> {
    Vec::from_iter(log.damage().iter().map(|it| (it.from.get(), it.to.get())))
}

/// Reads each batch on its own, because the segments of two logs can end at different offsets.
fn batches(log: &Log) -> Vec<Option<Bytes>> {
    let first_batch = |bytes: Bytes| bytes.slice(..BatchHeader::parse(&bytes).unwrap().size_bytes());
    contents(log).into_iter().map(|it| it.map(first_batch)).collect()
}

#[test]
fn a_missing_segment_of_a_compacted_log_is_noticed_and_restored() {
    for suffix in [".log", ""] {
        let (disk, peer) = (fill(empty(1, compacted()), 3).disk().clone(), filled(0, 3));
        remove_segment(&disk, 8, suffix);
        let mut log = open_with(&disk, END, compacted());
        assert_eq!(damage(&log), [(8, 16)], "{suffix}");
        repair(&mut log, &peer).unwrap();
        disk.restart();
        assert_eq!(batches(&open_with(&disk, END, compacted())), batches(&peer));
    }
}

#[test]
fn a_compacted_replica_of_which_only_some_log_files_are_left_asks_its_peer_about_the_gaps() {
    let options = LogOptions {
        is_replicated: true,
        ..compacted()
    };
    let (peer, folder) = (filled(0, 3), Path::new("/log/t-0"));
    // The peer has either all records, or the same gap.
    let mut cleaned = empty(2, compacted());
    for batch in [0, 2, 4, 6, 16, 18, 20, 22].map(|offset| batches(&peer).swap_remove(offset).unwrap()) {
        cleaned.append(&batch, AppendAs::Follower, NOW).unwrap();
    }
    for peer in [peer, cleaned] {
        let disk = fill(empty(1, options.clone()), 3).disk().clone();
        remove_segment(&disk, 8, "");
        for entry in disk
            .list(folder)
            .unwrap()
            .iter()
            .filter(|it| !it.name.ends_with(".log"))
        {
            disk.remove_file(&folder.join(&entry.name)).unwrap();
        }
        assert_eq!(damage(&open_with(&disk, END, options.clone())), [(8, 16)]);
        let mut log = open_with(&disk, END, options.clone());
        repair(&mut log, &peer).unwrap();
        disk.restart();
        let log = open_with(&disk, END, options.clone());
        assert_eq!((damage(&log), batches(&log)), (vec![], batches(&peer)));
    }
}

#[test]
fn a_compacted_replica_that_has_lost_its_segment_list_with_a_segment_asks_its_peer() {
    let options = LogOptions {
        is_replicated: true,
        ..compacted()
    };
    let open = |disk: &SimDisk, had_segment_list| {
        let start = Start {
            recovery_point: END,
            had_segment_list,
            ..Start::default()
        };
        let opened = PartitionLog::open(disk.clone(), Path::new("/log/t-0"), options.clone(), start, NOW);
        opened.unwrap().0
    };
    // A log of Kafka or of an earlier release has gaps and no list.
    for (had_list, expected) in [(true, vec![(8, 16)]), (false, vec![])] {
        let disk = fill(empty(1, options.clone()), 3).disk().clone();
        disk.remove_file(Path::new("/log/t-0/segment-checkpoint")).unwrap();
        remove_segment(&disk, 8, "");
        assert_eq!(damage(&open(&disk, had_list)), expected);
        disk.restart();
        let mut log = open(&disk, true);
        assert_eq!(log.reader().foreign_gaps_to().get(), 16);
        assert_eq!(damage(&log), expected);
        if had_list {
            let peer = filled(0, 3);
            repair(&mut log, &peer).unwrap();
            assert_eq!((damage(&log), batches(&log)), (vec![], batches(&peer)));
        }
    }
}

#[test]
fn missing_first_segments_are_restored_one_by_one_also_across_a_crash() {
    let peer = filled(0, 3);
    for (compact, suffix) in [(false, ".log"), (false, ""), (true, "")] {
        let options = LogOptions {
            is_replicated: true,
            segment_size_bytes: 400,
            compact,
            ..LogOptions::default()
        };
        for call in 0.. {
            let disk = fill(empty(call, options.clone()), 3).disk().clone();
            remove_segment(&disk, 0, suffix);
            remove_segment(&disk, 8, suffix);
            disk.crash_at_call(disk.calls() + call);
            let start = Start {
                recovery_point: END,
                ..Start::default()
            };
            if let Ok((mut log, _)) =
                PartitionLog::open(disk.clone(), Path::new("/log/t-0"), options.clone(), start, NOW)
            {
                assert_eq!((log.log_start_offset(), damage(&log)), (Offset::ZERO, vec![(0, 16)]));
                repair(&mut log, &peer);
                assert!(disk.has_crashed() || damage(&log) == [(12, 16)], "{:?}", damage(&log));
            }
            let has_crashed = disk.has_crashed();
            disk.crash_at_call(u64::MAX);
            disk.restart();
            let mut log = open_with(&disk, END, options.clone());
            for _ in 0..3 {
                repair(&mut log, &peer);
            }
            assert_eq!((damage(&log), batches(&log)), (vec![], batches(&peer)), "call {call}");
            if !has_crashed {
                break;
            }
        }
    }
}

#[test]
fn an_only_replica_starts_at_its_first_segment_as_in_kafka() {
    let disk = filled(1, 3).disk().clone();
    remove_segment(&disk, 0, "");
    let log = open(&disk, END);
    assert_eq!((log.log_start_offset().get(), damage(&log)), (8, vec![]));
}

#[test]
fn lost_first_segments_do_not_hold_up_retention_by_size() {
    let options = LogOptions {
        is_replicated: true,
        retention_bytes: Some(1),
        ..LogOptions::default()
    };
    let disk = filled(1, 3).disk().clone();
    remove_segment(&disk, 0, "");
    let mut log = open_with(&disk, END, options);
    log.enforce_retention(NOW, END).unwrap();
    assert_eq!((log.log_start_offset().get(), damage(&log)), (16, vec![]));
}

#[test]
fn a_copied_gap_before_the_last_batch_is_not_corruption_after_a_crash() {
    let batches = batches(&filled(0, 3));
    for (options, copied) in [
        (compacted(), &[6][..]),
        (compacted(), &[0, 6]),
        (LogOptions::default(), &[0, 6]),
    ] {
        let mut log = empty(1, options.clone());
        for offset in copied {
            log.append(batches[*offset].as_ref().unwrap(), AppendAs::Follower, NOW)
                .unwrap();
        }
        log.sync_now().unwrap();
        log.disk().restart();
        for recovery_point in [0, 4, 8] {
            let log = open_with(log.disk(), Offset::new(recovery_point), options.clone());
            assert_eq!((log.log_end_offset().get(), damage(&log)), (8, vec![]));
        }
    }
}

#[test]
fn a_peer_that_has_removed_other_tombstones_is_no_source_until_both_have_removed_their_values() {
    let disk = fill(empty(1, compacted()), 3).disk().clone();
    remove_segment(&disk, 8, "");
    let mut log = open_with(&disk, END, compacted());
    // The offsets below which this log and the peer have removed tombstones. Offsets 8 to 15 are lost.
    let fitting = [(0, 0), (0, 8), (8, 2), (12, 12), (16, 20), (20, 20)];
    let conflicting = [(0, 10), (10, 12), (12, 10), (20, 0), (20, 18)];
    for (own, peer) in fitting.into_iter().chain(conflicting) {
        log.set_tombstones_removed_to(Offset::new(own)).unwrap();
        let compacted = Compacted {
            tombstones_removed_to: Offset::new(peer),
            cleaned_to: Offset::new(peer),
            ..Compacted::default()
        };
        let fits = log
            .reader()
            .can_repair_from(Offset::new(8), log.reader().compacted(None), compacted);
        assert_eq!(fits, fitting.contains(&(own, peer)), "{own} {peer}");

        let cleaned_to = END;
        let own = log.reader().compacted(Some(cleaned_to));
        let is_cleaned_enough = log.reader().can_repair_from(
            Offset::new(8),
            own,
            Compacted {
                cleaned_to,
                ..compacted
            },
        );
        assert!(is_cleaned_enough, "{own:?} {peer}");
    }
}

#[test]
fn a_copy_fits_despite_gaps_of_another_cleaner_if_it_has_the_same_size_or_no_tombstone_can_have_expired() {
    let intact = fill(empty(1, compacted()), 3);
    let copy = |offsets: &[usize]| Vec::from_iter(offsets.iter().flat_map(|it| batches(&intact)[*it].clone().unwrap()));
    let peer = Compacted {
        foreign_gaps_to: END,
        ..Compacted::default()
    };
    for (days, is_young) in [(0, true), (2, false)] {
        let mut log = fill(empty(1, compacted()), 3);
        log.disk().flip_bit(Path::new(MIDDLE), copy(&[8, 10]).len() - 2, 0);
        log.reader()
            .scrub(Offset::new(8), |_| ControlFlow::Continue(()))
            .unwrap();
        let now = Timestamp::from_millis(NOW.millis() + days * 86_400_000);
        let repair = log.begin_repair(Offset::ZERO, now).unwrap().unwrap();
        let accepts = |offsets| repair.accepts(Offset::new(10), &copy(offsets), Compacted::default(), peer);
        assert!(accepts(&[10, 12]));
        assert_eq!(accepts(&[12]), is_young);
    }
}

#[test]
fn gaps_of_another_cleaner_count_as_removed_tombstones_until_the_other_log_is_cleaned_as_far() {
    let disk = fill(empty(1, compacted()), 3).disk().clone();
    remove_segment(&disk, 8, "");
    let mut log = open_with(&disk, END, compacted());
    let fits = |log: &PartitionLog<SimDisk>, own_cleaned_to, peer_gaps_to, peer_cleaned_to| {
        let peer = Compacted {
            foreign_gaps_to: Offset::new(peer_gaps_to),
            cleaned_to: Offset::new(peer_cleaned_to),
            ..Compacted::default()
        };
        let own = log.reader().compacted(Some(Offset::new(own_cleaned_to)));
        log.reader().can_repair_from(Offset::new(8), own, peer)
    };
    assert!(fits(&log, 0, 8, 0) && fits(&log, 12, 12, 0) && fits(&log, 16, 20, 0));
    assert!(!fits(&log, 10, 12, 0) && !fits(&log, 14, 20, 0));

    let mut later = batches(&filled(0, 3))[22].clone().unwrap().to_vec();
    later[..8].copy_from_slice(&100i64.to_be_bytes());
    log.append(&later, AppendAs::Follower, NOW).unwrap();
    assert!(fits(&log, 0, 0, 102) && !fits(&log, 0, 0, 100));
}

#[test]
fn the_epochs_before_a_copied_gap_are_not_exact() {
    let batches = batches(&filled(0, 3));
    // The next epoch begins at offset 20.
    for (copied, expected) in [(&[0, 18, 20][..], &[(3, 0), (4, 20)][..]), (&[0, 22], &[(4, 22)])] {
        let mut log = empty(1, compacted());
        for offset in copied {
            log.append(batches[*offset].as_ref().unwrap(), AppendAs::Follower, NOW)
                .unwrap();
        }
        let exact = log.reader().exact_epochs(END, 16);
        assert_eq!(
            Vec::from_iter(exact.iter().map(|it| (it.epoch.get(), it.start_offset.get()))),
            expected
        );
    }
}

#[test]
fn an_epoch_that_began_before_a_kill_survives_a_later_power_loss() {
    let last = batches(&filled(0, 3)).swap_remove(20).unwrap();
    for seed in 0..40 {
        let mut log = empty(seed, LogOptions::default());
        for batch in batches(&filled(0, 3))[..20].iter().step_by(2).flatten() {
            log.append(batch, AppendAs::Follower, NOW).unwrap();
        }
        log.sync_now().unwrap();
        log.append(&last, AppendAs::Follower, NOW).unwrap();
        let disk = log.disk().clone();
        open(&disk, Offset::new(20)).sync_now().unwrap();
        disk.restart();
        assert_eq!(damage(&open(&disk, Offset::new(22))), [], "seed {seed}");
    }
}

#[test]
fn a_segment_that_left_no_files_is_found_at_the_start_of_a_replica_and_otherwise_by_the_scrubber() {
    for is_replicated in [true, false] {
        let options = LogOptions {
            is_replicated,
            ..LogOptions::default()
        };
        let disk = fill(empty(1, options.clone()), 3).disk().clone();
        remove_segment(&disk, 8, "");
        let log = open_with(&disk, END, options);
        let scrubbed = log.reader().scrub(Offset::ZERO, |_| ControlFlow::Continue(()));
        assert_eq!(
            (scrubbed.unwrap().unwrap().found, damage(&log)),
            (!is_replicated, vec![(8, 16)])
        );
    }
}

#[test]
fn a_replica_notices_a_lost_last_segment_that_no_checkpoint_covers() {
    let options = LogOptions {
        is_replicated: true,
        ..LogOptions::default()
    };
    let disk = filled(1, 3).disk().clone();
    remove_segment(&disk, 16, ".log");
    for _ in 0..2 {
        assert!(open_with(&disk, Offset::ZERO, options.clone()).has_lost_files());
    }
}

#[test]
fn a_replica_truncates_a_torn_batch_before_an_epoch_that_was_never_synced() {
    let options = LogOptions {
        is_replicated: true,
        ..LogOptions::default()
    };
    let disk = filled(1, 3).disk().clone();
    let epochs = "0\n1\n3 0\n";
    replace_file(&disk, Path::new("/log/t-0/leader-epoch-checkpoint"), epochs.as_bytes()).unwrap();
    replace_file(&disk, Path::new("/log/t-0/leader-epoch-checkpoint.copy"), b"").unwrap();
    disk.flip_bit(Path::new(ACTIVE), 225, 0);
    // A peer of the earlier epoch may have other records at offset 20.
    let log = open_with(&disk, Offset::new(16), options);
    assert_eq!((log.log_end_offset().get(), damage(&log)), (20, vec![]));
}
