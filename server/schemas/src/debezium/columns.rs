//! The types of Kafka Connect and Debezium that become numbers and RFC 3339 text, and the placeholder of an unchanged column.

use crate::avro::logical::Logical;
use crate::decimal::Decimal;
use crate::tree::Tree;
use crate::value::{Converted, Located, read_base64, refuse};

const UNAVAILABLE: &str = "__debezium_unavailable_value";
/// The placeholder as text, as bytes in base64 and in hexadecimal, and the UUID that is derived from its bytes.
const UNAVAILABLE_TEXTS: [&str; 4] = [
    UNAVAILABLE,
    "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==",
    "5f5f646562657a69756d5f756e617661696c61626c655f76616c7565",
    "b68a35a7-17ad-35b3-af2a-ae46edb4545a",
];
/// That of an `hstore` column, which is text with JSON by default.
const UNAVAILABLE_HSTORE: &str = r#"{"__debezium_unavailable_value":"__debezium_unavailable_value"}"#;

/// Whether Debezium has sent this in place of a large value that has not changed. PostgreSQL leaves those out of its log.
pub(crate) fn is_unavailable(column: &Tree) -> bool {
    match column {
        Tree::Text(text) => UNAVAILABLE_TEXTS.contains(&text.as_str()) || text == UNAVAILABLE_HSTORE,
        Tree::List(items) => match &items[..] {
            [Tree::Text(text)] => UNAVAILABLE_TEXTS.contains(&text.as_str()),
            numbers => {
                let bytes = UNAVAILABLE.bytes().map(|byte| Tree::Integer(byte.into()));
                numbers.len() == UNAVAILABLE.len() && bytes.zip(numbers).all(|(byte, number)| byte == *number)
            }
        },
        Tree::Object(members) => matches!(&members[..], [(name, _)] if name == UNAVAILABLE),
        _ => false,
    }
}

/// Converts a value by the schema that Connect's JSON converter has written beside it. The depth of a tree is bounded.
pub(super) fn convert(schema: &Tree, value: &mut Tree) -> Converted {
    if *value == Tree::Null || is_unavailable(value) {
        return Ok(());
    }
    if let Some(name) = schema.get("name").and_then(Tree::text) {
        convert_named(name, schema.get("parameters"), value)?;
    }

    match (value, schema.get("items"), schema.get("values")) {
        (Tree::List(items), Some(of_items), _) => items.iter_mut().try_for_each(|item| convert(of_items, item)),
        (Tree::Object(entries), _, Some(of_values)) => {
            entries.iter_mut().try_for_each(|(_, entry)| convert(of_values, entry))
        }
        (Tree::Object(members), ..) => {
            let Some(Tree::List(fields)) = schema.get("fields") else {
                return Ok(());
            };

            // The converter writes both in the same order, which saves a search for each.
            for (position, (name, member)) in members.iter_mut().enumerate() {
                let in_place = fields.get(position).filter(|field| is_named(field, name));
                if let Some(field) = in_place.or_else(|| field_of(schema, name)) {
                    convert(field, member).in_field(name)?;
                }
            }
            Ok(())
        }
        _ => Ok(()),
    }
}

/// The schema of a struct's field.
pub(super) fn field_of<'a>(schema: &'a Tree, name: &str) -> Option<&'a Tree> {
    let Tree::List(fields) = schema.get("fields")? else {
        return None;
    };
    fields.iter().find(|field| is_named(field, name))
}

fn is_named(field: &Tree, name: &str) -> bool {
    field.get("field").and_then(Tree::text) == Some(name)
}

/// Converts a value whose type has this name, if it is a decimal or a time.
pub(crate) fn convert_named(name: &str, parameters: Option<&Tree>, value: &mut Tree) -> Converted {
    let converted = match (name, &*value) {
        // With `decimal.format=NUMERIC`, it is a number already.
        ("org.apache.kafka.connect.data.Decimal", Tree::Text(_)) => {
            decimal(value, parameters.and_then(|parameters| parameters.get("scale")))?
        }
        ("io.debezium.data.VariableScaleDecimal", Tree::Object(_)) => {
            decimal(value.get("value").unwrap_or(&Tree::Null), value.get("scale"))?
        }
        (_, Tree::Integer(count)) => match time_type(name) {
            Some(logical) => time(logical, *count),
            None => return Ok(()),
        },
        _ => return Ok(()),
    };

    *value = converted;
    Ok(())
}

fn decimal(unscaled: &Tree, scale: Option<&Tree>) -> Converted<Tree> {
    let scale = match scale {
        Some(Tree::Integer(scale)) => i32::try_from(*scale).ok(),
        Some(Tree::Text(scale)) => scale.parse().ok(),
        _ => None,
    };
    let scale = scale.ok_or_else(|| refuse("the decimal has no valid scale"))?;

    let number = Decimal::from_bytes(&read_base64(unscaled)?, scale)?;
    Ok(Tree::Number(number.to_string()))
}

/// Debezium counts a timestamp without a time zone as UTC.
fn time_type(name: &str) -> Option<Logical> {
    let of_debezium = name.strip_prefix("io.debezium.time.");
    Some(
        match of_debezium.or_else(|| name.strip_prefix("org.apache.kafka.connect.data."))? {
            "Date" => Logical::Date,
            "Time" => Logical::Time(3),
            "MicroTime" => Logical::Time(6),
            "NanoTime" => Logical::Time(9),
            "Timestamp" => Logical::Timestamp(3),
            "MicroTimestamp" => Logical::Timestamp(6),
            "NanoTimestamp" => Logical::Timestamp(9),
            _ => return None,
        },
    )
}

/// PostgreSQL has the end of a day and two infinities, which get its own words. Any other time beyond RFC 3339 stays a number.
fn time(logical: Logical, count: i64) -> Tree {
    /// Debezium's numbers for the infinities are all further from 1970.
    const FINITE_DAYS_MAX: u64 = 2_146_000_000;
    const FINITE_COUNT_MAX: u64 = 9_223_372_036_800_000_000;
    const DAY_SECONDS: i64 = 86_400;

    let is_infinite = match logical {
        Logical::Time(digits) if count == DAY_SECONDS * 10_i64.pow(digits as u32) => {
            return Tree::Text(format!("24:00:00.{}", "0".repeat(digits)));
        }
        Logical::Date => count.unsigned_abs() > FINITE_DAYS_MAX,
        Logical::Timestamp(_) => count.unsigned_abs() > FINITE_COUNT_MAX,
        _ => false,
    };
    if is_infinite {
        return Tree::from(if count < 0 { "-infinity" } else { "infinity" });
    }
    logical.show_time(count).map_or(Tree::Integer(count), Tree::Text)
}
