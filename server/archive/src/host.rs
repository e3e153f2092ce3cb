//! What the procedures need besides a store: time, chance, and permission to use memory and bandwidth.

use std::time::Duration;

use bytes::Bytes;
use model::Timestamp;

use crate::store::{Condition, Object, Store, StoreError};

/// How often a request is tried. The caller of a procedure outlasts longer outages, and reports them.
pub(crate) const TRIES_MAX: u32 = 4;
const FIRST_BACKOFF: Duration = Duration::from_millis(100);

/// The node that writes to an archive.
pub trait Host: Store {
    /// Frees the memory when it is dropped.
    type Permit: Send;

    fn options(&self) -> Options;

    fn now(&self) -> Timestamp;

    fn random(&self) -> u64;

    fn sleep(&self, wait: Duration) -> impl Future<Output = ()> + Send;

    /// Waits until this many bytes may be read and uploaded.
    fn reserve(&self, bytes: usize) -> impl Future<Output = Self::Permit> + Send;
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Options {
    /// A piece is larger only if its one batch is.
    pub piece_bytes: usize,
    /// The least time between two sweeps. Of the points that are older than this, one is kept for each such period.
    pub sweep_interval: Duration,
    pub retention: Duration,
}

impl Options {
    /// The time after which the writer of an object gives up naming it. The other half of the sweep interval is for requests
    /// that take effect late.
    #[must_use]
    pub fn work_max(&self) -> Duration {
        self.sweep_interval / 2
    }
}

/// Whether work that began at this time must be given up.
pub(crate) fn is_overdue(host: &impl Host, began: Timestamp) -> bool {
    u128::from(host.now().millis().abs_diff(began.millis())) > host.options().work_max().as_millis()
}

/// Waits before the try after this one, which counts from 0.
pub(crate) async fn back_off(host: &impl Host, tried: u32) {
    host.sleep(FIRST_BACKOFF * 4_u32.pow(tried)).await;
}

pub(crate) async fn retrying<T, F: Future<Output = Result<T, StoreError>>>(
    host: &impl Host,
    request: impl Fn() -> F,
) -> Result<T, StoreError> {
    for tried in 0..TRIES_MAX - 1 {
        if let Ok(answer) = request().await {
            return Ok(answer);
        }
        back_off(host, tried).await;
    }
    request().await
}

pub(crate) async fn get(host: &impl Host, name: &str) -> Result<Option<Object>, StoreError> {
    retrying(host, || host.get(name)).await
}

/// Writes an object whose name nobody else uses.
pub(crate) async fn create(host: &impl Host, name: &str, content: Bytes) -> Result<(), StoreError> {
    retrying(host, || create_once(host, name, &content)).await
}

pub(crate) async fn create_once(host: &impl Host, name: &str, content: &Bytes) -> Result<(), StoreError> {
    if host.put(name, content.clone(), Condition::Absent).await?.is_some() {
        return Ok(());
    }

    // An earlier try may have lost its answer. But S3 also refuses a write while another one is under way, which can still fail.
    match host.get(name).await? {
        Some(found) if found.content == *content => Ok(()),
        Some(_) => Err(StoreError(format!("the object {name} exists with other content"))),
        None => Err(StoreError(format!("the store refuses to create the object {name}"))),
    }
}
