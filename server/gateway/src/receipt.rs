//! Tells the sender of a response whether its connection broke before the client sent another request on it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// An extension of a response. The server keeps it until the connection's next request.
#[derive(Clone, Default)]
pub struct Receipt(Arc<Watched>);

#[derive(Default)]
struct Watched {
    is_broken: AtomicBool,
    on_drop: Option<Box<dyn FnOnce(bool) + Send + Sync>>,
}

impl Receipt {
    /// When the last copy is dropped, `on_drop` learns whether the connection broke.
    pub(crate) fn then(on_drop: impl FnOnce(bool) + Send + Sync + 'static) -> Self {
        Receipt(Arc::new(Watched {
            is_broken: AtomicBool::new(false),
            on_drop: Some(Box::new(on_drop)),
        }))
    }

    pub(crate) fn mark_broken(&self) {
        self.0.is_broken.store(true, Ordering::Relaxed);
    }

    /// Whether the server still watches the connection.
    pub(crate) fn is_pending(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }

    pub(crate) fn is_broken(&self) -> bool {
        self.0.is_broken.load(Ordering::Relaxed)
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        if let Some(on_drop) = self.on_drop.take() {
            on_drop(*self.is_broken.get_mut());
        }
    }
}
