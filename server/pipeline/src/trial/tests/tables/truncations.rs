//! A TRUNCATE from Debezium deletes the earlier rows of its table, in all partitions.

use std::collections::BTreeMap;
use std::time::Duration;

use model::PartitionIndex;
use proptest::prelude::*;
use serde_json::{Value, json};
use streams::Limits;

use super::{Run, file, record, topic};
use crate::trial::tests::properties::{Move, any_limits, any_move};

const TABLE: &str = "- table: { format: debezium }";
const PARTITIONS: u32 = 3;

#[derive(Clone, Copy, Debug)]
enum Statement {
    Write {
        id: u32,
        partner: u32,
    },
    Delete {
        id: u32,
    },
    /// A producer chooses any partition for a record without a key.
    Truncate {
        partition: i32,
    },
}

impl Run {
    /// Eight events share a timestamp, so only their own times tell the order.
    fn execute(&mut self, name: &str, table: &str, statement: Statement) {
        self.time_ms += 1;
        let (op, id, after, partition) = match statement {
            Statement::Write { id, partner } => ("u", Some(id), json!({ "partner": partner }), None),
            Statement::Delete { id } => ("d", Some(id), Value::Null, None),
            Statement::Truncate { partition } => ("t", None, Value::Null, Some(PartitionIndex::new(partition))),
        };

        let key = id.map(|id| json!({ "id": id }).to_string());
        let event = json!({ "op": op, "after": after, "source": { "table": table }, "ts_ns": self.time_ms });
        let record = record(key.as_deref(), Some(&event.to_string()), self.time_ms / 8);
        self.trial.push(&topic(name), partition, record).unwrap();
    }
}

fn any_statement() -> impl Strategy<Value = Statement> {
    prop_oneof![
        8 => (0..6_u32, 0..6_u32).prop_map(|(id, partner)| Statement::Write { id, partner }),
        1 => (0..6_u32).prop_map(|id| Statement::Delete { id }),
        1 => (0..PARTITIONS.cast_signed()).prop_map(|partition| Statement::Truncate { partition }),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn a_join_has_the_rows_since_the_last_truncate_of_each_side(
        statements in prop::collection::vec((0..2_usize, any_statement()), 0..50),
        moves in prop::collection::vec(any_move(), 0..400),
        limits in any_limits(),
        has_typed_keys: bool,
    ) {
        let join = "- join: { topic: right, format: debezium, kind: left, on: value.partner, as: found }";
        let mut run = Run::with(&[file(&[TABLE, join])], PARTITIONS, limits, has_typed_keys);
        let tasks = run.trial.tasks().len();

        let mut pending = statements.iter().copied();
        for next in moves.into_iter().chain(statements.iter().map(|_| Move::Push(0, 1))) {
            match next {
                Move::Push(..) => if let Some((side, statement)) = pending.next() {
                    run.execute(["in", "right"][side], "t", statement);
                },
                Move::Step(task, rows) => drop(run.trial.step(task % tasks, rows).unwrap()),
                Move::Crash(task) => run.trial.crash(task % tasks).unwrap(),
                Move::Tick => run.trial.move_clock(Duration::from_millis(700)),
            }
        }

        let mut tables = [BTreeMap::new(), BTreeMap::new()];
        for (side, statement) in statements {
            match statement {
                Statement::Write { id, partner } => drop(tables[side].insert(id, partner)),
                Statement::Delete { id } => drop(tables[side].remove(&id)),
                Statement::Truncate { .. } => tables[side].clear(),
            }
        }
        let joined = tables[0].iter().map(|(id, partner)| {
            let found = tables[1].get(partner).map(|own| json!({ "partner": own }));
            (id.to_string(), json!({ "partner": partner, "found": found }))
        });

        prop_assert_eq!(run.rest(), BTreeMap::from_iter(joined));
        prop_assert_eq!(run.reasons, [""; 0]);
    }
}

#[test]
fn a_truncate_leaves_the_rows_of_another_table_in_the_same_topic() {
    let mut run = Run::of(&[TABLE]);
    run.execute("in", "orders_2026", Statement::Write { id: 1, partner: 0 });
    run.execute("in", "orders_2027", Statement::Write { id: 2, partner: 0 });
    run.execute("in", "orders_2026", Statement::Truncate { partition: 0 });

    assert_eq!(Vec::from_iter(run.rest().into_keys()), ["2"]);
}

#[test]
fn a_truncate_passes_the_steps_that_keep_the_rows_of_two_databases_apart() {
    let steps = "- key: '[topic, key_json.payload.id]'\n- set: { payload.after.region: topic, seen: 1 }";
    let text = format!("from: [eu, us]\nto: out\nsteps:\n{steps}\n{TABLE}\n");
    let mut run = Run::with(&[text], 1, Limits::default(), false);

    let key = Some(r#"{"schema":null,"payload":{"id":1}}"#);
    for (name, key, op) in [("eu", key, "c"), ("us", key, "c"), ("eu", None, "t")] {
        let event = json!({ "schema": null, "payload": { "op": op, "after": {}, "source": { "name": name } } });
        let record = record(key, Some(&event.to_string()), 1);
        run.trial.push(&topic(name), None, record).unwrap();
    }

    let expected = (r#"["us",1]"#.to_owned(), json!({ "region": "us" }));
    assert_eq!(run.rest(), BTreeMap::from([expected]));
    assert_eq!(run.reasons, [""; 0]);
}

#[test]
fn a_truncate_that_is_rejected_for_its_time_still_deletes_the_rows() {
    let mut run = Run::of(&[TABLE, "time: value.after.partner"]);
    run.execute("in", "t", Statement::Write { id: 1, partner: 0 });
    assert_eq!(run.rest().len(), 1);

    run.execute("in", "t", Statement::Truncate { partition: 0 });
    assert_eq!((run.rest().len(), run.reasons.len()), (0, 1));
}

#[test]
fn a_truncate_of_many_rows_takes_several_steps_and_survives_a_crash() {
    let limits = Limits {
        step_results: 1_000,
        ..Limits::default()
    };
    let mut run = Run::with(&[file(&[TABLE])], 1, limits, false);
    for id in 0..10_000 {
        run.execute("in", "t", Statement::Write { id, partner: 0 });
    }
    assert_eq!(run.rest().len(), 10_000);

    run.execute("in", "t", Statement::Truncate { partition: 0 });
    run.execute("in", "t", Statement::Write { id: 9_999, partner: 1 });
    run.trial.step(0, 2).unwrap();
    run.trial.flush(0).unwrap();
    run.trial.step(1, 1).unwrap();
    let progress = run.trial.tasks().nth(1).unwrap().1.stage_progress().unwrap();
    assert_eq!(
        progress.waiting_records, 1,
        "the lag is not 0 while rows are being deleted"
    );

    run.trial.flush(1).unwrap();
    run.trial.crash(1).unwrap();
    assert_eq!(
        run.rest(),
        BTreeMap::from([("9999".to_owned(), json!({ "partner": 1 }))])
    );
}
