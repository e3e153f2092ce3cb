//! Reads a processor's dead letters and sends them back to its input, or those of a source to its topic.

mod backlog;
mod letter;
mod redrive;
mod webhooks;

pub use backlog::{Backlog, Scan};
pub use letter::Letter;
pub(crate) use redrive::dismiss_inherited;
pub use redrive::{Hold, LETTERS_MAX, RedriveOptions, Redriven};
pub use webhooks::RedrivenWebhooks;
