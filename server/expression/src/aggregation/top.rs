//! The part of `top`: the items with the greatest orders, greatest first.
//!
//! ```text
//!   | length, varint | order, inverted | event time | length, varint | item | …
//! ```
//! The entries ascend by these three, so a tie goes to the earlier record and then to the lower item. Entries that are still
//! equal cannot be told apart, which makes merging commute.

use super::extreme::Kept;
use super::{damaged, extreme, order, varint};
use crate::budget::Budget;
use crate::encode::size_hint;
use crate::error::Error;
use crate::record::Record;
use crate::value::Value;

/// The largest N of `top(N, …)`.
pub(super) const ITEMS_MAX: usize = 10_000;
const TIME_BYTES: usize = 8;

/// How many items a list keeps.
#[derive(Clone, Copy, Debug)]
pub(super) struct Size {
    pub count: usize,
    /// It also keeps all whose order equals that of the last.
    pub has_ties: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Entry<'a> {
    pub order: &'a [u8],
    pub time: &'a [u8],
    pub item: &'a [u8],
    /// All of its stored form.
    pub stored: &'a [u8],
}

impl Size {
    /// Whether a list with `kept` items, the last of which has `last_order`, takes the next one.
    pub(super) fn admits(self, kept: usize, last_order: &[u8], next: &Entry<'_>) -> bool {
        kept < self.count || (self.has_ties && next.order == last_order)
    }

    /// Whether `list` is full of entries that beat `next`. It does not read the ties, of which there can be thousands.
    fn shuts_out(self, mut list: &[u8], next: &Entry<'_>) -> bool {
        let last = std::iter::from_fn(|| Entry::read(&mut list)).nth(self.count - 1);
        last.is_some_and(|last| *next >= last && !self.admits(self.count, last.order, next))
    }
}

impl<'a> Entry<'a> {
    /// Takes the first entry from a list. `None` if that is empty or damaged.
    pub(super) fn read(list: &mut &'a [u8]) -> Option<Self> {
        let start = *list;
        let order = varint::read_bytes(list)?;
        let time = list.split_off(..TIME_BYTES)?;
        let item = varint::read_bytes(list)?;

        let stored = &start[..start.len() - list.len()];
        Some(Entry {
            order,
            time,
            item,
            stored,
        })
    }
}

pub(super) fn start(
    order: &Value<'_>,
    item: &Value<'_>,
    record: &Record<'_>,
    budget: &Budget,
    out: &mut Vec<u8>,
) -> Result<(), Error> {
    let mut order = order::of(order, budget)?;
    order::invert(&mut order);
    let mut item_bytes = Vec::with_capacity(size_hint(item));
    extreme::write(item, budget, &mut item_bytes)?;

    varint::write_bytes(&order, out);
    out.extend_from_slice(&(record.timestamp.millis() ^ i64::MIN).to_be_bytes());
    varint::write_bytes(&item_bytes, out);
    Ok(())
}

pub(super) fn merge(own: &mut Vec<u8>, other: &[u8], size: Size, merged: &mut Vec<u8>) -> Option<()> {
    let mut lists = [&own[..], other];
    let mut heads = [Entry::read(&mut lists[0]), Entry::read(&mut lists[1])];
    let [Some(_), Some(best_other)] = heads else {
        return None;
    };
    if size.shuts_out(own, &best_other) {
        return Some(());
    }

    let mut kept = 0;
    let mut last_order: &[u8] = &[];
    merged.clear();
    loop {
        let (side, next) = match heads {
            [Some(left), Some(right)] if right < left => (1, right),
            [Some(left), _] => (0, left),
            [None, Some(right)] => (1, right),
            [None, None] => break,
        };
        if !size.admits(kept, last_order, &next) {
            break;
        }

        merged.extend_from_slice(next.stored);
        kept += 1;
        last_order = next.order;
        heads[side] = match lists[side] {
            [] => None,
            _ => Some(Entry::read(&mut lists[side])?),
        };
    }

    std::mem::swap(own, merged);
    Some(())
}

pub(super) fn items(mut list: &[u8]) -> Result<Vec<Kept<'_>>, Error> {
    let mut items = Vec::new();
    while !list.is_empty() {
        let entry = Entry::read(&mut list).ok_or_else(damaged)?;
        items.push(Kept::new(entry.item));
    }
    Ok(items)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(rank: u8) -> Vec<u8> {
        [&[1, rank][..], &[0; TIME_BYTES], &[1, b'x']].concat()
    }

    #[test]
    fn a_list_with_ties_is_copied_only_for_an_entry_that_it_takes() {
        let size = Size {
            count: 2,
            has_ties: true,
        };
        let list = [entry(1), entry(5).repeat(100)].concat();
        let mut own = list.clone();
        let mut scratch = Vec::new();

        merge(&mut own, &entry(6), size, &mut scratch).unwrap();
        assert_eq!(own, list);
        assert!(scratch.is_empty());

        merge(&mut own, &entry(5), size, &mut scratch).unwrap();
        assert_eq!(own, [list, entry(5)].concat());
    }
}
