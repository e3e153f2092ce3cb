//! Tests for choosing the current log, one case per line.

use super::super::note::MoveMarker;
use super::*;

const A: Uuid = Uuid::from_bytes([0xa; 16]);
const B: Uuid = Uuid::from_bytes([0xb; 16]);
const C: Uuid = Uuid::from_bytes([0xc; 16]);

fn note(id: u8, from: Uuid, to: Uuid) -> MoveMarkerState {
    MoveMarkerState::Move(MoveMarker {
        id: Uuid::from_bytes([id; 16]),
        from,
        to,
    })
}

fn judged(holders: &[(Uuid, MoveMarkerState)], missing: &[Uuid], assigned: Uuid) -> String {
    judged_with_new(holders, &[], missing, assigned)
}

fn judged_with_new(holders: &[(Uuid, MoveMarkerState)], new: &[Uuid], missing: &[Uuid], assigned: Uuid) -> String {
    let holders: Vec<LogCandidate> = holders
        .iter()
        .map(|(directory, noted)| LogCandidate {
            directory: *directory,
            noted: *noted,
            is_new: new.contains(directory),
        })
        .collect();
    let name = |at: &usize| format!("{:x}", holders[*at].directory.as_bytes()[0]);
    match judge(&holders, |id| !missing.contains(&id), Some(assigned)) {
        LogLocation::Nowhere => "nowhere".to_owned(),
        LogLocation::Unreadable => "unreadable".to_owned(),
        LogLocation::WaitsFor(id) => format!("waits for {:x}", id.as_bytes()[0]),
        LogLocation::Ambiguous(logs) => logs.iter().map(name).collect::<Vec<_>>().join(" or "),
        LogLocation::At {
            log,
            aside,
            note_is_over,
        } => {
            let aside: Vec<String> = aside
                .iter()
                .map(|(at, kind)| format!(" {:?} {}", kind, name(at)))
                .collect();
            let kept = if note_is_over { "" } else { ", note kept" };
            format!("{}{}{kept}", name(&log), aside.concat())
        }
    }
}

#[test]
fn the_log_is_where_the_move_has_got_to() {
    let (leaving, arrived) = (note(1, A, B), note(1, A, B));
    assert_eq!(judged(&[], &[], A), "nowhere");
    assert_eq!(judged(&[(A, MoveMarkerState::Nothing)], &[], A), "a");
    // Between steps 2 and 3.
    assert_eq!(judged(&[(A, leaving)], &[], A), "a");
    // Between 3 and 4, in either order of the directories.
    assert_eq!(judged(&[(A, leaving), (B, arrived)], &[], A), "b Deleted a");
    assert_eq!(judged(&[(B, arrived), (A, leaving)], &[], A), "b Deleted a");
    // Between 4 and 5.
    assert_eq!(judged(&[(B, arrived)], &[], A), "b");
    // The move was rolled back after step 3, and another has started since.
    assert_eq!(
        judged(&[(A, MoveMarkerState::Nothing), (B, arrived)], &[], A),
        "a Stray b"
    );
    assert_eq!(judged(&[(A, note(2, A, B)), (B, arrived)], &[], A), "a Stray b");
    assert_eq!(judged(&[(A, note(2, A, C)), (B, arrived)], &[], A), "a Stray b");
}

#[test]
fn what_a_missing_directory_would_have_to_tell_is_not_guessed() {
    let moving = note(1, A, B);
    assert_eq!(judged(&[(A, moving)], &[B], A), "waits for b");
    assert_eq!(judged(&[(A, moving)], &[B], B), "waits for b");
    assert_eq!(judged(&[(B, moving)], &[A], A), "waits for a");
    // The controller knows that the move finished.
    assert_eq!(judged(&[(B, moving)], &[A], B), "b, note kept");
    assert_eq!(judged(&[(A, MoveMarkerState::Nothing)], &[B], A), "a");
}

#[test]
fn damaged_notes_decide_nothing() {
    assert_eq!(judged(&[(A, MoveMarkerState::Damaged)], &[], A), "a");
    let arrived = note(1, A, B);
    assert_eq!(
        judged(&[(A, MoveMarkerState::Damaged), (B, arrived)], &[], A),
        "unreadable"
    );
    assert_eq!(
        judged(&[(A, arrived), (B, MoveMarkerState::Damaged)], &[], A),
        "unreadable"
    );
}

#[test]
fn nothing_tells_which_of_two_folders_that_no_move_has_left_is_the_log() {
    let (a, b) = ((A, MoveMarkerState::Nothing), (B, MoveMarkerState::Nothing));
    assert_eq!(judged(&[a, b], &[], A), "a or b");
    assert_eq!(judged(&[a, b], &[], B), "a or b");
    // The directory left by a move is identified, but the other two stay ambiguous.
    assert_eq!(judged(&[a, b, (C, note(1, A, C))], &[], A), "a or b");
}

#[test]
fn a_log_without_records_gives_way_to_one_that_has_some() {
    let (a, b, c) = (
        (A, MoveMarkerState::Nothing),
        (B, MoveMarkerState::Nothing),
        (C, MoveMarkerState::Nothing),
    );
    assert_eq!(judged_with_new(&[a, b], &[A], &[], A), "b Stray a");
    assert_eq!(judged_with_new(&[a, b], &[B], &[], B), "a Stray b");
    assert_eq!(judged_with_new(&[a, b], &[A, B], &[], B), "b Stray a");
    assert_eq!(judged_with_new(&[a, b], &[A, B], &[], C), "a Stray b");
    assert_eq!(judged_with_new(&[a, b, c], &[C], &[], C), "a or b");
    // A move marker takes precedence.
    let (leaving, arrived) = ((A, note(1, A, B)), (B, note(1, A, B)));
    assert_eq!(judged_with_new(&[leaving, arrived], &[B], &[], A), "b Deleted a");
}
