//! A coordinator behind a network that drops and delays messages. Its appends fail, commit late, and are lost in failovers.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::time::Duration;

use bytes::Bytes;
use coordinator::group::HeartbeatContext;
use coordinator::{Call, Effect, Loader, Log, Now, Record, Runner, Shard, Token, TopicLookup};
use metadata::Entropy;
use model::record_batch::{DecompressionLimit, records};
use model::{ErrorCode, Monotonic, Offset, Timestamp, Uuid};
use protocol::{Request, Response, Text};

use super::fault;
use crate::world::World;

/// Also the members' rebalance timeout.
pub(super) const SESSION_TIMEOUT: Duration = Duration::from_secs(6);
pub(super) const NAMES: [&str; 3] = ["a", "b", "c"];

/// The partition count of each topic. A topic without partitions does not exist yet.
pub(super) struct Topics(pub(super) [i32; 3]);

pub(super) struct Hosted<S> {
    pub(super) runner: Runner<S>,
    pub(super) log: Batches,
    committed: usize,
    /// Nothing commits until then. A stall outlasts a request, so members repeat requests whose writes are pending.
    stalled_until: Monotonic,
    requests: Vec<(Monotonic, Token, u64, Request)>,
    responses: BTreeMap<Token, (Monotonic, Response)>,
    sent: u64,
}

/// Each batch takes one offset.
#[derive(Default)]
pub(super) struct Batches {
    pub(super) all: Vec<Vec<Record>>,
    refuses_next: bool,
}

impl<S: Shard> Hosted<S> {
    pub(super) fn new(shard: S) -> Self {
        Hosted {
            runner: Loader::new(shard).finish(),
            log: Batches::default(),
            committed: 0,
            stalled_until: Monotonic::default(),
            requests: Vec::new(),
            responses: BTreeMap::new(),
            sent: 0,
        }
    }

    pub(super) fn send(&mut self, world: &mut World, connection: u64, request: Request) -> Token {
        self.sent += 1;
        self.requests
            .extend(arrival(world).map(|at| (at, Token(self.sent), connection, request)));
        Token(self.sent)
    }

    /// Drops a request that is still on its way.
    pub(super) fn cancel(&mut self, token: Token) {
        self.requests.retain(|it| it.1 != token);
    }

    pub(super) fn receive(&mut self, token: Token, now: Monotonic) -> Option<Response> {
        self.responses.get(&token).filter(|it| it.0 <= now)?;
        self.responses.remove(&token).map(|it| it.1)
    }

    pub(super) fn step(&mut self, world: &mut World, topics: &Topics) {
        // A pattern is simply the letters of its topics.
        let matching = &|pattern: &str| {
            Ok(NAMES
                .into_iter()
                .filter(|it| pattern.contains(it) && topics.partitions(it) > 0)
                .map(Text::from)
                .collect())
        };
        let second = Duration::from_secs(1);
        let heartbeat = HeartbeatContext {
            heartbeat_interval: second,
            session_timeout: SESSION_TIMEOUT,
            assignment_interval: second,
            principal: "",
            matching,
        };
        for (_, token, connection, request) in Vec::from_iter(self.requests.extract_if(.., |it| it.0 <= world.now)) {
            world.note(format_args!("{token:?} {request:?}"));
            let call = Call {
                request: &request,
                version: *request.api_key().versions().end(),
                client_id: "",
                client_address: Ipv4Addr::LOCALHOST.into(),
                connection,
                new_producer_id: None,
                entropy: u128::from(token.0).to_be_bytes(),
                topics,
                may_describe: &|_| true,
                heartbeat: Some(&heartbeat),
            };
            self.input(world, |shard, now, effects| shard.handle(token, call, now, effects));
        }
        self.input(world, S::on_tick);
        if fault(world, 8) {
            self.stalled_until = world.now.plus(world.random.millis(1000..3000));
        }
        if self.committed < self.log.all.len() && self.stalled_until <= world.now && !fault(world, 500) {
            self.committed = self.log.all.len() - usize::from(fault(world, 300));
            let end = Offset::new(self.committed as i64);
            self.input(world, |shard, now, effects| shard.committed(end, now, effects));
        }
    }

    pub(super) fn input(&mut self, world: &mut World, input: impl FnOnce(&mut S, Now, &mut Vec<Effect>)) {
        let now = world.clocks();
        self.log.refuses_next = fault(world, 50);
        let respond = |token, response| {
            world.note(format_args!("{token:?} {response:?}"));
            self.responses.extend(arrival(world).map(|at| (token, (at, response))));
        };
        self.runner
            .step(&mut self.log, now, |shard, effects| input(shard, now, effects), respond)
            .expect("each write is one batch");
    }

    /// Keeps only the last committed record of each key, and no tombstone.
    pub(super) fn compact(&mut self) {
        let mut seen = BTreeSet::new();
        for batch in self.log.all[..self.committed].iter_mut().rev() {
            batch.reverse();
            batch.retain(|it| seen.insert(it.key.clone()) && it.value.is_some());
            batch.reverse();
        }
    }

    /// The next leader has some of the uncommitted batches.
    pub(super) fn fail_over(&mut self, world: &mut World, mut shard: S) {
        self.committed += world.random.below(self.log.all.len() - self.committed + 1);
        world.note(format_args!(
            "failover with {} of {} batches",
            self.committed,
            self.log.all.len()
        ));
        self.log.all.truncate(self.committed);
        self.requests.clear();
        for record in self.log.all.iter().flatten() {
            shard.replay(record).expect("a coordinator reads its own records");
        }
        self.runner = Loader::new(shard).finish();
        self.input(world, S::loaded);
    }
}

fn arrival(world: &mut World) -> Option<Monotonic> {
    let millis = if fault(world, 60) { 0..4000 } else { 0..100 };
    (!fault(world, 20)).then(|| world.now.plus(world.random.millis(millis)))
}

impl Log for Batches {
    fn batch_bytes_max(&self) -> usize {
        usize::MAX
    }

    fn append(&mut self, batch: &Bytes, _: Timestamp) -> Result<Offset, ErrorCode> {
        if std::mem::take(&mut self.refuses_next) {
            return Err(ErrorCode::NotEnoughReplicas);
        }
        let all = records(batch, DecompressionLimit::DEFAULT)
            .expect("the runner builds valid batches")
            .flatten();
        self.all.push(
            all.map(|it| Record {
                key: it.key.unwrap_or_default(),
                value: it.value,
            })
            .collect(),
        );
        Ok(Offset::new(self.all.len() as i64))
    }
}

pub(super) fn id_of(name: &str) -> Uuid {
    Uuid::from_bytes([name.as_bytes()[0]; 16])
}

impl TopicLookup for Topics {
    fn id(&self, name: &str) -> Option<Uuid> {
        (self.partitions(name) > 0).then(|| id_of(name))
    }

    fn name(&self, id: Uuid) -> Option<String> {
        NAMES.into_iter().find(|it| self.id(it) == Some(id)).map(Into::into)
    }

    fn partitions(&self, name: &str) -> i32 {
        NAMES.iter().position(|it| *it == name).map_or(0, |at| self.0[at])
    }
}
