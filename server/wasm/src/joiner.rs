//! The `joining` export, and `keying` where the component has it.

use plugin::{Batch, CallError, Joiner, Keying, Output, Rejection};

use crate::bindings::exports::millstream::plugin::joining;
use crate::guest_batch::GuestBatch;
use crate::instance::{self, CallSettings, Items, failure};
use crate::keying::Keyed;

pub(crate) type GuestJoiner = Keyed<joining::Guest>;

impl Joiner for GuestJoiner {
    fn keying(&mut self) -> Option<&mut dyn Keying> {
        self.as_keying()
    }

    fn forget(&mut self) {
        self.instance.discard();
    }

    fn join(
        &mut self,
        left: &Batch,
        right: &Batch,
        matches: &[[u32; 2]],
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError> {
        let items = Items::of_rows(left).combined_with(Items::of_rows(right));
        let answer = self
            .instance
            .call_with_output(CallSettings::of_items(items), output, |store, guest| {
                let [left, right] = [left, right].map(|it| GuestBatch::new(it, store));
                guest
                    .main
                    .call_join(store, left.argument(), right.argument(), matches.as_flattened())
            })?;
        Ok(instance::rejections(answer.map_err(failure)?))
    }
}
