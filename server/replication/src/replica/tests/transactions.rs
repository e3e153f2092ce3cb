//! The last stable offset, verification and markers.

use std::ops::ControlFlow;
use std::time::Duration;

use model::record_batch::{BatchHeader, BatchProducer};
use model::{ProducerEpoch, ProducerId, Sequence};
use storage::compaction::CleaningLimits;

use super::followers::{fetch, fetch_changed, replicas, state, tell};
use super::*;
use crate::{Fetched, Marker, MarkerCondition, ProducerHistory};

const PRODUCER: ProducerId = ProducerId::new(7);
const DAY_MS: i64 = 24 * 3_600_000;

fn records(epoch: i16, sequence: i32) -> bytes::Bytes {
    let mut builder = BatchBuilder::new(BatchOptions {
        producer: Some(BatchProducer {
            id: PRODUCER,
            epoch: ProducerEpoch::new(epoch),
            base_sequence: Sequence::from_wire(sequence),
        }),
        transactional: true,
        ..BatchOptions::default()
    });
    builder.append(NOW, Some(b"k"), Some(b"v"), &[]).unwrap();
    builder.build().unwrap()
}

fn header(epoch: i16, sequence: i32) -> BatchHeader {
    BatchHeader::parse(&records(epoch, sequence)).unwrap()
}

fn produce(leader: &mut Replica<SimDisk>, epoch: i16, sequence: i32) {
    let bytes = records(epoch, sequence);
    let (batch, wait) = (bytes[..].into(), false);
    let outcomes = leader.append_all(&[Produced { batch, wait }], Origin::Client, NOW, &mut Vec::new());
    outcomes.unwrap().remove(0).unwrap();
}

fn commit(epoch: i16) -> Marker {
    Marker {
        producer_id: PRODUCER,
        producer_epoch: ProducerEpoch::new(epoch),
        commits: true,
        coordinator_epoch: 2,
        raises_epoch: false,
        condition: MarkerCondition::None,
    }
}

fn decided(leader_epoch: i32, decision: i64) -> Marker {
    let (leader_epoch, decision) = (LeaderEpoch::new(leader_epoch), Offset::new(decision));
    Marker {
        condition: MarkerCondition::Decided { leader_epoch, decision },
        ..commit(0)
    }
}

/// Returns whether the marker was written.
fn end(leader: &mut Replica<SimDisk>, marker: Marker) -> Result<bool, ErrorCode> {
    Ok(leader.append_marker(&marker, NOW, &mut Vec::new())?.0.is_some())
}

fn alone() -> Replica<SimDisk> {
    replica(&SimDisk::new(1), Durability::Replicated)
}

fn catch_up(follower: &mut Replica<SimDisk>, leader: &mut Replica<SimDisk>) {
    (0..8).for_each(|_| drop(fetch(follower, leader)));
}

fn ends(replica: &Replica<SimDisk>) -> (i64, i64) {
    (replica.last_stable_offset().get(), replica.high_watermark().get())
}

/// Both replicas have a record, a transaction and its marker at offset 2, which is not committed.
fn with_uncommitted_marker() -> [Replica<SimDisk>; 3] {
    let [mut a, mut b, c] = replicas(Durability::Replicated, &[1, 2]);
    append(&mut a, &["x"], false);
    produce(&mut a, 0, 0);
    catch_up(&mut b, &mut a);
    end(&mut a, commit(0)).unwrap();
    fetch(&mut b, &mut a);
    [a, b, c]
}

#[test]
fn a_transaction_is_stable_once_its_marker_is_committed() {
    let [mut a, mut b, _] = with_uncommitted_marker();
    assert_eq!([&a, &b].map(ends), [(1, 2), (1, 2)]);
    let waiter = a.wait_for_stable(Offset::new(1), &mut Vec::new()).unwrap();
    let effects = fetch_changed(&mut b, &mut a, |answer| {
        assert!(matches!(answer, Fetched::Records { ends, .. } if ends.last_stable_offset.get() == 3));
    });
    assert!(effects.contains(&Effect::Reached(waiter)));
    assert_eq!([&a, &b].map(ends), [(3, 3), (3, 3)]);
}

#[test]
fn records_behind_an_open_transaction_wake_no_committed_reader_until_they_are_deleted() {
    let mut leader = alone();
    produce(&mut leader, 0, 0);
    let waiter = leader.wait_for_stable(Offset::ZERO, &mut Vec::new()).unwrap();
    assert_eq!(append(&mut leader, &["x", "y"], false).1, []);
    let mut effects = Vec::new();
    leader.delete_records_before(Offset::new(2), &mut effects).unwrap();
    leader.on_tick(Duration::MAX, Monotonic::default(), &mut effects);
    assert_eq!((ends(&leader), effects), ((2, 3), vec![Effect::Reached(waiter)]));
}

#[test]
fn a_snapshot_above_the_high_watermark_makes_nothing_stable() {
    let [mut a, mut b, _] = with_uncommitted_marker();
    let start = Start {
        clean: true,
        recovery_point: b.log_mut().close().unwrap(),
        ..Start::default()
    };
    let (disk, options) = (b.log().disk().clone(), b.log().options().clone());
    let (log, _) = PartitionLog::open(disk, b.log().directory(), options, start, NOW).unwrap();
    let mut b = Replica::open(b.broker, log, b.high_watermark()).unwrap();
    assert_eq!(ends(&b), (1, 2));
    tell(&mut b, state(1, 0, 0, &[1, 2]));
    fetch(&mut b, &mut a);
    assert_eq!(ends(&b), (3, 3));
}

#[test]
fn a_marker_that_the_next_leader_lacks_leaves_its_transaction_open() {
    let [mut a, mut b, _] = replicas(Durability::Replicated, &[1, 2]);
    produce(&mut a, 0, 0);
    catch_up(&mut b, &mut a);
    end(&mut a, commit(0)).unwrap();
    for replica in [&mut a, &mut b] {
        tell(replica, state(2, 1, 1, &[1, 2]));
    }
    append(&mut b, &["x", "y"], false);
    catch_up(&mut a, &mut b);
    assert_eq!([&a, &b].map(ends), [(0, 3), (0, 3)]);
}

#[test]
fn a_marker_of_the_current_epoch_is_a_repeat_or_late_if_it_should_raise_the_epoch() {
    let mut leader = alone();
    let raising = |epoch| Marker {
        raises_epoch: true,
        ..commit(epoch)
    };
    produce(&mut leader, 0, 0);
    assert_eq!(
        [1, 1].map(|epoch| end(&mut leader, raising(epoch))),
        [Ok(true), Ok(false)]
    );
    produce(&mut leader, 1, 0);
    for late in [raising(1), raising(0), commit(0)] {
        assert_eq!(end(&mut leader, late), Err(ErrorCode::InvalidProducerEpoch));
    }
    assert_eq!(end(&mut leader, raising(2)), Ok(true));
    produce(&mut leader, i16::MAX, 0);
    assert_eq!(
        [(); 2].map(|()| end(&mut leader, raising(i16::MAX))),
        [Ok(true), Ok(false)]
    );
}

#[test]
fn an_earlier_coordinator_is_fenced() {
    let mut leader = alone();
    let outcomes = [-1, 2, 2, 1, -1].map(|coordinator_epoch| {
        end(
            &mut leader,
            Marker {
                coordinator_epoch,
                ..commit(0)
            },
        )
    });
    let fenced = Err(ErrorCode::TransactionCoordinatorFenced);
    assert_eq!(outcomes, [Ok(true), Ok(true), Ok(true), fenced, fenced]);
}

#[test]
fn a_delayed_marker_does_not_end_the_next_transaction() {
    let [mut a, mut b, _] = replicas(Durability::Replicated, &[1, 2]);
    produce(&mut a, 0, 0);
    assert_eq!(end(&mut a, decided(0, 10)), Ok(true));
    let (appended, waiter) = a.append_marker(&decided(0, 10), NOW, &mut Vec::new()).unwrap();
    assert_eq!(appended, None);
    fetch(&mut b, &mut a);
    assert!(fetch(&mut b, &mut a).contains(&Effect::Reached(waiter.unwrap())));
    produce(&mut a, 0, 1);
    assert_eq!(a.append_marker(&decided(0, 9), NOW, &mut Vec::new()), Ok((None, None)));
    tell(&mut a, state(1, 1, 1, &[1, 2]));
    assert_eq!(end(&mut a, decided(0, 10)), Err(ErrorCode::FencedLeaderEpoch));
    assert_eq!(end(&mut a, decided(2, 20)), Err(ErrorCode::UnknownLeaderEpoch));
    assert_eq!(end(&mut b, decided(0, 20)), Err(ErrorCode::NotLeaderOrFollower));
    assert_eq!(end(&mut a, decided(1, 20)), Ok(true));
}

#[test]
fn an_abort_for_one_transaction_spares_any_other() {
    let mut leader = alone();
    let abort = |first| Marker {
        commits: false,
        condition: MarkerCondition::OpenSince(Offset::new(first)),
        ..commit(0)
    };
    produce(&mut leader, 0, 0);
    assert_eq!(
        [0, 0].map(|first| end(&mut leader, abort(first))),
        [Ok(true), Ok(false)]
    );
    produce(&mut leader, 0, 1);
    assert_eq!(
        [0, 2].map(|first| end(&mut leader, abort(first))),
        [Ok(false), Ok(true)]
    );
}

#[test]
fn only_a_verified_batch_opens_a_transaction() {
    let mut leader = alone();
    let guard = leader.begin_verification(&header(0, 0)).unwrap();
    assert_eq!(
        leader.check_verified(&header(0, 0), None),
        Err(ErrorCode::ConcurrentTransactions)
    );
    assert_eq!(leader.check_verified(&header(0, 0), guard), Ok(()));
    produce(&mut leader, 0, 0);
    assert_eq!(leader.begin_verification(&header(0, 1)), Ok(None));
    assert_eq!(leader.check_verified(&header(0, 1), guard), Ok(()));
    let early = leader.begin_verification(&header(1, 0)).unwrap();
    assert_eq!(
        leader.check_verified(&header(1, 0), early),
        Err(ErrorCode::ConcurrentTransactions)
    );
    end(&mut leader, commit(0)).unwrap();
    assert_eq!(leader.begin_verification(&header(0, 0)), Ok(None), "a repeat");
    for stale in [guard, None] {
        assert_eq!(
            leader.check_verified(&header(0, 1), stale),
            Err(ErrorCode::ConcurrentTransactions)
        );
    }
    let fresh = leader.begin_verification(&header(0, 1)).unwrap();
    assert_eq!(leader.check_verified(&header(0, 1), fresh), Ok(()));
    end(&mut leader, commit(1)).unwrap();
    assert_eq!(
        leader.check_verified(&header(0, 1), fresh),
        Err(ErrorCode::InvalidProducerEpoch)
    );
}

#[test]
fn the_marker_of_the_previous_epoch_does_not_undo_a_verification() {
    let mut leader = alone();
    produce(&mut leader, 0, 0);
    let guard = leader.begin_verification(&header(1, 0)).unwrap();
    let raising = Marker {
        raises_epoch: true,
        ..commit(1)
    };
    end(&mut leader, raising).unwrap();
    assert_eq!(leader.check_verified(&header(1, 0), guard), Ok(()));
}

#[test]
fn a_guard_outlives_neither_its_leader_epoch_nor_a_forgotten_marker() {
    let mut leader = alone();
    let guard = leader.begin_verification(&header(0, 0)).unwrap();
    end(&mut leader, commit(0)).unwrap();
    let now = Monotonic::default();
    assert_eq!(leader.producer_history(PRODUCER, now), ProducerHistory::Known);
    leader
        .log_mut()
        .remove_expired_producers(Timestamp::from_millis(i64::MAX));
    leader.on_tick(Duration::MAX, now, &mut Vec::new());
    assert_eq!(
        leader.check_verified(&header(0, 0), guard),
        Err(ErrorCode::ConcurrentTransactions)
    );
    let guard = leader.begin_verification(&header(0, 0)).unwrap();
    tell(&mut leader, state(1, 1, 1, &[1]));
    assert_eq!(
        leader.check_verified(&header(0, 0), guard),
        Err(ErrorCode::NotLeaderOrFollower)
    );
}

/// Removes the records that have been replaced, and then the markers without records.
fn compact(replica: &mut Replica<SimDisk>) {
    for day in [0, 2, 4] {
        let now = Timestamp::from_millis(NOW.millis() + day * DAY_MS);
        let view = replica.log().compaction_view(replica.high_watermark()).unwrap();
        let backlog = view.backlog((day > 0).then(|| replica.high_watermark()), now).unwrap();
        let mut cleaning = replica.begin_cleaning(&backlog, CleaningLimits::default(), now);
        let pace = &mut |_| ControlFlow::Continue(());
        cleaning.map_keys(pace).unwrap();
        while let Some(cleaned) = cleaning.clean_group(pace).unwrap() {
            replica.log_mut().swap_in(cleaned).unwrap();
        }
    }
}

#[test]
fn a_follower_with_the_records_of_a_transaction_does_not_miss_its_marker() {
    // The follower may have copied from an earlier leader that had removed later tombstones, but not these records.
    for noted in [0, 4] {
        let [mut a, mut b, mut c] = replicas(Durability::Replicated, &[1, 2, 3]);
        let compacted = LogOptions {
            compact: true,
            ..options(Durability::Replicated)
        };
        a.set_options(compacted, &mut Vec::new());
        produce(&mut a, 0, 0);
        fetch(&mut c, &mut a);
        tell(&mut a, state(1, 0, 1, &[1, 2]));
        c.log_mut().set_tombstones_removed_to(Offset::new(noted)).unwrap();
        end(
            &mut a,
            Marker {
                commits: false,
                ..commit(0)
            },
        )
        .unwrap();
        produce(&mut a, 0, 1);
        end(&mut a, commit(0)).unwrap();
        a.log_mut().roll(NOW).unwrap();
        catch_up(&mut b, &mut a);
        compact(&mut a);
        assert_eq!(
            a.log().reader().tombstones_removed_to(),
            Offset::ZERO,
            "a replica is out of sync"
        );
        for replica in [&mut a, &mut c] {
            tell(replica, state(1, 1, 2, &[1, 2, 3]));
        }
        compact(&mut a);
        assert_eq!(a.log().reader().tombstones_removed_to(), Offset::new(2));
        catch_up(&mut c, &mut a);
        assert_eq!(c.log().size_bytes(), a.log().size_bytes(), "the aborted record is gone");
    }
}
