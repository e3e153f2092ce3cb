//! The result of a join: the left value, with the right one or null as a field. The task adds headers and writes tombstones.

use expression::{Budget, Payload};
use plugin::{Batch, CallError, Joiner, NULL, Output, OutputRow, Rejection, Row};

use super::Label;
use super::step::with_field;

pub(super) struct Join {
    label: Label,
    field: String,
}

impl Join {
    pub(super) fn new(index: u16, field: &str) -> Self {
        Join {
            label: Label { index, kind: "join" },
            field: field.to_owned(),
        }
    }
}

impl Joiner for Join {
    fn join(
        &mut self,
        left: &Batch,
        right: &Batch,
        matches: &[[u32; 2]],
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        let mut rejections = Vec::new();
        for (index, pair) in (0_u32..).zip(matches) {
            let sides = [(left, pair[0]), (right, pair[1])];
            let rows = sides.map(|(side, row)| (row != NULL).then(|| side.row(row as usize)));
            let [object, added] = rows.map(|row| row.and_then(|row| row.value()));
            let object = Payload::new(Some(object.unwrap_or(b"{}")));
            match with_field(&object, &self.field, added, &Budget::default()) {
                Ok(value) => output.send(OutputRow {
                    origin: Some(index),
                    key: rows.iter().flatten().find_map(Row::shared_key),
                    value: Some(value.into()),
                    ..OutputRow::default()
                })?,
                Err(error) => rejections.push(Rejection {
                    row: index,
                    reason: self.label.blame(error),
                }),
            }
        }
        Ok(rejections)
    }
}
