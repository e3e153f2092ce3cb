//! Waits for the signal that ends streams, polls and connections.

use tokio::sync::watch;

/// Resolves at shutdown.
pub async fn stopped(stop: &mut watch::Receiver<bool>) {
    // A dropped sender also means shutdown.
    let _ = stop.wait_for(|stop| *stop).await;
}
