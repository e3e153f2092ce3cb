//! Builds the results of a join (`joining`, optionally with `keying`). The caller finds the pairs and keeps the state.

use crate::batch::Batch;
use crate::error::{CallError, Rejection};
use crate::keying::Keying;
use crate::output::Output;

pub trait Joiner: Send {
    /// The keying interface, if the plugin assigns keys or event times.
    fn keying(&mut self) -> Option<&mut dyn Keying> {
        None
    }

    /// See [`Transform::forget`](crate::Transform::forget).
    fn forget(&mut self) {}

    /// `matches` holds a left and a right row for each match, with [`NULL`](crate::NULL) for a missing side. Origins
    /// and rejections refer to a match.
    ///
    /// # Errors
    /// If the plugin fails, traps or returns an invalid reply.
    fn join(
        &mut self,
        left: &Batch,
        right: &Batch,
        matches: &[[u32; 2]],
        output: &mut Output,
    ) -> Result<Vec<Rejection>, CallError>;
}
