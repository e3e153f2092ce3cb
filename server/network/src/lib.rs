//! Socket I/O: listeners, connections, framing, and the interface that dispatches requests to a node.
//!
//! All input is untrusted. A frame's length is checked before memory is allocated, a request that cannot be decoded
//! closes its connection, and all buffers are bounded. Each connection sends responses in request order.

mod admission;
mod answers;
pub mod connection;
mod connector;
mod counted_reader;
pub mod dispatch;
pub mod frame;
mod gate;
mod held_records;
mod idle_timer;
pub mod lease;
pub mod listener;
mod lobby;
pub mod metrics;
pub mod peer;
mod pool;
mod process_watch;
pub mod quotas;
mod request_memory;
pub mod security_configs;
mod sending;
pub mod spare_time;
mod time_limit;
mod token_source;
mod token_verifier;

pub use admission::{Admission, ConnectionQuotas};
pub use connection::{ConnectionLimits, next_connection};
pub use connector::Connector;
pub use dispatch::{Answer, ApiVersionRange, Dispatch, DispatchFuture, RequestContext};
pub use gate::{Gate, Refusal};
pub use held_records::{HeldRecords, StoredRecords};
pub use listener::{BindError, Listener, ListenerLimits, SocketOptions};
pub use lobby::{Lobby, Seat};
pub use metrics::ListenerMetrics;
pub use peer::{CallError, Peer};
pub use pool::{Lane, Pool};
pub use process_watch::{Liveness, ProcessWatch};
pub use time_limit::within;
pub use token_source::{TokenError, TokenSource};
pub use token_verifier::TokenVerifier;
