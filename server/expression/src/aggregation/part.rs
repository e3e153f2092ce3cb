//! The parts of an accumulator. Each is changed in its stored form, so that a large sketch is not decoded for one record.

use std::cmp::Ordering;

use super::{extreme, sketch, sum, top, varint};
use crate::budget::Budget;
use crate::error::Error;
use crate::number::{Number, ORDER_MAX};
use crate::record::Record;
use crate::value::Value;

#[derive(Clone, Copy, Debug)]
pub(super) enum Part {
    /// A varint.
    Count,
    Sum,
    Min,
    Max,
    First,
    Last,
    Distinct,
    /// A sorted list of hashes, or their number if they are stored elsewhere.
    ExactDistinct,
    Buckets,
    Top(top::Size),
    /// The place of a function that an edit has removed.
    Unused,
}

impl Part {
    /// Writes the part for one value that is not null. `out` is empty.
    pub(super) fn start(
        self,
        value: &Value<'_>,
        record: &Record<'_>,
        budget: &Budget,
        out: &mut Vec<u8>,
    ) -> Result<(), Error> {
        match self {
            Part::Count => varint::write(1, out),
            Part::Sum => sum::start(number(value)?, matches!(value, Value::Number(_, Some(_))), out)?,
            Part::Min | Part::Max => extreme::write_ordered(value, budget, out)?,
            Part::First | Part::Last => extreme::write_positioned(value, record, budget, out)?,
            Part::Distinct | Part::ExactDistinct => sketch::start_distinct(value, budget, out)?,
            Part::Buckets => sketch::start_buckets(number(value)?, out),
            Part::Unused => {}
            Part::Top(_) => unreachable!("`top` starts from two values"),
        }
        Ok(())
    }

    /// `None` if either side is damaged.
    pub(super) fn merge(self, own: &mut Vec<u8>, other: &[u8], scratch: &mut Vec<u8>) -> Option<()> {
        match self {
            Part::Unused => {}
            _ if own.is_empty() || other.is_empty() => own.extend_from_slice(other),
            Part::Count => {
                let sum = count(own)?.checked_add(count(other)?)?;
                own.clear();
                varint::write(sum.unsigned_abs().into(), own);
            }
            Part::Sum => sum::merge(own, other, scratch)?,
            Part::Min => extreme::merge_ordered(own, other, Ordering::Less)?,
            Part::Max => extreme::merge_ordered(own, other, Ordering::Greater)?,
            Part::First => extreme::merge_positioned(own, other, Ordering::Less),
            Part::Last => extreme::merge_positioned(own, other, Ordering::Greater),
            Part::Distinct => sketch::merge_distinct(own, other)?,
            Part::ExactDistinct => sketch::merge_hashes(own, other)?,
            Part::Top(size) => top::merge(own, other, size, scratch)?,
            Part::Buckets => sketch::merge_buckets(own, other)?,
        }
        Some(())
    }
}

pub(super) fn count(mut bytes: &[u8]) -> Option<i64> {
    match bytes.is_empty() {
        true => Some(0),
        false => i64::try_from(varint::read(&mut bytes)?).ok(),
    }
}

/// The range bounds the size of a sum, and includes all floats.
fn number(value: &Value<'_>) -> Result<Number, Error> {
    match value {
        Value::Number(number, _) if number.order().abs() <= ORDER_MAX => Ok(*number),
        Value::Number(..) => Err(Error::new(format!(
            "the number is not between 1e-{ORDER_MAX} and 1e{ORDER_MAX}"
        ))),
        _ if value.is_non_finite() => Err(Error::new("the argument is not a finite number")),
        Value::Text(_) => Err(value.mismatch("the argument", "a number; convert it with double()")),
        _ => Err(value.mismatch("the argument", "a number")),
    }
}
