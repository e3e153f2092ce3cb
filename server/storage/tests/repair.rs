//! Corrupt segments are repaired with a peer's batches, also across a crash.
#![cfg(test)]

use std::ops::ControlFlow;
use std::path::Path;

use bytes::Bytes;
use model::record_batch::{BatchBuilder, BatchOptions};
use model::{LeaderEpoch, Offset, Timestamp};
use storage::{AppendAs, Disk, LogOptions, Origin, PartitionLog, Read, ReadRequest, SimDisk, Start, Wait};

const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);
const END: Offset = Offset::new(24);
const MIDDLE: &str = "/log/t-0/00000000000000000008.log";
const ACTIVE: &str = "/log/t-0/00000000000000000016.log";

type Log = PartitionLog<SimDisk>;

fn open(disk: &SimDisk, recovery_point: Offset) -> Log {
    let start = Start {
        recovery_point,
        ..Start::default()
    };
    PartitionLog::open(disk.clone(), Path::new("/log/t-0"), LogOptions::default(), start, NOW)
        .unwrap()
        .0
}

/// Three segments, each with four batches of two records. The next epoch begins at offset 20.
fn filled(seed: u64, epoch: i32) -> Log {
    let disk = SimDisk::new(seed);
    disk.create_directory(Path::new("/log")).unwrap();
    disk.sync_directory(Path::new("/")).unwrap();
    let mut log = open(&disk, Offset::ZERO);
    for number in 0..12 {
        if number % 4 == 0 {
            log.roll(NOW).unwrap();
        }
        let mut batch = BatchBuilder::new(BatchOptions::default());
        for _ in 0..2 {
            batch.append(NOW, None, Some(&[number]), &[]).unwrap();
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
