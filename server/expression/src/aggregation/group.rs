//! The accumulator of a group of rows, which can also leave it. A change costs about the same in a group of any size.
//!
//! Counts, sums and the buckets of a percentile subtract. Each other part has an entry for every row in the group's [`Index`], in
//! the order in which the rows would win. The group keeps the winners, and reads the index only when one of them leaves.
//!
//! ```text
//!   group    | rows, varint | for each part: the rows that have it, varint | accumulator |
//!
//!   index    | part | type | order, inverted for max | spelling | id |   ──►  the row's part      min, max
//!            | part | position, inverted for last | id |                 ──►  the row's part      first, last
//!            | part | order | event time | beginning of the item | id |  ──►  the row's part      top
//!            | part | hash |                                             ──►  rows, varint        count_distinct
//! ```
//! These bytes are stored, so their form must not change.

#[cfg(test)]
mod tests;

use super::part::Part;
use super::top::{Entry, Size};
use super::{Accumulator, damaged, extreme, order, read_parts, sketch, sum, varint};
use crate::budget::Budget;
use crate::error::Error;

/// The largest accumulator of one row. A change writes it several times, and a call of a task may write only so much.
const ROW_BYTES_MAX: usize = 64 << 10;
/// A longer list of `top` is not stored with its group, but read from the index after each change.
const KEPT_LIST_BYTES_MAX: usize = 16 << 10;
/// A longer list of `top` would not fit into a result.
const LIST_BYTES_MAX: usize = 2 << 20;
/// So much of a value decides between rows with equal orders. After that, the id does.
const TIE_BYTES_MAX: usize = 128;
/// Stands for a list of `top` that is not known. No list begins so.
const UNKNOWN_LIST: &[u8] = &[0];

/// A key and its value.
type IndexEntry = (Vec<u8>, Vec<u8>);

/// The sorted entries that belong to one group.
pub trait Index {
    fn get(&mut self, key: &[u8]) -> Result<Option<Vec<u8>>, Error>;

    /// `None` removes the entry.
    fn set(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), Error>;

    /// Up to `limit` of the first entries whose keys begin with `prefix` and are not below `from`. Empty only if there is none.
    fn scan(&mut self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Vec<IndexEntry>, Error>;
}

/// After an error of the index or for damaged bytes, the group must be read again.
#[derive(Debug)]
pub struct Group {
    rows: u64,
    /// By part: the rows in which it has seen a value.
    holders: Vec<u64>,
    total: Accumulator,
}

impl Group {
    /// `empty` is from the aggregator of the rows. Without a stored form, the group has no rows.
    pub fn read(empty: Accumulator, stored: Option<&[u8]>) -> Result<Self, Error> {
        let mut group = Group {
            rows: 0,
            holders: vec![0; empty.parts.len()],
            total: empty,
        };
        let Some(mut rest) = stored else { return Ok(group) };

        for count in std::iter::once(&mut group.rows).chain(&mut group.holders) {
            let number = varint::read(&mut rest).and_then(|number| u64::try_from(number).ok());
            *count = number.ok_or_else(damaged)?;
        }
        group.total.merge(rest)?;
        Ok(group)
    }

    /// Appends the stored form.
    pub fn write(mut self, out: &mut Vec<u8>) {
        for count in std::iter::once(self.rows).chain(self.holders) {
            varint::write(count.into(), out);
        }

        for (part, bytes) in &mut self.total.parts {
            if matches!(part, Part::Top(_)) && bytes.len() > KEPT_LIST_BYTES_MAX {
                *bytes = UNKNOWN_LIST.to_vec();
            }
        }
        self.total.write(out);
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.rows == 0
    }

    /// What the rows add up to. It is complete only after a [change](Group::replace), or after [`Group::complete`].
    #[must_use]
    pub fn total(&self) -> &Accumulator {
        &self.total
    }

    /// Fails if the stored accumulator of one row cannot join a group.
    pub fn check(&self, row: &[u8]) -> Result<(), Error> {
        if row.len() > ROW_BYTES_MAX {
            let size_bytes = row.len();
            return Err(Error::new(format!(
                "the aggregate functions keep {size_bytes} bytes of this row, and the limit is {ROW_BYTES_MAX}"
            )));
        }

        for (at, bytes) in self.parts_of(Some(row))?.into_iter().enumerate() {
            if let (part @ (Part::Min | Part::Max), [_, ..]) = (self.total.parts[at].0, bytes) {
                rank(at, part, bytes)?;
            }
        }
        Ok(())
    }

    /// Takes the old version of a row out, and adds the new one. Both are stored accumulators of one record.
    pub fn replace(
        &mut self,
        id: &[u8],
        old: Option<&[u8]>,
        new: Option<&[u8]>,
        index: &mut dyn Index,
    ) -> Result<(), Error> {
        self.rows = recounted(self.rows, old.is_some(), new.is_some())?;

        let changes = self.parts_of(old)?.into_iter().zip(self.parts_of(new)?);
        for (at, (old, new)) in changes.enumerate() {
            self.holders[at] = recounted(self.holders[at], !old.is_empty(), !new.is_empty())?;
            let (part, total) = &mut self.total.parts[at];
            let mut change = Change {
                at,
                part: *part,
                id,
                total,
                scratch: &mut self.total.scratch,
                index: &mut *index,
            };

            if old != new || change.is_unknown() {
                change.apply(old, new)?;
            }
            if self.holders[at] == 0 {
                total.clear();
            }
        }
        Ok(())
    }

    /// Reads the lists that were too long to be stored with the group.
    pub fn complete(&mut self, index: &mut dyn Index) -> Result<(), Error> {
        self.replace(&[], None, None, index)
    }

    /// All are empty for a row that is absent.
    fn parts_of<'a>(&self, row: Option<&'a [u8]>) -> Result<Vec<&'a [u8]>, Error> {
        let mut parts: Vec<&[u8]> = vec![&[]; self.holders.len()];
        let Some(row) = row else { return Ok(parts) };

        let read = read_parts(row, parts.len()..=parts.len(), |at, bytes| {
            parts[at] = bytes;
            Some(())
        });
        read.map(|()| parts).ok_or_else(damaged)
    }
}

fn recounted(count: u64, has_left: bool, has_come: bool) -> Result<u64, Error> {
    let count = count.checked_sub(has_left.into()).ok_or_else(damaged)?;
    Ok(count.saturating_add(has_come.into()))
}

/// The change of one part of one row.
struct Change<'a> {
    at: usize,
    part: Part,
    id: &'a [u8],
    total: &'a mut Vec<u8>,
    scratch: &'a mut Vec<u8>,
    index: &'a mut dyn Index,
}

impl Change<'_> {
    /// An empty part stands for no value.
    fn apply(&mut self, old: &[u8], new: &[u8]) -> Result<(), Error> {
        match self.part {
            Part::Count => {
                let count = super::part::count(self.total).ok_or_else(damaged)?;
                let count = recounted(count.unsigned_abs(), !old.is_empty(), !new.is_empty())?;
                self.total.clear();
                varint::write(count.into(), self.total);
                Ok(())
            }
            Part::Sum => {
                sum::subtract(self.total, old, self.scratch).ok_or_else(damaged)?;
                self.add(new)
            }
            Part::Unused => Ok(()),
            Part::Buckets => sketch::replace_bucket(self.total, old, new).ok_or_else(damaged),
            Part::Distinct | Part::ExactDistinct => self.replace_member(old, new),
            Part::Min | Part::Max | Part::First | Part::Last | Part::Top(_) => self.replace_candidate(old, new),
        }
    }

    fn is_unknown(&self) -> bool {
        matches!(self.part, Part::Top(_)) && self.total == UNKNOWN_LIST
    }

    fn add(&mut self, bytes: &[u8]) -> Result<(), Error> {
        self.part.merge(self.total, bytes, self.scratch).ok_or_else(damaged)
    }

    /// A sketch cannot forget a value, so the count of a group is always exact.
    fn replace_member(&mut self, old: &[u8], new: &[u8]) -> Result<(), Error> {
        let mut members = sketch::distinct_count(self.total).unsigned_abs();

        for (hash, has_come) in [(old, false), (new, true)] {
            if hash.is_empty() {
                continue;
            }
            let key = [&prefix(self.at), hash].concat();
            let stored = self.index.get(&key)?.unwrap_or_default();
            let before = super::part::count(&stored).ok_or_else(damaged)?.unsigned_abs();
            let after = recounted(before, !has_come, has_come)?;

            let mut rows = Vec::new();
            varint::write(after.into(), &mut rows);
            self.index.set(&key, (after > 0).then_some(&rows))?;
            members = recounted(members, after == 0, before == 0)?;
        }

        sketch::write_counted(members, self.total);
        Ok(())
    }

    fn replace_candidate(&mut self, old: &[u8], new: &[u8]) -> Result<(), Error> {
        for (bytes, value) in [(old, None), (new, Some(new))] {
            if !bytes.is_empty() {
                let key = [&rank(self.at, self.part, bytes)?, self.id].concat();
                self.index.set(&key, value)?;
            }
        }

        if self.is_unknown() {
            return self.read_winners(&prefix(self.at));
        }
        if matches!(self.part, Part::Min | Part::Max) && extreme::is_mixed(self.total) {
            return self.read_winners_of_all_types();
        }
        if !self.is_winner(old) {
            return self.add(new);
        }

        // The entries before the first winner are deleted, and a store is slow to pass over many of those.
        let from = rank(self.at, self.part, self.total)?;
        if !new.is_empty() && matches!(self.part, Part::Top(_)) {
            return self.read_winners(&from.min(rank(self.at, self.part, new)?));
        }
        self.read_winners(&from)?;
        self.add(new)
    }

    fn is_winner(&self, old: &[u8]) -> bool {
        let mut list = &self.total[..];
        match self.part {
            Part::Top(_) => std::iter::from_fn(|| Entry::read(&mut list)).any(|entry| entry.stored == old),
            _ => !old.is_empty() && list == old,
        }
    }

    fn read_winners(&mut self, from: &[u8]) -> Result<(), Error> {
        self.total.clear();
        match self.part {
            Part::Top(size) => self.read_list(size, from.to_vec()),
            _ => self.add_first(&prefix(self.at), from),
        }
    }

    fn read_winners_of_all_types(&mut self) -> Result<(), Error> {
        self.total.clear();
        for kind in extreme::ORDERED_TYPES {
            let of_type = [&prefix(self.at)[..], &[kind]].concat();
            self.add_first(&of_type, &of_type)?;
        }
        Ok(())
    }

    fn add_first(&mut self, prefix: &[u8], from: &[u8]) -> Result<(), Error> {
        match self.index.scan(prefix, from, 1)?.first() {
            Some((_, bytes)) => self.add(bytes),
            None => Ok(()),
        }
    }

    fn read_list(&mut self, size: Size, mut from: Vec<u8>) -> Result<(), Error> {
        let mut winners: Vec<Vec<u8>> = Vec::new();
        let mut last_order = Vec::new();
        let mut size_bytes = 0;

        // Each round adds to `size_bytes`.
        'pages: while size.has_ties || winners.len() < size.count {
            let limit = size.count.saturating_sub(winners.len()).max(winners.len()) + usize::from(size.has_ties);
            let page = self.index.scan(&prefix(self.at), &from, limit)?;
            let Some((last_key, _)) = page.last() else { break };
            from = [last_key, &[0][..]].concat();

            for (_, bytes) in page {
                let entry = Entry::read(&mut &bytes[..]).ok_or_else(damaged)?;
                if !size.admits(winners.len(), &last_order, &entry) {
                    break 'pages;
                }
                last_order = entry.order.to_vec();
                size_bytes += bytes.len();
                winners.push(bytes);

                if size_bytes > LIST_BYTES_MAX {
                    self.total.extend_from_slice(UNKNOWN_LIST);
                    return Ok(());
                }
            }
        }

        // The index knows only the beginning of each item.
        winners.sort_by(|left, right| Entry::read(&mut &left[..]).cmp(&Entry::read(&mut &right[..])));
        *self.total = winners.concat();
        Ok(())
    }
}

/// The error for a list of `top` that a group has not been able to read.
pub(super) fn check_list(list: &[u8]) -> Result<(), Error> {
    if list == UNKNOWN_LIST {
        return Err(Error::new(format!("the list has more than {LIST_BYTES_MAX} bytes")));
    }
    Ok(())
}

fn prefix(at: usize) -> Vec<u8> {
    let mut key = Vec::new();
    varint::write(at as u128, &mut key);
    key
}

/// The key of a row's part in the index, without the id. For a list of `top`, that of its first entry.
fn rank(at: usize, part: Part, bytes: &[u8]) -> Result<Vec<u8>, Error> {
    let mut key = prefix(at);
    let tie_breaker =
        |bytes: &[u8], key: &mut Vec<u8>| order::write_escaped(&bytes[..bytes.len().min(TIE_BYTES_MAX)], key);

    let start = match part {
        Part::Top(_) => {
            let entry = Entry::read(&mut &bytes[..]).ok_or_else(damaged)?;
            key.extend_from_slice(entry.order);
            key.extend_from_slice(entry.time);
            tie_breaker(entry.item, &mut key);
            return Ok(key);
        }
        Part::First | Part::Last => {
            let start = key.len();
            key.extend_from_slice(extreme::position(bytes).ok_or_else(damaged)?);
            start
        }
        _ => {
            key.push(*bytes.first().ok_or_else(damaged)?);
            let start = key.len();
            let budget = Budget::default();
            key.extend(order::of(&extreme::Kept::new(bytes).value(&budget)?, &budget)?);
            tie_breaker(bytes, &mut key);
            start
        }
    };

    if matches!(part, Part::Max | Part::Last) {
        order::invert(&mut key[start..]);
    }
    Ok(key)
}
