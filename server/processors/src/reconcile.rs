//! Repeats work that depends on the cluster's layout and on the deployments, whenever one of them changes.

use client::BackOff;
use deployment::placement::Placement;

use crate::deployments::Deployments;

/// An attempt has failed, and has logged why.
pub(crate) struct Retry;

/// Runs until its task is stopped. A failed attempt is repeated after a wait, even if nothing changes.
pub(crate) async fn after_each_change<F>(placement: &dyn Placement, deployments: &Deployments, attempt: impl Fn() -> F)
where
    F: Future<Output = Result<(), Retry>>,
{
    let mut generations = deployments.generations();
    let mut back_off = BackOff::default();

    loop {
        // Taken first, so that a change during the attempt is not missed.
        let change = placement.next_change();
        if attempt().await.is_err() {
            tokio::time::sleep(back_off.next_wait()).await;
            continue;
        }

        back_off.reset();
        tokio::select! {
            () = change => {}
            Ok(()) = generations.changed() => {}
        }
    }
}
