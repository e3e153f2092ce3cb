//! A table as the catalog describes it, and the statements that write records to it.
//!
//! Neighbouring records with the same fields share a statement. It names only their columns, so the others keep their defaults.

use std::collections::BTreeMap;

use super::cell::Kind;
use super::row::Row;
use crate::mapping::Readable;

/// An error quotes this much of a field's name.
const NAME_CHARACTERS_MAX: usize = 80;

pub struct Table {
    /// With its schema, and quoted for SQL.
    name: String,
    pub(super) columns: Vec<Column>,
    by_name: BTreeMap<String, usize>,
    /// The indexes of the `upsert` columns.
    pub(super) identity: Vec<usize>,
}

pub struct Column {
    pub name: String,
    /// As SQL writes it, such as `numeric(10,2)`.
    pub type_name: String,
    /// The output function of that type, or of its elements.
    pub output_function: String,
    pub is_array: bool,
    pub is_generated: bool,
    /// `NOT NULL` without a default.
    pub is_required: bool,
    /// `GENERATED ALWAYS AS IDENTITY`: a new row may bring its value, but no update may set it.
    pub is_always_identity: bool,
}

/// SQL with one parameter.
#[derive(Debug, PartialEq, Eq)]
pub struct Statement {
    pub sql: String,
    /// A JSON list of objects, whose names are the indexes of the columns.
    pub rows: String,
}

/// Why a record becomes a dead letter, or a sink does not fit its table.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Misfit {
    #[error("table {table} has no column `{name}`")]
    UnknownColumn { table: String, name: String },
    #[error("the value is not a JSON object")]
    NoObject,
    #[error("the database generates column `{0}`; remove the field")]
    Generated(String),
    #[error("two fields are for column `{0}`")]
    Twice(String),
    #[error("column `{0}` needs {1}")]
    Value(String, &'static str),
    #[error("the `upsert` column `{0}` is null")]
    NullIdentity(String),
    #[error("neither the value nor the key gives the `upsert` column `{0}`")]
    MissingIdentity(String),
    #[error(
        "the key could be text or JSON, so it cannot give the `upsert` column `{0}`; set a key such as `key: key_json.{0}` in a pipeline"
    )]
    AmbiguousKey(String),
    #[error(
        "the key is binary; if it has a schema, register that for this topic's keys, or set a key such as `key: key_json.id` in a pipeline"
    )]
    BinaryKey,
    #[error("the key lists the `upsert` columns in another order, so its tombstone would delete another row")]
    KeyOrder,
    #[error(
        "the key of the tombstone does not give the `upsert` column `{0}`; put all of them into the key, as `key: [key, window.start]` does"
    )]
    TombstoneWithoutIdentity(String),
    #[error("a tombstone deletes a row only in a sink with `upsert`")]
    TombstoneWithoutUpsert,
}

/// The rows of one statement.
struct Run {
    is_deletion: bool,
    columns: Vec<usize>,
    json: Vec<u8>,
}

impl Table {
    /// # Errors
    /// If it lacks a column of `upsert`.
    pub fn new(name: String, columns: Vec<Column>, upsert: &[String]) -> Result<Self, Misfit> {
        let names = columns.iter().map(|column| column.name.clone());
        let mut table = Table {
            name,
            by_name: names.zip(0..).collect(),
            columns,
            identity: Vec::new(),
        };

        for name in upsert {
            let index = table.column_for(name)?;
            table.identity.push(index);
        }
        Ok(table)
    }

    #[must_use]
    pub fn name(&self) -> &str {
        &self.name
    }

    /// The names that the columns of `upsert` have in the catalog.
    pub fn identity_names(&self) -> impl Iterator<Item = &str> {
        self.identity.iter().map(|index| self.columns[*index].name.as_str())
    }

    /// # Errors
    /// With the index of each record that does not fit.
    pub fn statements<'a>(
        &self,
        records: impl Iterator<Item = Readable<'a>>,
    ) -> Result<Vec<Statement>, Vec<(usize, Misfit)>> {
        let kinds = Vec::from_iter(self.columns.iter().map(Column::kind));
        let mut row = Row::new(self, &kinds);
        let mut runs: Vec<Run> = Vec::new();
        let mut misfits = Vec::new();

        for (index, record) in records.enumerate() {
            if let Err(misfit) = row.fill(&record) {
                misfits.push((index, misfit));
                continue;
            }

            let is_deletion = record.value.is_none();
            match runs.last_mut() {
                Some(run) if run.is_deletion == is_deletion && run.columns == row.columns => {
                    run.json.push(b',');
                    run.json.extend_from_slice(&row.json);
                }
                _ => runs.push(Run {
                    is_deletion,
                    columns: row.columns.clone(),
                    json: [b"[", &row.json[..]].concat(),
                }),
            }
        }

        if !misfits.is_empty() {
            return Err(misfits);
        }
        Ok(runs.into_iter().map(|run| self.statement(run)).collect())
    }

    /// # Errors
    /// If no record with this field can be written.
    pub fn check_field(&self, name: &str) -> Result<(), Misfit> {
        self.check_writable(self.column_for(name)?)
    }

    pub(super) fn check_writable(&self, index: usize) -> Result<(), Misfit> {
        let column = &self.columns[index];
        let is_updated = !self.identity.is_empty() && !self.identity.contains(&index);
        if column.is_generated || (column.is_always_identity && is_updated) {
            return Err(Misfit::Generated(column.name.clone()));
        }
        Ok(())
    }

    /// SQL turns a name without quotes into lower case, so the field `orderId` also finds the column `orderid`.
    pub(super) fn column_for(&self, name: &str) -> Result<usize, Misfit> {
        let found = self.by_name.get(name);
        let found = found.or_else(|| self.by_name.get(&name.to_ascii_lowercase()));
        found.copied().ok_or_else(|| Misfit::UnknownColumn {
            table: self.name.clone(),
            name: name.chars().take(NAME_CHARACTERS_MAX).collect(),
        })
    }

    fn statement(&self, mut run: Run) -> Statement {
        let sql = if run.is_deletion {
            self.delete()
        } else if run.columns.is_empty() {
            format!("INSERT INTO {} SELECT FROM jsonb_array_elements($1::jsonb)", self.name)
        } else {
            self.insert(&run.columns)
        };

        run.json.push(b']');
        let rows = String::from_utf8(run.json).expect("JSON is UTF-8");
        Statement { sql, rows }
    }

    fn insert(&self, columns: &[usize]) -> String {
        let names = self.list(columns, ", ", |_, column| column.quoted());
        let values = self.list(columns, ", ", value);
        let insert = format!("INSERT INTO {} ({names}) OVERRIDING SYSTEM VALUE SELECT", self.name);
        let given = self.given(columns);
        if self.identity.is_empty() {
            return format!("{insert} {values} FROM {given}");
        }

        let others = Vec::from_iter(columns.iter().copied().filter(|index| !self.identity.contains(index)));
        let updates = self.list(&others, ", ", |_, column| {
            format!("{0} = EXCLUDED.{0}", column.quoted())
        });
        let action = if others.is_empty() {
            "NOTHING".to_owned()
        } else {
            format!("UPDATE SET {updates}")
        };

        // One statement cannot change a row twice, and only the database knows that 2 and "2" are the same row.
        let identity = self.list(&self.identity, ", ", value);
        let latest = format!("{given} ORDER BY {identity}, given.ordinality DESC");
        let is_lacking = |(index, column): (usize, &Column)| column.is_required && !columns.contains(&index);
        if self.columns.iter().enumerate().any(is_lacking) {
            let rows = format!("SELECT DISTINCT ON ({identity}) * FROM {latest}");
            return self.update_or_insert(&rows, &format!("{insert} {values}"), &others);
        }

        let conflict = self.list(&self.identity, ", ", |_, column| column.quoted());
        format!("{insert} DISTINCT ON ({identity}) {values} FROM {latest} ON CONFLICT ({conflict}) DO {action}")
    }

    /// `ON CONFLICT` checks `NOT NULL` first, so it would refuse a record that only changes some columns of its row.
    fn update_or_insert(&self, rows: &str, insert: &str, others: &[usize]) -> String {
        let table = &self.name;
        let is_same_row = self.is_same_row();
        let mut sql = format!("WITH given AS ({rows})");
        if !others.is_empty() {
            let updates = self.list(others, ", ", |index, column| {
                format!("{} = {}", column.quoted(), value(index, column))
            });
            sql += &format!(", updated AS (UPDATE {table} AS stored SET {updates} FROM given WHERE {is_same_row})");
        }
        format!("{sql} {insert} FROM given WHERE NOT EXISTS (SELECT FROM {table} AS stored WHERE {is_same_row})")
    }

    fn delete(&self) -> String {
        let given = self.given(&self.identity);
        format!(
            "DELETE FROM {} AS stored USING {given} WHERE {}",
            self.name,
            self.is_same_row()
        )
    }

    fn is_same_row(&self) -> String {
        self.list(&self.identity, " AND ", |index, column| {
            format!("stored.{} = {}", column.quoted(), value(index, column))
        })
    }

    /// The parameter as a table.
    fn given(&self, columns: &[usize]) -> String {
        let definitions = self.list(columns, ", ", |index, column| {
            let type_name = match (column.kind(), column.is_array) {
                (Kind::Timestamp, false) => "timestamptz",
                (Kind::Timestamp, true) => "timestamptz[]",
                _ => &column.type_name,
            };
            format!("\"{index}\" {type_name}")
        });
        format!("ROWS FROM (jsonb_to_recordset($1::jsonb) AS ({definitions})) WITH ORDINALITY AS given")
    }

    fn list(&self, columns: &[usize], separator: &str, write: impl Fn(usize, &Column) -> String) -> String {
        Vec::from_iter(columns.iter().map(|index| write(*index, &self.columns[*index]))).join(separator)
    }
}

impl Column {
    fn kind(&self) -> Kind {
        Kind::with_output(&self.output_function)
    }

    fn quoted(&self) -> String {
        format!("\"{}\"", self.name.replace('"', "\"\""))
    }
}

/// The session is in UTC, so the cast gives the time in UTC.
fn value(index: usize, column: &Column) -> String {
    match column.kind() {
        Kind::Timestamp => format!("given.\"{index}\"::{}", column.type_name),
        _ => format!("given.\"{index}\""),
    }
}

#[cfg(test)]
mod tests;
