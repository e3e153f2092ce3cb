//! The timestamp of a record in a request body: milliseconds since 1970, or an RFC 3339 string.

use plugin::calendar::parse_millis;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
#[cfg(test)]
use utoipa::openapi::schema::{KnownFormat, Object, ObjectBuilder, SchemaFormat, SchemaType, Type};

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<i64>, D::Error> {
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
