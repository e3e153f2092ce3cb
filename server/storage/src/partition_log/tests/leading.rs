//! Tests for appending several batches together.

use super::*;

fn append_all<D: Disk>(log: &mut PartitionLog<D>, batches: &[Bytes]) -> Vec<Result<Appended, AppendError>> {
    log.append_all(batches.iter().map(|batch| &batch[..]), EPOCH, Origin::Client, NOW)
}

fn damaged() -> Bytes {
    let mut bytes = batch(&["damaged"]).to_vec();
    *bytes.last_mut().unwrap() ^= 1;
    bytes.into()
}

/// Returns the observable state of a log, excluding preallocated space.
fn seen(disk: &SimDisk, log: &mut PartitionLog<SimDisk>) -> (Vec<(String, Vec<u8>)>, ProducerStates) {
    log.close().unwrap();
    let path = Path::new("/t-0");
    let files = disk.list(path).unwrap().into_iter().map(|entry| {
        let name = entry.name.clone();
        let file = disk.open(&path.join(&name), OpenMode::Read).unwrap();
        let mut bytes = vec![0; usize::try_from(file.size_bytes().unwrap()).unwrap()];
        crate::disk::read_exact_at(&file, &mut bytes, 0).unwrap();
        (name, bytes)
    });
    (files.collect(), log.producers().clone())
}

#[test]
fn batches_that_came_together_fare_as_if_each_had_come_alone() {
    let batches = [
        batch(&["a", "b"]),
        idempotent(0, &["c"]),
        damaged(),
        idempotent(1, &["d", "e"]),
        idempotent(1, &["d", "e"]),
        idempotent(7, &["out of order"]),
        idempotent(3, &["f"]),
        batch(&["g"]),
        idempotent(0, &["c"]),
        batch(&["of more than a segment".repeat(20).as_str()]),
        batch(&["h"]),
        idempotent(4, &["i"]),
        batch(&["j"]),
    ];
    for options in [LogOptions::default(), small_segments()] {
        let (disk, mut alone) = sim_log(options.clone());
        let expected: Vec<_> = batches
            .iter()
            .map(|batch| format!("{:?}", alone.append(batch, CLIENT, NOW)))
            .collect();
        let expected = (expected, seen(&disk, &mut alone));
        for together in 1..=batches.len() {
            let (disk, mut log) = sim_log(options.clone());
            let outcomes = batches.chunks(together).flat_map(|some| append_all(&mut log, some));
            let outcomes: Vec<_> = outcomes.map(|outcome| format!("{outcome:?}")).collect();
            assert_eq!((outcomes, seen(&disk, &mut log)), expected, "by {together}");
        }
    }
}

#[test]
fn batches_that_came_together_are_written_by_one_call() {
    let (disk, mut log) = sim_log(LogOptions::default());
    log.append(&idempotent(0, &["a"]), CLIENT, NOW).unwrap();
    let mut calls = |batches: &[Bytes]| {
        let before = disk.calls();
        assert!(append_all(&mut log, batches).iter().all(Result::is_ok));
        disk.calls() - before
    };
    let one = calls(&[idempotent(1, &["b"])]);
    let many = calls(&[idempotent(2, &["c"]), batch(&["d"]), idempotent(3, &["e"])]);
    assert_eq!((one, many), (1, 1));
}

#[test]
fn a_failed_write_takes_all_that_were_in_it_and_leaves_no_trace() {
    let (disk, mut log) = sim_log(LogOptions::default());
    log.append(&batch(&["a"]), CLIENT, NOW).unwrap();
    fill_up_once(&disk);
    let batches = [idempotent(0, &["b"]), damaged(), idempotent(1, &["c"])];
    let outcomes = append_all(&mut log, &batches);
    assert!(
        matches!(
            outcomes[..],
            [
                Err(AppendError::DiskFull),
                Err(AppendError::Corrupt(_)),
                Err(AppendError::DiskFull)
            ]
        ),
        "{outcomes:?}"
    );
    assert_eq!((log.log_end_offset(), log.producers().len()), (Offset::new(1), 0));
    let outcomes = append_all(&mut log, &batches);
    assert!(outcomes[0].is_ok() && outcomes[2].is_ok(), "{outcomes:?}");
    let expected = [(0, "a"), (1, "b"), (2, "c")].map(|(offset, value)| (offset, value.to_owned()));
    assert_eq!(values(&log, 0), expected);
}
