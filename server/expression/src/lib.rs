//! Expressions on records, in the Common Expression Language (<https://cel.dev>).
//!
//! Only the parser is a library's. The evaluator reads JSON in place, keeps the order of fields and the digits of numbers,
//! calculates with exact decimals, and pays for all its work from a [`Budget`].

mod aggregation;
mod budget;
mod compile;
mod encode;
mod error;
mod evaluate;
mod expression;
mod filter;
mod functions;
mod json;
mod node;
mod number;
mod record;
mod time;
mod time_text;
mod value;

pub use aggregation::{Accumulator, Aggregation, Aggregator, Capacity, Group, Index};
pub use budget::Budget;
pub use compile::{Scope, nearest};
pub use error::{CompileError, Error};
pub use expression::{Computed, Expression};
pub use filter::{Filter, FilterError, Subject};
pub use json::visit_fields;
pub use node::{Uses, ValuePath};
pub use record::{Header, Payload, Record};
pub use time::{EventTime, zone};
