//! The decisions of a sink that writes files: when a file is due, what it is called, and what is in it.

mod content;
mod line;
mod plan;

pub use content::{ExistingFile, NewFile, Presence};
pub use line::{Field, Line};
pub use plan::{FILE_BYTES_MAX, Gathered, Limits, SeenEnd, file_name, open_plan};
