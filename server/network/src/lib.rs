//! Socket I/O: listeners, connections, framing, and the interface that dispatches requests to a node.
//!
//! All input is untrusted. A frame's length is checked before memory is allocated, a request that cannot be decoded
//! closes its connection, and all buffers are bounded. Each connection sends responses in request order.

mod admission;
mod answers;
mod authorization;
pub mod connection;
mod counted_reader;
pub mod dispatch;
pub mod frame;
mod idle_timer;
pub mod listener;
pub mod metrics;
pub mod peer;
mod pool;
mod process_watch;

pub use admission::{Admission, ConnectionQuotas};
pub use authorization::authorize_cluster_action;
pub use connection::ConnectionLimits;
pub use dispatch::{Answer, ApiVersionRange, Dispatch, DispatchFuture, Principal, RequestContext};
pub use listener::{BindError, Listener, ListenerLimits, SocketOptions};
pub use metrics::ListenerMetrics;
pub use peer::{CallError, Peer};
pub use pool::Pool;
pub use process_watch::{Liveness, ProcessWatch};
