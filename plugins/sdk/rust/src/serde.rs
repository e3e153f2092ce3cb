//! Converts keys and values between stored bytes and their readable form.

use crate::bindings::exports::millstream::plugin::coding;
use crate::plugin::{Adapter, Plugin, with};

/// Selects a record's key or value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Part {
    Key,
    Value,
}

/// A decoded key or value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Datum {
    /// JSON text.
    Json(String),
    Text(String),
    Raw(Vec<u8>),
}

pub trait Serde: Plugin {
    /// # Errors
    /// The reason the item is invalid.
    fn encode(&mut self, topic: &str, part: Part, item: &Datum) -> Result<Vec<u8>, String>;

    /// # Errors
    /// The reason the item is invalid.
    fn decode(&mut self, topic: &str, part: Part, item: &[u8]) -> Result<Datum, String>;

    /// The JSON schema of the output of [`Serde::decode`], if there is one.
    fn json_schema(&mut self, _topic: &str, _part: Part) -> Option<String> {
        None
    }
}

impl<P: Serde> coding::Guest for Adapter<P> {
    fn encode(topic: String, part: coding::Part, items: Vec<coding::Datum>) -> Vec<Result<Vec<u8>, String>> {
        let own = |item| match item {
            coding::Datum::Json(text) => Datum::Json(text),
            coding::Datum::Text(text) => Datum::Text(text),
            coding::Datum::Raw(bytes) => Datum::Raw(bytes),
        };
        let part = own_part(part);
        with(|plugin: &mut P| {
            items
                .into_iter()
                .map(|item| plugin.encode(&topic, part, &own(item)))
                .collect()
        })
    }

    fn decode(topic: String, part: coding::Part, items: Vec<Vec<u8>>) -> Vec<Result<coding::Datum, String>> {
        let foreign = |item| match item {
            Datum::Json(text) => coding::Datum::Json(text),
            Datum::Text(text) => coding::Datum::Text(text),
            Datum::Raw(bytes) => coding::Datum::Raw(bytes),
        };
        let part = own_part(part);
        with(|plugin: &mut P| {
            items
                .iter()
                .map(|item| plugin.decode(&topic, part, item).map(foreign))
                .collect()
        })
    }

    fn json_schema(topic: String, part: coding::Part) -> Option<String> {
        with(|plugin: &mut P| plugin.json_schema(&topic, own_part(part)))
    }
}

fn own_part(part: coding::Part) -> Part {
    match part {
        coding::Part::Key => Part::Key,
        coding::Part::Value => Part::Value,
    }
}

/// Exports the plugin as a component of the `serde` world.
#[macro_export]
macro_rules! serde {
    ($plugin:ty) => {
        type MillstreamPlugin = $crate::glue::Adapter<$plugin>;
        $crate::__world!(MillstreamPlugin, SERDE,
            lifecycle __export_millstream_plugin_lifecycle_0_1_0_cabi
            coding __export_millstream_plugin_coding_0_1_0_cabi
        );
    };
}
