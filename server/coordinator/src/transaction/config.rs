//! Settings and fixed limits of the transaction coordinator.

use std::time::Duration;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionConfig {
    /// `transaction.max.timeout.ms`
    pub timeout_max: Duration,
    /// `transactional.id.expiration.ms`
    pub id_expiration: Duration,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`
    pub expiration_check_interval: Duration,
}

impl Default for TransactionConfig {
    fn default() -> Self {
        TransactionConfig {
            timeout_max: Duration::from_mins(15),
            id_expiration: Duration::from_hours(7 * 24),
            expiration_check_interval: Duration::from_hours(1),
        }
    }
}

/// How long a request waits for the previous transaction's markers. It then fails with CONCURRENT_TRANSACTIONS.
pub(super) const COMPLETION_WAIT_MAX: Duration = Duration::from_millis(500);

/// How long the record of a completed transaction waits for the producer's next change, which would replace it.
pub(super) const COMPLETION_STORE_DELAY: Duration = Duration::from_millis(100);

/// How many requests may wait for one transaction's markers.
pub(super) const WAITING_REQUESTS_MAX: usize = 256;

/// The first and the longest pause before markers or a failed write are tried again.
pub(super) const RETRY_PAUSE_MIN: Duration = Duration::from_millis(10);
pub(super) const RETRY_PAUSE_MAX: Duration = Duration::from_millis(500);

/// The maximum number of transactional ids per partition.
pub(super) const IDS_MAX: usize = 1_000_000;

/// The maximum length of a transactional id, which must fit into a record's key.
pub(super) const ID_BYTES_MAX: usize = i16::MAX as usize;

/// The maximum encoded size of a transaction's partitions. The record that ends it must fit into one batch.
pub(super) const PARTITIONS_BYTES_MAX: usize = 512 * 1024;

/// The number of responses waiting for a commit at which further requests are refused.
pub(super) const HELD_RESPONSES_MAX: usize = 10_000;

/// The maximum number of expired ids in one write.
pub(super) const TOMBSTONES_PER_WRITE_MAX: usize = 1_000;
