//! Builds the results of a join (`joining`, optionally with `keying`). The caller finds the pairs and keeps the state.

use bytes::Bytes;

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

    /// The value to store for a right row that lacks a part of itself. `previous` is the value that its key has so far.
    fn complete(&self, row: Bytes, _previous: Option<Bytes>) -> Bytes {
        row
    }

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
