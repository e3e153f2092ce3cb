//! Functions of lists and objects. Their results share the items of their arguments.

use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::Arc;

use super::{Call, Outcome};
use crate::budget::{Budget, VALUE_COST};
use crate::encode::{Style, json_of};
use crate::error::Error;
use crate::number::Arithmetic;
use crate::time;
use crate::value::{Collection, Value, deeper};

type Selected<'a> = Result<Value<'a>, Error>;

/// Adds numbers or durations, and leaves out null. The sum of nothing is 0.
pub(super) fn sum(call: &Call<'_>) -> Outcome {
    let list = items(call, &call.arguments[0])?;
    let mut total: Option<Value<'static>> = None;

    for (at, item) in list.items.iter().enumerate() {
        total = match (total, item) {
            (total, Value::Null) => total,
            (None, Value::Number(number, _)) => Some(Value::number(*number)),
            (None, Value::Duration(nanos)) => Some(Value::Duration(*nanos)),
            (Some(Value::Number(total, _)), Value::Number(number, _)) => {
                Some(Value::number(total.calculate(Arithmetic::Add, *number)?))
            }
            (Some(Value::Duration(total)), Value::Duration(nanos)) => Some(time::duration(total + nanos)?),
            (Some(Value::Duration(_)), _) => return Err(unfit_item(call, at, item, "a duration")),
            _ => return Err(unfit_item(call, at, item, "a number")),
        };
    }
    Ok(total.unwrap_or(Value::int(0)))
}

/// The first item that no other exceeds in the direction `wanted`. It leaves out null, and gives null if nothing remains.
pub(super) fn extreme<'a>(call: &Call<'_>, arguments: &[Value<'a>], wanted: Ordering) -> Selected<'a> {
    let list = items(call, &arguments[0])?;
    let mut present = list.items.iter().filter(|item| !item.is_null());
    let Some(mut best) = present.next() else {
        return Ok(Value::Null);
    };

    for item in present {
        let order = compare(item, best, call.budget, 0).map_err(|error| call.error(error))?;
        if order == wanted {
            best = item;
        }
    }
    Ok(best.clone())
}

/// Like [`extreme`], but as in CEL, null and an empty list are errors. The compiler makes a list of several arguments.
pub(super) fn extreme_argument<'a>(call: &Call<'_>, arguments: &[Value<'a>], wanted: Ordering) -> Selected<'a> {
    if matches!(arguments[0], Value::Number(..)) {
        return Ok(arguments[0].clone());
    }

    let list = items(call, &arguments[0])?;
    if list.items.is_empty() || list.items.iter().any(Value::is_null) {
        return Err(call.error("a value is null or the list is empty; [a, b].max() and [a, b].min() leave out null"));
    }
    extreme(call, &[Value::List(list)], wanted)
}

/// The items from a position up to another, or to the end. A position may be beyond the end.
pub(super) fn slice<'a>(call: &Call<'_>, arguments: &[Value<'a>]) -> Selected<'a> {
    let list = items(call, &arguments[0])?;
    let start = call.integer_or(1, 0)?;
    let end = call.integer_or(2, i64::MAX)?;
    if start < 0 || end < 0 {
        return Err(call.error("a position must not be negative"));
    }
    if start > end {
        return Err(call.error("the start is after the end"));
    }

    let within = |position: i64| usize::try_from(position).unwrap_or(usize::MAX).min(list.items.len());
    Ok(Value::list(list.items[within(start)..within(end)].to_vec()))
}

pub(super) fn reverse<'a>(call: &Call<'_>, arguments: &[Value<'a>]) -> Selected<'a> {
    let list = items(call, &arguments[0])?;
    Ok(Value::list(list.items.iter().rev().cloned().collect()))
}

/// Keeps the first of the items that `count_distinct` takes for one.
pub(super) fn distinct<'a>(call: &Call<'_>, arguments: &[Value<'a>]) -> Selected<'a> {
    let list = items(call, &arguments[0])?;
    let mut seen = BTreeSet::new();
    let mut kept = Vec::new();

    for item in &list.items {
        call.budget.charge(VALUE_COST)?;
        if seen.insert(json_of(item, Style::Identity, call.budget)?) {
            kept.push(item.clone());
        }
    }
    Ok(Value::list(kept))
}

/// The first object with the fields of the second. A field that both have keeps its place.
pub(super) fn with<'a>(call: &Call<'_>, arguments: &[Value<'a>]) -> Selected<'a> {
    let object = |at: usize| {
        let entries = arguments[at].entries(call.budget)?;
        entries.ok_or_else(|| call.mismatch(at, "an object"))
    };
    let mut entries = Arc::unwrap_or_clone(object(0)?).items;
    let own_count = entries.len();

    for (name, item) in &object(1)?.items {
        call.budget
            .charge(own_count.saturating_mul(name.cost() - VALUE_COST + 1))?;
        let mut own = entries[..own_count].iter();
        match own.position(|(other, _)| other.compare(name) == Some(Ordering::Equal)) {
            Some(at) => entries[at].1 = item.clone(),
            None => entries.push((name.clone(), item.clone())),
        }
    }
    Ok(Value::map(entries))
}

/// The items in the ascending order of their keys. Those with equal keys keep their order.
///
/// This is a merge sort, because the standard library's sort cannot fail and may panic without a total order. Texts that
/// mix times with other words have none.
pub(crate) fn sorted<'a>(items: &[Value<'a>], keys: &[Value<'_>], budget: &Budget) -> Selected<'a> {
    let mut places: Vec<usize> = (0..items.len()).collect();
    let mut width = 1;

    while width < places.len() {
        let mut merged = Vec::with_capacity(places.len());
        for pair in places.chunks(2 * width) {
            let (mut left, mut right) = pair.split_at(width.min(pair.len()));
            while let ([first, left_rest @ ..], [second, right_rest @ ..]) = (left, right) {
                if compare(&keys[*first], &keys[*second], budget, 0)?.is_le() {
                    merged.push(*first);
                    left = left_rest;
                } else {
                    merged.push(*second);
                    right = right_rest;
                }
            }
            merged.extend(left.iter().chain(right));
        }
        places = merged;
        width *= 2;
    }
    Ok(Value::list(places.into_iter().map(|at| items[at].clone()).collect()))
}

/// The order of `<`. Lists compare from the left, and null comes first.
fn compare(left: &Value<'_>, right: &Value<'_>, budget: &Budget, depth: usize) -> Result<Ordering, Error> {
    budget.charge(left.cost().min(right.cost()))?;
    if left.is_null() || right.is_null() {
        return Ok(right.is_null().cmp(&left.is_null()));
    }
    if let Some(order) = left.order(right) {
        return Ok(order);
    }

    let (Some(left_list), Some(right_list)) = (left.items(budget)?, right.items(budget)?) else {
        let message = format!("cannot compare {} and {}", left.described(), right.described());
        return Err(Error::new(message));
    };
    for (left, right) in left_list.items.iter().zip(&right_list.items) {
        let order = compare(left, right, budget, deeper(depth)?)?;
        if order.is_ne() {
            return Ok(order);
        }
    }
    Ok(left_list.items.len().cmp(&right_list.items.len()))
}

fn items<'a>(call: &Call<'_>, first_argument: &Value<'a>) -> Result<Arc<Collection<Value<'a>>>, Error> {
    let list = first_argument.items(call.budget)?;
    list.ok_or_else(|| call.mismatch(0, "a list"))
}

fn unfit_item(call: &Call<'_>, at: usize, item: &Value<'_>, expected: &str) -> Error {
    call.error(format_args!("item {at} is {}, not {expected}", item.described()))
}
