//! Rejects records whose value is not a JSON object with the required fields. The error names the missing field.

use millstream_sdk::{Descriptor, Plugin, Row, Validator, host, validator};
use serde_json::{Map, Value};

struct RequiredFields {
    fields: Vec<String>,
}

impl Plugin for RequiredFields {
    fn describe() -> Descriptor {
        let doc = "Rejects records whose value is not a JSON object with the required fields.";
        Descriptor::new("required-fields", "0.1.0", doc)
            .required("fields", "Comma-separated field names, such as id,order.amount.")
    }

    fn start() -> Result<Self, String> {
        let fields = host::config("fields").ok_or("the setting fields is missing")?;
        let fields = fields.split(',').map(|name| name.trim().to_owned());
        Ok(RequiredFields {
            fields: fields.filter(|name| !name.is_empty()).collect(),
        })
    }
}

impl Validator for RequiredFields {
    /// Tombstones pass.
    fn validate(&mut self, _topic: &str, row: &Row<'_>) -> Result<(), String> {
        let Some(value) = row.value() else { return Ok(()) };
        let value: Map<String, Value> =
            serde_json::from_slice(value).map_err(|error| format!("the value is not a JSON object: {error}"))?;
        let value = Value::Object(value);
        let nested = |path: &str| path.split('.').try_fold(&value, |value, name| value.get(name));
        match self
            .fields
            .iter()
            .find(|path| value.get(path).or_else(|| nested(path)).is_none())
        {
            None => Ok(()),
            Some(name) => Err(format!("the field {name:?} is missing")),
        }
    }
}

validator!(RequiredFields);
