//! Objects in an S3 bucket (`s3://bucket/prefix`) or a directory (`file:///path`).
//!
//! Invariants:
//! - An object is complete and durable, or absent. Only an archive replaces or deletes one, through [`archive::Store`].
//! - Reading writes nothing.
//! - No name leaves the URL, and no request goes anywhere but to an endpoint of the [`Settings`].
//! - Nothing is read from the environment, and no error quotes a secret or a response.

mod archive_store;
mod bucket;
mod directory;
mod error;
mod name;
mod origin;
mod s3;
mod settings;
#[cfg(test)]
mod tests;
mod transport;

// The manifest names it only to choose its version.
extern crate idna_adapter as _;

pub use bucket::{Bucket, Creation};
pub use error::Error;
pub use name::ObjectName;
pub use settings::{Settings, SettingsError};
