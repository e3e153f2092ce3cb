//! Gives each field of JSON objects a column.
//!
//! ```text
//!   {"id":1,"to":{"city":"Bonn"}}          id  to.city  to.zip  tags
//!   {"tags":[7],"to":{"zip":"D-1"}}   ──►  1   Bonn
//!                                                       D-1     [7]
//! ```
//! Columns are in the order in which their fields first appear, and those of one object stay together.

use std::collections::BTreeMap;
use std::fmt;

use serde::Deserializer;
use serde::de::{MapAccess, Visitor};
use serde_json::value::RawValue;

use crate::problem::Problem;

/// As many as a spreadsheet has columns.
const FIELDS_MAX: usize = 16_384;
/// The total length of all paths.
const PATHS_BYTES_MAX: usize = 1024 * 1024;
/// An object below this depth stays JSON in one cell.
const DEPTH_MAX: usize = 8;
const ROOT: usize = 0;

/// The fields of an object, in their order.
pub(super) type Members<'a> = Vec<(String, &'a RawValue)>;

pub(super) struct Columns {
    /// A tree, whose root is the whole value.
    fields: Vec<Field>,
    paths_bytes: usize,
    count: usize,
}

#[derive(Default)]
struct Field {
    path: String,
    depth: usize,
    children: BTreeMap<String, usize>,
    /// Whether it was ever anything but null or an object.
    has_content: bool,
    column: Option<usize>,
}

impl Columns {
    pub(super) fn new() -> Self {
        Columns {
            fields: vec![Field::default()],
            paths_bytes: 0,
            count: 0,
        }
    }

    pub(super) fn observe(&mut self, members: Members<'_>) -> Result<(), Problem> {
        self.observe_in(ROOT, members)
    }

    /// Numbers the columns, and returns their paths. Two can be equal, because a field's name can have a dot.
    pub(super) fn arrange(&mut self) -> Vec<String> {
        let mut paths = Vec::new();
        let mut waiting = vec![ROOT];

        while let Some(index) = waiting.pop() {
            let field = &mut self.fields[index];
            if index != ROOT && (field.has_content || field.children.is_empty()) {
                field.column = Some(paths.len());
                paths.push(field.path.clone());
            }

            let mut children = Vec::from_iter(field.children.values().copied());
            children.sort_unstable();
            waiting.extend(children.into_iter().rev());
        }

        self.count = paths.len();
        paths
    }

    /// Returns one cell for each column, or `None` if a field has no column.
    pub(super) fn cells<'a>(&self, members: Members<'a>) -> Option<Vec<Option<&'a RawValue>>> {
        let mut cells = vec![None; self.count];
        self.fill(ROOT, members, &mut cells)?;
        Some(cells)
    }

    fn observe_in(&mut self, parent: usize, members: Members<'_>) -> Result<(), Problem> {
        for (name, json) in members {
            let index = match self.fields[parent].children.get(&name) {
                Some(index) => *index,
                None => self.add(parent, name)?,
            };

            match self.fields[index].nested(json) {
                Some(nested) => self.observe_in(index, nested)?,
                None => self.fields[index].has_content |= json.get() != "null",
            }
        }
        Ok(())
    }

    fn add(&mut self, parent: usize, name: String) -> Result<usize, Problem> {
        let index = self.fields.len();
        let path = match parent {
            ROOT => name.clone(),
            _ => format!("{}.{name}", self.fields[parent].path),
        };

        self.paths_bytes += path.len();
        if index > FIELDS_MAX || self.paths_bytes > PATHS_BYTES_MAX {
            let detail = format!(
                "the values have more than {FIELDS_MAX} different fields, or more than {PATHS_BYTES_MAX} bytes of field names; \
                 choose some with `columns`, or export JSON"
            );
            return Err(Problem::unprocessable("too_many_columns", detail));
        }

        self.fields[parent].children.insert(name, index);
        self.fields.push(Field {
            path,
            depth: self.fields[parent].depth + 1,
            ..Field::default()
        });
        Ok(index)
    }

    fn fill<'a>(&self, parent: usize, members: Members<'a>, cells: &mut [Option<&'a RawValue>]) -> Option<()> {
        for (name, json) in members {
            let index = *self.fields[parent].children.get(&name)?;
            let field = &self.fields[index];

            match field.nested(json) {
                Some(nested) => self.fill(index, nested, cells)?,
                None if json.get() == "null" => {}
                None => cells[field.column?] = Some(json),
            }
        }
        Some(())
    }
}

impl Field {
    fn nested<'a>(&self, json: &'a RawValue) -> Option<Members<'a>> {
        if self.depth < DEPTH_MAX { members(json) } else { None }
    }
}

/// Returns `None` if `json` is not an object.
pub(super) fn members(json: &RawValue) -> Option<Members<'_>> {
    if !json.get().starts_with('{') {
        return None;
    }
    serde_json::Deserializer::from_str(json.get())
        .deserialize_map(InOrder)
        .ok()
}

struct InOrder;

impl<'de> Visitor<'de> for InOrder {
    type Value = Members<'de>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<Self::Value, A::Error> {
        std::iter::from_fn(|| object.next_entry().transpose()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn object(text: &str) -> Members<'_> {
        members(serde_json::from_str(text).unwrap()).unwrap()
    }

    fn table(values: &[&str]) -> Vec<String> {
        let mut columns = Columns::new();
        for value in values {
            columns.observe(object(value)).unwrap();
        }

        let mut lines = vec![columns.arrange().join("|")];
        for value in values {
            let cells = columns.cells(object(value)).unwrap();
            lines.push(Vec::from_iter(cells.iter().map(|cell| cell.map_or("", RawValue::get))).join("|"));
        }
        lines
    }

    #[test]
    fn the_fields_of_an_object_stay_together_in_their_order() {
        let values = [
            r#"{"z":{"b":1.10},"y":null}"#,
            r#"{"x":[7],"z":{"a":2}}"#,
            r#"{"z":null}"#,
        ];
        assert_eq!(table(&values), ["z.b|z.a|y|x", "1.10|||", "|2||[7]", "|||"]);
    }

    #[test]
    fn fields_with_the_same_path_or_changing_types_lose_nothing() {
        assert_eq!(
            table(&[r#"{"a":{"b":1},"a.b":2}"#, r#"{"a":3}"#]),
            ["a|a.b|a.b", "|1|2", "3||"]
        );
    }

    #[test]
    fn deep_objects_stay_json() {
        let nested = |depth| format!("{}1{}", r#"{"a":"#.repeat(depth), "}".repeat(depth));
        assert_eq!(
            table(&[&nested(5000)]),
            [["a"; DEPTH_MAX].join("."), nested(5000 - DEPTH_MAX)]
        );
    }

    #[test]
    fn the_number_and_the_length_of_names_are_limited() {
        let many = (0..=FIELDS_MAX).map(|number| (number.to_string(), RawValue::NULL));
        assert!(Columns::new().observe(many.collect()).is_err());

        let long = "a".repeat(PATHS_BYTES_MAX + 1);
        assert!(Columns::new().observe(vec![(long, RawValue::NULL)]).is_err());
    }

    #[test]
    fn a_field_without_a_column_is_noticed() {
        assert!(Columns::new().cells(object(r#"{"a":1}"#)).is_none());
    }
}
