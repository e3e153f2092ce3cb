//! Tells the sender of a response whether its connection broke before the client sent another request on it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// An extension of a response. The server keeps it until the connection's next request.
#[derive(Clone, Default)]
pub(crate) struct Receipt(Arc<AtomicBool>);

impl Receipt {
    pub(crate) fn mark_broken(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Whether the server still watches the connection.
    pub(crate) fn is_pending(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    pub(crate) fn is_broken(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}
