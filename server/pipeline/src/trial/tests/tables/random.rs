//! Random pipelines over rows that change end with the answer for the current rows, at any pace and across crashes. So do the same
//! steps in two pipelines.

use std::collections::BTreeMap;
use std::time::Duration;

use model::PartitionIndex;
use proptest::prelude::*;
use proptest::test_runner::TestCaseResult;
use serde_json::{Value, json};
use streams::Limits;

use super::Run;
use crate::trial::tests::properties::{Move, any_limits, any_move};

type Table = BTreeMap<String, Row>;

#[derive(Clone, Debug)]
struct Row {
    /// `None` is a text, on which every step fails.
    amount: Option<i64>,
    partner: Option<i64>,
    group: i64,
    /// What only the result of an aggregate has.
    summary: Option<Value>,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Filter,
    Set,
    Join { is_left: bool },
    Group,
}

#[derive(Clone, Debug)]
struct Case {
    steps: Vec<Step>,
    /// The steps from this one on are in a second pipeline.
    cut: Option<usize>,
    /// The id is a field of the key, and the row a field of the value.
    is_wrapped: bool,
    has_typed_keys: bool,
    /// Of the left and the right topic.
    changes: [Vec<(i64, Option<Row>)>; 2],
    partitions: u32,
    limits: Limits,
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(150))]

    #[test]
    fn the_last_results_are_those_for_the_current_rows(
        case in any_case(),
        moves in prop::collection::vec(any_move(), 0..600),
    ) {
        Case { cut: None, ..case }.check(&moves)?;
    }

    #[test]
    fn the_same_steps_in_two_pipelines_give_the_same_results(
        case in any_case(),
        moves in prop::collection::vec(any_move(), 0..600),
    ) {
        case.check(&moves)?;
    }
}

impl Case {
    fn check(&self, moves: &[Move]) -> TestCaseResult {
        let texts = self.texts();
        let mut run = Run::with(&texts, self.partitions, self.limits.clone(), self.has_typed_keys);
        let mut pending = self.changes.clone().map(Vec::into_iter);

        self.play(&mut run, moves, &mut pending);
        prop_assert_eq!(run.rest(), self.expected(), "{}", texts.join("---\n"));

        let mut deletions = [0, 1].map(|_| Vec::from_iter((0..IDS).map(|id| (id, None))).into_iter());
        self.play(&mut run, moves, &mut deletions);
        prop_assert_eq!(run.rest(), BTreeMap::new());
        prop_assert_eq!(run.stored_entries(), 0, "{}", texts.join("---\n"));
        Ok(())
    }

    fn play(&self, run: &mut Run, moves: &[Move], pending: &mut [std::vec::IntoIter<(i64, Option<Row>)>; 2]) {
        let tasks = run.trial.tasks().len();
        let rest = [0, 1].map(|side| Move::Push(side, usize::MAX));

        for next in moves.iter().copied().chain(rest) {
            match next {
                Move::Push(side, count) => {
                    let count = if count == usize::MAX { count } else { count % 4 };
                    for (id, row) in pending[side % 2].by_ref().take(count) {
                        self.push(run, side % 2 == 1, id, row.as_ref().map(Row::json));
                    }
                }
                Move::Step(task, rows) => drop(run.trial.step(task % tasks, rows).unwrap()),
                Move::Crash(task) => run.trial.crash(task % tasks).unwrap(),
                Move::Tick => run.trial.move_clock(Duration::from_millis(700)),
            }
        }
    }

    /// As after a topic has grown, the changes of one row are in several partitions.
    fn push(&self, run: &mut Run, is_right: bool, id: i64, value: Option<Value>) {
        let partition = Some(PartitionIndex::new(
            ((id + run.time_ms / 7) % i64::from(self.partitions)) as i32,
        ));

        if is_right && self.steps.iter().any(|step| matches!(step, Step::Join { .. })) {
            run.push_to("right", partition, &id.to_string(), value);
        } else if !is_right && self.is_wrapped {
            run.push_to(
                "in",
                partition,
                &json!({ "id": id }).to_string(),
                Some(json!({ "after": value })),
            );
        } else if !is_right {
            run.push_to("in", partition, &id.to_string(), value);
        }
    }

    fn texts(&self) -> Vec<String> {
        let text = |from: &str, first: &str, steps: &[Step], to: &str| {
            let steps = String::from_iter(steps.iter().enumerate().map(|(index, step)| step.text(index)));
            format!("from: {from}\nto: {to}\nsteps:\n{first}- table: {{}}\n{steps}")
        };
        let first = if self.is_wrapped {
            "- key: key_json.id\n- map: value.after\n"
        } else {
            ""
        };

        match self.cut.map(|cut| self.steps.split_at(cut % (self.steps.len() + 1))) {
            None => vec![text("in", first, &self.steps, "out")],
            Some((early, late)) => vec![text("in", first, early, "between"), text("between", "", late, "out")],
        }
    }

    fn expected(&self) -> BTreeMap<String, Value> {
        let [left, right] = self.changes.clone().map(|changes| {
            let last: BTreeMap<i64, Option<Row>> = changes.into_iter().collect();
            Table::from_iter(last.into_iter().filter_map(|(id, row)| Some((id.to_string(), row?))))
        });

        let table = self.steps.iter().fold(left, |table, step| step.apply(table, &right));
        table.into_iter().map(|(id, row)| (id, row.json())).collect()
    }
}

impl Step {
    fn text(self, index: usize) -> String {
        match self {
            Step::Filter => "- filter: value.amount % 3 != 0\n".to_owned(),
            Step::Set => "- set: { amount: value.amount + 1 }\n".to_owned(),
            Step::Join { is_left } => {
                let kind = if is_left { "left" } else { "inner" };
                format!(
                    "- join: {{ name: s{index}, topic: right, kind: {kind}, on: value.partner, as: other }}
- map:
    amount: '0 + value.amount + (value.other == null ? 100 : value.other.amount)'
    partner: 'value.other == null ? null : value.other.partner'
    group: 'value.other == null ? value.group : value.other.group'\n"
                )
            }
            Step::Group => format!(
                "- key: value.group
- aggregate:
    name: s{index}
    window: {{ type: global }}
    fields:
      amount: sum(value.amount)
      partner: max(value.partner)
      group: count() % 2
      summary: '[top(2, value.amount, value.amount), count_distinct(value.partner), min(value.amount)]'\n"
            ),
        }
    }

    fn apply(self, table: Table, right: &Table) -> Table {
        let rows = table.into_iter();
        match self {
            Step::Filter => rows
                .filter(|(_, row)| row.amount.is_some_and(|amount| amount % 3 != 0))
                .collect(),
            Step::Set => {
                let raised = |(id, row): (String, Row)| {
                    let amount = Some(row.amount? + 1);
                    Some((id, Row { amount, ..row }))
                };
                rows.filter_map(raised).collect()
            }
            Step::Join { is_left } => rows
                .filter_map(|(id, row)| Some((id, row.joined(right, is_left)?)))
                .collect(),
            Step::Group => {
                let mut groups: BTreeMap<i64, Vec<Row>> = BTreeMap::new();
                for (_, row) in rows.filter(|(_, row)| row.amount.is_some()) {
                    groups.entry(row.group).or_default().push(row);
                }
                groups
                    .into_iter()
                    .map(|(group, rows)| (group.to_string(), Row::total(&rows)))
                    .collect()
            }
        }
    }
}

impl Row {
    fn json(&self) -> Value {
        let amount = self.amount.map_or(json!("unknown"), Value::from);
        let mut value = json!({ "amount": amount, "partner": self.partner, "group": self.group });
        if let Some(summary) = &self.summary {
            value["summary"] = summary.clone();
        }
        value
    }

    fn joined(&self, right: &Table, is_left: bool) -> Option<Row> {
        let other = self.partner.and_then(|partner| right.get(&partner.to_string()));
        if other.is_none() && !is_left {
            return None;
        }

        Some(Row {
            amount: Some(self.amount? + other.map_or(Some(100), |other| other.amount)?),
            partner: other.and_then(|other| other.partner),
            group: other.map_or(self.group, |other| other.group),
            summary: None,
        })
    }

    fn total(rows: &[Row]) -> Row {
        let mut amounts = Vec::from_iter(rows.iter().filter_map(|row| row.amount));
        amounts.sort_unstable_by(|one, other| other.cmp(one));
        let partners = std::collections::BTreeSet::from_iter(rows.iter().filter_map(|row| row.partner));

        Row {
            amount: Some(amounts.iter().sum()),
            partner: partners.last().copied(),
            group: rows.len() as i64 % 2,
            summary: Some(json!([amounts[..amounts.len().min(2)], partners.len(), amounts.last()])),
        }
    }
}

const IDS: i64 = 5;

fn any_changes() -> impl Strategy<Value = Vec<(i64, Option<Row>)>> {
    let fields = (
        prop::option::weighted(0.9, 0..20_i64),
        prop::option::weighted(0.85, 0..=IDS),
        0..3_i64,
    );
    let row = fields.prop_map(|(amount, partner, group)| Row {
        amount,
        partner,
        group,
        summary: None,
    });
    prop::collection::vec((0..IDS, prop::option::weighted(0.75, row)), 0..50)
}

fn any_case() -> impl Strategy<Value = Case> {
    let step = prop_oneof![
        2 => Just(Step::Filter),
        1 => Just(Step::Set),
        3 => any::<bool>().prop_map(|is_left| Step::Join { is_left }),
        3 => Just(Step::Group),
    ];
    let steps = (prop::collection::vec(step, 0..5), 0..5_usize);
    let parts = (
        steps,
        any::<[bool; 2]>(),
        [any_changes(), any_changes()],
        1..4_u32,
        any_limits(),
    );

    parts.prop_map(
        |((steps, cut), [is_wrapped, has_typed_keys], changes, partitions, limits)| Case {
            steps,
            cut: Some(cut),
            is_wrapped,
            has_typed_keys,
            changes,
            partitions,
            limits,
        },
    )
}
