//! Runs the archive's procedures without a runtime.
//!
//! A procedure leaves a call here and waits. Its process sends the call, and polls its procedures when an answer arrives. So they
//! stand still while the process is paused, and end with it.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, MutexGuard};
use std::task::{Context, Poll, Waker};
use std::time::Duration;

use archive::messages::{Ask, Reply};
use archive::{Cluster, Condition, Host, Leadership, Metadata, Object, Options, Store, StoreError, Version};
use bytes::Bytes;
use metadata::{Entropy, Image};
use model::{BrokerId, Offset, Timestamp, TopicName};

use super::bucket::{Request, Response};
use super::messages::{Answer, Call};
use crate::random::Random;
use crate::scenario::TOPIC;

const METADATA_WAIT: Duration = Duration::from_millis(50);
const METADATA_WAITS_MAX: u32 = 10;

/// A running procedure.
pub(crate) type Task<T> = Pin<Box<dyn Future<Output = T>>>;

/// Clones share their state.
#[derive(Clone)]
pub(crate) struct SimHost(Arc<Mutex<State>>);

struct State {
    options: Options,
    random: Random,
    now: Timestamp,
    image: Arc<Image>,
    last_number: u64,
    unsent: Vec<(u64, Call)>,
    /// The calls whose answers have not been taken.
    answers: BTreeMap<u64, Option<Answer>>,
}

/// Runs a procedure as far as it gets. Returns its result if it ends.
pub(crate) fn poll<T>(task: Pin<&mut (impl Future<Output = T> + ?Sized)>) -> Option<T> {
    match task.poll(&mut Context::from_waker(Waker::noop())) {
        Poll::Ready(result) => Some(result),
        Poll::Pending => None,
    }
}

/// Runs a procedure on a store that answers at once.
pub(crate) fn finish<T>(procedure: impl Future<Output = T>) -> T {
    poll(pin!(procedure)).expect("the store answers at once")
}

impl SimHost {
    pub(crate) fn new(options: Options, seed: u64) -> Self {
        SimHost(Arc::new(Mutex::new(State {
            options,
            random: Random(seed),
            now: Timestamp::from_millis(0),
            image: Arc::default(),
            last_number: 0,
            unsent: Vec::new(),
            answers: BTreeMap::new(),
        })))
    }

    /// Sets what the procedures see when they are polled next.
    pub(crate) fn update(&self, now: Timestamp, image: &Arc<Image>) {
        let mut state = self.state();
        state.now = now;
        state.image = image.clone();
    }

    pub(crate) fn image(&self) -> Arc<Image> {
        self.state().image.clone()
    }

    pub(crate) fn millis(&self, range: std::ops::Range<u64>) -> Duration {
        self.state().random.millis(range)
    }

    pub(crate) fn take_calls(&self) -> Vec<(u64, Call)> {
        std::mem::take(&mut self.state().unsent)
    }

    /// Returns whether the answer is the first one to its call.
    pub(crate) fn answer(&self, number: u64, answer: Answer) -> bool {
        let mut state = self.state();
        let Some(slot @ None) = state.answers.get_mut(&number) else {
            return false;
        };
        *slot = Some(answer);
        true
    }

    /// The call leaves also if nothing waits for its answer yet.
    fn call(&self, call: Call) -> impl Future<Output = Answer> + Send {
        let mut state = self.state();
        state.last_number += 1;
        let number = state.last_number;
        state.unsent.push((number, call));
        state.answers.insert(number, None);

        poll_fn(move |_| {
            let answers = &mut self.state().answers;
            let Some(answer) = answers.get_mut(&number).and_then(Option::take) else {
                return Poll::Pending;
            };
            answers.remove(&number);
            Poll::Ready(answer)
        })
    }

    async fn request(&self, request: Request) -> Result<Response, StoreError> {
        match self.call(Call::Bucket(request)).await {
            Answer::Bucket(response) => response,
            other => panic!("unexpected answer: {other:?}"),
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().expect("a panic ends the run")
    }
}

impl Store for SimHost {
    async fn get(&self, name: &str) -> Result<Option<Object>, StoreError> {
        match self.request(Request::Get(name.to_owned())).await? {
            Response::Got(object) => Ok(object),
            other => panic!("unexpected response: {other:?}"),
        }
    }

    async fn put(&self, name: &str, content: Bytes, condition: Condition) -> Result<Option<Version>, StoreError> {
        match self.request(Request::Put(name.to_owned(), content, condition)).await? {
            Response::Put(version) => Ok(version),
            other => panic!("unexpected response: {other:?}"),
        }
    }

    async fn list(&self, folder: &str, found: &mut (dyn FnMut(&str, u64) + Send)) -> Result<(), StoreError> {
        match self.request(Request::List(folder.to_owned())).await? {
            // A store promises no order.
            Response::Listed(objects) => objects.iter().rev().for_each(|(name, size)| found(name, *size)),
            other => panic!("unexpected response: {other:?}"),
        }
        Ok(())
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        self.request(Request::Delete(name.to_owned())).await.map(drop)
    }
}

impl Host for SimHost {
    type Permit = ();

    fn options(&self) -> Options {
        self.state().options
    }

    fn now(&self) -> Timestamp {
        self.state().now
    }

    fn random(&self) -> u64 {
        self.state().random.next_u64()
    }

    async fn sleep(&self, wait: Duration) {
        self.call(Call::Sleep(wait)).await;
    }

    async fn reserve(&self, _: usize) {}
}

impl Cluster for SimHost {
    async fn ask(&self, brokers: &[BrokerId], ask: Ask) -> Vec<Option<Reply>> {
        let call = |broker: &BrokerId| self.call(Call::Broker(*broker, ask.clone()));
        let calls: Vec<_> = brokers.iter().map(call).collect();

        let mut replies = Vec::new();
        for call in calls {
            replies.push(match call.await {
                Answer::Broker(reply) => Some(reply),
                _ => None,
            });
        }
        replies
    }

    async fn committed_metadata(&self) -> Option<Offset> {
        match self.call(Call::Controller).await {
            Answer::Controller(high_watermark) => high_watermark,
            _ => None,
        }
    }

    async fn metadata(&self, offset: Offset) -> Option<Metadata> {
        for _ in 0..METADATA_WAITS_MAX {
            let image = self.image();
            if image.end_offset >= offset {
                return Some(metadata_of(&image));
            }
            self.sleep(METADATA_WAIT).await;
        }
        None
    }
}

pub(crate) fn unfenced_brokers(image: &Image) -> impl Iterator<Item = BrokerId> {
    let registrations = image.cluster.brokers.values();
    registrations.filter(|broker| !broker.fenced).map(|broker| broker.id)
}

/// No run restores the metadata, so its offset stands for the snapshot.
fn metadata_of(image: &Image) -> Metadata {
    let mut partitions = BTreeMap::new();
    for topic in image.topics.iter() {
        for (index, partition) in &topic.partitions {
            let leadership = Leadership {
                topic: TopicName::new(TOPIC).expect("the name is valid"),
                leader: partition.leader,
                leader_epoch: partition.leader_epoch,
            };
            partitions.insert((topic.id, *index), leadership);
        }
    }

    let offset = image.end_offset;
    Metadata {
        offset,
        brokers: unfenced_brokers(image).collect(),
        partitions,
        encode: Box::new(move || Ok(offset.to_string().into())),
    }
}
