//! The sessions of brokers: when each was last heard of. They are not persisted.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{BrokerId, Monotonic, Offset, Uuid};
use protocol::internal_records::metadata::MetadataRecord;

use crate::image::{BrokerEpoch, BrokerRegistration, Image};

/// The last heartbeat of each broker.
#[derive(Clone, Debug, Default)]
pub struct BrokerHeartbeats {
    session_timeout: Duration,
    brokers: BTreeMap<BrokerId, Session>,
    /// The brokers that this controller has not heard of under their current registration, and that have started again.
    /// Each has the time at which that was last seen.
    pub(super) restarted: BTreeMap<BrokerId, Monotonic>,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Session {
    epoch: BrokerEpoch,
    pub(super) last_contact: Monotonic,
    /// Whether the session was taken over from an earlier controller, and the broker has not been heard of since.
    pub(super) is_inherited: bool,
    /// The incarnation that this one replaced.
    pub(super) predecessor: Option<Uuid>,
    /// The last metadata record that the broker has applied.
    pub(super) metadata_offset: Option<Offset>,
    /// The last record of its controlled shutdown. The other brokers must apply it before this one may stop.
    pub(super) shutdown_offset: Option<Offset>,
}

impl Session {
    fn new(epoch: BrokerEpoch, now: Monotonic) -> Self {
        Session {
            epoch,
            last_contact: now,
            is_inherited: false,
            predecessor: None,
            metadata_offset: None,
            shutdown_offset: None,
        }
    }
}

impl BrokerHeartbeats {
    /// Gives each unfenced broker a whole session to find the new controller.
    pub(super) fn inherit(image: &Image, session_timeout: Duration, now: Monotonic) -> Self {
        let last_offset = Offset::from_wire(image.end_offset.get() - 1);
        let unfenced = image.cluster.brokers.values().filter(|broker| !broker.fenced);
        let sessions = unfenced.map(|broker| {
            let session = Session {
                is_inherited: true,
                shutdown_offset: last_offset.filter(|_| broker.in_controlled_shutdown),
                ..Session::new(broker.epoch, now)
            };
            (broker.id, session)
        });
        BrokerHeartbeats {
            session_timeout,
            brokers: sessions.collect(),
            restarted: BTreeMap::new(),
        }
    }

    /// Starts or ends a session for a record that is about to be applied to `image`.
    pub(super) fn note(&mut self, record: &MetadataRecord, image: &Image, now: Monotonic) {
        match record {
            MetadataRecord::RegisterBroker(record) => {
                if let Some(id) = BrokerId::from_wire(record.broker_id)
                    && let Some(epoch) = BrokerEpoch::from_wire(record.broker_epoch)
                {
                    let session = self.touch(id, epoch, now);
                    let replaced = image.cluster.broker(id).filter(|broker| broker.epoch != epoch);
                    session.predecessor = replaced.map(|broker| broker.incarnation_id).or(session.predecessor);
                }
            }
            MetadataRecord::UnregisterBroker(record) => self.brokers.retain(|id, _| id.get() != record.broker_id),
            _ => {}
        }
    }

    /// The session of this registration, unless it has expired or ended.
    pub(super) fn session(&self, broker: &BrokerRegistration, now: Monotonic) -> Option<&Session> {
        let session = self
            .brokers
            .get(&broker.id)
            .filter(|session| session.epoch == broker.epoch);
        session.filter(|session| now.since(session.last_contact) < self.session_timeout)
    }

    /// Whether no process of the broker has contacted this controller since it took over, less than `wait_max` ago.
    pub(super) fn is_awaited(&self, id: BrokerId, wait_max: Duration, now: Monotonic) -> bool {
        let is_silent = |session: &Session| session.is_inherited && now.since(session.last_contact) < wait_max;
        self.brokers.get(&id).is_some_and(is_silent) && !self.restarted.contains_key(&id)
    }

    /// Whether the broker has started again, and is expected to register in a moment.
    pub(super) fn is_starting(&self, id: BrokerId, now: Monotonic) -> bool {
        self.restarted
            .get(&id)
            .is_some_and(|at| now.since(*at) < self.session_timeout)
    }

    /// Renews a session, or starts one.
    pub(super) fn touch(&mut self, id: BrokerId, epoch: BrokerEpoch, now: Monotonic) -> &mut Session {
        self.restarted.remove(&id);
        let session = self.brokers.entry(id).or_insert(Session::new(epoch, now));
        if session.epoch != epoch {
            *session = Session::new(epoch, now);
        }
        session.last_contact = now;
        session.is_inherited = false;
        session
    }

    pub(super) fn end(&mut self, id: BrokerId, epoch: BrokerEpoch) {
        self.brokers
            .retain(|known, session| (*known, session.epoch) != (id, epoch));
    }

    /// Whether all active brokers have applied what the controlled shutdown of `broker` decided.
    pub(super) fn all_know_of_shutdown(&self, broker: BrokerId, image: &Image) -> bool {
        let shutdown_offset = self.brokers.get(&broker).and_then(|session| session.shutdown_offset);
        let mut active = self.brokers.iter().filter(|(id, _)| image.cluster.is_active(**id));
        active.all(|(_, session)| session.metadata_offset >= shutdown_offset)
    }
}
