//! Reads a processor's dead letters and sends them back to its input.

mod backlog;
mod letter;
mod redrive;

pub use backlog::{Backlog, Scan};
pub use letter::Letter;
pub(crate) use redrive::dismiss_inherited;
pub use redrive::{Hold, LETTERS_MAX, RedriveOptions, Redriven};
