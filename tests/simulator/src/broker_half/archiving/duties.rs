//! What the lowest unfenced broker does: it takes points and sweeps. Each broker goes by its own metadata, so two may do that at once.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::ops::Range;
use std::rc::Rc;

use archive::{Attempt, Host, Owner, OwnerError, PieceId, Sweeper, claim, take_point};
use model::{BrokerId, Uuid};

use crate::backups::host::{SimHost, Task, unfenced_brokers};
use crate::scenario::CLUSTER_ID;

/// In milliseconds.
const POINT_PAUSE: Range<u64> = 50..1500;
const SWEEP_PAUSE: Range<u64> = 100..600;
/// After this many failures in a row, a partial point is accepted.
const FAILURES_MAX: u32 = 2;

/// The pieces that the last sweep has missed.
type Damaged = Rc<RefCell<BTreeSet<PieceId>>>;

pub(super) fn start(host: &SimHost, broker: BrokerId) -> [Task<Infallible>; 2] {
    let damaged = Damaged::default();
    [
        Box::pin(take_points(host.clone(), broker, damaged.clone())),
        Box::pin(sweep(host.clone(), broker, damaged)),
    ]
}

async fn take_points(host: SimHost, broker: BrokerId, damaged: Damaged) -> Infallible {
    let mut failures = 0;
    loop {
        host.sleep(host.millis(POINT_PAUSE)).await;
        if !is_in_charge(&host, broker).await {
            continue;
        }

        let attempt = Attempt {
            cluster_id: CLUSTER_ID.to_owned(),
            accepts_partial: failures >= FAILURES_MAX,
            damaged: damaged.borrow().clone(),
        };
        failures = match take_point(&host, &host, attempt).await {
            Ok(_) => 0,
            Err(_) => failures + 1,
        };
    }
}

async fn sweep(host: SimHost, broker: BrokerId, damaged: Damaged) -> Infallible {
    let mut sweeper = Sweeper::default();
    loop {
        host.sleep(host.millis(SWEEP_PAUSE)).await;
        if !sweeper.is_due(&host) || !is_in_charge(&host, broker).await {
            continue;
        }

        let image = host.image();
        let topics = image.topics.iter().map(|topic| topic.id).collect();
        if let Ok(Some(swept)) = sweeper.sweep(&host, (image.end_offset, &topics)).await {
            damaged.replace(swept.damage.iter().filter_map(|damage| damage.piece).collect());
        }
    }
}

async fn is_in_charge(host: &SimHost, broker: BrokerId) -> bool {
    if unfenced_brokers(&host.image()).next() != Some(broker) {
        return false;
    }

    let owner = Owner {
        cluster_id: CLUSTER_ID.to_owned(),
        founding: Uuid::from_bytes([1; 16]),
    };
    match claim(host, &owner, None).await {
        Ok(()) => true,
        Err(OwnerError::Store(_)) => false,
        Err(error) => panic!("broker {broker} is refused its own archive: {error}"),
    }
}
