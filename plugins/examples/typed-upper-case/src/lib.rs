//! Converts values to upper case. This plugin uses the typed `transform` world and no SDK.

wit_bindgen::generate!({ path: "../../../wit", world: "transform" });

use exports::millstream::plugin::lifecycle::{self, Descriptor, Task};
use exports::millstream::plugin::transforming::{self, Failure, Message, Routed, Source};

struct UpperCase;

impl lifecycle::Guest for UpperCase {
    fn describe() -> Descriptor {
        Descriptor {
            name: "typed-upper-case".into(),
            version: "0.1.0".into(),
            doc: "Converts values to upper case and drops empty values.".into(),
            parameters: Vec::new(),
            inputs: Vec::new(),
            outputs: Vec::new(),
            stores: Vec::new(),
        }
    }

    fn init(_task: Task) -> Result<(), String> {
        Ok(())
    }
}

impl transforming::Guest for UpperCase {
    fn transform(_source: Source, records: Vec<Message>) -> Result<Vec<Result<Vec<Routed>, String>>, Failure> {
        Ok(records.into_iter().map(upper_case).collect())
    }
}

fn upper_case(mut message: Message) -> Result<Vec<Routed>, String> {
    let Some(value) = message.value.filter(|value| !value.is_empty()) else {
        return Ok(Vec::new());
    };
    let text = String::from_utf8(value).map_err(|_| "the value is not UTF-8")?;
    message.value = Some(text.to_uppercase().into_bytes());
    Ok(vec![Routed {
        output: 0,
        partition: None,
        message,
    }])
}

export!(UpperCase);
