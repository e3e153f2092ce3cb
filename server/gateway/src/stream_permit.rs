//! Limits the number of open streams: event streams, exports and streaming writes.

use tokio::sync::OwnedSemaphorePermit;

use crate::gateway::Gateway;
use crate::problem::Problem;

/// A permit for one stream, counted in the metrics while it is held.
pub struct StreamPermit {
    pub gateway: Gateway,
    _permit: OwnedSemaphorePermit,
}

impl StreamPermit {
    pub fn new(gateway: Gateway) -> Result<Self, Problem> {
        let permit = gateway.streams.clone().try_acquire_owned().map_err(|_| {
            let detail = "too many streams are open; retry later";
            Problem::unavailable("overloaded", detail)
        })?;
        Ok(StreamPermit::counted(gateway, permit))
    }

    /// An event stream of records keeps to the memory budget, so it counts only as a request that waits.
    pub(crate) fn for_records(gateway: Gateway) -> Result<Self, Problem> {
        let permit = gateway.reads.begin_waiting()?;
        Ok(StreamPermit::counted(gateway, permit))
    }

    fn counted(gateway: Gateway, permit: OwnedSemaphorePermit) -> Self {
        gateway.metrics.stream_opened();
        StreamPermit {
            gateway,
            _permit: permit,
        }
    }
}

impl Drop for StreamPermit {
    fn drop(&mut self) {
        self.gateway.metrics.stream_closed();
    }
}
