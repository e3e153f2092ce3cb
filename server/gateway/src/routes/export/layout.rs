//! Decides what the rows of an export have under which names, and writes them.
//!
//! A row has attributes of its record, and then fields of its value. All rows of a file use the same names. Among plain
//! values a field keeps its name, and an attribute of that name gives way.

use std::collections::{BTreeMap, BTreeSet};

use plugin::json_field::JsonFields;
use serde_json::value::RawValue;

use super::columns::{Columns, members};
use super::row::Attribute;
use super::{ExportFormat, FileOptions};
use crate::csv::{self, Cell};
use crate::format::push_on_one_line;
use crate::problem::Problem;
use crate::routes::consume::ReadRecord;

const CHOSEN_COLUMNS_MAX: usize = 64;
const VALUE_PREFIX: &str = "value.";

/// What is known about a layout before all records have been seen.
pub(super) struct Survey {
    layout: Layout,
    is_table: bool,
}

pub(super) struct Layout {
    has_plain_values: bool,
    attributes: Vec<Attribute>,
    /// Whether a column follows the attributes for the values that are not objects.
    has_other_values: bool,
    fields: Fields,
    /// Of the attributes, the other values and the fields.
    names: Vec<String>,
}

enum Fields {
    Chosen(Vec<ChosenField>),
    All(Columns),
}

/// An entry of the parameter `columns`.
struct ChosenField {
    entry: String,
    /// Whether it begins with `value.` as in a filter. This is false if a value has a field with the whole path.
    has_prefix: bool,
}

impl Survey {
    pub(super) fn new(file: &FileOptions) -> Result<Self, Problem> {
        let is_table = file.format() == ExportFormat::Csv;
        let chosen = entries(file.columns.as_deref());
        let added = entries(file.with.as_deref());

        if !chosen.is_empty() && !is_table {
            return Err(Problem::invalid("`columns` requires `format=csv`"));
        }
        if chosen.len() > CHOSEN_COLUMNS_MAX {
            return Err(Problem::invalid(format!(
                "`columns` must have at most {CHOSEN_COLUMNS_MAX} entries"
            )));
        }
        if !added.is_empty() && !file.values {
            return Err(Problem::invalid("`with` requires `values=true`"));
        }

        let attributes = if file.values {
            added
                .into_iter()
                .map(Attribute::parse)
                .collect::<Result<Vec<_>, _>>()?
                .concat()
        } else {
            Attribute::OF_RECORDS.to_vec()
        };
        let fields = if file.values && chosen.is_empty() {
            Fields::All(Columns::new())
        } else {
            Fields::Chosen(chosen.into_iter().map(ChosenField::new).collect())
        };

        let layout = Layout {
            has_plain_values: file.values,
            attributes,
            has_other_values: false,
            fields,
            names: Vec::new(),
        };
        Ok(Survey { layout, is_table })
    }

    pub(super) fn needs_records(&self) -> bool {
        match &self.layout.fields {
            Fields::Chosen(fields) => fields.iter().any(|field| field.has_prefix),
            Fields::All(_) => self.is_table || !self.layout.attributes.is_empty(),
        }
    }

    pub(super) fn observe(&mut self, record: &ReadRecord) -> Result<(), Problem> {
        let layout = &mut self.layout;

        match &mut layout.fields {
            Fields::Chosen(fields) => {
                let object = fields_of(record);
                for field in fields {
                    field.has_prefix &= object.get(&field.entry).is_none();
                }
            }
            Fields::All(columns) => match members(value_of(record)) {
                None => layout.has_other_values = true,
                Some(members) if self.is_table => columns.observe(members)?,
                // JSON can have any number of fields. Only those that could take the name of an attribute matter.
                Some(members) => {
                    let is_rival =
                        |name: &String| layout.attributes.iter().any(|added| is_name_for(added.name(), name));
                    let rivals = members.into_iter().map(|(name, _)| name).filter(is_rival);
                    columns.observe(rivals.map(|name| (name, RawValue::NULL)).collect())?;
                }
            },
        }
        Ok(())
    }

    pub(super) fn finish(self) -> Layout {
        let mut layout = self.layout;
        let prefix = if layout.has_plain_values { "" } else { VALUE_PREFIX };
        let fields = match &mut layout.fields {
            Fields::Chosen(fields) => fields.iter().map(|field| format!("{prefix}{}", field.path())).collect(),
            Fields::All(columns) => columns.arrange(),
        };
        // A CSV file cannot have zero columns.
        layout.has_other_values |= fields.is_empty() && layout.attributes.is_empty();

        let field_count = fields.len();
        let other_values = layout.has_other_values.then_some(&Attribute::Value);
        let attributes = layout
            .attributes
            .iter()
            .chain(other_values)
            .map(|attribute| attribute.name().to_owned());

        layout.names = distinct(fields.into_iter().chain(attributes).collect());
        layout.names.rotate_left(field_count);
        layout
    }
}

impl Layout {
    pub(super) fn width(&self) -> usize {
        self.names.len()
    }

    pub(super) fn csv_head(&self) -> String {
        let mut head = csv::BYTE_ORDER_MARK.to_owned();
        csv::write_row(&mut head, self.names.iter().map(|name| Cell::Text(name.into())));
        head
    }

    pub(super) fn write_csv(&self, out: &mut String, record: &ReadRecord) -> Result<(), Problem> {
        let attributes = Vec::from_iter(self.attributes.iter().map(|attribute| attribute.of(record)));
        let mut cells = Vec::from_iter(attributes.iter().map(|json| Some(&**json)));

        match &self.fields {
            Fields::Chosen(fields) if fields.is_empty() => {}
            Fields::Chosen(fields) => {
                let object = fields_of(record);
                cells.extend(fields.iter().map(|field| object.get(field.path())));
            }
            Fields::All(columns) => {
                let members = members(value_of(record));
                if self.has_other_values {
                    cells.push(members.is_none().then(|| value_of(record)));
                } else if members.is_none() {
                    return Err(values_changed());
                }
                cells.extend(columns.cells(members.unwrap_or_default()).ok_or_else(values_changed)?);
            }
        }

        csv::write_row(
            out,
            cells.into_iter().map(|json| json.map_or(Cell::Empty, Cell::of_json)),
        );
        Ok(())
    }

    pub(super) fn write_json(&self, out: &mut String, record: &ReadRecord) {
        if !self.has_plain_values {
            return record.write_on_one_line(out);
        }
        let value = value_of(record).get();
        if self.attributes.is_empty() {
            return push_on_one_line(out, value);
        }

        let named = self.names.iter().zip(&self.attributes);
        let mut parts = Vec::from_iter(named.map(|(name, attribute)| format!("\"{name}\":{}", attribute.of(record))));
        match value
            .strip_prefix('{')
            .and_then(|rest| rest.strip_suffix('}'))
            .map(str::trim)
        {
            Some("") => {}
            Some(members) => parts.push(members.to_owned()),
            None => parts.push(format!("\"{}\":{value}", Attribute::Value.name())),
        }

        push_on_one_line(out, &format!("{{{}}}", parts.join(",")));
    }
}

impl ChosenField {
    fn new(entry: &str) -> Self {
        ChosenField {
            entry: entry.to_owned(),
            has_prefix: entry.starts_with(VALUE_PREFIX),
        }
    }

    fn path(&self) -> &str {
        let rest = self.entry.strip_prefix(VALUE_PREFIX).filter(|_| self.has_prefix);
        rest.unwrap_or(&self.entry)
    }
}

/// The different entries of a list with commas.
fn entries(list: Option<&str>) -> Vec<&str> {
    let mut seen = BTreeSet::from([""]);
    list.unwrap_or_default()
        .split(',')
        .filter(|entry| seen.insert(entry))
        .collect()
}

/// Numbers the repeats of a name: `time`, `time_2`.
fn distinct(mut names: Vec<String>) -> Vec<String> {
    let given = BTreeSet::from_iter(names.iter().cloned());
    let mut numbers = BTreeMap::new();

    for name in &mut names {
        let number = numbers.entry(name.clone()).or_insert(0);
        *number += 1;
        if *number == 1 {
            continue;
        }

        while given.contains(&format!("{name}_{number}")) {
            *number += 1;
        }
        *name = format!("{name}_{number}");
    }
    names
}

/// Whether [`distinct`] can turn `original` into `name`.
fn is_name_for(original: &str, name: &str) -> bool {
    let number = name.strip_prefix(original).and_then(|rest| rest.strip_prefix('_'));
    name == original || number.is_some_and(|number| number.parse::<u16>().is_ok())
}

fn value_of(record: &ReadRecord) -> &RawValue {
    record.value.as_deref().unwrap_or(RawValue::NULL)
}

fn fields_of(record: &ReadRecord) -> JsonFields<'_> {
    JsonFields::parse(value_of(record).get().as_bytes()).unwrap_or_default()
}

fn values_changed() -> Problem {
    let detail = "a value has no column, because the topic or its serde changed during the export; start it again";
    Problem::conflict("values_changed", detail)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_name_gets_the_first_free_number() {
        let names = ["a", "a", "a_2", "b", "a"].map(str::to_owned);
        assert_eq!(distinct(names.into()), ["a", "a_3", "a_2", "b", "a_4"]);
    }
}
