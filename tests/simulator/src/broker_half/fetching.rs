//! Both ends of replica fetches.

use std::time::Duration;

use metadata::Entropy;
use model::{BrokerId, ErrorCode};
use protocol::Response;
use protocol::messages::fetch_request::FetchRequest;
use protocol::messages::fetch_response::FetchResponse;
use raft::CallId;
use replication::{FetchSession, Fetched, Fetcher, FollowError, FollowerIdentity, PartitionKey, RemovedTombstones};
use storage::Wait;

use super::{BrokerHalf, Hosted, Step, name_of};
use crate::event::{BrokerCall, BrokerInput};
use crate::surroundings::Surroundings;
use crate::world::World;

/// A follower's session, and its request if one is waiting.
pub(super) struct Session {
    session: FetchSession,
    waiting: Option<(CallId, FollowerIdentity)>,
}

impl BrokerHalf {
    pub(super) fn follow(&mut self, key: PartitionKey, leader: Option<BrokerId>, world: &mut World) {
        self.fetchers.values_mut().for_each(|fetcher| fetcher.remove(key));
        let (Some(leader), Some(epoch)) = (leader, self.epoch()) else {
            return;
        };
        if !self.fetchers.contains_key(&leader) {
            self.later(Duration::ZERO, BrokerInput::Fetch(leader), world);
        }
        let fetcher = Fetcher::new(self.process.node, epoch, self.scenario.fetcher_options());
        self.fetchers.entry(leader).or_insert(fetcher).add(key);
    }

    pub(super) fn send_fetch(&mut self, leader: BrokerId, around: &mut Surroundings) {
        let fetcher = self.fetchers.get_mut(&leader).expect("fetchers are never removed");
        let request = fetcher.request(around.world.now, |key| {
            self.hosted.get(&key)?.replica.fetch_position(leader)
        });
        let wait = fetcher.wait(around.world.now);
        match request {
            Some(request) => self.send(BrokerCall::Fetch(leader), leader, request, around),
            None => self.later(wait, BrokerInput::Fetch(leader), &mut around.world),
        }
    }

    pub(super) fn on_fetched(
        &mut self,
        leader: BrokerId,
        response: Option<Response>,
        around: &mut Surroundings,
    ) -> Step {
        let world = &mut around.world;
        let fetcher = self.fetchers.get_mut(&leader).expect("fetchers are never removed");
        let answers = match response {
            Some(Response::Fetch(response)) => fetcher.on_response(response).ok(),
            _ => None,
        };
        // The next request may come before the syncs have ended.
        let delay = world.random.millis(if answers.is_some() { 0..15 } else { 50..400 });
        if answers.is_none() {
            fetcher.reset();
        }
        for (key, asked, mut fetched) in answers.unwrap_or_default() {
            if let (Fetched::Records { tombstones, .. }, true) = (&mut fetched, self.scenario.hides_removed_tombstones)
            {
                *tombstones = RemovedTombstones::InOldGaps;
            }
            let Some(Hosted { replica, effects, .. }) = self.hosted.get_mut(&key) else {
                continue;
            };
            let mut lower = |end| self.directory.lower_checkpoints(&name_of(key.1), end);
            let applied = replica.on_fetched(asked, &fetched, world.moment().wall, &mut lower, effects);
            let (broker, from, to) = (self.process.node, asked.offset, replica.log().log_end_offset());
            world.note(format_args!(
                "  broker {broker}, partition {}: from {from} to {to}, {applied:?}",
                key.1
            ));
            match applied {
                Ok(_) => fetcher.on_success(key),
                Err(FollowError::Refused(_)) => drop(fetcher.on_failure(key, world.now)),
                Err(error) => return Err(error.into()),
            }
        }
        self.later(delay, BrokerInput::Fetch(leader), world);
        Ok(())
    }

    pub(crate) fn on_fetch(&mut self, call: CallId, request: &FetchRequest, around: &mut Surroundings) -> Step {
        match self.accept(call, request, &mut around.world) {
            Ok(follower) => {
                let wait = Duration::from_millis(request.max_wait_ms as u64);
                self.later(wait, BrokerInput::FetchWaitOver(follower, call), &mut around.world);
                self.serve(follower, None, around);
            }
            Err(code) => {
                let response = FetchResponse {
                    error_code: code.code(),
                    ..Default::default()
                };
                around
                    .network
                    .respond(&mut around.world, call, Ok(Box::new(response.into())));
            }
        }
        self.carry_out(around)
    }

    fn accept(&mut self, call: CallId, request: &FetchRequest, world: &mut World) -> Result<BrokerId, ErrorCode> {
        let follower = FollowerIdentity::of(request, &self.image).ok_or(ErrorCode::StaleBrokerEpoch)?;
        let mut session = match self.sessions.remove(&follower.id) {
            _ if request.session_epoch == 0 => FetchSession::new(1 + world.random.below(1 << 30) as i32),
            Some(Session { session, waiting: None }) if session.id() == request.session_id => session,
            _ => return Err(ErrorCode::FetchSessionIdNotFound),
        };
        session.on_request(request, world.now)?;
        let waiting = Some((call, follower));
        self.sessions.insert(follower.id, Session { session, waiting });
        Ok(follower.id)
    }

    pub(super) fn wake_followers(&mut self, key: PartitionKey, around: &mut Surroundings) {
        self.sessions.values_mut().for_each(|it| it.session.wake(key));
        for follower in self.sessions.keys().copied().collect::<Vec<_>>() {
            self.serve(follower, None, around);
        }
    }

    /// Reads for a follower's waiting request, and responds if there is enough or if that request has `expired`.
    pub(super) fn serve(&mut self, follower: BrokerId, expired: Option<CallId>, around: &mut Surroundings) {
        let Some(Session { session, waiting }) = self.sessions.get_mut(&follower) else {
            return;
        };
        let Some((call, identity)) = *waiting else { return };
        session.read(self.scenario.fetcher_options().response_bytes_max as usize, |read| {
            let Some(Hosted { replica, effects, .. }) = self.hosted.get_mut(&read.key) else {
                return Some((Fetched::Refused(ErrorCode::NotLeaderOrFollower), false));
            };
            match replica.on_follower_fetch(identity, &read, around.world.now, effects) {
                Ok(accepted) => accepted.read(&replica.log().reader(), &read, Wait::Allowed),
                Err(answer) => Some((answer, false)),
            }
        });
        if (session.is_ready(1, false) || expired == Some(call)) && !self.directory.disk().has_crashed() {
            *waiting = None;
            around
                .network
                .respond(&mut around.world, call, Ok(Box::new(session.respond().into())));
        }
    }
}
