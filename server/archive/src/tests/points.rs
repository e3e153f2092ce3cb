//! How points are taken, chosen and verified.

use super::*;

fn uploaded(host: &Memory) -> (Leader, ArchivedLog) {
    let mut leader = Leader::new();
    leader.append(&["a=1"]);
    let log = leader.upload(host);
    (leader, log)
}

#[test]
fn a_point_outlasts_a_fault_of_each_of_its_writes() {
    for ending in ["broker-1", "metadata.checkpoint", "complete"] {
        for fault in [Fault::Failure, Fault::LostAnswer, Fault::FalseConflict] {
            let host = Memory::new();
            let (_, log) = uploaded(&host);
            host.inject(ending, fault);
            let point = point_of(&host, &log);

            let contents = finish(read_contents(&host, &point)).unwrap();
            assert_eq!((&contents.metadata[..], &contents.logs[&KEY]), (&b"snapshot"[..], &log));
            assert_eq!(finish(list_points(&host)).unwrap().points, [point]);
        }
    }
}

#[test]
fn a_leader_that_the_metadata_has_replaced_voids_the_attempt() {
    let host = Memory::new();
    let mut cluster = OneBroker::new(&host, &uploaded(&host).1);
    cluster.leadership.leader_epoch = LeaderEpoch::new(1);

    let taken = finish(take_point(&host, &cluster, Attempt::default()));
    assert_eq!(taken, Err(PointError::Changed));
}

#[test]
fn brokers_that_agree_on_old_metadata_take_no_point() {
    let host = Memory::new();
    let mut cluster = OneBroker::new(&host, &uploaded(&host).1);
    let mut take = |committed| {
        cluster.committed_metadata = committed;
        finish(take_point(&host, &cluster, Attempt::default()))
    };

    assert_eq!(take(Some(METADATA_OFFSET.plus(1))), Err(PointError::MetadataBehind));
    assert_eq!(take(None), Err(PointError::SilentController));
}

#[test]
fn a_partial_point_has_what_was_archived_of_an_offline_partition() {
    let host = Memory::new();
    let (_, log) = uploaded(&host);
    let mut cluster = OneBroker::new(&host, &log);
    cluster.problem = Some("its disk has failed".to_owned());

    let refused = finish(take_point(&host, &cluster, Attempt::default())).unwrap_err();
    assert_eq!(refused.to_string(), "cannot back up orders-0: its disk has failed");

    let attempt = Attempt {
        accepts_partial: true,
        ..Attempt::default()
    };
    let point = finish(take_point(&host, &cluster, attempt)).unwrap();
    assert!(point.is_partial());
    assert_eq!(finish(read_contents(&host, &point)).unwrap().logs[&KEY], log);
}

#[test]
fn a_coordinator_that_stood_still_leaves_no_point() {
    for ending in ["metadata.checkpoint", "complete"] {
        let host = Memory::new();
        let cluster = OneBroker::new(&host, &uploaded(&host).1);
        host.inject(ending, Fault::Freeze);
        let frozen = begin(take_point(&host, &cluster, Attempt::default()));
        host.advance(31 * MINUTE);

        assert_eq!(finish(frozen), Err(PointError::Overdue));
        assert_eq!(host.names("complete"), [""; 0]);
    }
}

#[test]
fn a_verification_finds_a_missing_object_and_a_flipped_bit() {
    for ending in [".log", ".meta", "broker-1", "metadata.checkpoint"] {
        for problem in ["it is missing", "it is corrupt"] {
            let host = Memory::new();
            let (mut leader, log) = uploaded(&host);
            let sound = point_of(&host, &log);
            leader.append(&["b=2"]);
            let points = [sound, point_of(&host, &leader.upload(&host))];
            let before = finish(verify(&host, &points, &mut |_| {})).unwrap();
            assert_eq!((before.points, before.pieces, before.damaged_objects), (2, 2, 0));

            let name = host.names(ending).pop().unwrap();
            if problem == "it is missing" {
                host.remove(&name);
            } else {
                host.flip_bit(&name);
            }

            let after = finish(verify(&host, &points, &mut |_| {})).unwrap();
            let found = after.damage.iter().map(|damage| (&*damage.object, &*damage.problem));
            assert_eq!(Vec::from_iter(found), [(&*name, problem)]);
            assert_eq!(after.damaged_points, [points[1].id]);
        }
    }
}

#[test]
fn the_newest_whole_point_that_is_not_later_is_chosen() {
    let points = [
        point_at(HOUR, false),
        point_at(2 * HOUR, false),
        point_at(3 * HOUR, true),
    ];
    let at = |after| Some(At::Time(time_at(after)));

    assert_eq!(choose(&points, None, false), Ok(&points[1]));
    assert_eq!(choose(&points, None, true), Ok(&points[2]));
    assert_eq!(choose(&points, at(2 * HOUR), false), Ok(&points[1]));
    assert_eq!(choose(&points, at(2 * HOUR - MINUTE), false), Ok(&points[0]));
    assert_eq!(choose(&points, Some(At::Point(points[0].id)), false), Ok(&points[0]));
}

#[test]
fn a_choice_that_fails_says_why() {
    let points = [point_at(HOUR, false), point_at(2 * HOUR, true)];
    let unknown = point_at(MINUTE, false).id;
    let error = |at| choose(&points, Some(at), false).unwrap_err();

    assert_eq!(choose(&[], None, true), Err(ChoiceError::Empty));
    assert_eq!(error(At::Time(START)), ChoiceError::TooEarly(time_at(HOUR)));
    assert_eq!(error(At::Point(unknown)), ChoiceError::Unknown(unknown));
    assert!(matches!(error(At::Point(points[1].id)), ChoiceError::Partial { point, .. } if point == points[1].id));
}
