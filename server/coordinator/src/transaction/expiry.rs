//! Deletes transactional ids that were unused for `transactional.id.expiration.ms`. An id whose transaction is not
//! complete is never deleted.

use std::time::Duration;

use protocol::Text;

use super::config::{RETRY_PAUSE_MAX, TOMBSTONES_PER_WRITE_MAX};
use super::shard::{TimerKey, TransactionShard};
use super::state::{Status, elapsed};
use crate::shard::Now;

impl TransactionShard {
    pub(super) fn schedule_expiry(&mut self, wait: Duration, now: Now) {
        self.timers.set(TimerKey::Expiry, now.monotonic.plus(wait));
    }

    pub(super) fn expire_ids(&mut self, now: Now) {
        let expired = self.transactions.iter().filter(|(_, transaction)| {
            matches!(transaction.status, Status::Empty | Status::Complete { .. })
                && elapsed(transaction.updated_at, now.wall) >= self.config.id_expiration
        });
        let expired: Vec<Text> = expired
            .take(TOMBSTONES_PER_WRITE_MAX)
            .map(|(id, _)| id.clone())
            .collect();
        for id in &expired {
            self.store(id, None, now);
        }
        match expired.len() {
            TOMBSTONES_PER_WRITE_MAX => self.schedule_expiry(RETRY_PAUSE_MAX, now),
            _ => self.schedule_expiry(self.config.expiration_check_interval, now),
        }
    }
}
