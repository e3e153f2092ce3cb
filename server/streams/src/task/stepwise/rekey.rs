//! Copies each row with a field of its value as the key. The output topic then has all rows of a key in one partition.

use plugin::json_field::JsonFields;

use super::call::Call;
use super::{Event, Pattern};
use crate::task::Refused;
use crate::task::outcome::headers;
use crate::task::work::Setback;

pub(super) struct Rekey {
    pub field: String,
}

impl Pattern for Rekey {
    fn on_row(&self, event: &Event<'_>, call: &mut Call<'_>) -> Result<(), Setback> {
        let fields = event.row.value().map(JsonFields::parse).transpose();
        match fields.map(|fields| fields?.key(&self.field)) {
            Err(reason) => call.outcome.give_up(&event.row, reason),
            Ok(None) => call.outcome.refuse(&event.row, Refused::NullKey),
            Ok(key) => {
                call.observe(event.time);
                call.send(key, event.row.shared_value(), event.time).headers = headers(&event.row);
            }
        }
        Ok(())
    }
}
