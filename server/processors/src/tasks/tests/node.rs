//! An in-process test node: a broker with real logs and a host for native plugins. The test acts as the controller.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use broker::testing::TestBroker;
use bytes::Bytes;
use client::{CallContext, Client, FetchLimits, Isolation, ProduceRecord, Producer, ProducerOptions, Start};
use deployment::placement::Placement;
use deployment::records::{DEPLOYMENTS_TOPIC, ModuleRecord, PLUGINS_TOPIC, PluginsKey, encode_value};
use model::record_batch::Record;
use model::{Offset, PartitionIndex, Timestamp, TopicId, TopicName, TopicPartition};
use plugin::testing::{Aggregate, JsonAggregate};
use plugin::{
    Accumulated, Batch, CallError, Descriptor, Digest, Failure, Firing, Host, InstanceSettings, Module, ModuleError,
    ModuleInfo, Output, Pane, Partitioner, Serde, Trap, Validator, WindowAggregator, World,
};
use sha2::{Digest as _, Sha256};

use crate::runtime::{Runtime, RuntimeParts};
use crate::tasks::changelog::Ids;

/// A module is a single word: `count`, or the action that the aggregator takes on a `poke` row.
struct Doubles;

struct Double {
    info: ModuleInfo,
    word: String,
}

/// The module `slow` compiles for as long as a test holds this lock.
pub(super) static COMPILER: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
/// The same for the module `late`, so that two tests do not hold each other up.
pub(super) static LATE_COMPILER: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
/// The module `lingers` announces a `poke` row, and then stays in its call for as long as a test holds the lock.
pub(super) static LINGERING_BEGUN: tokio::sync::Notify = tokio::sync::Notify::const_new();
pub(super) static LINGERING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

impl Host for Doubles {
    fn script_module(&self, script: &plugin::script::Script) -> Vec<u8> {
        script.code().into()
    }

    fn load(&self, module: &[u8]) -> Result<Arc<dyn Module>, ModuleError> {
        if module == b"slow" {
            drop(COMPILER.blocking_lock());
        } else if module == b"late" {
            drop(LATE_COMPILER.blocking_lock());
        }

        let info = ModuleInfo {
            digest: Digest::new(Sha256::digest(module).into()),
            size_bytes: module.len() as u64,
            world: World::WindowAggregator,
            descriptor: Descriptor::default(),
        };
        let word = String::from_utf8(module.to_vec()).map_err(|_| ModuleError::NotWasm)?;
        Ok(Arc::new(Double { info, word }))
    }
}

impl Module for Double {
    fn info(&self) -> &ModuleInfo {
        &self.info
    }

    fn needs_wasi(&self) -> bool {
        self.word.starts_with("wasi")
    }

    fn partitioner(&self, _: InstanceSettings) -> Result<Box<dyn Partitioner>, ModuleError> {
        Err(self.wrong("partitioner"))
    }

    fn serde(&self, _: InstanceSettings) -> Result<Box<dyn Serde>, ModuleError> {
        Err(self.wrong("serde"))
    }

    fn validator(&self, _: InstanceSettings) -> Result<Box<dyn Validator>, ModuleError> {
        Err(self.wrong("validator"))
    }

    fn transform(&self, _: InstanceSettings) -> Result<Box<dyn plugin::Transform>, ModuleError> {
        Err(ModuleError::Kind {
            wanted: "transform",
            got: self.info().world,
        })
    }

    fn joiner(&self, _: InstanceSettings) -> Result<Box<dyn plugin::Joiner>, ModuleError> {
        Err(ModuleError::Kind {
            wanted: "joiner",
            got: self.info().world,
        })
    }

    fn window_aggregator(&self, _: InstanceSettings) -> Result<Box<dyn WindowAggregator>, ModuleError> {
        Ok(Box::new(Counter {
            count: JsonAggregate {
                aggregate: Aggregate::Count,
                value_field: None,
                keying: None,
            },
            word: self.word.clone(),
            poked: false,
        }))
    }
}

impl Double {
    fn wrong(&self, wanted: &'static str) -> ModuleError {
        let got = self.info.world;
        ModuleError::Kind { wanted, got }
    }
}

struct Counter {
    count: JsonAggregate,
    word: String,
    poked: bool,
}

impl WindowAggregator for Counter {
    fn accumulate(&mut self, rows: &Batch, panes: &[Pane<'_>]) -> Result<Accumulated, CallError> {
        let pokes = rows.rows().any(|row| row.value() == Some(b"poke"));
        match self.word.as_str() {
            "panics" if pokes => panic!("poked"),
            "gives up" if pokes => Err(Failure::Fatal("poked".into()).into()),
            "retries" if pokes && !std::mem::replace(&mut self.poked, true) => {
                Err(Failure::Retry("poked".into()).into())
            }
            "lingers" if pokes => {
                LINGERING_BEGUN.notify_one();
                drop(LINGERING.blocking_lock());
                self.count.accumulate(rows, panes)
            }
            _ => self.count.accumulate(rows, panes),
        }
    }

    fn merge(&mut self, pairs: &[(Bytes, Bytes)]) -> Result<Vec<Bytes>, Trap> {
        self.count.merge(pairs)
    }

    fn fire(&mut self, firings: &[Firing<'_>], output: &mut Output) -> Result<(), CallError> {
        self.count.fire(firings, output)
    }
}

pub(crate) struct TestNode {
    pub(crate) broker: TestBroker,
    pub(crate) placement: Arc<dyn Placement>,
    pub(crate) client: Client,
    pub(super) runtime: Runtime,
    producer: Producer,
}

pub(super) fn topic_name(name: &str) -> TopicName {
    TopicName::new(name).unwrap()
}

pub(super) fn partition_of(topic: &str, partition: i32) -> TopicPartition {
    TopicPartition {
        topic: topic_name(topic),
        partition: PartitionIndex::new(partition),
    }
}

fn id_of(text: &str) -> TopicId {
    let digest = Sha256::digest(text);
    TopicId::from_bytes(digest[..16].try_into().unwrap())
}

fn start_runtime(folder: &Path, client: Client, placement: Arc<dyn Placement>) -> Runtime {
    Runtime::start(RuntimeParts {
        connections: Arc::default(),
        metadata_directory: None,
        remote_registry: None,
        client,
        placement,
        host: Arc::new(Doubles),
        data_directory: folder.to_owned(),
    })
}

impl TestNode {
    /// Starts a node in `folder`, which may hold the data of a stopped node.
    pub(crate) fn start(folder: &Path) -> Self {
        let broker = TestBroker::start(&folder.join("log"));
        let (client, placement) = (broker.client.clone(), broker.placement());
        TestNode {
            runtime: start_runtime(folder, client.clone(), placement.clone()),
            producer: Producer::new(client.clone(), CallContext::anonymous(), ProducerOptions::default()),
            client,
            placement,
            broker,
        }
    }

    /// Kills the tasks and starts new ones that use `client`. The broker goes on.
    pub(super) async fn crash(mut self, folder: &Path, client: Client) -> Self {
        self.runtime.kill().await;
        self.runtime = start_runtime(folder, client, self.placement.clone());
        self
    }

    /// Creates topics, or announces existing ones again. A topic's id is derived from its name.
    pub(crate) fn topics(&self, names: &[&str]) {
        for name in names {
            if self.placement.layout().topic(name).is_none() {
                self.broker.create_topic(name, id_of(name));
            }
        }
    }

    /// Deletes a topic and recreates it with a different id than `topics` uses.
    pub(super) fn recreate_topic(&self, name: &str) {
        self.broker.create_topic(name, id_of(&format!("{name}, made anew")));
    }

    /// Creates the topics of the processor `name` and the shared internal topics.
    pub(super) fn topics_of(&self, name: &str) {
        self.topics(&[PLUGINS_TOPIC, DEPLOYMENTS_TOPIC]);
        for ending in ["in", "out", "changelog", "dead-letter"] {
            self.topics(&[&format!("{name}-{ending}")]);
        }
    }

    /// Returns the topic ids of a processor's task.
    pub(super) fn ids(&self, name: &str) -> Ids {
        let id = |ending| {
            let topic = format!("{name}-{ending}");
            self.placement.layout().topic(&topic).unwrap().id
        };
        Ids {
            changelog: id("changelog"),
            input: id("in"),
        }
    }

    pub(crate) async fn send(&self, topic: &str, key: &str, value: Option<Bytes>) -> Offset {
        let record = ProduceRecord {
            partition: Some(PartitionIndex::new(0)),
            timestamp: Some(Timestamp::from_millis(60_000)),
            key: Some(Bytes::copy_from_slice(key.as_bytes())),
            value,
            headers: Vec::new(),
        };
        let outcomes = self.producer.send(&topic_name(topic), vec![record]).await.unwrap();
        outcomes[0].as_ref().unwrap().offset
    }

    pub(super) async fn upload(&self, word: &'static str) -> Digest {
        let digest = Digest::new(Sha256::digest(word).into());
        let key = |key: PluginsKey| String::from_utf8(key.encode().to_vec()).unwrap();
        let piece = Bytes::from_static(word.as_bytes());
        self.send(PLUGINS_TOPIC, &key(PluginsKey::Piece(digest, 0)), Some(piece))
            .await;
        let record = ModuleRecord {
            size_bytes: word.len() as u64,
            pieces: 1,
        };
        self.send(
            PLUGINS_TOPIC,
            &key(PluginsKey::Module(digest)),
            Some(encode_value(&record)),
        )
        .await;
        digest
    }

    pub(super) async fn records(&self, topic: &str) -> Vec<Record> {
        self.read(topic, Isolation::ReadCommitted).await
    }

    /// Reads to the end. One fetch returns no more than one segment.
    pub(super) async fn read(&self, topic: &str, isolation: Isolation) -> Vec<Record> {
        let (context, partition) = (CallContext::anonymous(), partition_of(topic, 0));
        let limits = FetchLimits {
            isolation,
            ..FetchLimits::default()
        };
        let (mut records, mut start) = (Vec::new(), Start::Earliest);
        loop {
            let fetched = self.client.fetch(&context, &partition, start, &limits).await.unwrap();
            records.extend(fetched.records);
            if fetched.next >= fetched.end {
                return records;
            }
            start = Start::Offset(fetched.next);
        }
    }

    /// Waits until the topic has the expected values.
    pub(super) async fn await_values(&self, topic: &str, expected: &[&str]) {
        loop {
            let records = self.records(topic).await;
            let values: Vec<_> = records
                .iter()
                .map(|record| String::from_utf8_lossy(record.value.as_deref().unwrap_or_default()).into_owned())
                .collect();
            if values == expected {
                return;
            }
            assert!(values.len() <= expected.len(), "{topic} holds {values:?}");
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Shuts the node down cleanly.
    pub(crate) async fn stop(self) {
        self.runtime.stop().await;
        self.broker.stop();
    }
}
