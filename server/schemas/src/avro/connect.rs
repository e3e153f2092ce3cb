//! Converts the values whose meaning only the attribute `connect.name` gives. Kafka Connect's Avro converters write it.

use super::{Avro, Kind};
use crate::debezium::columns::{convert_named, is_unavailable};
use crate::tree::Tree;
use crate::value::{Converted, Located};

impl Avro {
    /// Takes the plain form.
    pub(crate) fn convert_connect_types(&self, value: &mut Tree) -> Converted {
        self.convert_at(self.root, value)
    }

    /// Each step enters the value or leaves a union, so the value's own limits bound it.
    fn convert_at(&self, at: usize, value: &mut Tree) -> Converted {
        if *value == Tree::Null || is_unavailable(value) {
            return Ok(());
        }

        // The plain form has already converted a logical type.
        let of = &self.types[at];
        let attribute = |wanted: &str| of.extra.iter().find(|(name, _)| name == wanted).map(|(_, found)| found);
        let name = attribute("connect.name").and_then(Tree::text).or(of.name.as_deref());
        if let Some(name) = name.filter(|_| of.logical.is_none()) {
            convert_named(name, attribute("connect.parameters"), value)?;
        }

        match (&of.kind, value) {
            (Kind::Union(branches), value) => match self.chosen_branch(branches, value) {
                Some((branch, inner)) => self.convert_at(branch, inner),
                None => Ok(()),
            },
            (Kind::Record(record), Tree::Object(members)) => {
                for (field, (name, member)) in record.fields.iter().zip(members) {
                    self.convert_at(field.type_at, member).in_field(name)?;
                }
                Ok(())
            }
            (Kind::Array(inner), Tree::List(items)) => {
                items.iter_mut().try_for_each(|item| self.convert_at(*inner, item))
            }
            (Kind::Map(inner), Tree::Object(entries)) => {
                let mut values = entries.iter_mut().map(|(_, entry)| entry);
                values.try_for_each(|entry| self.convert_at(*inner, entry))
            }
            _ => Ok(()),
        }
    }
}
