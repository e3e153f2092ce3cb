//! How a partition's archive follows its leaders.

use storage::Wait;

use super::*;

/// Two batches of one short record fit into a piece of this size, and three do not.
const TWO_BATCHES_BYTES: usize = 150;

#[test]
fn a_new_leader_with_other_segments_goes_on_without_overlap() {
    let host = Memory::new();
    let mut first = Leader::new();
    first.append_each(&["a=1", "b=2"]);
    first.log.roll(START).unwrap();
    first.append(&["c=3"]);
    let before = first.upload(&host);
    first.append(&["d=4"]);

    let mut second = first.successor(4);
    second.log.roll(START).unwrap();
    second.append(&["e=5"]);
    let after = second.upload(&host);

    assert_eq!(bounds(&after), [(0, 3), (3, 5)]);
    assert_eq!(after.pieces[0], before.pieces[0]);
    assert_eq!(values(&restored(&host, &after)), ["a=1", "b=2", "c=3", "d=4", "e=5"]);
}

#[test]
fn a_frozen_leader_that_was_replaced_leaves_only_orphans() {
    let host = Memory::new();
    let mut first = Leader::new();
    first.append(&["a=1"]);
    first.upload(&host);
    first.append(&["b=2"]);
    let mut second = first.successor(2);

    host.inject("manifest", Fault::Freeze);
    let frozen = begin(first.uploading(&host));
    let log = second.upload(&host);
    assert!(matches!(finish(frozen), Err(UploadError::Fenced(epoch)) if epoch.get() == 1));

    assert_eq!(listed(&host), log);
    assert_eq!(sweep_thrice(&host), [0, 0, 2]);
    assert_eq!(host.names(".log"), Vec::from_iter(log.pieces.iter().map(records_name)));
}

#[test]
fn a_new_leader_without_new_records_fences_the_old_one() {
    let host = Memory::new();
    let mut first = Leader::new();
    first.append(&["a=1"]);
    first.upload(&host);
    first.successor(1).upload(&host);

    first.append(&["b=2"]);
    assert!(matches!(finish(first.uploading(&host)), Err(UploadError::Fenced(_))));
}

#[test]
fn an_upload_that_ended_between_piece_and_manifest_completes_without_new_records() {
    let host = Memory::new();
    let mut leader = Leader::new();
    leader.append(&["a=1"]);
    leader.upload(&host);
    leader.append(&["b=2"]);

    host.inject("manifest", Fault::Freeze);
    drop(begin(leader.uploading(&host)));
    assert_eq!(bounds(&listed(&host)), [(0, 1)]);

    leader.upload(&host);
    assert_eq!(values(&restored(&host, &listed(&host))), ["a=1", "b=2"]);
}

#[test]
fn a_piece_that_took_too_long_is_never_named() {
    let host = Memory::new();
    let mut leader = Leader::new();
    leader.append(&["a=1"]);

    host.inject(".meta", Fault::Freeze);
    let frozen = begin(leader.uploading(&host));
    host.advance(31 * MINUTE);

    assert!(matches!(finish(frozen), Err(UploadError::Overdue)));
    assert_eq!(host.names("manifest"), [""; 0]);
}

#[test]
fn uploads_go_on_after_retention_has_removed_every_piece() {
    let host = Memory::new();
    let mut leader = Leader::new();
    leader.append_each(&["a=1", "b=2"]);
    leader.upload(&host);
    leader.append(&["c=3"]);
    leader.delete_before(3);

    let empty = leader.upload(&host);
    assert_eq!(bounds(&empty), []);
    assert_eq!(restored(&host, &empty).log_end_offset(), Offset::new(3));

    leader.append(&["d=4"]);
    let log = leader.upload(&host);
    assert_eq!(bounds(&log), [(3, 4)]);
    assert_eq!(values(&restored(&host, &log)), ["d=4"]);
}

#[test]
fn an_unclean_election_below_the_archives_end_never_mixes_histories() {
    for new_records in [&["x=1"][..], &["x=1", "y=2", "z=3"]] {
        let host = Memory::with_piece_bytes(TWO_BATCHES_BYTES);
        let mut first = Leader::new();
        first.append_each(&["a=1", "b=2", "c=3", "d=4", "e=5", "f=6"]);
        let lost = first.upload(&host);
        assert_eq!(bounds(&lost), [(0, 2), (2, 4), (4, 6)]);
        point_of(&host, &lost);

        let mut second = first.successor(3);
        second.append_each(new_records);
        let log = second.upload(&host);
        sweep_thrice(&host);

        assert_eq!(log.pieces[0], lost.pieces[0]);
        assert_eq!(values(&restored(&host, &log)), values(&second.log));
        assert_eq!(values(&restored(&host, &lost)), values(&first.log));
    }
}

#[test]
fn an_upload_outlasts_a_failure_a_lost_answer_and_a_false_conflict_of_each_write() {
    for ending in [".log", ".meta", "manifest"] {
        for fault in [Fault::Failure, Fault::LostAnswer, Fault::FalseConflict] {
            let host = Memory::new();
            let mut leader = Leader::new();
            leader.append(&["a=1"]);
            host.inject(ending, fault);
            leader.upload(&host);

            assert!(!host.has_unused_fault());
            assert_eq!(host.writes(), 3, "{fault:?} of {ending}");
            assert_eq!(values(&restored(&host, &listed(&host))), ["a=1"]);
        }
    }
}

#[test]
fn a_piece_that_the_store_keeps_refusing_is_not_named() {
    let host = Memory::new();
    let mut leader = Leader::new();
    leader.append(&["a=1"]);
    for _ in 0..host::TRIES_MAX {
        host.inject(".log", Fault::FalseConflict);
    }

    assert!(finish(leader.uploading(&host)).unwrap_err().is_of_store());
    assert_eq!(host.writes(), 0);
}

#[test]
fn a_damaged_piece_is_uploaded_again() {
    let host = Memory::with_piece_bytes(TWO_BATCHES_BYTES);
    let mut leader = Leader::new();
    leader.append_each(&["a=1", "b=2", "c=3", "d=4", "e=5"]);
    let before = leader.upload(&host);
    host.remove(&records_name(&before.pieces[1]));

    let swept = sweep(&mut Sweeper::default(), &host);
    let damaged = swept.damage.iter().filter_map(|damage| damage.piece).collect();
    let cut = leader.cut();
    let after = finish(leader.writer.upload(&host, &cut, &damaged)).unwrap();

    assert_eq!((after.pieces[0], after.pieces[2]), (before.pieces[0], before.pieces[2]));
    assert_eq!(values(&restored(&host, &after)), values(&leader.log));
}

#[test]
fn a_corrupt_manifest_is_replaced() {
    let host = Memory::new();
    let mut first = Leader::new();
    first.append(&["a=1"]);
    first.upload(&host);
    host.flip_bit(&manifest::name_of(KEY));

    first.successor(1).upload(&host);
    assert_eq!(values(&restored(&host, &listed(&host))), ["a=1"]);
}

#[test]
fn the_pieces_of_a_slow_partition_stay_few() {
    let host = Memory::new();
    let mut leader = Leader::new();
    let mut pieces_max = 0;
    for _ in 0..600 {
        leader.append(&["a=1"]);
        pieces_max = pieces_max.max(leader.upload(&host).pieces.len());
    }

    // Up to seven pieces of each of the sizes 1, 8 and 64, and each byte is uploaded once for each size.
    assert!(pieces_max <= 21, "{pieces_max}");
    assert!(host.written_record_bytes() as u64 <= 4 * leader.log.size_bytes());
    assert_eq!(values(&restored(&host, &listed(&host))).len(), 600);
}

#[test]
fn an_unchanged_partition_costs_no_write() {
    let host = Memory::new();
    let mut leader = Leader::new();
    leader.append(&["a=1"]);
    let log = leader.upload(&host);
    let writes = host.writes();

    assert_eq!(leader.upload(&host), log);
    assert_eq!(host.writes(), writes);
}

#[test]
fn a_log_start_inside_a_batch_is_restored() {
    let host = Memory::new();
    let mut leader = Leader::new();
    leader.append(&["a=1"]);
    leader.append(&["b=2", "c=3", "d=4"]);
    leader.delete_before(2);

    let log = restored(&host, &leader.upload(&host));
    assert_eq!(log.log_start_offset(), Offset::new(2));
    assert_eq!(values(&log), ["c=3", "d=4"]);
}

#[test]
fn a_leader_that_missed_a_deletion_inside_a_batch_fills_the_start_of_the_archive() {
    let host = Memory::new();
    let mut first = Leader::new();
    first.append(&["a=1"]);
    first.append(&["b=2", "c=3", "d=4"]);
    let mut second = first.successor(4);
    first.delete_before(2);
    first.upload(&host);

    let log = second.upload(&host);
    assert_eq!(values(&restored(&host, &log)), ["a=1", "b=2", "c=3", "d=4"]);
}

#[test]
fn arrival_times_survive_a_restore() {
    let host = Memory::with_piece_bytes(TWO_BATCHES_BYTES);
    let mut leader = Leader::new();
    let times = [0, 1, 2, 3, 4].map(|minutes| time_at(minutes * MINUTE));
    for time in times {
        leader.now = time;
        leader.append(&["a=1"]);
    }

    let reader = restored(&host, &leader.upload(&host)).reader();
    let arrivals = reader.arrivals(Offset::ZERO..Offset::new(5), Wait::Allowed).unwrap();
    let found = [0, 1, 2, 3, 4].map(|offset| arrivals.time_of(Offset::new(offset)));
    assert_eq!(found, times.map(Some));
}

#[test]
fn a_key_whose_tombstone_was_never_archived_does_not_return() {
    let host = Memory::new();
    let mut leader = Leader::compacted();
    leader.append_each(&["a=1", "b=2", "c=3"]);
    leader.upload(&host);
    leader.append_each(&["a", "d=4"]);
    leader.compact();

    let log = leader.upload(&host);
    assert_eq!(values(&restored(&host, &log)), ["b=2", "c=3", "d=4"]);
}

#[test]
fn a_compacted_log_keeps_its_old_list_until_the_new_copy_is_whole() {
    let host = Memory::with_piece_bytes(TWO_BATCHES_BYTES);
    let mut leader = Leader::compacted();
    leader.append_each(&["a=1", "b=2", "c=3"]);
    let old = leader.upload(&host);
    leader.append_each(&["a", "d=4"]);
    leader.compact();

    // The first write takes effect, and the second one freezes.
    host.inject("manifest", Fault::LostAnswer);
    host.inject("manifest", Fault::Freeze);
    let frozen = begin(leader.uploading(&host));
    assert_eq!(listed(&host), old);

    let new = finish(frozen).unwrap();
    assert_eq!(new.pieces.len(), 2);
    assert_eq!(listed(&host), new);
}

#[test]
fn an_archive_of_twice_the_logs_size_is_copied_again() {
    let host = Memory::new();
    let mut leader = Leader::compacted();
    leader.append_each(&["a=1", "a=2", "a=3"]);
    leader.upload(&host);
    leader.compact();

    assert_eq!(values(&restored(&host, &leader.upload(&host))), ["a=3"]);
}
