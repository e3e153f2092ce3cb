//! A bucket that fails, is down for periods, is slow, loses answers and applies requests after their senders have given up.
//!
//! No network partition cuts it off, so a deposed leader can still write to it.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use archive::{Condition, Object, Store, StoreError, Version};
use bytes::Bytes;
use model::Monotonic;
use model::checksum::crc32c;

use super::messages::{Answer, Caller};
use crate::event::Event;
use crate::random::Random;
use crate::surroundings::Surroundings;
use crate::world::World;

/// In milliseconds. No request takes effect later than `Options::work_max` after it was sent.
const LATE: Range<u64> = 20..1400;
const PROMPT: Range<u64> = 0..4;
const OUTAGE: Range<u64> = 200..5000;

#[derive(Debug)]
pub(crate) enum Request {
    Get(String),
    Put(String, Bytes, Condition),
    List(String),
    Delete(String),
}

#[derive(Debug)]
pub(crate) enum Response {
    Got(Option<Object>),
    Put(Option<Version>),
    Listed(Vec<(String, u64)>),
    Deleted,
}

#[derive(Default)]
pub(crate) struct Bucket {
    pub(crate) objects: Objects,
    /// The chance in percent that a request has trouble.
    trouble: usize,
    down_until: Monotonic,
}

/// The contents of the bucket. The checkers read them as a [`Store`] without faults.
#[derive(Default)]
pub(crate) struct Objects(BTreeMap<String, Object>);

#[derive(Clone, Copy, Debug)]
enum Trouble {
    Failure,
    Slowness,
    LostAnswer,
    /// The sender gives up before the request takes effect.
    Lateness,
    /// A write is told that its condition does not hold, although it does.
    FalseConflict,
}

const TROUBLES: [Trouble; 5] = [
    Trouble::Failure,
    Trouble::Slowness,
    Trouble::LostAnswer,
    Trouble::Lateness,
    Trouble::FalseConflict,
];

impl Bucket {
    pub(crate) fn new(random: &mut Random) -> Self {
        Bucket {
            trouble: random.pick(&[0, 1, 3, 8]),
            ..Bucket::default()
        }
    }

    pub(crate) fn send(&mut self, world: &mut World, caller: Caller, request: Request) {
        let trouble = self.next_trouble(world);
        world.note(format_args!("{caller:?} asks the bucket: {request}, {trouble:?}"));

        let is_late = matches!(trouble, Some(Trouble::Slowness | Trouble::Lateness));
        let delay = world.random.millis(if is_late { LATE } else { PROMPT });
        let failure = Answer::Bucket(Err(StoreError("the bucket has failed".to_owned())));

        match trouble {
            None | Some(Trouble::Slowness) => world.schedule(delay, Event::Bucket(Some(caller), Box::new(request))),
            Some(Trouble::FalseConflict) if matches!(request, Request::Put(..)) => {
                caller.answer(world, delay, Answer::Bucket(Ok(Response::Put(None))));
            }
            Some(Trouble::Failure | Trouble::FalseConflict) => caller.answer(world, delay, failure),
            Some(Trouble::LostAnswer) => {
                world.schedule(delay, Event::Bucket(None, Box::new(request)));
                caller.answer(world, delay, failure);
            }
            Some(Trouble::Lateness) => {
                world.schedule(delay, Event::Bucket(None, Box::new(request)));
                caller.answer(world, Duration::ZERO, failure);
            }
        }
    }

    fn next_trouble(&mut self, world: &mut World) -> Option<Trouble> {
        if world.is_healed {
            return None;
        }
        if world.now < self.down_until {
            return Some(Trouble::Failure);
        }
        if !world.random.percent(self.trouble) {
            return None;
        }

        if world.random.percent(2) {
            self.down_until = world.now.plus(world.random.millis(OUTAGE));
        }
        Some(world.random.pick(&TROUBLES))
    }
}

impl Surroundings {
    /// A request takes effect. It has no caller if its answer gets lost.
    pub(crate) fn apply_to_bucket(&mut self, caller: Option<Caller>, request: Request) {
        self.world.note(format_args!("  the bucket applies {request}"));
        let objects = &mut self.bucket.objects;
        let response = match request {
            Request::Get(name) => Response::Got(objects.0.get(&name).cloned()),
            Request::List(folder) => Response::Listed(objects.below(&folder)),
            Request::Put(name, content, condition) => {
                let version = objects.write(&name, content.clone(), &condition);
                if version.is_some() {
                    self.checkers.on_object_written(&name, &content, objects);
                }
                Response::Put(version)
            }
            Request::Delete(name) => {
                if objects.0.remove(&name).is_some() {
                    self.checkers.named_objects.on_deleted(&name);
                }
                Response::Deleted
            }
        };

        if let Some(caller) = caller {
            let delay = self.world.random.millis(PROMPT);
            caller.answer(&mut self.world, delay, Answer::Bucket(Ok(response)));
        }
    }
}

impl Objects {
    pub(crate) fn names(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    /// Equal content gets the same version, as in S3.
    fn write(&mut self, name: &str, content: Bytes, condition: &Condition) -> Option<Version> {
        let found = self.0.get(name).map(|object| object.version.clone());
        if found.map_or(Condition::Absent, Condition::Is) != *condition {
            return None;
        }

        let version = Version(format!("{}-{}", content.len(), crc32c(&content)));
        let object = Object {
            content,
            version: version.clone(),
        };
        self.0.insert(name.to_owned(), object);
        Some(version)
    }

    fn below(&self, folder: &str) -> Vec<(String, u64)> {
        let prefix = format!("{folder}/");
        let found = self.0.iter().filter(|(name, _)| name.starts_with(&prefix));
        found
            .map(|(name, object)| (name.clone(), object.content.len() as u64))
            .collect()
    }
}

impl Store for Objects {
    async fn get(&self, name: &str) -> Result<Option<Object>, StoreError> {
        Ok(self.0.get(name).cloned())
    }

    async fn put(&self, name: &str, _: Bytes, _: Condition) -> Result<Option<Version>, StoreError> {
        panic!("a reader of the archive writes {name}")
    }

    async fn list(&self, folder: &str, found: &mut (dyn FnMut(&str, u64) + Send)) -> Result<(), StoreError> {
        for (name, size) in self.below(folder) {
            found(&name, size);
        }
        Ok(())
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        panic!("a reader of the archive deletes {name}")
    }
}

impl std::fmt::Display for Request {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Request::Get(name) => write!(formatter, "GET {name}"),
            Request::Put(name, _, condition) => write!(formatter, "PUT {name} if {condition:?}"),
            Request::List(folder) => write!(formatter, "LIST {folder}"),
            Request::Delete(name) => write!(formatter, "DELETE {name}"),
        }
    }
}
