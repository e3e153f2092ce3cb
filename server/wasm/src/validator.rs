//! The `validation` export.

use plugin::validator::check_rejections;
use plugin::{Batch, Rejection, Trap, Validator};

use crate::bindings::exports::millstream::plugin::validation;
use crate::guest_batch::GuestBatch;
use crate::instance::{self, CallSettings, Instance};

impl Validator for Instance<validation::Guest> {
    fn validate(&mut self, topic: &str, rows: &Batch) -> Result<Vec<Rejection>, Trap> {
        let purpose = CallSettings::of_rows(rows);
        let (answer, _) = self.call(purpose, |store, guest| {
            let rows = GuestBatch::new(rows, store);
            guest.call_validate(store, topic, rows.argument())
        })?;
        let rejections = instance::rejections(answer);
        check_rejections(&rejections, rows.len()).inspect_err(|_| self.discard())?;
        Ok(rejections)
    }
}
