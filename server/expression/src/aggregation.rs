//! The fields of an aggregate, and the accumulator that they share.
//!
//! A record becomes an accumulator of its own, and all else is merging. Merging commutes and associates exactly, so no result
//! depends on the order of records or of merges. Accumulators are stored, so their form must not change:
//!
//! ```text
//!   | version = 1 | length, varint | part | length, varint | part | …
//! ```
//! Each distinct call has its parts, in the order of the calls' texts. A part is empty until it has seen a value. After
//! an edit of the fields, the parts are [rearranged](Aggregator::rearranged), and an earlier accumulator may end before the last one.

mod extreme;
mod group;
mod order;
mod part;
mod sketch;
mod stored_call;
mod sum;
#[cfg(test)]
mod tests;
mod top;
mod varint;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use model::Timestamp;

use crate::budget::Budget;
use crate::compile::{Place, Scope, compile};
use crate::encode::{Style, Writer, json_of, write_string};
use crate::error::{Cause, CompileError, Error};
use crate::evaluate::evaluate;
use crate::node::{Node, Operation, Uses};
use crate::number::Number;
use crate::record::{Payload, Record};
use crate::value::Value;
pub use group::{Group, Index};
use part::Part;
use stored_call::StoredCall;

const VERSION: u8 = 1;
/// More parts than the fields of any file have, with those that edits leave unused.
const PARTS_MAX: usize = 1 << 18;
const COUNT_BYTES_MAX: usize = 10;
/// A number in a result, with its punctuation.
const USUAL_FIELD_BYTES: usize = 16;

pub(crate) const AGGREGATE_FUNCTIONS: [&str; 10] = [
    "count",
    "sum",
    "avg",
    "min",
    "max",
    "first",
    "last",
    "count_distinct",
    "percentile",
    "top",
];

/// A field of an aggregate: an expression over aggregate functions, `key` and `window`, such as `sum(value.a) / count()`.
#[derive(Clone, Debug)]
pub struct Aggregation {
    source: String,
    root: Node,
    calls: Vec<AggregateCall>,
}

impl Aggregation {
    /// `scope` is that of the records.
    pub fn compile(source: &str, scope: Scope, result_has_window: bool) -> Result<Self, CompileError> {
        let place = Place::Field {
            records: scope,
            has_window: result_has_window,
        };
        let (root, calls) = compile(source, place)?;
        let source = source.to_owned();
        Ok(Aggregation { source, root, calls })
    }

    /// One canonical text for each call of an aggregate function, and the number of its parts. Calls with one text share their parts.
    #[must_use]
    pub fn calls(&self) -> Vec<(String, u32)> {
        let described = |call: &AggregateCall| (call.text.clone(), call.parts.len() as u32);
        self.calls.iter().map(described).collect()
    }

    pub fn add_uses(&self, uses: &mut Uses) {
        let arguments = self
            .calls
            .iter()
            .flat_map(|call| call.argument.iter().chain(&call.item));
        arguments.chain([&self.root]).for_each(|it| it.add_uses(uses));
    }

    /// Whether it breaks ties of event time by the offset.
    #[must_use]
    pub fn depends_on_order(&self) -> bool {
        let mut parts = self.calls.iter().flat_map(|call| &call.parts);
        parts.any(|part| matches!(part, Part::First | Part::Last))
    }
}

/// All fields of an aggregate.
#[derive(Debug)]
pub struct Aggregator {
    /// Sorted by their texts, which differ. Each has the index of its first part.
    calls: Vec<(AggregateCall, usize)>,
    parts: Vec<Part>,
    /// The fewest parts that a stored accumulator has.
    parts_min: usize,
    fields: Vec<Field>,
}

/// What an accumulator holds at most, if the members of its exact sets are stored elsewhere.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Capacity {
    /// The size of its counts and sketches.
    pub sketch_bytes: usize,
    /// The number of values, whose size depends on the records.
    pub values: usize,
}

#[derive(Debug)]
struct Field {
    /// As JSON.
    name: Vec<u8>,
    source: String,
    root: Node,
    /// For each call in the field, an index into [`Aggregator::calls`].
    calls: Vec<usize>,
}

impl Aggregator {
    #[must_use]
    pub fn new(named: Vec<(String, Aggregation)>) -> Self {
        let all = named.iter().flat_map(|(_, field)| &field.calls);
        let distinct: BTreeMap<&str, &AggregateCall> = all.map(|call| (call.text.as_str(), call)).collect();
        let (mut calls, mut parts) = (Vec::<(AggregateCall, usize)>::new(), Vec::<Part>::new());
        for call in distinct.into_values() {
            calls.push((call.clone(), parts.len()));
            parts.extend_from_slice(&call.parts);
        }
        let mut fields = Vec::with_capacity(named.len());
        for (name, field) in named {
            let mut json = Vec::new();
            write_string(&name, &mut json);
            let index = |call: &AggregateCall| calls.partition_point(|(it, _)| it.text < call.text);
            fields.push(Field {
                name: json,
                calls: field.calls.iter().map(index).collect(),
                source: field.source,
                root: field.root,
            });
        }
        Aggregator {
            parts_min: parts.len(),
            calls,
            parts,
            fields,
        }
    }

    /// Moves the parts of each call to where `first_part` says, by the call's text. The others of the `part_count` are dropped from
    /// stored accumulators. `None` if a call has no place of its own.
    #[must_use]
    pub fn rearranged(mut self, part_count: u32, first_part: &dyn Fn(&str) -> Option<u32>) -> Option<Self> {
        let part_count = usize::try_from(part_count).ok().filter(|count| *count <= PARTS_MAX)?;
        self.parts = vec![Part::Unused; part_count];
        self.parts_min = 0;

        for (call, first) in &mut self.calls {
            *first = usize::try_from(first_part(&call.text)?).ok()?;
            let places = self.parts.get_mut(*first..)?.get_mut(..call.parts.len())?;
            if !places.iter().all(|part| matches!(part, Part::Unused)) {
                return None;
            }
            places.copy_from_slice(&call.parts);
        }
        Some(self)
    }

    /// The numbers of the sets that [`Accumulator::merge_counting`] adds to.
    #[must_use]
    pub fn sets(&self) -> Vec<u32> {
        let sets = (0..)
            .zip(&self.parts)
            .filter(|(_, part)| matches!(part, Part::ExactDistinct));
        sets.map(|(set, _)| set).collect()
    }

    /// See [`Aggregation::depends_on_order`].
    #[must_use]
    pub fn depends_on_order(&self) -> bool {
        self.parts.iter().any(|part| matches!(part, Part::First | Part::Last))
    }

    /// What an accumulator can grow to. `None` if that has no limit, or if the result depends on the order of the records.
    #[must_use]
    pub fn capacity(&self) -> Option<Capacity> {
        let mut capacity = Capacity::default();
        for part in &self.parts {
            match part {
                Part::First | Part::Last | Part::Top(top::Size { has_ties: true, .. }) => return None,
                Part::Top(size) => capacity.values += size.count,
                Part::Sum | Part::Min | Part::Max => capacity.values += 1,
                Part::Distinct => capacity.sketch_bytes += sketch::DISTINCT_BYTES_MAX,
                Part::Buckets => capacity.sketch_bytes += sketch::BUCKETS_BYTES_MAX,
                Part::Count | Part::ExactDistinct | Part::Unused => capacity.sketch_bytes += COUNT_BYTES_MAX,
            }
        }
        Some(capacity)
    }

    /// An accumulator without records. It can be used again and again, which saves allocations.
    #[must_use]
    pub fn accumulator(&self) -> Accumulator {
        Accumulator {
            parts: self.parts.iter().map(|part| (*part, Vec::new())).collect(),
            parts_min: self.parts_min,
            scratch: Vec::new(),
        }
    }

    /// Makes `accumulator` that of this record alone.
    ///
    /// # Errors
    /// If the record is to be left out of all fields. The error names the call.
    pub fn start(&self, record: &Record<'_>, accumulator: &mut Accumulator) -> Result<(), Error> {
        let budget = Budget::for_bytes(record.size_bytes());
        accumulator.clear();
        for (call, first) in &self.calls {
            let parts = &mut accumulator.parts[*first..];
            call.start(record, &budget, parts)
                .map_err(|error| error.within(&call.text))?;
        }
        Ok(())
    }

    /// The JSON object of a stored accumulator, and the first error. A field that fails is null.
    #[must_use]
    pub fn result(&self, stored: &[u8], key: &[u8], window: [Timestamp; 2]) -> (Vec<u8>, Option<Error>) {
        let mut parts = Vec::with_capacity(self.parts.len());
        let read = read_parts(stored, self.parts_min..=self.parts.len(), |_, part| {
            parts.push(part);
            Some(())
        });
        if read.is_none() {
            return (b"{}".to_vec(), Some(damaged()));
        }
        let budget = Budget::for_bytes(key.len() + stored.len());
        let (key, absent) = (Payload::new(Some(key)), Payload::new(None));
        let record = Record {
            window: Some(window),
            ..Record::new(&key, &absent)
        };
        let calls = self.calls.iter();
        let calls = Vec::from_iter(calls.map(|(call, first)| StoredCall::new(call.function, &parts[*first..])));

        let field_bytes = self.fields.iter().map(|field| field.name.len() + USUAL_FIELD_BYTES);
        let mut object = Vec::with_capacity(field_bytes.chain(calls.iter().map(StoredCall::kept_bytes)).sum());
        let mut failure = None;
        object.push(b'{');
        for (at, field) in self.fields.iter().enumerate() {
            object.extend((at > 0).then_some(b','));
            object.extend_from_slice(&field.name);
            object.push(b':');

            let start = object.len();
            if let Err(error) = field.write(&calls, &record, &budget, &mut object) {
                failure.get_or_insert_with(|| error.within(&field.source));
                object.truncate(start);
                object.extend_from_slice(b"null");
            }
        }
        object.push(b'}');
        (object, failure)
    }
}

impl Field {
    /// `calls` are those of all fields.
    fn write(
        &self,
        calls: &[StoredCall<'_>],
        record: &Record<'_>,
        budget: &Budget,
        out: &mut Vec<u8>,
    ) -> Result<(), Error> {
        let mut results = Vec::with_capacity(self.calls.len());
        for index in &self.calls {
            results.push(calls[*index].result(budget)?);
        }

        let value = match evaluate(&self.root, record, &results, budget) {
            // As in SQL, a calculation with the average of no values is null.
            Err(error) if error.cause() == Cause::Null => Value::Null,
            other => other?,
        };
        let style = Style::Original;
        Writer { style, budget, out }.value(&value, 0)
    }
}

/// The state of one window of one key, while it is being changed.
#[derive(Debug)]
pub struct Accumulator {
    parts: Vec<(Part, Vec<u8>)>,
    /// See [`Aggregator::parts_min`].
    parts_min: usize,
    scratch: Vec<u8>,
}

impl Accumulator {
    pub fn clear(&mut self) {
        self.parts.iter_mut().for_each(|(_, bytes)| bytes.clear());
    }

    /// Adds the records of a stored accumulator.
    ///
    /// # Errors
    /// If either accumulator is damaged. This one must then be cleared.
    pub fn merge(&mut self, stored: &[u8]) -> Result<(), Error> {
        let merged = read_parts(stored, self.parts_min..=self.parts.len(), |at, other| {
            let (part, bytes) = &mut self.parts[at];
            part.merge(bytes, other, &mut self.scratch)
        });
        merged.ok_or_else(damaged)
    }

    /// Adds the accumulator of some records, and only counts the members of exact sets. `insert` keeps them by the number of their set,
    /// and tells whether one is new. An accumulator that has counted can no longer be merged with another.
    ///
    /// The other one may be from before or after an edit of the fields. Only the parts that both have count.
    ///
    /// # Errors
    /// As for [`Accumulator::merge`], or if `insert` gives `None`.
    pub fn merge_counting(
        &mut self,
        records: &[u8],
        insert: &mut dyn FnMut(u32, [u8; 8]) -> Option<bool>,
    ) -> Result<(), Error> {
        self.count_in(records, insert).ok_or_else(damaged)
    }

    fn count_in(&mut self, records: &[u8], insert: &mut dyn FnMut(u32, [u8; 8]) -> Option<bool>) -> Option<()> {
        let mut rest = records.strip_prefix(&[VERSION])?;
        for (set, (part, bytes)) in (0..).zip(&mut self.parts) {
            if rest.is_empty() {
                break;
            }
            let other = varint::read_bytes(&mut rest)?;
            if !matches!(part, Part::ExactDistinct) {
                part.merge(bytes, other, &mut self.scratch)?;
                continue;
            }

            let (members, []) = other.as_chunks() else {
                return None;
            };
            for member in members {
                if insert(set, *member)? {
                    let count = sketch::distinct_count(bytes).unsigned_abs();
                    sketch::write_counted(count + 1, bytes);
                }
            }
        }
        Some(())
    }

    /// Appends the stored form.
    pub fn write(&self, out: &mut Vec<u8>) {
        out.push(VERSION);
        for (_, bytes) in &self.parts {
            varint::write_bytes(bytes, out);
        }
    }
}

/// `count` is how many parts it may have. Those that it lacks are empty.
fn read_parts<'a>(
    stored: &'a [u8],
    count: RangeInclusive<usize>,
    mut take: impl FnMut(usize, &'a [u8]) -> Option<()>,
) -> Option<()> {
    let mut rest = stored.strip_prefix(&[VERSION])?;
    for at in 0..*count.end() {
        let is_missing = rest.is_empty() && at >= *count.start();
        let part = if is_missing {
            &[]
        } else {
            varint::read_bytes(&mut rest)?
        };
        take(at, part)?;
    }
    rest.is_empty().then_some(())
}

fn damaged() -> Error {
    Error::new("the stored state of the window is damaged, or is that of other fields")
}

#[derive(Clone, Debug)]
pub(crate) struct AggregateCall {
    function: Function,
    parts: Vec<Part>,
    /// For `top`, the order.
    argument: Option<Node>,
    /// What `top` keeps of a record.
    item: Option<Node>,
    text: String,
}

#[derive(Clone, Copy, Debug)]
enum Function {
    Count,
    Sum,
    Average,
    Min,
    Max,
    First,
    Last,
    Distinct,
    ExactDistinct,
    Top(top::Size),
    /// The share of the values that are not above the result.
    Percentile(Number),
}

impl AggregateCall {
    /// `name` is one of [`AGGREGATE_FUNCTIONS`].
    pub(crate) fn new(name: &str, arguments: Vec<Node>, text: String) -> Result<Self, String> {
        let function = match (name, &arguments[..]) {
            ("count", [] | [_]) => Function::Count,
            ("sum", [_]) => Function::Sum,
            ("avg", [_]) => Function::Average,
            ("min", [_]) => Function::Min,
            ("max", [_]) => Function::Max,
            ("first", [_]) => Function::First,
            ("last", [_]) => Function::Last,
            ("count_distinct", [_]) => Function::Distinct,
            ("count_distinct", [_, mode]) if is_word(mode, "exact") => Function::ExactDistinct,
            ("count_distinct", _) => {
                let usage = "`count_distinct` takes an expression and then perhaps \"exact\", as in count_distinct(value.user, \"exact\")";
                return Err(usage.to_owned());
            }
            ("top", rest) => Function::Top(list_size(rest).ok_or_else(|| {
                format!(
                    "`top` takes a number from 1 to {}, an order, an item and then perhaps \"ties\", as in top(10, value.price, value)",
                    top::ITEMS_MAX
                )
            })?),
            ("percentile", rest) => Function::Percentile(share(rest).ok_or(
                "`percentile` takes an expression and a number from 0 to 1, as in percentile(value.delay, 0.99)",
            )?),
            ("count", _) => return Err("`count` takes a condition or no argument".to_owned()),
            _ => return Err(format!("`{name}` takes one argument, as in {name}(value.field)")),
        };

        let is_top = matches!(function, Function::Top(_));
        let mut arguments = arguments.into_iter().skip(is_top.into());
        Ok(AggregateCall {
            function,
            parts: function.parts(),
            argument: arguments.next(),
            item: arguments.next().filter(|_| is_top),
            text,
        })
    }

    /// `parts` begins with those of this call.
    fn start(&self, record: &Record<'_>, budget: &Budget, parts: &mut [(Part, Vec<u8>)]) -> Result<(), Error> {
        let value = match &self.argument {
            Some(argument) => evaluate(argument, record, &[], budget)?,
            None => Value::Bool(true),
        };
        match (self.function, &value) {
            (_, Value::Null) | (Function::Count, Value::Bool(false)) => return Ok(()),
            (Function::Count, other) if !matches!(other, Value::Bool(_)) => {
                return Err(other.mismatch("the argument", "true or false; count values with count(… != null)"));
            }
            (Function::Min | Function::Max | Function::Top(_), _) if let Some(argument) = &self.argument => {
                check_finite(argument, &value, budget)?;
            }
            _ => {}
        }

        if let Some(item) = &self.item {
            let item = evaluate(item, record, &[], budget)?;
            return top::start(&value, &item, record, budget, &mut parts[0].1);
        }
        for (part, bytes) in &mut parts[..self.parts.len()] {
            part.start(&value, record, budget, bytes)?;
        }
        Ok(())
    }
}

/// Avro and Protobuf give a float that is not finite as a text. Among numbers, it would leave `max` without an order, and `top` would
/// rank infinity last. Of a list, only the first item counts, because the later ones are often names.
fn check_finite(argument: &Node, order: &Value<'_>, budget: &Budget) -> Result<(), Error> {
    if let (Operation::List(_), Value::List(list)) = (&argument.operation, order)
        && let Some((argument, first)) = argument.operands.first().zip(list.items.first())
    {
        return check_finite(argument, first, budget);
    }
    if !order.is_non_finite() || matches!(argument.operation, Operation::Call { name: "string", .. }) {
        return Ok(());
    }

    let shown = json_of(order, Style::Original, budget)?;
    Err(Error::new(format!(
        "{} is not a finite number; if the values are texts, convert them with string()",
        String::from_utf8_lossy(&shown)
    )))
}

fn is_word(argument: &Node, word: &str) -> bool {
    matches!(argument.constant(), Some(Value::Text(text)) if text == word)
}

fn list_size(arguments: &[Node]) -> Option<top::Size> {
    let (count, has_ties) = match arguments {
        [count, _, _] => (count, false),
        [count, _, _, mode] if is_word(mode, "ties") => (count, true),
        _ => return None,
    };
    let Value::Number(count, _) = count.constant()? else {
        return None;
    };

    let count = usize::try_from(count.integer()?).ok()?;
    (1..=top::ITEMS_MAX)
        .contains(&count)
        .then_some(top::Size { count, has_ties })
}

fn share(arguments: &[Node]) -> Option<Number> {
    let [_, share] = arguments else { return None };
    let Value::Number(share, _) = share.constant()? else {
        return None;
    };
    (share.digits >= 0 && share.compare(Number::int(1)).is_le()).then_some(*share)
}

impl Function {
    fn parts(self) -> Vec<Part> {
        match self {
            Function::Count => vec![Part::Count],
            Function::Sum => vec![Part::Sum],
            Function::Average => vec![Part::Sum, Part::Count],
            Function::Min => vec![Part::Min],
            Function::Max => vec![Part::Max],
            Function::First => vec![Part::First],
            Function::Last => vec![Part::Last],
            Function::Distinct => vec![Part::Distinct],
            Function::ExactDistinct => vec![Part::ExactDistinct],
            Function::Top(size) => vec![Part::Top(size)],
            Function::Percentile(_) => vec![Part::Buckets, Part::Min, Part::Max],
        }
    }
}
