//! A follower that was away while the leader compacted its log.

use std::ops::ControlFlow;

use model::record_batch::BatchHeader;
use storage::compaction::CleaningLimits;
use storage::{ReadRequest, Wait};

use super::followers::{fetch, fetch_at, fetch_changed, replicas, state, tell};
use super::*;
use crate::{Fetched, FollowError, RemovedTombstones};

const DAY_MS: i64 = 24 * 3_600_000;

fn write(leader: &mut Replica<SimDisk>, key: &str, value: Option<&str>) {
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch
        .append(NOW, Some(key.as_bytes()), value.map(str::as_bytes), &[])
        .unwrap();
    let bytes = batch.build().unwrap();
    let produced = Produced {
        batch: bytes[..].into(),
        wait: false,
    };
    leader
        .append_all(&[produced], Origin::Client, NOW, &mut Vec::new())
        .unwrap();
    leader.log_mut().roll(NOW).unwrap();
}

fn catch_up(follower: &mut Replica<SimDisk>, leader: &mut Replica<SimDisk>) {
    (0..8).for_each(|_| drop(fetch(follower, leader)));
}

/// Catches up with a leader that does not say which tombstones it has removed.
fn catch_up_untold(follower: &mut Replica<SimDisk>, leader: &mut Replica<SimDisk>) {
    for _ in 0..8 {
        fetch_changed(follower, leader, |answer| {
            if let Fetched::Records { records, ends, .. } = answer {
                *answer = Fetched::records(records.clone(), *ends);
            }
        });
    }
}

/// Runs two rounds, far enough apart to remove the tombstones below offset 2.
fn compact(replica: &mut Replica<SimDisk>) {
    for (cleaned_to, days) in [(None, 0), (Some(Offset::new(2)), 2)] {
        let now = Timestamp::from_millis(NOW.millis() + days * DAY_MS);
        let view = replica.log().compaction_view(replica.high_watermark()).unwrap();
        let backlog = view.backlog(cleaned_to, now).unwrap();
        let mut cleaning = replica.begin_cleaning(&backlog, CleaningLimits::default(), now);
        let pace = &mut |_| ControlFlow::Continue(());
        cleaning.map_keys(pace).unwrap();
        while let Some(cleaned) = cleaning.clean_group(pace).unwrap() {
            replica.log_mut().swap_in(cleaned).unwrap();
        }
    }
}

/// The offset of the first record.
fn first_offset(replica: &Replica<SimDisk>) -> i64 {
    let has_record = |offset: &i64| {
        let request = ReadRequest {
            from: Offset::new(*offset),
            max_bytes: 1,
            up_to: Offset::MAX,
            min_one: true,
            wait: Wait::Allowed,
        };
        let header = BatchHeader::parse(&replica.log().reader().read(request).unwrap().bytes).unwrap();
        header.first_offset().get() == *offset && header.record_count > 0
    };
    (0..4).find(has_record).unwrap()
}

/// Replica 3 has the value at offset 0, and lacks its tombstone at offset 1.
fn with_missed_tombstone() -> [Replica<SimDisk>; 3] {
    let [mut a, mut b, mut c] = replicas(Durability::Replicated, &[1, 2, 3]);
    let compacted = LogOptions {
        compact: true,
        ..options(Durability::Replicated)
    };
    a.set_options(compacted, &mut Vec::new());
    write(&mut a, "deleted", Some("value"));
    catch_up(&mut c, &mut a);
    tell(&mut a, state(1, 0, 1, &[1, 2]));
    write(&mut a, "deleted", None);
    write(&mut a, "other", Some("value"));
    write(&mut a, "last", Some("value"));
    catch_up(&mut b, &mut a);
    [a, b, c]
}

#[test]
fn a_tombstone_stays_until_all_replicas_are_in_sync() {
    let [mut a, _, _] = with_missed_tombstone();
    compact(&mut a);
    assert_eq!(first_offset(&a), 1);
    tell(&mut a, state(1, 0, 2, &[1, 2, 3]));
    compact(&mut a);
    assert_eq!(first_offset(&a), 2);
}

#[test]
fn a_follower_that_has_missed_a_tombstone_copies_the_log_again() {
    let [mut a, _, mut c] = with_missed_tombstone();
    tell(&mut a, state(1, 0, 2, &[1, 2, 3]));
    compact(&mut a);
    catch_up(&mut c, &mut a);
    assert_eq!((first_offset(&c), c.log().log_end_offset().get()), (2, 4));
    let restarted = idle(3, c.log().disk(), Durability::Replicated);
    assert_eq!(restarted.log().reader().tombstones_removed_to().get(), 2);
}

#[test]
fn a_follower_copies_the_log_again_if_a_leader_that_does_not_tell_has_compacted_beyond_it() {
    for (is_compacted, expected) in [(false, 0), (true, 2)] {
        let [mut a, _, mut c] = with_missed_tombstone();
        c.set_options(a.log().options().clone(), &mut Vec::new());
        tell(&mut a, state(1, 0, 2, &[1, 2, 3]));
        if is_compacted {
            compact(&mut a);
        }
        catch_up_untold(&mut c, &mut a);
        assert_eq!(c.log().log_end_offset().get(), 4);
        assert_eq!(first_offset(&c), expected);
    }
}

#[test]
fn a_copy_from_a_leader_that_does_not_tell_must_not_outlast_the_tombstones() {
    for (told, days, is_kept) in [
        (RemovedTombstones::Untold, 1, true),
        (RemovedTombstones::Untold, 2, false),
        (RemovedTombstones::InOldGaps, 2, true),
    ] {
        let [mut a, _, _] = with_missed_tombstone();
        let [_, mut b, _] = replicas(Durability::Replicated, &[1]);
        b.set_options(a.log().options().clone(), &mut Vec::new());
        let mut copy = |a: &mut Replica<SimDisk>, after_ms| {
            let now = Timestamp::from_millis(NOW.millis() + after_ms);
            let fetched = fetch_at(&mut b, a, now, |answer| {
                if let Fetched::Records { tombstones, .. } = answer {
                    *tombstones = told;
                }
            });
            fetched.map(|_| b.log().log_end_offset().get())
        };
        assert_eq!(copy(&mut a, 0).unwrap(), 1);
        tell(&mut a, state(1, 0, 2, &[1, 2, 3]));
        compact(&mut a);
        assert_eq!(copy(&mut a, days * DAY_MS).unwrap() > 0, is_kept, "{told:?} {days}");
        if !is_kept {
            assert!(matches!(copy(&mut a, days * DAY_MS), Err(FollowError::CopyTooSlow)));
            assert!(copy(&mut a, days * DAY_MS + 5000).unwrap() > 1);
        }
    }
}

/// Replica 1 has a record at offset 1 that the others lack. Replica 3 has copied a gap there, in which epoch 1 began.
fn with_copied_gap() -> [Replica<SimDisk>; 3] {
    let [mut a, mut b, mut c] = replicas(Durability::Replicated, &[1, 2]);
    for replica in [&mut a, &mut b, &mut c] {
        let compacted = LogOptions {
            compact: true,
            ..options(Durability::Replicated)
        };
        replica.set_options(compacted, &mut Vec::new());
    }
    write(&mut a, "committed", Some("value"));
    catch_up(&mut b, &mut a);
    write(&mut a, "uncommitted", Some("value"));
    for replica in [&mut b, &mut c] {
        tell(replica, alone(2, 1));
    }
    for key in ["replaced", "replaced", "last"] {
        write(&mut b, key, Some("value"));
    }
    compact(&mut b);
    catch_up(&mut c, &mut b);
    assert_eq!(c.log().reader().epoch_of(Offset::new(1)), Some(LeaderEpoch::ZERO));
    [a, b, c]
}

/// Replica 1 leads a compacted log in epoch 1, and is the only one in sync.
fn compacted_with_lone_leader() -> [Replica<SimDisk>; 3] {
    replicas(Durability::Replicated, &[1]).map(|mut replica| {
        let compacted = LogOptions {
            compact: true,
            ..options(Durability::Replicated)
        };
        replica.set_options(compacted, &mut Vec::new());
        tell(&mut replica, alone(1, 1));
        replica
    })
}

fn alone(leader: i32, epoch: i32) -> PartitionState {
    PartitionState {
        in_sync_min: 1,
        ..state(leader, epoch, epoch, &[leader])
    }
}

#[test]
fn a_record_does_not_survive_in_a_gap_that_the_leader_has_copied_and_is_saved_if_it_may_have_been_committed() {
    for unclean_epoch in [None, Some(LeaderEpoch::new(1))] {
        let [mut a, _, mut c] = with_copied_gap();
        for replica in [&mut a, &mut c] {
            tell(
                replica,
                PartitionState {
                    unclean_epoch,
                    ..alone(3, 2)
                },
            );
        }
        catch_up(&mut a, &mut c);
        assert_eq!(a.log().size_bytes(), c.log().size_bytes());
        assert_eq!(a.log().saved_tails().unwrap().is_empty(), unclean_epoch.is_none());
    }
}

#[test]
fn a_compacted_log_that_is_copied_again_reports_only_its_saved_records() {
    let [mut a, mut b, _] = compacted_with_lone_leader();
    for key in ["replaced", "replaced", "kept"] {
        write(&mut a, key, Some("committed"));
    }
    compact(&mut a);
    catch_up(&mut b, &mut a);
    write(&mut a, "last", Some("lost"));
    for replica in [&mut a, &mut b] {
        let state = PartitionState {
            unclean_epoch: Some(LeaderEpoch::new(2)),
            ..alone(2, 2)
        };
        tell(replica, state);
    }

    fetch(&mut a, &mut b);

    assert_eq!(a.log().log_end_offset(), Offset::ZERO);
    assert_eq!(a.take_saved_from(), Some(Offset::new(3)));
    catch_up(&mut a, &mut b);
    assert_eq!(a.take_saved_from(), None);
}

#[test]
fn an_answer_without_records_does_not_confirm_a_record_in_a_copied_gap() {
    let [mut a, _, mut c] = with_copied_gap();
    for replica in [&mut a, &mut c] {
        tell(replica, alone(3, 2));
    }
    fetch_changed(&mut a, &mut c, |answer| {
        let Fetched::Records { ends, .. } = answer else {
            panic!("{answer:?}")
        };
        *answer = Fetched::records(bytes::Bytes::new(), *ends);
    });
    assert_eq!(a.high_watermark(), Offset::new(1));
    catch_up(&mut a, &mut c);
    assert_eq!(a.log().size_bytes(), c.log().size_bytes());
}

#[test]
fn committed_records_of_an_epoch_that_compaction_has_erased_are_not_reported_as_lost() {
    let [mut a, mut b, mut c] = replicas(Durability::Replicated, &[1, 2]);
    let compacted = LogOptions {
        compact: true,
        ..options(Durability::Replicated)
    };
    for replica in [&mut a, &mut b, &mut c] {
        replica.set_options(compacted.clone(), &mut Vec::new());
    }
    write(&mut a, "first", Some("value"));
    for replica in [&mut a, &mut b] {
        tell(replica, alone(1, 1));
    }
    write(&mut a, "replaced", Some("value"));
    catch_up(&mut b, &mut a);
    for replica in [&mut b, &mut c] {
        tell(replica, alone(2, 2));
    }
    for key in ["replaced", "last"] {
        write(&mut b, key, Some("value"));
    }
    compact(&mut b);
    catch_up(&mut c, &mut b);
    assert_eq!(c.log().reader().epoch_of(Offset::new(1)), Some(LeaderEpoch::ZERO));
    for replica in [&mut a, &mut c] {
        tell(replica, alone(3, 3));
    }
    catch_up(&mut a, &mut c);
    assert_eq!(a.log().size_bytes(), c.log().size_bytes());
    assert!(a.log().saved_tails().unwrap().is_empty());
}

/// Replica 1 has replaced the value at offset 0 with a record that replica 2 lacks. Replica 3 is in the middle of its copy: it has the
/// gap, and ends where replica 2 does.
fn with_unfinished_copy() -> [Replica<SimDisk>; 3] {
    let [mut a, mut b, mut c] = compacted_with_lone_leader();
    for key in ["replaced", "kept"] {
        write(&mut a, key, Some("old"));
    }
    catch_up(&mut b, &mut a);
    tell(&mut a, alone(1, 2));
    for key in ["replaced", "last"] {
        write(&mut a, key, Some("lost"));
    }
    compact(&mut a);
    tell(&mut c, alone(1, 2));
    fetch_changed(&mut c, &mut a, |answer| {
        if let Fetched::Records { records, .. } = answer {
            records.truncate(BatchHeader::parse(records).unwrap().size_bytes());
        }
    });
    assert_eq!(
        (first_offset(&a), first_offset(&c), c.log().log_end_offset().get()),
        (1, 1, 2)
    );
    [a, b, c]
}

/// Replica 2 leads after an unclean election, or after a comparison in which a log was a restored snapshot.
fn elections_that_lose_records() -> [PartitionState; 2] {
    let epoch = Some(LeaderEpoch::new(3));
    [(epoch, None), (None, epoch)].map(|(unclean_epoch, compared_epoch)| PartitionState {
        unclean_epoch,
        compared_epoch,
        ..alone(2, 3)
    })
}

#[test]
fn a_value_that_lost_records_had_replaced_is_on_all_replicas_after_the_election() {
    for elected in elections_that_lose_records() {
        let [mut a, mut b, mut c] = with_unfinished_copy();
        for replica in [&mut a, &mut b, &mut c] {
            tell(replica, elected.clone());
        }
        catch_up(&mut a, &mut b);
        assert_eq!(first_offset(&a), 0);
        assert!(!a.log().saved_tails().unwrap().is_empty());
        write(&mut b, "next", Some("new"));
        catch_up(&mut a, &mut b);
        catch_up(&mut c, &mut b);
        assert_eq!((first_offset(&c), c.log().log_end_offset().get()), (0, 3));
    }
}

#[test]
fn an_unfinished_copy_that_ends_where_the_new_leader_does_gets_in_sync_only_with_all_values() {
    for elected in elections_that_lose_records() {
        let [_, mut b, mut c] = with_unfinished_copy();
        c.log_mut().sync_now().unwrap();
        let mut c = idle(3, c.log().disk(), Durability::Replicated);
        c.set_options(b.log().options().clone(), &mut Vec::new());
        for replica in [&mut b, &mut c] {
            tell(replica, elected.clone());
        }
        assert!(!fetch(&mut c, &mut b).contains(&Effect::Propose));
        catch_up(&mut c, &mut b);
        assert_eq!((first_offset(&c), c.log().log_end_offset().get()), (0, 2));
        assert!(c.log().saved_tails().unwrap().is_empty());
        assert!(b.take_proposal().is_some());
    }
}

#[test]
fn a_finished_copy_is_kept_if_the_new_leader_has_all_its_records() {
    let [mut a, _, mut c] = with_unfinished_copy();
    catch_up(&mut c, &mut a);
    let suspected = PartitionState {
        unclean_epoch: Some(LeaderEpoch::new(3)),
        ..alone(1, 3)
    };
    for replica in [&mut a, &mut c] {
        tell(replica, suspected.clone());
    }
    assert!(fetch(&mut c, &mut a).contains(&Effect::Propose));
    assert_eq!(c.log().log_end_offset().get(), 4);
}

#[test]
fn a_leader_without_copied_gaps_confirms_records_above_the_followers_high_watermark() {
    let [mut a, mut b, _] = replicas(Durability::Replicated, &[1, 2]);
    let compacted = LogOptions {
        compact: true,
        ..options(Durability::Replicated)
    };
    for replica in [&mut a, &mut b] {
        replica.set_options(compacted.clone(), &mut Vec::new());
    }
    write(&mut a, "first", Some("value"));
    fetch(&mut b, &mut a);
    assert_eq!(b.high_watermark(), Offset::ZERO);
    for replica in [&mut a, &mut b] {
        let compared_epoch = Some(LeaderEpoch::new(1));
        tell(
            replica,
            PartitionState {
                compared_epoch,
                ..alone(1, 1)
            },
        );
    }
    write(&mut a, "second", Some("value"));
    fetch(&mut b, &mut a);
    assert_eq!(b.log().log_end_offset().get(), 2);
    assert!(b.log().saved_tails().unwrap().is_empty());
}

#[test]
fn a_leader_does_not_vouch_for_gaps_that_it_has_copied() {
    let [mut a, _, mut c] = with_missed_tombstone();
    tell(&mut a, state(1, 0, 2, &[1, 2, 3]));
    compact(&mut a);
    let [_, mut b, _] = replicas(Durability::Replicated, &[1]);
    for replica in [&mut b, &mut c] {
        replica.set_options(a.log().options().clone(), &mut Vec::new());
    }
    catch_up_untold(&mut b, &mut a);
    let restarted = idle(2, b.log().disk(), Durability::Replicated);
    assert!(restarted.log().reader().foreign_gaps_to() >= Offset::new(2));
    for replica in [&mut b, &mut c] {
        tell(replica, state(2, 1, 3, &[2]));
    }
    catch_up(&mut c, &mut b);
    assert_eq!((first_offset(&c), c.log().log_end_offset().get()), (2, 4));
}

#[test]
fn a_record_does_not_survive_in_a_copied_gap_if_a_crash_has_lowered_the_high_watermark_of_the_leader() {
    let [mut a, _, c] = with_copied_gap();
    let mut c = Replica::open(c.broker, c.log, Offset::ZERO).unwrap();
    for replica in [&mut a, &mut c] {
        // Below its minimum of in-sync replicas, the leader commits nothing.
        let waiting = PartitionState {
            in_sync_min: 2,
            ..alone(3, 2)
        };
        tell(replica, waiting);
    }
    catch_up(&mut a, &mut c);
    assert_eq!(a.log().size_bytes(), c.log().size_bytes());
}

#[test]
fn a_copied_gap_is_filled_after_an_election_that_lost_records_even_if_a_crash_has_lowered_the_high_watermark() {
    // The first gap reaches the end of the new leader's log, and the second lies before it.
    let orders = [["kept", "replaced"], ["replaced", "kept"]];
    for (keys, elected) in orders
        .into_iter()
        .flat_map(|keys| elections_that_lose_records().map(|it| (keys, it)))
    {
        let [mut a, mut b, mut c] = compacted_with_lone_leader();
        for key in keys {
            write(&mut a, key, Some("old"));
        }
        catch_up(&mut b, &mut a);
        write(&mut a, "other", Some("lost"));
        for replica in [&mut a, &mut c] {
            tell(replica, alone(1, 2));
        }
        for key in ["replaced", "last"] {
            write(&mut a, key, Some("lost"));
        }
        compact(&mut a);
        catch_up(&mut c, &mut a);
        let mut c = Replica::open(c.broker, c.log, Offset::ZERO).unwrap();
        for replica in [&mut b, &mut c] {
            tell(replica, elected.clone());
        }
        catch_up(&mut c, &mut b);
        assert_eq!(c.log().size_bytes(), b.log().size_bytes(), "{keys:?}");
        assert!(!c.log().saved_tails().unwrap().is_empty());
    }
}

#[test]
fn an_eligible_replica_keeps_its_committed_records_if_it_cannot_rule_out_an_unclean_election() {
    let [_, mut b, mut c] = with_copied_gap();
    tell(&mut c, state(3, 2, 2, &[2, 3]));
    write(&mut c, "uncommitted", Some("value"));
    // A node that has loaded a snapshot of the metadata takes the latest election for unclean.
    let suspected = PartitionState {
        eligible: vec![c.broker()],
        unclean_epoch: Some(LeaderEpoch::new(3)),
        ..state(2, 3, 3, &[2])
    };
    for replica in [&mut b, &mut c] {
        tell(replica, suspected.clone());
    }
    fetch(&mut c, &mut b);
    assert_eq!(c.log().log_end_offset(), b.log().log_end_offset());
}
