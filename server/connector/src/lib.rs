//! The decisions of a sink: what it sends, when it sends it, and what an answer means. `processors` makes the calls.
//!
//! ```text
//! record ──► mapping ──► window ──► request ──► (the receiver) ──► answer ──► window ──► commit
//!            its path    its turn   headers and signatures         a verdict
//! ```
//! A [`Connection`] is all that a sink can reach. No path leaves its URL, and no answer shows its secrets.
//!
//! [`postgres`] has the statements that write records to a table, and [`files`] the names, lines and limits of files.
//!
//! For a source, a [`Sender`] verifies each request, and a [`Webhook`] is the record that it becomes.

mod answer;
mod connection;
pub mod files;
mod mapping;
mod path;
pub mod postgres;
mod request;
mod retention;
mod secrets;
mod sender;
mod webhook;
mod window;

pub use answer::{Answer, BODY_BYTES_MAX, Body, Verdict};
pub use connection::{Connection, ConnectionError, Setting, TLS_PREFIX};
pub use mapping::{Mapping, MappingError, Readable};
pub use path::{PathError, PathTemplate};
pub use request::{Message, Request, message_id};
pub use retention::{Backlog, Retention};
pub use sender::{Claim, Headers, Sender, Unverified};
pub use webhook::{BodyDigest, KeyRule, Webhook};
pub use window::{Ending, Limits, Released, Ticket, Window};
