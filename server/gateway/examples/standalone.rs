//! Runs the HTTP API and processors against any Kafka cluster, without the broker. The arguments are `BOOTSTRAP DIRECTORY PORT`.
//!
//! This is a test program. It runs all tasks, nothing fences a second copy, and it has no WebAssembly host. It exits when standard
//! input closes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use client::{CallContext, Client, Options};
use gateway::{AllowedHosts, Build, GatewayParts, Limits, Readiness};
use model::{BrokerId, LeaderEpoch, PartitionIndex};
use plugin::placement::{Layout, NextChange, NodeLayout, PartitionLayout, Placement, TopicLayout, TopicLimits};
use plugin::{Host, Module, ModuleError};
use processors::{Runtime, RuntimeParts};
use tokio::io::AsyncReadExt;
use tokio::net::TcpListener;
use tokio::sync::watch;

const NODE: BrokerId = BrokerId::new(0);
const REFRESH_INTERVAL: Duration = Duration::from_millis(100);

struct NoModules;

impl Host for NoModules {
    fn load(&self, _: &[u8]) -> Result<Arc<dyn Module>, ModuleError> {
        Err(ModuleError::Compile("this server does not run modules".to_owned()))
    }
}

/// Places all tasks on this node.
#[derive(Default)]
struct FixedPlacement(watch::Sender<Topics>);

#[derive(Clone, PartialEq, Default)]
struct Topics(BTreeMap<String, TopicLayout>);

impl FixedPlacement {
    async fn refresh(&self, client: &Client) -> Result<(), client::Error> {
        let topics = client.list_topics(&CallContext::anonymous()).await?.into_iter();
        let topics = Topics(
            topics
                .map(|it| {
                    (
                        it.name.to_string(),
                        TopicLayout {
                            id: it.id,
                            partitions: it.partitions.len(),
                        },
                    )
                })
                .collect(),
        );
        self.0
            .send_if_modified(|known| std::mem::replace(known, topics) != *known);
        Ok(())
    }
}

impl Placement for FixedPlacement {
    fn node(&self) -> BrokerId {
        NODE
    }

    fn layout(&self) -> Box<dyn Layout> {
        Box::new(self.0.borrow().clone())
    }

    fn next_change(&self) -> NextChange {
        let mut changes = self.0.subscribe();
        Box::pin(async move { changes.changed().await.expect("the placement outlives its tasks") })
    }
}

impl Layout for Topics {
    fn nodes(&self) -> Vec<NodeLayout> {
        vec![NodeLayout {
            id: NODE,
            is_live: true,
            runs_plugins: true,
        }]
    }

    fn topic(&self, name: &str) -> Option<TopicLayout> {
        self.0.get(name).copied()
    }

    fn partition(&self, topic: &str, index: PartitionIndex) -> Option<PartitionLayout> {
        ((index.get() as usize) < self.topic(topic)?.partitions).then(|| PartitionLayout {
            leader: Some(NODE),
            leader_epoch: LeaderEpoch::new(0),
            replicas: Vec::new(),
            is_moving: false,
        })
    }

    /// Kafka's defaults.
    fn limits(&self, _: &str) -> TopicLimits {
        TopicLimits {
            max_message_bytes: 1_048_588,
            segment_bytes: 1 << 30,
        }
    }
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments = Vec::from_iter(std::env::args().skip(1)).try_into();
    let [bootstrap, directory, port]: [String; 3] =
        arguments.map_err(|_| "usage: standalone BOOTSTRAP DIRECTORY PORT")?;
    let (readiness_sender, readiness) = watch::channel(Readiness::Starting("the cluster".to_owned()));
    let options = Options {
        call_wait_max: Duration::from_secs(10),
        ..Options::default()
    };
    let client = Client::connect(&[bootstrap], options).await?;
    let listener = TcpListener::bind(("127.0.0.1", port.parse()?)).await?;
    let placement = Arc::<FixedPlacement>::default();
    placement.refresh(&client).await?;
    let runtime = Runtime::start(RuntimeParts {
        client: client.clone(),
        placement: placement.clone(),
        committer: Arc::new(client.clone()),
        host: Arc::new(NoModules),
        data_directory: directory.into(),
    });
    let parts = GatewayParts {
        client: client.clone(),
        plugins: runtime.plugins(),
        compaction: Arc::new(|_| BTreeMap::new()),
        figures: Arc::new(Vec::new),
        history_file: None,
        build: Build {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            commit: "unknown".to_owned(),
        },
        readiness,
        limits: Limits::default(),
        allowed_hosts: AllowedHosts::default(),
        access_log: false,
    };
    readiness_sender.send_replace(Readiness::Ready);
    let (stop_sender, stop) = watch::channel(false);
    let serving = tokio::spawn(gateway::serve(vec![listener], parts, stop));
    let mut input = tokio::io::stdin();
    while tokio::time::timeout(REFRESH_INTERVAL, input.read_to_end(&mut Vec::new()))
        .await
        .is_err()
    {
        placement.refresh(&client).await?;
    }
    runtime.stop().await;
    stop_sender.send_replace(true);
    serving.await??;
    Ok(())
}
