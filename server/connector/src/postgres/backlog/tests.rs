//! Runs a task against a model of the database, through crashes, lost answers, rivals and failovers.

use std::collections::BTreeSet;

use deployment::sink::{Sink, Target};
use proptest::prelude::*;

use super::*;

const RECORD_COUNT: i64 = 40;
const FETCH_RECORDS: i64 = 9;

fn sink(table: &str) -> PostgresSink {
    PostgresSink {
        connection: "reports".to_owned(),
        table: table.to_owned(),
        upsert: Vec::new(),
    }
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Trouble {
    None,
    /// The transaction commits, and the task does not hear of it.
    LostAnswer,
    Crash,
    /// A second task writes its next batch.
    Rival,
    /// The database loses its last transaction.
    Failover,
}

/// Each transaction with its position and its rows.
#[derive(Default)]
struct Database(Vec<(StoredPosition, Vec<i64>)>);

struct World {
    bad: BTreeSet<i64>,
    database: Database,
    changelog: SinkCommit,
    letters: Vec<i64>,
}

impl World {
    /// A rival is fenced, so it cannot commit to the changelog.
    fn step(&mut self, task: &mut Backlog, trouble: Trouble) {
        if task.is_empty() {
            let (start, _) = task.fetch_position();
            let end = (start + FETCH_RECORDS).min(RECORD_COUNT);
            task.admit((start..end).map(|offset| (offset, Some(0))), (end, Some(0)));
        }

        let stored = self.database.0.last().map(|(position, _)| *position);
        let batch = Vec::from_iter(task.batch());
        if stored.map(|stored| stored.next) != task.expected() {
            task.follow(stored).unwrap();
        } else if batch.iter().any(|offset| self.bad.contains(offset)) {
            if !task.halve() && trouble != Trouble::Rival {
                task.reject(&batch);
                self.letters.extend(batch);
                self.changelog = task.commit.clone();
            }
        } else if let Some(position) = task.after_batch() {
            self.database.0.push((position, batch));
            if trouble != Trouble::LostAnswer {
                task.note_written();
            }
        }
    }
}

proptest! {
    #[test]
    fn each_record_is_in_the_table_once_or_is_a_dead_letter(
        bad in prop::collection::btree_set(0..RECORD_COUNT, 0..8),
        troubles in prop::collection::vec(
            (prop::sample::select(&[Trouble::None, Trouble::None, Trouble::LostAnswer, Trouble::Crash, Trouble::Rival, Trouble::Failover][..]), any::<bool>()),
            0..60,
        ),
    ) {
        let mut world = World { bad, database: Database::default(), changelog: SinkCommit::default(), letters: Vec::new() };
        let mut task = Backlog::new(&sink("t"), SinkCommit::default());
        let mut rival = Backlog::new(&sink("t"), SinkCommit::default());
        let has_failover = troubles.iter().any(|(trouble, _)| *trouble == Trouble::Failover);

        for (trouble, commits) in troubles.into_iter().chain([(Trouble::None, true); 200]) {
            match trouble {
                Trouble::Crash => rival = std::mem::replace(&mut task, Backlog::new(&sink("t"), world.changelog.clone())),
                Trouble::Rival => world.step(&mut rival, trouble),
                Trouble::Failover if world.database.0.len() > 1 => drop(world.database.0.pop()),
                _ => world.step(&mut task, trouble),
            }
            if commits {
                world.changelog = task.commit.clone();
            }
        }

        let rows = Vec::from_iter(world.database.0.iter().flat_map(|(_, rows)| rows.clone()));
        prop_assert_eq!(&rows, &Vec::from_iter((0..RECORD_COUNT).filter(|offset| !world.bad.contains(offset))));
        prop_assert_eq!(task.commit.counts.delivered, rows.len() as u64);
        prop_assert_eq!(task.commit.position.first_unfinished(), RECORD_COUNT);
        prop_assert_eq!(&BTreeSet::from_iter(world.letters.iter().copied()), &world.bad);
        prop_assert!(has_failover || world.letters.len() == world.bad.len());
    }
}

#[test]
fn a_missing_position_stops_the_task_unless_the_sink_has_another_table() {
    let mut backlog = Backlog::new(&sink("t"), SinkCommit::default());
    backlog.admit([(0, None)].into_iter(), (1, None));
    backlog.note_written();

    assert_eq!(Backlog::new(&sink("other"), backlog.commit.clone()).expected(), None);
    assert_eq!(backlog.expected(), Some(1));
    assert_eq!(backlog.follow(None), Err(MissingPosition));
}

#[test]
fn after_a_restore_the_originals_row_can_move_the_task_back_but_not_forward() {
    let mut original = Backlog::new(&sink("t"), SinkCommit::default());
    original.admit((0..5).map(|offset| (offset, Some(0))), (5, Some(0)));
    original.note_written();
    let stored_sink = Sink {
        target: Target::Postgres(sink("t")),
        skipped: Default::default(),
        restore_id: Some("restore".to_owned()),
    };
    let restored = |mut commit: SinkCommit| {
        commit.note_restore(&stored_sink, 1001);
        Backlog::new(&sink("t"), commit)
    };

    for (next, position) in [(9, 5), (5, 5), (2, 2)] {
        let mut task = restored(original.commit.clone());
        assert!(task.shares_row());
        let stored = StoredPosition {
            next,
            leader_epoch: Some(0),
            records: next,
        };
        task.leave_row(Some(stored), 77).unwrap();

        let task = restored(task.commit);
        assert!(!task.shares_row());
        assert_eq!(task.fetch_position().0, position);
        assert_eq!((task.expected(), task.commit.started_ms), (None, Some(77)));
    }
    assert_eq!(restored(original.commit).leave_row(None, 77), Err(MissingPosition));
}
