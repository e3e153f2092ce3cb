//! The `coding` export.

use bytes::Bytes;
use plugin::serde::{Datum, Part, check_items};
use plugin::{Serde, Trap};

use crate::bindings::exports::millstream::plugin::coding;
use crate::instance::{CallSettings, Instance, Items};

impl Serde for Instance<coding::Guest> {
    fn encode(&mut self, topic: &str, part: Part, items: &[Datum]) -> Result<Vec<Result<Bytes, String>>, Trap> {
        let guest_items: Vec<_> = items.iter().map(datum).collect();
        let purpose = CallSettings::of_items(Items::of_sizes(items.iter().map(size_bytes)));
        let (answer, _) = self.call(purpose, |store, guest| {
            guest.call_encode(store, topic, guest_part(part), &guest_items)
        })?;
        check_items(answer.len(), items.len()).inspect_err(|_| self.discard())?;
        Ok(answer
            .into_iter()
            .map(|item| item.map(Bytes::from).map_err(short))
            .collect())
    }

    fn decode(&mut self, topic: &str, part: Part, items: &[Bytes]) -> Result<Vec<Result<Datum, String>>, Trap> {
        let guest_items: Vec<&[u8]> = items.iter().map(|item| &item[..]).collect();
        let purpose = CallSettings::of_items(Items::of_sizes(items.iter().map(Bytes::len)));
        let (answer, _) = self.call(purpose, |store, guest| {
            guest.call_decode(store, topic, guest_part(part), &guest_items)
        })?;
        check_items(answer.len(), items.len()).inspect_err(|_| self.discard())?;
        Ok(answer
            .into_iter()
            .map(|item| item.map(own_datum).map_err(short))
            .collect())
    }

    fn json_schema(&mut self, topic: &str, part: Part) -> Result<Option<String>, Trap> {
        let (answer, _) = self.call(CallSettings::default(), |store, guest| {
            guest.call_json_schema(store, topic, guest_part(part))
        })?;
        Ok(answer)
    }
}

fn size_bytes(datum: &Datum) -> usize {
    match datum {
        Datum::Json(text) | Datum::Text(text) => text.len(),
        Datum::Raw(bytes) => bytes.len(),
    }
}

fn guest_part(part: Part) -> coding::Part {
    match part {
        Part::Key => coding::Part::Key,
        Part::Value => coding::Part::Value,
    }
}

fn datum(datum: &Datum) -> coding::DatumParam<'_> {
    match datum {
        Datum::Json(text) => coding::DatumParam::Json(text),
        Datum::Text(text) => coding::DatumParam::Text(text),
        Datum::Raw(bytes) => coding::DatumParam::Raw(bytes),
    }
}

fn own_datum(datum: coding::DatumResult) -> Datum {
    match datum {
        coding::DatumResult::Json(text) => Datum::Json(text),
        coding::DatumResult::Text(text) => Datum::Text(text),
        coding::DatumResult::Raw(bytes) => Datum::Raw(bytes.into()),
    }
}

fn short(mut reason: String) -> String {
    plugin::error::shorten(&mut reason);
    reason
}
