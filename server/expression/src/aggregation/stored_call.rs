//! Reads the result of one aggregate function from the parts of a stored accumulator. The result borrows the values that they keep.

use super::extreme::{self, Kept};
use super::{Function, damaged, group, part, sketch, sum, top};
use crate::budget::Budget;
use crate::error::Error;
use crate::number::{Arithmetic, Number};
use crate::value::Value;

pub(super) struct StoredCall<'a> {
    function: Function,
    /// It begins with those of this call.
    parts: &'a [&'a [u8]],
    kept: Result<Vec<Kept<'a>>, Error>,
}

impl<'a> StoredCall<'a> {
    pub(super) fn new(function: Function, parts: &'a [&'a [u8]]) -> Self {
        let bytes = parts[0];
        let kept = match function {
            Function::Top(_) => group::check_list(bytes).and_then(|()| top::items(bytes)),
            Function::Min | Function::Max => Ok(vec![Kept::new(bytes)]),
            Function::First | Function::Last => Ok(vec![Kept::new(extreme::after_position(bytes))]),
            Function::Percentile(_) => Ok(vec![Kept::new(parts[1]), Kept::new(parts[2])]),
            Function::Count | Function::Sum | Function::Average | Function::Distinct | Function::ExactDistinct => {
                Ok(Vec::new())
            }
        };
        StoredCall { function, parts, kept }
    }

    pub(super) fn kept_bytes(&self) -> usize {
        self.kept.iter().flatten().map(Kept::size_bytes).sum()
    }

    pub(super) fn result(&self, budget: &Budget) -> Result<Value<'_>, Error> {
        let bytes = self.parts[0];
        let kept = self.kept.as_ref().map_err(Error::clone)?;

        match self.function {
            Function::Count => part::count(bytes).map(Value::int).ok_or_else(damaged),
            Function::Distinct => Ok(Value::int(sketch::distinct_count(bytes))),
            Function::ExactDistinct => sketch::exact_count(bytes).map(Value::int),
            Function::Top(_) => {
                let mut items = Vec::with_capacity(kept.len());
                for item in kept {
                    items.push(item.value(budget)?);
                }
                Ok(Value::list(items))
            }
            _ if bytes.is_empty() => Ok(Value::Null),
            Function::Sum => sum::total(bytes).ok_or_else(damaged),
            Function::Average => match (sum::total(bytes), part::count(self.parts[1])) {
                (Some(Value::Number(sum, _)), Some(count)) => {
                    sum.calculate(Arithmetic::Divide, Number::int(count)).map(Value::number)
                }
                _ => Err(damaged()),
            },
            Function::Min | Function::Max | Function::First | Function::Last => kept[0].value(budget),
            Function::Percentile(share) => {
                sketch::percentile(bytes, share, [kept[0].value(budget)?, kept[1].value(budget)?])
            }
        }
    }
}
