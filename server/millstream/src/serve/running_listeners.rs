//! A set of listeners that accept connections and close together.

use std::sync::Arc;

use gateway::{GatewayParts, Readiness};
use network::{Dispatch, Listener};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::{error, info};

/// The running listeners and their stop signal.
pub(super) struct RunningListeners {
    stop: watch::Sender<bool>,
    pub(super) readiness: watch::Sender<Readiness>,
    serving: JoinSet<()>,
}

impl RunningListeners {
    pub(super) fn new() -> Self {
        RunningListeners {
            stop: watch::Sender::new(false),
            readiness: watch::Sender::new(Readiness::Starting("the broker is joining the cluster".to_owned())),
            serving: JoinSet::new(),
        }
    }

    pub(super) fn serve<N: Dispatch>(&mut self, listeners: Vec<Listener>, node: &Arc<N>) {
        for listener in listeners {
            let address = listener
                .local_address()
                .map(|address| address.to_string())
                .unwrap_or_default();
            info!(listener = listener.name(), address, "listening");
            self.serving.spawn(listener.serve(node.clone(), self.stop.subscribe()));
        }
    }

    pub(super) fn serve_http(&mut self, listeners: Vec<TcpListener>, parts: GatewayParts) {
        self.readiness.send_replace(Readiness::Ready);
        let stop = self.stop.subscribe();
        self.serving.spawn(async move {
            if let Err(error) = gateway::serve(listeners, parts, stop).await {
                error!(%error, "cannot serve the HTTP API");
            }
        });
    }

    /// Closes all connections.
    pub(super) async fn close(&mut self) {
        self.readiness.send_replace(Readiness::Stopping);
        self.stop.send_replace(true);
        while self.serving.join_next().await.is_some() {}
    }
}
