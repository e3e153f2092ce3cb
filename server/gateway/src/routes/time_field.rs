//! A time in a request body: a Unix time, or an RFC 3339 string.

use plugin::calendar::parse_millis;
use plugin::given_time;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
#[cfg(test)]
use utoipa::openapi::schema::{KnownFormat, Object, ObjectBuilder, SchemaFormat, SchemaType, Type};

pub(super) const INVALID: &str = "`timestamp` must be an integer of milliseconds since 1970 or an RFC 3339 string";
/// The digits of the milliseconds from 2001 to 2286.
const USUAL_DIGITS: usize = 13;

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<i64>, D::Error> {
    let json = Option::<&RawValue>::deserialize(deserializer)?;
    json.map(|json| parse(json.get()).ok_or_else(|| Error::custom(INVALID)))
        .transpose()
}

/// Returns milliseconds since 1970.
pub(super) fn parse(json: &str) -> Option<i64> {
    match json.parse() {
        // Nearly every record has such a timestamp, and finding the unit takes 128-bit arithmetic.
        Ok(millis) if json.len() == USUAL_DIGITS => Some(millis),
        Ok(_) => given_time::parse(json),
        Err(_) => parse_millis(&serde_json::from_str::<String>(json).ok()?),
    }
}

#[cfg(test)]
pub(super) fn schema() -> Object {
    ObjectBuilder::new()
        .schema_type(SchemaType::from_iter([Type::Integer, Type::String, Type::Null]))
        .format(Some(SchemaFormat::KnownFormat(KnownFormat::Int64)))
        .minimum(Some(0))
        .description(Some(
            "Milliseconds since 1970, or an RFC 3339 time. Defaults to the current time.",
        ))
        .build()
}
