//! Expressions on records, in the Common Expression Language.

mod filter;

pub use filter::{Filter, FilterError, Subject};
