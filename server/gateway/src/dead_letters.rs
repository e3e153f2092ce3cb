//! Reads a processor's dead letters and sends them back to its input.

mod backlog;
mod letter;
pub(crate) mod redrive;

pub(crate) use backlog::{Backlog, Scan};
pub(crate) use letter::Letter;
