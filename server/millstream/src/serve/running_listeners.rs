//! A set of listeners that accept connections and close together.

use std::sync::Arc;

use network::{Dispatch, Listener};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tracing::info;

/// The running listeners and their stop signal.
pub(super) struct RunningListeners {
    stop: watch::Sender<bool>,
    serving: JoinSet<()>,
}

impl RunningListeners {
    pub(super) fn serve<N: Dispatch>(listeners: Vec<Listener>, node: &Arc<N>) -> Self {
        let (stop, mut serving) = (watch::Sender::new(false), JoinSet::new());
        for listener in listeners {
            let address = listener
                .local_address()
                .map(|address| address.to_string())
                .unwrap_or_default();
            info!(listener = listener.name(), address, "listening");
            serving.spawn(listener.serve(node.clone(), stop.subscribe()));
        }
        RunningListeners { stop, serving }
    }

    /// Closes all connections.
    pub(super) async fn close(&mut self) {
        self.stop.send_replace(true);
        while self.serving.join_next().await.is_some() {}
    }
}
