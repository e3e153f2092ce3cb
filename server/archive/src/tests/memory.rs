//! A host whose store is in memory, and whose clock moves only when it is told to.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::{Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};

use bytes::Bytes;

use super::*;

/// What happens to a write.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fault {
    Failure,
    LostAnswer,
    /// The write is told that its condition does not hold, and nothing is written.
    FalseConflict,
    /// The write goes on when its procedure is polled again.
    Freeze,
}

pub(super) struct Memory {
    pub(super) options: Options,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    objects: BTreeMap<String, Object>,
    /// Each hits the next write whose name has this ending.
    faults: Vec<(&'static str, Fault)>,
    elapsed: Duration,
    drawn: u64,
    writes: usize,
    written_record_bytes: usize,
}

/// Runs a procedure until a write freezes.
pub(super) fn begin<F: Future>(procedure: F) -> Pin<Box<F>> {
    let mut procedure = Box::pin(procedure);
    let polled = procedure.as_mut().poll(&mut Context::from_waker(Waker::noop()));
    assert!(polled.is_pending(), "the procedure has not met its fault");
    procedure
}

pub(super) fn finish<T>(procedure: impl Future<Output = T>) -> T {
    match pin!(procedure).poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => result,
        Poll::Pending => panic!("the procedure is frozen"),
    }
}

impl Memory {
    pub(super) fn new() -> Self {
        Memory::with_piece_bytes(1 << 20)
    }

    pub(super) fn with_piece_bytes(piece_bytes: usize) -> Self {
        Memory {
            options: Options {
                piece_bytes,
                sweep_interval: HOUR,
                retention: 24 * HOUR,
            },
            state: Mutex::default(),
        }
    }

    pub(super) fn inject(&self, ending: &'static str, fault: Fault) {
        self.state().faults.push((ending, fault));
    }

    pub(super) fn has_unused_fault(&self) -> bool {
        !self.state().faults.is_empty()
    }

    pub(super) fn advance(&self, time: Duration) {
        self.state().elapsed += time;
    }

    pub(super) fn names(&self, ending: &str) -> Vec<String> {
        let state = self.state();
        let names = state.objects.keys().filter(|name| name.ends_with(ending));
        names.cloned().collect()
    }

    pub(super) fn content(&self, name: &str) -> Bytes {
        self.state().objects[name].content.clone()
    }

    pub(super) fn set(&self, name: &str, content: Bytes) -> Version {
        let mut state = self.state();
        state.writes += 1;
        if name.ends_with(".log") {
            state.written_record_bytes += content.len();
        }

        let version = Version(state.writes.to_string());
        let object = Object {
            content,
            version: version.clone(),
        };
        state.objects.insert(name.to_owned(), object);
        version
    }

    pub(super) fn remove(&self, name: &str) {
        self.state().objects.remove(name);
    }

    pub(super) fn flip_bit(&self, name: &str) {
        let mut content = self.content(name).to_vec();
        content[5] ^= 1;
        self.set(name, content.into());
    }

    pub(super) fn writes(&self) -> usize {
        self.state().writes
    }

    pub(super) fn written_record_bytes(&self) -> usize {
        self.state().written_record_bytes
    }

    fn take_fault(&self, name: &str) -> Option<Fault> {
        let faults = &mut self.state().faults;
        let index = faults.iter().position(|(ending, _)| name.ends_with(ending))?;
        Some(faults.remove(index).1)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }
}

impl Store for Memory {
    async fn get(&self, name: &str) -> Result<Option<Object>, StoreError> {
        Ok(self.state().objects.get(name).cloned())
    }

    async fn put(&self, name: &str, content: Bytes, condition: Condition) -> Result<Option<Version>, StoreError> {
        let fault = self.take_fault(name);
        let mut is_frozen = fault == Some(Fault::Freeze);
        poll_fn(|_| {
            if std::mem::take(&mut is_frozen) {
                return Poll::Pending;
            }
            Poll::Ready(())
        })
        .await;

        let found = self.get(name).await?;
        let holds = found.map_or(Condition::Absent, |object| Condition::Is(object.version)) == condition;
        let is_applied = holds && !matches!(fault, Some(Fault::Failure | Fault::FalseConflict));
        let version = is_applied.then(|| self.set(name, content));
        match fault {
            Some(Fault::Failure | Fault::LostAnswer) => Err(StoreError("timed out".to_owned())),
            _ => Ok(version),
        }
    }

    async fn list(&self, folder: &str, found: &mut (dyn FnMut(&str, u64) + Send)) -> Result<(), StoreError> {
        for (name, object) in &self.state().objects {
            if name.starts_with(folder) {
                found(name, object.content.len() as u64);
            }
        }
        Ok(())
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        self.remove(name);
        Ok(())
    }
}

impl Host for Memory {
    type Permit = ();

    fn options(&self) -> Options {
        self.options
    }

    fn now(&self) -> Timestamp {
        time_at(self.state().elapsed)
    }

    fn random(&self) -> u64 {
        let mut state = self.state();
        state.drawn += 1;
        state.drawn << 32
    }

    async fn sleep(&self, wait: Duration) {
        self.advance(wait);
    }

    async fn reserve(&self, _: usize) {}
}
