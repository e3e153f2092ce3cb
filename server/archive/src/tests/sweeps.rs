//! What the sweep deletes, and which points expire.

use super::*;

/// The indexes of the points that expire at a time. Each point is given by its time, and by whether it is partial.
fn expired(points: &[(Duration, bool)], now: Duration) -> Vec<usize> {
    let points = points.iter().map(|(after, is_partial)| point_at(*after, *is_partial));
    let listing = Listing {
        points: points.collect(),
        unreadable: Vec::new(),
    };

    let ids = crate::sweep::expired(&listing, time_at(now), &Memory::new().options);
    let indexes = 0..listing.points.len();
    indexes
        .filter(|index| ids.contains(&listing.points[*index].id))
        .collect()
}

#[test]
fn a_piece_that_two_passes_find_without_a_name_can_still_enter_a_point() {
    let host = Memory::new();
    let mut sweeper = Sweeper::default();
    let mut leader = Leader::new();
    leader.append(&["a=1"]);

    host.inject("manifest", Fault::Freeze);
    let uploading = begin(leader.uploading(&host));
    sweep(&mut sweeper, &host);
    let log = finish(uploading).unwrap();

    host.advance(50 * MINUTE);
    let cluster = OneBroker::new(&host, &log);
    host.inject("complete", Fault::Freeze);
    let taking = begin(take_point(&host, &cluster, Attempt::default()));
    leader.delete_before(1);
    assert_eq!(bounds(&leader.upload(&host)), []);

    host.advance(10 * MINUTE);
    sweep(&mut sweeper, &host);
    finish(taking).unwrap();
    host.advance(HOUR);
    sweep(&mut sweeper, &host);

    assert_eq!(values(&restored(&host, &log)), ["a=1"]);
}

#[test]
fn no_pass_runs_within_the_interval_after_the_last() {
    let host = Memory::new();
    let mut sweeper = Sweeper::default();
    sweep(&mut sweeper, &host);

    host.advance(59 * MINUTE);
    assert_eq!(
        finish(sweeper.sweep(&host, (METADATA_OFFSET, &BTreeSet::new()))),
        Ok(None)
    );
    host.advance(MINUTE);
    assert!(sweeper.is_due(&host));
}

#[test]
fn an_expired_point_goes_with_the_pieces_that_only_it_names() {
    let host = Memory::new();
    let mut leader = Leader::new();
    leader.append(&["a=1"]);
    point_of(&host, &leader.upload(&host));

    host.advance(24 * HOUR);
    leader.append(&["b=2"]);
    leader.delete_before(1);
    let log = leader.upload(&host);
    let kept = point_of(&host, &log);

    assert_eq!(sweep_thrice(&host), [0, 0, 4]);
    assert_eq!(host.names(".log"), [records_name(&log.pieces[0])]);
    assert_eq!(finish(list_points(&host)).unwrap().points, [kept]);
}

#[test]
fn only_metadata_that_is_as_new_as_a_manifest_proves_the_deletion_of_its_topic() {
    let host = Memory::new();
    let mut leader = Leader::new();
    leader.append(&["a=1"]);
    leader.upload(&host);
    let sweep_at = |offset| finish(Sweeper::default().sweep(&host, (offset, &BTreeSet::new()))).unwrap();

    sweep_at(METADATA_OFFSET.plus(-1));
    assert_eq!(host.names("manifest").len(), 1);
    sweep_at(METADATA_OFFSET);
    assert_eq!(host.names("manifest").len(), 0);
}

#[test]
fn foreign_objects_and_the_pieces_of_an_unreadable_manifest_stay() {
    let host = Memory::new();
    let mut leader = Leader::new();
    leader.append(&["a=1"]);
    leader.upload(&host);
    host.flip_bit(&manifest::name_of(KEY));
    host.set("logs/notes.txt", "mine".into());
    host.set("points/old/complete", "mine".into());

    assert_eq!(sweep_thrice(&host), [0, 0, 0]);
}

#[test]
fn after_an_hour_only_the_first_point_of_each_hour_stays() {
    let points = [5, 30, 65, 90, 130, 150].map(|minutes| (minutes * MINUTE, false));
    assert_eq!(expired(&points, 150 * MINUTE), [1]);
    assert_eq!(expired(&points, 151 * MINUTE), [1, 3]);
}

#[test]
fn a_whole_point_stands_for_its_hour_rather_than_an_earlier_partial_one() {
    let points = [(5, true), (10, false), (65, true), (70, true), (125, false)];
    let points = points.map(|(minutes, is_partial)| (minutes * MINUTE, is_partial));
    assert_eq!(expired(&points, 5 * HOUR), [0, 3]);
}

#[test]
fn only_the_newest_whole_point_outlasts_the_retention() {
    let points = [(HOUR, false), (2 * HOUR, false), (3 * HOUR, true)];
    assert_eq!(expired(&points, 25 * HOUR), [0; 0]);
    assert_eq!(expired(&points, 100 * HOUR), [0, 2]);
}
