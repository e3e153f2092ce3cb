//! Runs a topic's plugins for HTTP reads and writes, and for tasks.
//!
//! Each call handles a batch of records on a blocking thread. Instances are pooled per topic and role, and dropped when
//! the binding changes. A call that traps is bisected until the bad item is isolated, so the other items succeed.
//!
//! State and repartition topics hold decoded records. Where a key serde needs their types, keys have the form of
//! `deployment::typed_keys`.

pub(crate) mod calls;
mod parts;
mod pool;
pub(crate) mod records;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::{Arc, Mutex, PoisonError};

use bytes::Bytes;
use client::Topic;
use deployment::TopicPlugins;
use deployment::running::DeploymentError;
use model::{Offset, PartitionIndex, Timestamp, TopicName};
use plugin::measurements::{Measurement, SeriesName};
use plugin::serde::{Datum, Part};
use plugin::{Batch, BatchBuilder, Digest, ModuleError, Partitioner, Serde, Trap, Validator};
use tokio::sync::Semaphore;

use crate::error::blocking;
use crate::plugins::Plugins;
pub use parts::ItemError;
use pool::{Binding, Pool};

/// Maximum concurrent plugin calls across all topics.
const CALLS_MAX: usize = 8;
/// Number of pools at which unused pools are dropped.
const POOLS_MAX: usize = 64;

/// The role of a plugin bound to a topic.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Role {
    KeySerde,
    ValueSerde,
    Partitioner,
    /// The broker runs it, for all producers.
    Validator,
}

impl Role {
    pub const ALL: [Role; 4] = [Role::KeySerde, Role::ValueSerde, Role::Partitioner, Role::Validator];

    /// The name of the JSON field for this role.
    pub const fn name(self) -> &'static str {
        match self {
            Role::KeySerde => "key_serde",
            Role::ValueSerde => "value_serde",
            Role::Partitioner => "partitioner",
            Role::Validator => "validator",
        }
    }

    pub const fn of(self, plugins: &TopicPlugins) -> Option<Digest> {
        match self {
            Role::KeySerde => plugins.key_serde,
            Role::ValueSerde => plugins.value_serde,
            Role::Partitioner => plugins.partitioner,
            Role::Validator => plugins.validator,
        }
    }

    /// The roles that have a plugin.
    pub fn all_of(plugins: &TopicPlugins) -> Vec<(Role, Digest)> {
        let bound = Role::ALL.into_iter().map(|role| (role, role.of(plugins)));
        bound.filter_map(|(role, digest)| Some((role, digest?))).collect()
    }

    pub const fn serde_of(part: Part) -> Self {
        match part {
            Part::Key => Role::KeySerde,
            Part::Value => Role::ValueSerde,
        }
    }

    const fn part(self) -> Part {
        match self {
            Role::KeySerde => Part::Key,
            Role::ValueSerde | Role::Partitioner | Role::Validator => Part::Value,
        }
    }

    /// Checks that an instance starts. Blocks on disk I/O and may compile the module.
    pub fn start(
        self,
        plugins: &Plugins,
        topic: &TopicName,
        digest: Digest,
        config: BTreeMap<String, String>,
    ) -> Result<(), DeploymentError> {
        let binding = Binding {
            digest,
            config: Arc::new(config),
        };
        match self {
            Role::KeySerde | Role::ValueSerde => Pool::<dyn Serde>::new(topic, binding, &plugins.registry)
                .make(plugins)
                .map(drop),
            Role::Partitioner => Pool::<dyn Partitioner>::new(topic, binding, &plugins.registry)
                .make(plugins)
                .map(drop),
            Role::Validator => Pool::<dyn Validator>::new(topic, binding, &plugins.registry)
                .make(plugins)
                .map(drop),
        }
    }
}

/// Identifies a pool by topic and role.
type PoolKey = (TopicName, Role);

/// The plugin metrics of one topic and role.
pub type Measured = (PoolKey, Vec<(SeriesName, Measurement)>);

pub struct Coders {
    plugins: Arc<Plugins>,
    calls: Arc<Semaphore>,
    serdes: Pools<dyn Serde>,
    partitioners: Pools<dyn Partitioner>,
    validators: Pools<dyn Validator>,
}

struct Pools<T: ?Sized>(Mutex<BTreeMap<PoolKey, Arc<Pool<T>>>>);

/// A snapshot of a binding, so that all steps of a request use the same plugin.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Bound {
    topic: TopicName,
    role: Role,
    binding: Binding,
}

/// A bound plugin cannot be called.
#[derive(Debug, thiserror::Error)]
#[error("cannot run the {} of topic {topic}: {reason}", role.name())]
pub struct PluginUnavailable {
    topic: TopicName,
    role: Role,
    reason: String,
    /// Whether the cause is outside the plugin, such as a lack of memory.
    pub is_temporary: bool,
}

impl Coders {
    pub fn new(plugins: Arc<Plugins>) -> Self {
        Coders {
            plugins,
            calls: Arc::new(Semaphore::new(CALLS_MAX)),
            serdes: Pools(Mutex::default()),
            partitioners: Pools(Mutex::default()),
            validators: Pools(Mutex::default()),
        }
    }

    /// The topic's current binding for this role.
    pub fn bound(&self, topic: &TopicName, role: Role) -> Option<Bound> {
        let plugins = self.plugins.topic_plugins(topic)?;
        let binding = Binding {
            digest: role.of(&plugins)?,
            config: Arc::new(plugins.config.clone()),
        };
        Some(Bound {
            topic: topic.clone(),
            role,
            binding,
        })
    }

    /// Encodes items for storage, in order.
    pub async fn encode(
        &self,
        bound: &Bound,
        items: Vec<Datum>,
    ) -> Result<Vec<Result<Bytes, ItemError>>, PluginUnavailable> {
        let (topic, part) = (bound.topic.clone(), bound.role.part());
        let encode = move |serde: &mut (dyn Serde + 'static)| calls::encode(serde, &topic, part, &items);
        self.call(&self.serdes, bound, encode).await
    }

    /// Decodes stored items, in order.
    pub async fn decode(
        &self,
        bound: &Bound,
        items: Vec<Bytes>,
    ) -> Result<Vec<Result<Datum, ItemError>>, PluginUnavailable> {
        let (topic, part) = (bound.topic.clone(), bound.role.part());
        let decode = move |serde: &mut (dyn Serde + 'static)| calls::decode(serde, &topic, part, &items);
        self.call(&self.serdes, bound, decode).await
    }

    /// The partition of each row, or `None` if the plugin makes no choice.
    pub async fn partition(
        &self,
        bound: &Bound,
        topic: &Topic,
        rows: Vec<NewRow>,
    ) -> Result<Vec<Result<Option<PartitionIndex>, ItemError>>, PluginUnavailable> {
        let told = calls::topic_for_partitioner(topic);
        let choose = move |partitioner: &mut (dyn Partitioner + 'static)| calls::partition(partitioner, &told, &rows);
        self.call(&self.partitioners, bound, choose).await
    }

    /// The validator's verdict on each row, for a caller that must know it before it writes any.
    pub async fn validate(
        &self,
        bound: &Bound,
        rows: Vec<NewRow>,
    ) -> Result<Vec<Result<(), ItemError>>, PluginUnavailable> {
        let topic = bound.topic.clone();
        let judge = move |validator: &mut (dyn Validator + 'static)| calls::validate(validator, &topic, &rows);
        self.call(&self.validators, bound, judge).await
    }

    pub fn measured(&self) -> Vec<Measured> {
        let mut measured = self.serdes.measured();
        measured.extend(self.partitioners.measured());
        measured
    }

    async fn call<T: ?Sized + pool::Instance, R: Send + 'static>(
        &self,
        pools: &Pools<T>,
        bound: &Bound,
        work: impl FnOnce(&mut T) -> Result<R, Trap> + Send + 'static,
    ) -> Result<R, PluginUnavailable> {
        if !self.plugins.await_module(&bound.binding.digest).await {
            return Err(PluginUnavailable {
                topic: bound.topic.clone(),
                role: bound.role,
                reason: "this node is still loading the module".to_owned(),
                is_temporary: true,
            });
        }

        let pool = pools.of(bound, &self.plugins);
        let permit = pool.room().acquire_owned().await;
        let turn = self.calls.clone().acquire_owned().await;
        let plugins = self.plugins.clone();
        // If the request is cancelled, the call still finishes and holds its permits until then.
        let done = blocking(move || {
            let _held = (permit, turn);
            pool.with(&plugins, work)
        });
        let done = done.await;
        let is_temporary = matches!(
            done,
            Ok(Ok(Err(_)) | Err(DeploymentError::Module(ModuleError::Unavailable(_))))
        );
        let reason = match done {
            Ok(Ok(Ok(answer))) => return Ok(answer),
            Ok(Ok(Err(trap))) => trap.reason,
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        };
        Err(PluginUnavailable {
            topic: bound.topic.clone(),
            role: bound.role,
            reason,
            is_temporary,
        })
    }
}

impl<T: ?Sized + pool::Instance> Pools<T> {
    /// Returns the pool for this binding, replacing the pool of any other binding.
    fn of(&self, bound: &Bound, plugins: &Plugins) -> Arc<Pool<T>> {
        let key = (bound.topic.clone(), bound.role);
        let mut pools = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(pool) = pools.get(&key).filter(|pool| *pool.binding() == bound.binding) {
            return pool.clone();
        }
        if pools.len() >= POOLS_MAX {
            pools.retain(|_, pool| Arc::strong_count(pool) > 1);
        }
        let pool = Arc::new(Pool::new(&key.0, bound.binding.clone(), &plugins.registry));
        pools.insert(key, pool.clone());
        pool
    }

    fn measured(&self) -> Vec<Measured> {
        let pools = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let pools = pools.iter();
        pools.map(|(key, pool)| (key.clone(), pool.measured())).collect()
    }
}

/// A row that is about to be written.
#[derive(Clone, Debug)]
pub struct NewRow {
    pub timestamp: Timestamp,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
    pub headers: Vec<model::record_batch::RecordHeader>,
}

impl NewRow {
    fn size_bytes(&self) -> usize {
        let length = |bytes: &Option<Bytes>| bytes.as_ref().map_or(0, Bytes::len);
        let headers = self.headers.iter();
        let headers: usize = headers.map(|header| header.key.len() + length(&header.value)).sum();
        length(&self.key) + length(&self.value) + headers
    }
}

/// Numbers the rows from 0, because they have no offsets yet.
fn batch(rows: &[NewRow], range: Range<usize>) -> Batch {
    let mut builder = BatchBuilder::new(0, PartitionIndex::new(0), Offset::new(0));
    for (offset, row) in (0..).zip(&rows[range]) {
        let headers = row.headers.iter();
        let headers = headers.map(|header| (&header.key[..], header.value.as_deref()));
        builder
            .push(
                Offset::new(offset),
                row.timestamp,
                row.key.as_deref(),
                row.value.as_deref(),
                headers,
            )
            .expect("the rows of one request fit in a batch");
    }
    builder.finish()
}

fn within(choice: Option<PartitionIndex>, partitions: u32) -> Result<Option<PartitionIndex>, String> {
    match choice {
        Some(chosen) if u32::try_from(chosen.get()).is_ok_and(|chosen| chosen < partitions) => Ok(choice),
        Some(chosen) => Err(format!(
            "partition {chosen} does not exist; the partition count is {partitions}"
        )),
        None => Ok(None),
    }
}

fn datum_bytes(datum: &Datum) -> usize {
    match datum {
        Datum::Json(text) | Datum::Text(text) => text.len(),
        Datum::Raw(bytes) => bytes.len(),
    }
}
