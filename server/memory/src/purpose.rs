//! What memory is used for, and how much of the budget each purpose can have.

use crate::{Account, Budget};

/// Records on their way to readers can be read again, so more memory for them would only be taken from the page cache. The
/// allocator also keeps as much again of their freed buffers, which many threads have filled.
const READ_RECORDS_BYTES_MAX: usize = 64 << 20;
/// Two of the largest pieces of the archive.
const BACKUP_BYTES_MAX: usize = 128 << 20;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Purpose {
    /// An estimate for the small buffers of each connection, and the next piece of each event stream.
    Connections,
    KafkaRequests,
    KafkaResponses,
    HttpBodies,
    /// Records that event streams and reads have fetched, and have not turned into a response yet.
    HttpReads,
    HttpResponses,
    /// The state of tasks, and the key maps of compaction and of `latest`.
    Caches,
    LookupTables,
    Plugins,
    /// Records on their way to the archive.
    Backups,
}

impl Purpose {
    pub const ALL: [Purpose; 10] = [
        Purpose::Connections,
        Purpose::KafkaRequests,
        Purpose::KafkaResponses,
        Purpose::HttpBodies,
        Purpose::HttpReads,
        Purpose::HttpResponses,
        Purpose::Caches,
        Purpose::LookupTables,
        Purpose::Plugins,
        Purpose::Backups,
    ];

    /// Its account in the budget of this process.
    #[must_use]
    pub fn account(self) -> Account {
        Budget::of_process().account(self)
    }

    /// The name in metrics and in the HTTP API.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Purpose::Connections => "connections",
            Purpose::KafkaRequests => "kafka_requests",
            Purpose::KafkaResponses => "kafka_responses",
            Purpose::HttpBodies => "http_bodies",
            Purpose::HttpReads => "http_reads",
            Purpose::HttpResponses => "http_responses",
            Purpose::Caches => "caches",
            Purpose::LookupTables => "lookup_tables",
            Purpose::Plugins => "plugins",
            Purpose::Backups => "backups",
        }
    }

    /// The most that it gets of a budget. Slow clients must leave room for tables and plugins, which cannot do with less.
    pub(crate) fn bytes_max(self, limit_bytes: usize) -> usize {
        match self {
            Purpose::KafkaRequests | Purpose::HttpResponses => limit_bytes / 8,
            Purpose::KafkaResponses | Purpose::HttpReads => READ_RECORDS_BYTES_MAX.min(limit_bytes / 8),
            Purpose::Backups => BACKUP_BYTES_MAX.min(limit_bytes / 8),
            // A table stays, so a script behind its lookup would wait forever if the table took all.
            Purpose::LookupTables => limit_bytes / 2,
            Purpose::Connections | Purpose::HttpBodies | Purpose::Caches | Purpose::Plugins => limit_bytes,
        }
    }
}
