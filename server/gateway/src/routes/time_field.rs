//! A time in a request body: milliseconds since 1970, or an RFC 3339 string.

use deployment::given_time;
use plugin::calendar::parse_millis;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use utoipa::openapi::schema::{KnownFormat, Object, ObjectBuilder, SchemaFormat, SchemaType, Type};

pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<i64>, D::Error> {
    let Some(json) = Option::<&RawValue>::deserialize(deserializer)?.map(RawValue::get) else {
        return Ok(None);
    };
    let from_text = || parse_millis(&serde_json::from_str::<String>(json).ok()?);
    match json.parse().ok().or_else(from_text) {
        None => Err(Error::custom(
            "`timestamp` must be an integer of milliseconds since 1970 or an RFC 3339 string",
        )),
        millis => Ok(millis),
    }
}

/// Like [`deserialize`], for a time to seek to.
pub fn deserialize_position<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<i64>, D::Error> {
    let json = Option::<&RawValue>::deserialize(deserializer)?;
    let invalid = || Error::custom("`timestamp` must be a Unix time or an RFC 3339 string");
    json.map(|json| position(json.get()).ok_or_else(invalid)).transpose()
}

/// A time to seek to can have any unit. A record's timestamp cannot, because programs rely on getting back what they have written.
pub fn position(json: &str) -> Option<i64> {
    match json.parse::<i64>() {
        Ok(_) => given_time::parse(json),
        Err(_) => parse_millis(&serde_json::from_str::<String>(json).ok()?),
    }
}

pub fn schema() -> Object {
    ObjectBuilder::new()
        .schema_type(SchemaType::from_iter([Type::Integer, Type::String, Type::Null]))
        .format(Some(SchemaFormat::KnownFormat(KnownFormat::Int64)))
        .minimum(Some(0))
        .description(Some(
            "Milliseconds since 1970, or an RFC 3339 time. Defaults to the current time.",
        ))
        .build()
}
