//! The bucket, the clock and the limits of this node, as `archive` needs them.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use archive::{Condition, Host, Object, Options, Store, StoreError, Version};
use bucket::Bucket;
use bytes::Bytes;
use memory::{Charge, Purpose};
use model::Timestamp;
use tokio::time::{sleep, timeout};

use crate::budget::Budget;
use crate::node::Broker;

const PIECE_BYTES_MAX: usize = 64 << 20;
/// A bucket's requests have shorter limits of their own. This one is for a mount that hangs, and for listings.
const REQUEST_WAIT_MAX: Duration = Duration::from_mins(15);

pub(super) struct NodeHost {
    broker: Arc<Broker>,
    bucket: Bucket,
    budget: Budget,
    pub(super) requests: AtomicU64,
    pub(super) failed_requests: AtomicU64,
    pub(super) uploaded_bytes: AtomicU64,
}

impl NodeHost {
    pub(super) fn new(broker: Arc<Broker>, bucket: Bucket) -> Self {
        NodeHost {
            broker,
            bucket,
            budget: Budget::default(),
            requests: AtomicU64::new(0),
            failed_requests: AtomicU64::new(0),
            uploaded_bytes: AtomicU64::new(0),
        }
    }

    pub(super) fn url(&self) -> &str {
        self.bucket.url().trim_end_matches('/')
    }

    async fn counted<T>(&self, request: impl Future<Output = Result<T, StoreError>>) -> Result<T, StoreError> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let answer = timeout(REQUEST_WAIT_MAX, request).await;
        let answer = answer.unwrap_or_else(|_| Err(StoreError(format!("{} does not answer", self.url()))));

        self.failed_requests
            .fetch_add(u64::from(answer.is_err()), Ordering::Relaxed);
        answer
    }
}

impl Store for NodeHost {
    async fn get(&self, name: &str) -> Result<Option<Object>, StoreError> {
        self.counted(self.bucket.get(name)).await
    }

    async fn put(&self, name: &str, content: Bytes, condition: Condition) -> Result<Option<Version>, StoreError> {
        let size_bytes = content.len() as u64;
        let version = self.counted(Store::put(&self.bucket, name, content, condition)).await?;
        self.uploaded_bytes.fetch_add(size_bytes, Ordering::Relaxed);
        Ok(version)
    }

    async fn list(&self, folder: &str, found: &mut (dyn FnMut(&str, u64) + Send)) -> Result<(), StoreError> {
        self.counted(self.bucket.list(folder, found)).await
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        self.counted(self.bucket.delete(name)).await
    }
}

impl Host for NodeHost {
    type Permit = Charge;

    fn options(&self) -> Options {
        let settings = &self.broker.settings().backup;
        Options {
            // One piece is read while another is sent.
            piece_bytes: PIECE_BYTES_MAX.min(Purpose::Backups.account().bytes_max() / 2),
            sweep_interval: settings.sweep_interval,
            // A clock that has jumped ahead must not expire the points.
            retention: settings.retention.saturating_add(self.broker.clock().doubted()),
        }
    }

    fn now(&self) -> Timestamp {
        self.broker.clock().now()
    }

    fn random(&self) -> u64 {
        getrandom::u64().expect("the operating system has random bytes")
    }

    async fn sleep(&self, wait: Duration) {
        sleep(wait).await;
    }

    async fn reserve(&self, bytes: usize) -> Charge {
        // The budget caps each wait, so the bytes are paid a second's worth at a time.
        let mut unpaid = bytes;
        while unpaid > 0 {
            let rate = self.broker.settings().backup.bytes_per_second;
            let paid = unpaid.min(usize::try_from(rate).unwrap_or(usize::MAX));
            sleep(self.budget.spend(paid, rate as f64, Instant::now())).await;
            unpaid -= paid;
        }

        let mut charge = Purpose::Backups.account().charge(0);
        charge.await_set(bytes).await;
        charge
    }
}
