//! Counts the records that are written to partitions and read from them, for the metrics of topics.

use std::sync::atomic::{AtomicU64, Ordering};

/// The records of one topic on this broker. Replication is not counted, so a sum over brokers has each record once.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct TopicFigures {
    pub written_records: u64,
    pub written_bytes: u64,
    pub read_records: u64,
    pub read_bytes: u64,
    /// The current size of this broker's replicas.
    pub size_bytes: u64,
}

/// The counters of one partition.
#[derive(Default)]
pub(crate) struct Traffic {
    written_records: AtomicU64,
    written_bytes: AtomicU64,
    read_records: AtomicU64,
    read_bytes: AtomicU64,
}

impl Traffic {
    pub(crate) fn count_written(&self, records: u64, bytes: u64) {
        self.written_records.fetch_add(records, Ordering::Relaxed);
        self.written_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(crate) fn count_read(&self, records: u64, bytes: u64) {
        self.read_records.fetch_add(records, Ordering::Relaxed);
        self.read_bytes.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(super) fn figures(&self) -> TopicFigures {
        TopicFigures {
            written_records: self.written_records.load(Ordering::Relaxed),
            written_bytes: self.written_bytes.load(Ordering::Relaxed),
            read_records: self.read_records.load(Ordering::Relaxed),
            read_bytes: self.read_bytes.load(Ordering::Relaxed),
            size_bytes: 0,
        }
    }
}

impl TopicFigures {
    pub(super) fn add(&mut self, other: TopicFigures) {
        self.written_records += other.written_records;
        self.written_bytes += other.written_bytes;
        self.read_records += other.read_records;
        self.read_bytes += other.read_bytes;
        self.size_bytes += other.size_bytes;
    }
}
