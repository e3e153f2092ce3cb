//! Tests the host with the guests in `plugins/`.
//!
//! The ignored tests need guests that are not committed. `cargo xtask ci plugins ignored-tests` builds those and runs them.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod agreement;
mod cache;
mod deadlines;
mod evil;
mod fixtures;
mod poison;
mod refusals;
mod serde;
mod validator;
