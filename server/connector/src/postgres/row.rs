//! Finds the columns that a record gives, in its value and in its key.

use std::io::Write as _;

use expression::visit_fields;
use serde_json::value::RawValue;

use super::cell::Kind;
use super::table::{Misfit, Table};
use crate::mapping::Readable;

/// It is refilled for each record.
pub(super) struct Row<'a> {
    table: &'a Table,
    kinds: &'a [Kind],
    /// Their indexes, in ascending order.
    pub(super) columns: Vec<usize>,
    /// An object whose names are those indexes.
    pub(super) json: Vec<u8>,
}

impl<'a> Row<'a> {
    pub(super) fn new(table: &'a Table, kinds: &'a [Kind]) -> Self {
        Row {
            table,
            kinds,
            columns: Vec::new(),
            json: Vec::new(),
        }
    }

    pub(super) fn fill(&mut self, record: &Readable<'_>) -> Result<(), Misfit> {
        let table = self.table;
        self.columns.clear();
        self.json.clear();
        self.json.push(b'{');

        match record.value {
            Some(value) => self.add_fields(value)?,
            None if table.identity.is_empty() => return Err(Misfit::TombstoneWithoutUpsert),
            None => {}
        }
        if self.missing_identity().is_some() {
            self.add_key(record)?;
        } else if let Some((key, value)) = record.key_json.or(record.key).zip(record.value)
            && table.identity.len() > 1
        {
            self.check_key_order(key, value)?;
        }
        if let Some(index) = self.missing_identity() {
            let name = table.columns[index].name.clone();
            return Err(match record.value {
                Some(_) => Misfit::MissingIdentity(name),
                None => Misfit::TombstoneWithoutIdentity(name),
            });
        }

        self.json.push(b'}');
        self.columns.sort_unstable();
        self.columns.dedup();
        Ok(())
    }

    fn add_fields(&mut self, value: &[u8]) -> Result<(), Misfit> {
        let table = self.table;
        let mut respelt = Vec::new();
        let is_object = visit_fields(value, |name, json| {
            let index = match table.column_for(name) {
                // Nothing is lost.
                Err(_) if json == b"null" => return Ok(()),
                found => found?,
            };
            if table.columns[index].name != name {
                respelt.push(index);
            }
            self.add(index, json)
        })?;
        if !is_object {
            return Err(Misfit::NoObject);
        }

        // Of two fields with the same name the last counts, but `id` and `ID` are different fields.
        respelt.sort_unstable();
        respelt.dedup();
        let is_twice = |index: &&usize| self.columns.iter().filter(|other| other == index).count() > 1;
        match respelt.iter().find(is_twice) {
            Some(index) => Err(Misfit::Twice(table.columns[*index].name.clone())),
            None => Ok(()),
        }
    }

    /// An object gives the `upsert` columns by their names, and a list in their order. Any other key can give only a single one.
    fn add_key(&mut self, record: &Readable<'_>) -> Result<(), Misfit> {
        let table = self.table;
        let Some(key) = record.key_json.or(record.key) else {
            return Ok(());
        };
        let text = std::str::from_utf8(key).ok().filter(|text| !text.contains('\0'));
        let text = text.ok_or(Misfit::BinaryKey)?;
        if record.key_json.is_none() {
            self.check_plain_key(text, record.value.is_some())?;
        }

        let is_object = visit_fields(key, |name, json| match table.column_for(name) {
            Ok(index) => self.add_missing_identity(index, json),
            Err(_) => Ok(()),
        })?;
        if is_object {
            return Ok(());
        }

        if let Some(items) = items_of(key) {
            if items.len() == table.identity.len() {
                for (index, item) in table.identity.iter().zip(items) {
                    self.add_missing_identity(*index, item)?;
                }
            }
            return Ok(());
        }

        let [index] = table.identity[..] else {
            return Ok(());
        };
        // A key has no quotes, so `007` is text for a text column. A Unix time must stay a number to be converted.
        let is_time = matches!(self.kinds[index], Kind::Timestamp | Kind::TimestampWithZone);
        if record.key_json.is_some() || (is_time && text.parse::<serde_json::Number>().is_ok()) {
            return self.add(index, key);
        }
        self.add(index, serde_json::Value::from(text).to_string().as_bytes())
    }

    /// A key without a schema does not say whether it is text. Taken for JSON, a text such as `["a"]` would reach the row of `a`.
    fn check_plain_key(&self, key: &str, has_value: bool) -> Result<(), Misfit> {
        let [index] = self.table.identity[..] else {
            return Ok(());
        };
        let is_structure = key.trim_start_matches('\u{feff}').trim_start().starts_with(['{', '['])
            && (items_of(key.as_bytes()).is_some() || visit_fields(key.as_bytes(), |_, _| Ok::<(), Misfit>(()))?);
        // A table gives these keys to the group null, and to the text `null`.
        let is_null = has_value && matches!(key, "null" | "\"null\"");

        if self.kinds[index] == Kind::Text && (is_structure || is_null) {
            return Err(Misfit::AmbiguousKey(self.table.columns[index].name.clone()));
        }
        Ok(())
    }

    /// The tombstone with this key would delete another row.
    fn check_key_order(&self, key: &[u8], value: &[u8]) -> Result<(), Misfit> {
        let table = self.table;
        let Some(mut items) = items_of(key).filter(|items| items.len() == table.identity.len()) else {
            return Ok(());
        };

        let mut fields = vec![Vec::new(); items.len()];
        visit_fields(value, |name, json| {
            let column = table.column_for(name).ok();
            if let Some(place) = table.identity.iter().position(|index| Some(*index) == column) {
                fields[place] = json.to_vec();
            }
            Ok::<(), Misfit>(())
        })?;

        let is_in_order = fields == items;
        fields.sort();
        items.sort();
        if !is_in_order && fields == items {
            return Err(Misfit::KeyOrder);
        }
        Ok(())
    }

    fn add_missing_identity(&mut self, index: usize, json: &[u8]) -> Result<(), Misfit> {
        if self.table.identity.contains(&index) && !self.columns.contains(&index) {
            self.add(index, json)?;
        }
        Ok(())
    }

    fn missing_identity(&self) -> Option<usize> {
        let mut identity = self.table.identity.iter().copied();
        identity.find(|index| !self.columns.contains(index))
    }

    fn add(&mut self, index: usize, json: &[u8]) -> Result<(), Misfit> {
        let column = &self.table.columns[index];
        self.table.check_writable(index)?;

        // Null equals nothing, so each such record would add another row.
        if json == b"null" && self.table.identity.contains(&index) {
            return Err(Misfit::NullIdentity(column.name.clone()));
        }
        let converted = self.kinds[index].convert(json);
        let converted = converted.map_err(|needed| Misfit::Value(column.name.clone(), needed))?;

        self.json.extend((!self.columns.is_empty()).then_some(b','));
        write!(self.json, "\"{index}\":").expect("a vector takes any bytes");
        self.json.extend_from_slice(&converted);
        self.columns.push(index);
        Ok(())
    }
}

fn items_of(key: &[u8]) -> Option<Vec<&[u8]>> {
    let list = Some(key).filter(|key| key.trim_ascii_start().starts_with(b"["))?;
    let items: Vec<&RawValue> = serde_json::from_slice(list).ok()?;
    Some(items.into_iter().map(|item| item.get().as_bytes()).collect())
}
