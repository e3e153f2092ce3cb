//! What a request knows about the connection on which it came.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::http::Extensions;
use client::CallContext;
use security::Principal;
use tokio::sync::Notify;

use crate::response_memory::Unsent;

/// The two ends of a request's connection.
#[derive(Clone, Debug)]
pub(crate) struct ConnectionEnds {
    /// [`finish`](crate::guard::finish) replaces it with the one who has logged in.
    pub(crate) caller: CallContext,
    /// The user that the client's certificate names.
    pub(crate) certified: Option<Principal>,
    pub(crate) local: SocketAddr,
    pub(crate) unsent: Unsent,
    /// Set on a port for webhooks. Until a request signals a valid signature here, newer connections can close this one.
    pub(crate) verified: Option<Arc<Notify>>,
}

impl ConnectionEnds {
    pub(crate) fn of(request: &Extensions) -> &Self {
        request.get().expect("the server adds it to each request")
    }
}
