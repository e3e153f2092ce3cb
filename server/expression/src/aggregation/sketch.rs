//! The sketches of `count_distinct` and `percentile`. Each depends only on the values that it has seen, not on their order.
//!
//! **Distinct values** are a sorted list of 64-bit hashes. Above 1,024 they become a HyperLogLog with 8,192 registers, whose
//! standard error is 1.15%. Its size is odd, which tells it from a list. If the hashes are stored elsewhere, the part has a
//! zero byte and their number.
//!
//! **Percentiles** count the values that round to each of 175 steps for each power of ten. Rounding changes a value by at most 1%,
//! and whole numbers up to 100 not at all. The sketch is a sorted list of `| key, 21 bits | count, 43 bits |`.
//!
//! The entries of both lists are big-endian.

use std::cmp::Reverse;

use siphasher::sip::SipHasher13;

use super::damaged;
use crate::budget::Budget;
use crate::encode::{Style, Writer};
use crate::error::Error;
use crate::number::{Arithmetic, Number, ORDER_MAX, POWERS, Rounding};
use crate::value::Value;

const ENTRY_BYTES: usize = 8;

const HASHES_MAX: usize = 1_024;
/// The most hashes of an exact set that is inside its accumulator. They must fit into the state that one record may write.
const EXACT_HASHES_MAX: usize = 50_000;
/// Stands for an exact set that has outgrown that limit.
const TOO_MANY: &[u8] = &[1];
const INDEX_BITS: u32 = 13;
const REGISTERS: usize = 1 << INDEX_BITS;

/// Enough for every step of 23 powers of ten. Beyond it, those closest to zero are counted together.
const BUCKETS_MAX: usize = 4_096;
const COUNT_BITS: u32 = 43;
const COUNT_MAX: u64 = (1 << COUNT_BITS) - 1;
/// The key of a number is as far from this one as its magnitude says.
const ZERO_KEY: u64 = 1 << 20;
/// The key of the values that are counted together.
const SMALL_KEY: u64 = ZERO_KEY + 1;

pub(super) const DISTINCT_BYTES_MAX: usize = REGISTERS + 1;
pub(super) const BUCKETS_BYTES_MAX: usize = (BUCKETS_MAX + 1) * ENTRY_BYTES;

pub(super) fn start_distinct(value: &Value<'_>, budget: &Budget, out: &mut Vec<u8>) -> Result<(), Error> {
    let mut writer = Writer {
        style: Style::Identity,
        budget,
        out: &mut *out,
    };
    writer.value(value, 0)?;
    let hash = SipHasher13::new().hash(out);
    out.clear();
    out.extend_from_slice(&hash.to_be_bytes());
    Ok(())
}

pub(super) fn merge_distinct(own: &mut Vec<u8>, other: &[u8]) -> Option<()> {
    match (has_registers(own), has_registers(other)) {
        (true, true) => own
            .iter_mut()
            .zip(other)
            .for_each(|(own, other)| *own = (*own).max(*other)),
        (true, false) => note_hashes(own, other),
        (false, true) => {
            let hashes = std::mem::replace(own, other.to_vec());
            note_hashes(own, &hashes);
        }
        (false, false) => {
            unite(own, other, 0)?;
            if own.len() > HASHES_MAX * ENTRY_BYTES {
                let hashes = std::mem::replace(own, vec![0; REGISTERS + 1]);
                note_hashes(own, &hashes);
            }
        }
    }
    Some(())
}

pub(super) fn merge_hashes(own: &mut Vec<u8>, other: &[u8]) -> Option<()> {
    let has_outgrown = own == TOO_MANY || other == TOO_MANY;
    if !has_outgrown {
        unite(own, other, 0)?;
    }

    if has_outgrown || own.len() > EXACT_HASHES_MAX * ENTRY_BYTES {
        *own = TOO_MANY.to_vec();
    }
    Some(())
}

pub(super) fn exact_count(bytes: &[u8]) -> Result<i64, Error> {
    if bytes == TOO_MANY {
        return Err(Error::new(format!(
            "a sliding window or a session can count at most {EXACT_HASHES_MAX} distinct values exactly; use a hopping window, or \
             leave out \"exact\""
        )));
    }
    Ok(distinct_count(bytes))
}

/// Replaces a part with the number of hashes that are stored elsewhere.
pub(super) fn write_counted(count: u64, out: &mut Vec<u8>) {
    out.clear();
    out.push(0);
    out.extend_from_slice(&count.to_be_bytes());
}

/// Uses the estimator of Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches", which has no bias for few
/// values.
pub(super) fn distinct_count(bytes: &[u8]) -> i64 {
    if let Some(count) = bytes
        .strip_prefix(&[0])
        .and_then(|rest| <[u8; ENTRY_BYTES]>::try_from(rest).ok())
    {
        return i64::from_be_bytes(count);
    }
    if !has_registers(bytes) {
        return (bytes.len() / ENTRY_BYTES) as i64;
    }
    let mut by_rank = [0_u32; 256];
    for rank in &bytes[..REGISTERS] {
        by_rank[usize::from(*rank)] += 1;
    }
    let registers = REGISTERS as f64;
    let of_used = by_rank[1..]
        .iter()
        .rev()
        .fold(0.0, |sum: f64, count| 0.5 * (sum + f64::from(*count)));
    let empty_share = f64::from(by_rank[0]) / registers;
    let (mut of_empty, mut power, mut weight) = (empty_share, empty_share, 1.0_f64);
    // The terms vanish long before the end.
    for _ in 0..32 {
        power *= power;
        of_empty += power * weight;
        weight *= 2.0;
    }
    let estimate = registers * registers / (2.0 * std::f64::consts::LN_2 * (of_used + registers * of_empty));
    (estimate.round() as i64).max(HASHES_MAX as i64 + 1)
}

fn has_registers(bytes: &[u8]) -> bool {
    bytes.len() == REGISTERS + 1
}

fn note_hashes(registers: &mut [u8], hashes: &[u8]) {
    for hash in entries(hashes) {
        let rank = ((hash << INDEX_BITS) | (1_u64 << (INDEX_BITS - 1))).leading_zeros() + 1;
        let register = &mut registers[(hash >> (u64::BITS - INDEX_BITS)) as usize];
        *register = (*register).max(rank as u8);
    }
}

/// The order of the number must be within [`ORDER_MAX`].
pub(super) fn start_buckets(number: Number, out: &mut Vec<u8>) {
    let (digits, count) = (number.digits.abs(), number.digit_count() as usize);
    let leading = match count.checked_sub(4) {
        Some(dropped) => digits / POWERS[dropped],
        None => digits * POWERS[4 - count],
    } as u64;
    let step = match leading {
        ..2_500 => 20,
        2_500..5_000 => 50,
        _ => 100,
    };
    let order = u64::from((number.order() + ORDER_MAX).unsigned_abs());
    let magnitude = match (leading + step / 2) / step * step {
        10_000 => (order + 1) * 1_000 + 100,
        rounded => order * 1_000 + rounded / 10,
    };
    let key = match number.digits.signum() {
        0 => ZERO_KEY,
        1 => ZERO_KEY + magnitude,
        _ => ZERO_KEY - magnitude,
    };
    out.extend_from_slice(&((key << COUNT_BITS) | 1).to_be_bytes());
}

pub(super) fn merge_buckets(own: &mut Vec<u8>, other: &[u8]) -> Option<()> {
    unite(own, other, COUNT_BITS)?;
    if own.len() > (BUCKETS_MAX + 1) * ENTRY_BYTES {
        // A bucket that is not among the largest never is again, so the same ones remain in any order.
        let mut kept: Vec<u64> = entries(own).collect();
        kept.sort_by_key(|entry| Reverse((entry >> COUNT_BITS).abs_diff(ZERO_KEY)));
        let small = kept.split_off(BUCKETS_MAX);
        let count = small
            .iter()
            .fold(0, |sum: u64, entry| (sum + (entry & COUNT_MAX)).min(COUNT_MAX));
        kept.push((SMALL_KEY << COUNT_BITS) | count);
        kept.sort();
        *own = kept.into_iter().flat_map(u64::to_be_bytes).collect();
    }
    Some(())
}

/// Takes one value out and adds another. Either may be empty. Buckets that were counted together could not be parted, so all stay.
pub(super) fn replace_bucket(own: &mut Vec<u8>, old: &[u8], new: &[u8]) -> Option<()> {
    if let Some(entry) = entries(old).next() {
        let known = own.as_chunks_mut::<ENTRY_BYTES>().0;
        let key_of = |bytes: &[u8; ENTRY_BYTES]| u64::from_be_bytes(*bytes) >> COUNT_BITS;
        let at = known.binary_search_by_key(&(entry >> COUNT_BITS), key_of).ok()?;

        let fewer = u64::from_be_bytes(known[at]).checked_sub(1)?;
        known[at] = fewer.to_be_bytes();
        if fewer & COUNT_MAX == 0 {
            own.drain(at * ENTRY_BYTES..(at + 1) * ENTRY_BYTES);
        }
    }
    unite(own, new, COUNT_BITS)
}

/// The least value that at least `share` of all values do not exceed. The bounds are the exact least and greatest value.
pub(super) fn percentile<'a>(bytes: &[u8], share: Number, bounds: [Value<'a>; 2]) -> Result<Value<'a>, Error> {
    let total = entries(bytes).fold(0, |sum: u64, entry| sum.saturating_add(entry & COUNT_MAX));
    let rank = share.shifted(0).calculate(Arithmetic::Multiply, Number::uint(total))?;
    let rank = rank
        .rounded(0, Rounding::Up)
        .integer()
        .ok_or_else(damaged)?
        .unsigned_abs();
    let mut seen = 0_u64;
    let found = entries(bytes).find(|entry| {
        seen = seen.saturating_add(entry & COUNT_MAX);
        seen >= rank
    });
    let (key, [least, greatest]) = (found.ok_or_else(damaged)? >> COUNT_BITS, bounds);
    let magnitude = key.abs_diff(ZERO_KEY) as i32;
    let digits = if key < ZERO_KEY {
        -magnitude % 1_000
    } else {
        magnitude % 1_000
    };
    let value = Value::number(Number::decimal(digits.into(), magnitude / 1_000 - ORDER_MAX - 3));
    match key {
        _ if rank <= 1 => Ok(least),
        _ if rank >= total => Ok(greatest),
        SMALL_KEY => Err(Error::new(
            "the values span too many powers of ten for a percentile so close to zero",
        )),
        _ if value.compare(&least).is_some_and(|it| it.is_lt()) => Ok(least),
        _ if value.compare(&greatest).is_some_and(|it| it.is_gt()) => Ok(greatest),
        _ => Ok(value),
    }
}

fn entries(bytes: &[u8]) -> impl Iterator<Item = u64> {
    bytes
        .as_chunks::<ENTRY_BYTES>()
        .0
        .iter()
        .map(|entry| u64::from_be_bytes(*entry))
}

/// Adds the entries of one sorted list to another. Those with the same key add up their lowest `count_bits`.
fn unite(own: &mut Vec<u8>, other: &[u8], count_bits: u32) -> Option<()> {
    if !own.len().is_multiple_of(ENTRY_BYTES) || !other.len().is_multiple_of(ENTRY_BYTES) {
        return None;
    }
    let count_max = (1_u64 << count_bits) - 1;
    let (known, mut missing) = (own.as_chunks_mut::<ENTRY_BYTES>().0, Vec::new());
    for entry in entries(other) {
        match known.binary_search_by_key(&(entry >> count_bits), |it| u64::from_be_bytes(*it) >> count_bits) {
            Ok(at) => {
                let count = (u64::from_be_bytes(known[at]) & count_max) + (entry & count_max);
                known[at] = ((entry & !count_max) | count.min(count_max)).to_be_bytes();
            }
            Err(at) => missing.push((at, entry)),
        }
    }
    let mut end = known.len();
    own.resize((end + missing.len()) * ENTRY_BYTES, 0);
    let all = own.as_chunks_mut::<ENTRY_BYTES>().0;
    for (earlier, (at, entry)) in missing.into_iter().enumerate().rev() {
        // A damaged list may be out of order.
        let at = end.min(at);
        all.copy_within(at..end, at + earlier + 1);
        all[at + earlier] = entry.to_be_bytes();
        end = at;
    }
    Some(())
}
