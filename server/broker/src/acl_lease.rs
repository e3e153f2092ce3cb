//! Renews the broker's [`Lease`] while no controller answers, so that a lost quorum does not stop the clients.
//!
//! Working controllers fence a broker that they do not hear from, and the other brokers then stop listing it. So if a majority of
//! the brokers still lists this one, they are as far from the controllers as it is, and none of them can change users or ACLs.

use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use model::BrokerId;
use network::lease::monotonic;
use protocol::Response;
use protocol::messages::metadata_request::MetadataRequest;
use security::{Lease, Outdated};
use tokio::time::{sleep, timeout};
use tracing::{info, warn};

use crate::node::Broker;
use crate::peers::Peers;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
const ANSWER_WAIT_MAX: Duration = Duration::from_secs(1);
const HEARTBEAT_DELAY_MAX: Duration = Duration::from_millis(500);
/// The brokers are asked when the lease has less time left.
const MARGIN: Duration = Duration::from_secs(3);

/// Runs until the task is aborted.
pub(crate) async fn keep_lease(broker: Arc<Broker>) {
    let Some(lease) = broker.authorizer().lease() else {
        return;
    };
    let (peers, mut had_ended) = (Peers::new(broker.clone(), "lease"), false);
    loop {
        sleep(CHECK_INTERVAL).await;
        // A broker that the controller hears is not fenced, however far behind it is, for example with a full disk.
        let is_unheard = broker.unheard_for() > broker.settings().heartbeat.interval + HEARTBEAT_DELAY_MAX;
        if is_unheard && lease.has_ended(monotonic().plus(MARGIN)) {
            ask_brokers(&broker, &peers, lease).await;
        }
        let has_ended = lease.has_ended(monotonic());
        match (std::mem::replace(&mut had_ended, has_ended), has_ended) {
            (false, true) => warn!("{Outdated}"),
            (true, false) => info!("serving all users again"),
            _ => {}
        }
    }
}

async fn ask_brokers(broker: &Broker, peers: &Peers, lease: &Lease) {
    let (asked_at, all) = (
        monotonic(),
        Vec::from_iter(broker.view().image.cluster.brokers.keys().copied()),
    );
    let answers = FuturesUnordered::from_iter(all.iter().map(|id| lists(peers, *id, broker.id())));
    let majority = all.len() / 2 + 1;
    let listing = answers.filter(|it| std::future::ready(*it)).take(majority).count();
    if timeout(ANSWER_WAIT_MAX, listing).await == Ok(majority) {
        let now = monotonic();
        lease.renew(now.since(asked_at), now);
    }
}

async fn lists(peers: &Peers, asked: BrokerId, own: BrokerId) -> bool {
    let request = MetadataRequest {
        topics: Some(Vec::new()),
        ..MetadataRequest::default()
    };
    asked == own
        || matches!(
            peers.call(asked, request.into(), ANSWER_WAIT_MAX).await,
            Ok(Response::Metadata(it)) if it.brokers.iter().any(|it| it.node_id == own.get())
        )
}
