//! The `validation` export.

use plugin::validator::check_rejections;
use plugin::{Batch, Rejection, Trap, Validator};

use crate::bindings::exports::millstream::plugin::validation;
use crate::instance::{self, CallSettings, Instance};

impl Validator for Instance<validation::Guest> {
    fn validate(&mut self, topic: &str, rows: &Batch) -> Result<Vec<Rejection>, Trap> {
        let purpose = CallSettings::of_rows(rows);
        let (answer, _) = self.call(purpose, |store, guest| {
            guest.call_validate(store, topic, instance::batch(rows))
        })?;
        let rejections = instance::rejections(answer);
        check_rejections(&rejections, rows.len())?;
        Ok(rejections)
    }
}
