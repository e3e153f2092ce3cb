//! The rules for names and defaults that only a new schema must follow. Avro's libraries refuse to load a schema that breaks them.

use super::{Avro, Field, Kind, split_name};
use crate::tree::Tree;

/// How many pairs of a type and a value the defaults of one schema may take. Nested unions multiply them.
const DEFAULT_STEPS_MAX: usize = 1_000_000;

impl Avro {
    /// The types of referenced schemas are stored already, and are not checked.
    pub(crate) fn check_names_and_defaults(&self) -> Result<(), String> {
        let mut steps_left = DEFAULT_STEPS_MAX;

        for own in &self.types[self.first_own..] {
            let Some(name) = &own.name else { continue };
            let located = |error| format!("{} `{name}`: {error}", own.kind.keyword());
            check_name(split_name(name).1).map_err(located)?;

            match &own.kind {
                Kind::Enum(values) => {
                    let mut symbols = values.symbols.iter();
                    symbols.try_for_each(|symbol| check_name(symbol)).map_err(located)?;
                }
                Kind::Record(record) => {
                    let mut fields = record.fields.iter();
                    fields
                        .try_for_each(|field| self.check_field(field, &mut steps_left))
                        .map_err(located)?;
                }
                _ => {}
            }
        }
        Ok(())
    }

    fn check_field(&self, field: &Field, steps_left: &mut usize) -> Result<(), String> {
        check_name(&field.name)?;

        let Some(default) = &field.default else { return Ok(()) };
        // Java reads a string as a number only directly in a field.
        let is_float = matches!(self.types[field.type_at].kind, Kind::Float | Kind::Double);
        let is_number_text = default.text().is_some_and(|text| text.trim().parse::<f64>().is_ok());
        if (is_float && is_number_text) || self.is_default_for(field.type_at, default, steps_left) {
            return Ok(());
        }

        if *steps_left == 0 {
            return Err(format!(
                "checking the defaults takes more than {DEFAULT_STEPS_MAX} steps"
            ));
        }
        Err(format!(
            "the default of field `{}` is no value of its type, {}",
            field.name,
            self.describe(field.type_at)
        ))
    }

    /// As in Java, any string passes for an enum or a fixed. Each call enters the value or leaves a union, which bounds the depth.
    fn is_default_for(&self, at: usize, value: &Tree, steps_left: &mut usize) -> bool {
        let Some(left) = steps_left.checked_sub(1) else {
            return false;
        };
        *steps_left = left;

        match (&self.types[at].kind, value) {
            (Kind::Null, Tree::Null)
            | (Kind::Boolean, Tree::Bool(_))
            | (Kind::Long, Tree::Integer(_))
            | (Kind::Float | Kind::Double, Tree::Integer(_) | Tree::Number(_))
            | (Kind::String | Kind::Bytes | Kind::Enum(_) | Kind::Fixed(_), Tree::Text(_)) => true,
            (Kind::Int, Tree::Integer(number)) => i32::try_from(*number).is_ok(),
            (Kind::Array(items), Tree::List(given)) => {
                given.iter().all(|item| self.is_default_for(*items, item, steps_left))
            }
            (Kind::Map(values), Tree::Object(members)) => members
                .iter()
                .all(|(_, member)| self.is_default_for(*values, member, steps_left)),
            (Kind::Union(branches), _) => branches
                .iter()
                .any(|branch| self.is_default_for(*branch, value, steps_left)),
            (Kind::Record(record), Tree::Object(members)) => {
                *steps_left = steps_left.saturating_sub(record.fields.len() + members.len());
                let mut given = vec![None; record.fields.len()];
                for (name, member) in members {
                    if let Some(place) = record.places.get(name) {
                        given[*place] = Some(member);
                    }
                }
                record.fields.iter().zip(given).all(|(field, member)| match member {
                    Some(member) => self.is_default_for(field.type_at, member, steps_left),
                    None => field.default.is_some(),
                })
            }
            _ => false,
        }
    }
}

fn check_name(name: &str) -> Result<(), String> {
    let starts_well = name.starts_with(|first: char| first.is_alphabetic() || first == '_');
    if starts_well && name.chars().all(|letter| letter.is_alphanumeric() || letter == '_') {
        return Ok(());
    }
    Err(format!(
        "`{name}` is no valid name; use letters, digits and `_`, and do not begin with a digit"
    ))
}
