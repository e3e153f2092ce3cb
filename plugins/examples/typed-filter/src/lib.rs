//! Keeps the rows whose value contains a text. The benchmark compares this use of the typed `transform` world with
//! `route-by-text`, which takes columns.

wit_bindgen::generate!({ path: "../../../wit", world: "transform" });

use exports::millstream::plugin::lifecycle::{self, Descriptor, Parameter, Task};
use exports::millstream::plugin::transforming::{self, Failure, Message, Routed, Source};
use millstream::plugin::context;

struct Filter;

impl lifecycle::Guest for Filter {
    fn describe() -> Descriptor {
        Descriptor {
            name: "typed-filter".into(),
            version: "0.1.0".into(),
            doc: "Keeps the rows whose value contains a text.".into(),
            parameters: vec![Parameter {
                name: "text".into(),
                doc: "The text to look for.".into(),
                fallback: None,
                required: true,
                secret: false,
            }],
            inputs: Vec::new(),
            outputs: Vec::new(),
            stores: Vec::new(),
        }
    }

    fn init(_task: Task) -> Result<(), String> {
        text().map(drop)
    }
}

impl transforming::Guest for Filter {
    fn transform(_source: Source, records: Vec<Message>) -> Result<Vec<Result<Vec<Routed>, String>>, Failure> {
        let text = text().map_err(Failure::Fatal)?;
        Ok(records.into_iter().map(|message| filter(message, &text)).collect())
    }
}

fn text() -> Result<String, String> {
    context::config("text").ok_or_else(|| "the setting text is missing".into())
}

fn filter(message: Message, text: &str) -> Result<Vec<Routed>, String> {
    let value = message.value.as_deref().ok_or("the value is null")?;
    let is_kept = str::from_utf8(value)
        .map_err(|_| "the value is not UTF-8")?
        .contains(text);
    let routed = is_kept.then_some(Routed {
        output: 0,
        partition: None,
        message,
    });
    Ok(routed.into_iter().collect())
}

export!(Filter);
