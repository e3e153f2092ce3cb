//! Registers a standby controller with the active one (KIP-919). A controller that becomes active registers itself.

use std::time::Duration;

use metadata::Image;

use crate::channel::Channel;
use crate::handle::ControllerHandle;

/// The least time between two registrations.
const RETRY_WAIT: Duration = Duration::from_secs(2);

/// Registers whenever the committed metadata does not show this process.
pub(crate) async fn run(handle: ControllerHandle) {
    let channel = Channel::new(handle.clone());
    let is_missing =
        |image: &Image| image.features.metadata_version().is_some() && !handle.options.is_registered(image);
    while handle.image_when(is_missing).await.is_some() {
        if !handle.status().is_leader
            && let Err(error) = channel.call(handle.options.registration().into()).await
        {
            tracing::debug!(%error, "cannot register the controller");
        }
        tokio::time::sleep(RETRY_WAIT).await;
    }
}
