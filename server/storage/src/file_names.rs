//! The names of a partition's files: a 20-digit offset and a suffix, as in Kafka.

use std::path::{Path, PathBuf};

use model::Offset;

/// See [`crate::arrival_times`]. Kafka ignores this file.
pub(crate) const ARRIVAL_TIMES: &str = "arrival-times";
pub(crate) const LEADER_EPOCH_CHECKPOINT: &str = "leader-epoch-checkpoint";
/// See [`crate::epoch_files`]. Kafka ignores this file.
pub(crate) const LEADER_EPOCH_COPY: &str = "leader-epoch-checkpoint.copy";
/// See [`crate::LogReader::tombstones_removed_to`]. Kafka ignores this file.
pub(crate) const REMOVED_TOMBSTONES: &str = "removed-tombstones-checkpoint";
/// See [`crate::segment_list`]. Kafka ignores this file.
pub(crate) const SEGMENT_LIST: &str = "segment-checkpoint";

/// The kinds of files whose names are offsets.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Kind {
    Log,
    OffsetIndex,
    TimeIndex,
    TransactionIndex,
    /// The checksum of a transaction index. Kafka does not use this file.
    TransactionSum,
    ProducerSnapshot,
    /// See [`crate::batch_bases`]. Kafka does not use this file.
    Bases,
}

/// Marks files that are about to be unlinked.
pub(crate) const DELETED_SUFFIX: &str = ".deleted";
/// Marks files that a cleaner has not finished.
pub(crate) const CLEANED_SUFFIX: &str = ".cleaned";
/// Marks files that are about to replace others.
pub(crate) const SWAP_SUFFIX: &str = ".swap";
/// Marks the copies of [`crate::PartitionLog::save_tail`].
pub(crate) const TRUNCATED_SUFFIX: &str = ".truncated";
/// Marks files of [`crate::disk::replace_file`] that were not finished.
pub(crate) const TEMPORARY_SUFFIX: &str = ".tmp";

const DIGITS: usize = 20;

/// Appends one of the suffixes above to `path`.
pub(crate) fn suffixed(path: &Path, suffix: &str) -> PathBuf {
    let mut name = path.as_os_str().to_owned();
    name.push(suffix);
    PathBuf::from(name)
}

impl Kind {
    /// The files that make up a segment.
    pub(crate) const OF_SEGMENT: [Kind; 6] = [
        Kind::Log,
        Kind::OffsetIndex,
        Kind::TimeIndex,
        Kind::TransactionIndex,
        Kind::TransactionSum,
        Kind::Bases,
    ];
    const ALL: [Kind; 7] = [
        Kind::Log,
        Kind::OffsetIndex,
        Kind::TimeIndex,
        Kind::TransactionIndex,
        Kind::TransactionSum,
        Kind::ProducerSnapshot,
        Kind::Bases,
    ];

    fn suffix(self) -> &'static str {
        match self {
            Kind::Log => ".log",
            Kind::OffsetIndex => ".index",
            Kind::TimeIndex => ".timeindex",
            Kind::TransactionIndex => ".txnindex",
            Kind::TransactionSum => ".txnsum",
            Kind::ProducerSnapshot => ".snapshot",
            Kind::Bases => ".bases",
        }
    }

    /// Returns the path of the file of this kind for `offset`.
    pub(crate) fn path(self, directory: &Path, offset: Offset) -> PathBuf {
        directory.join(format!("{:0width$}{}", offset.get(), self.suffix(), width = DIGITS))
    }

    /// Parses a file name into its kind and offset.
    pub(crate) fn parse(name: &str) -> Option<(Kind, Offset)> {
        let (digits, suffix) = name.split_at_checked(DIGITS)?;
        if !digits.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let kind = Self::ALL.into_iter().find(|kind| kind.suffix() == suffix)?;
        Some((kind, Offset::from_wire(digits.parse().ok()?)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_twenty_digits_and_a_suffix() {
        let path = Kind::TimeIndex.path(Path::new("/d"), Offset::new(42));
        assert_eq!(path, Path::new("/d/00000000000000000042.timeindex"));
        assert_eq!(
            Kind::parse("00000000000000000042.timeindex"),
            Some((Kind::TimeIndex, Offset::new(42)))
        );
        for other in [
            "42.log",
            "00000000000000000042.log.deleted",
            "leader-epoch-checkpoint",
            "99999999999999999999.log",
        ] {
            assert_eq!(Kind::parse(other), None, "{other}");
        }
    }
}
