//! The point at which an interrupted load goes on.
//!
//! ```text
//!   40000 .9f3c1a2b :20000-1769853600000-5d0e…
//!   │      │         └─ the idempotency key of the next 20,000 records, if the node has not said whether it has them
//!   │      └─ the checksum of the records that are done, which a user who has counted them leaves out
//!   └─ their number
//! ```

use std::fmt;
use std::str::FromStr;

use anyhow::{anyhow, bail};
use client::clock::now;
use model::Timestamp;

/// A cluster keeps a key for ten minutes. One is left for the request itself.
const KEY_AGE_MS_MAX: i64 = 9 * 60 * 1000;

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(super) struct Resume {
    /// The records that the topic has taken or refused. Without a checksum, only those that it has taken.
    pub(super) records: u64,
    pub(super) checksum: Option<u32>,
    pub(super) open_part: Option<PartKey>,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct PartKey {
    records: u64,
    made: Timestamp,
    random: u64,
}

impl Resume {
    pub(super) fn advice(&self, total: u64) -> String {
        let done = self.records;
        let point = self
            .checksum
            .map_or(done.to_string(), |checksum| format!("{done}.{checksum:08x}"));

        match self.open_part {
            None if done == 0 => "nothing was written".to_owned(),
            None => format!(
                "{done} of {total} records are done; to go on without repeats, run the same command with --resume {point}"
            ),
            Some(key) => format!(
                "{done} of {total} records are done, and the next {} may be; to go on without repeats, run the same command within five \
                 minutes with --resume {point}:{key}",
                key.records
            ),
        }
    }

    pub(super) fn check_age(&self, now: Timestamp) -> anyhow::Result<()> {
        let Some(key) = self.open_part.filter(|key| key.is_expired(now)) else {
            return Ok(());
        };
        bail!(
            "the cluster no longer knows the outcome of the last request; count the records that the load has added with \
             `millstream topic search --count`, and pass that number; if none were skipped, it is --resume {} or --resume {}",
            self.records,
            self.records.saturating_add(key.records)
        )
    }
}

impl FromStr for Resume {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "expected a number of records, or the text that the interrupted load has printed";

        let (point, key) = text.split_once(':').unzip();
        let point = point.unwrap_or(text);
        let (records, checksum) = point.split_once('.').unzip();

        Ok(Resume {
            checksum: checksum
                .map(|digits| u32::from_str_radix(digits, 16).map_err(|_| EXPECTED))
                .transpose()?,
            records: records.unwrap_or(point).parse().map_err(|_| EXPECTED)?,
            open_part: key.map(|key| PartKey::parse(key).ok_or(EXPECTED)).transpose()?,
        })
    }
}

impl PartKey {
    pub(super) fn new(records: usize) -> anyhow::Result<Self> {
        let random = getrandom::u64().map_err(|error| anyhow!("cannot get random bytes: {error}"))?;
        Ok(PartKey {
            records: records as u64,
            made: now(),
            random,
        })
    }

    /// A request with an expired key could write its records again.
    pub(super) fn is_expired(self, now: Timestamp) -> bool {
        now.millis() - self.made.millis() > KEY_AGE_MS_MAX
    }

    fn parse(text: &str) -> Option<Self> {
        let (records, rest) = text.split_once('-')?;
        let (made, random) = rest.split_once('-')?;
        // A key that was cut off when it was copied would count as a new one.
        let random = Some(random).filter(|digits| digits.len() == 16)?;

        Some(PartKey {
            records: records.parse().ok()?,
            made: Timestamp::from_wire(made.parse().ok()?)?,
            random: u64::from_str_radix(random, 16).ok()?,
        })
    }
}

impl fmt::Display for PartKey {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{}-{}-{:016x}", self.records, self.made.millis(), self.random)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_printed_point_is_read_again_unless_it_is_cut_off() {
        let resume = Resume {
            records: 40,
            checksum: Some(7),
            open_part: Some(PartKey::new(20).unwrap()),
        };
        let advice = resume.advice(100);
        let point = advice.rsplit(' ').next().unwrap();

        assert_eq!(point.parse(), Ok(resume));
        assert!(point[..point.len() - 1].parse::<Resume>().is_err());
    }

    #[test]
    fn a_point_whose_key_has_expired_names_both_choices() {
        let resume: Resume = "40:20-1000-00000000000000ff".parse().unwrap();
        assert!(resume.check_age(Timestamp::from_millis(60_000)).is_ok());

        let error = resume
            .check_age(Timestamp::from_millis(601_000))
            .unwrap_err()
            .to_string();
        assert!(error.ends_with("--resume 40 or --resume 60"), "{error}");
    }
}
