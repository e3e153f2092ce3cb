//! Runs two nodes in this process with a test policy, and checks the access rule of every Kafka API and HTTP route.
//!
//! The policy tells its users apart by the source ports of their connections. Node 1 leads all partitions, so node 2 must judge
//! requests that it passes on.

mod kafka;
mod routes;

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Mutex;

use clap::Parser;
use security::{CallContext, Operation, Policy, Principal, Resource};
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpSocket, TcpStream};
use tokio::sync::oneshot;

use super::*;
use crate::arguments::{Cli, Verb};

/// The name of a topic, a group, a processor and a pipeline.
const SECRET: &str = "secret";
const ATTEMPTS_MAX: usize = 500;

/// The user of each connection that no node has accepted yet, by source port. macOS has only one loopback address.
static CONNECTING: Mutex<BTreeMap<u16, User>> = Mutex::new(BTreeMap::new());

#[derive(Clone, Copy, PartialEq, Debug)]
enum User {
    /// May do everything, as the nodes may.
    Anonymous,
    /// May do nothing.
    Mallory,
    /// May do everything that the test has not revoked.
    Ada,
    /// Like Ada, but without rights on the cluster.
    Bob,
}

#[derive(Default)]
struct TestPolicy {
    revoked: Mutex<Vec<(Operation, &'static str)>>,
}

impl Policy for TestPolicy {
    fn identify(&self, address: SocketAddr) -> Principal {
        // The entry is removed, because a node may get the same port later.
        match CONNECTING.lock().unwrap().remove(&address.port()) {
            Some(User::Anonymous) | None => Principal::anonymous(),
            Some(user) => Principal::user(&format!("{user:?}")),
        }
    }

    fn allows(&self, caller: &CallContext, operation: Operation, resource: Resource<'_>) -> bool {
        let is_revoked =
            |(revoked, topic): &(Operation, &str)| (*revoked, Resource::Topic(topic)) == (operation, resource);
        match &*caller.principal.name {
            "Mallory" => false,
            "Bob" if resource == Resource::Cluster => false,
            "Ada" | "Bob" => !self.revoked.lock().unwrap().iter().any(is_revoked),
            _ => true,
        }
    }
}

impl User {
    async fn connect(self, address: &str) -> TcpStream {
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind((Ipv4Addr::LOCALHOST, 0).into()).unwrap();
        let port = socket.local_addr().unwrap().port();
        CONNECTING.lock().unwrap().insert(port, self);

        socket.connect(address.parse().unwrap()).await.unwrap()
    }

    /// `request` is a method and a path, and may go on with header lines.
    async fn http(self, node: &str, request: &str, body: Value) -> (u16, String) {
        let (line, headers) = request
            .split_once("\r\n")
            .map_or((request, String::new()), |(line, it)| (line, format!("{it}\r\n")));
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let fixed = format!(
            "host: {node}\r\ncontent-type: application/json\r\ncontent-length: {}",
            body.len()
        );
        let (mut stream, mut response) = (self.connect(node).await, Vec::new());
        let text = format!("{line} HTTP/1.0\r\n{headers}{fixed}\r\n\r\n{body}");
        stream.write_all(text.as_bytes()).await.unwrap();
        stream.read_to_end(&mut response).await.unwrap();
        let response = String::from_utf8_lossy(&response);
        (
            response[9..12].parse().unwrap(),
            response.split_once("\r\n\r\n").unwrap().1.to_owned(),
        )
    }

    /// Repeats a request until its response is a success that contains `text`.
    async fn until(self, node: &str, request: &str, body: Value, text: &str) -> Value {
        let mut last = (0, String::new());
        for _ in 0..ATTEMPTS_MAX {
            last = self.http(node, request, body.clone()).await;
            if last.0 < 300 && last.1.contains(text) {
                return serde_json::from_str(&last.1).unwrap_or_default();
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        panic!("{request} does not give {text}: {last:?}");
    }
}

/// The addresses of both nodes.
struct Cluster {
    policy: Arc<TestPolicy>,
    http: [String; 2],
    kafka: [String; 2],
    controller: String,
}

impl Cluster {
    async fn start(directory: &Path) -> Self {
        let policy = Arc::new(TestPolicy::default());
        let controller = [
            "process.roles=broker,controller",
            "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0",
        ];
        let first = start_node(directory, 1, &controller, &policy).await;
        let admin = User::Anonymous;
        admin
            .until(
                &first,
                "POST /api/v1/topics",
                json!({"name": SECRET, "partitions": 1}),
                SECRET,
            )
            .await;
        let records = json!({"records": [{"key": "a", "value": {"n": 1}}]});
        admin
            .until(&first, "POST /api/v1/topics/secret/records", records, "offset")
            .await;
        let poll = json!({"topics": [SECRET]});
        admin
            .until(&first, "POST /api/v1/groups/secret/consumers/c/poll", poll, "offset")
            .await;
        admin
            .until(
                &first,
                "POST /api/v1/groups/secret/consumers/c/commit",
                json!({}),
                SECRET,
            )
            .await;
        let table = json!({"input": SECRET, "output": "secret-table", "from": "earliest", "table": {}});
        admin
            .until(&first, "PUT /api/v1/processors/secret", table, SECRET)
            .await;
        let voters = admin
            .until(&first, "GET /api/v1/cluster/voters", Value::Null, "address")
            .await;
        let controller = voters["voters"][0]["address"].as_str().unwrap().to_owned();
        let quorum = format!("controller.quorum.bootstrap.servers={controller}");
        let second = start_node(
            directory,
            2,
            &["process.roles=broker", "listeners=PLAINTEXT://127.0.0.1:0", &quorum],
            &policy,
        )
        .await;
        let described = admin
            .until(&second, "GET /api/v1/cluster", Value::Null, r#""id":2"#)
            .await;
        let kafka = [0, 1].map(|index| format!("127.0.0.1:{}", described["brokers"][index]["port"]));
        Cluster {
            policy,
            http: [first, second],
            kafka,
            controller,
        }
    }

    fn revoke(&self, rights: &[(Operation, &'static str)]) {
        *self.policy.revoked.lock().unwrap() = rights.to_vec();
    }
}

/// Returns the node's HTTP address.
async fn start_node(directory: &Path, id: u32, settings: &[&str], policy: &Arc<TestPolicy>) -> String {
    let (data, id) = (
        format!("--data-dir={}/{id}", directory.display()),
        format!("node.id={id}"),
    );
    let file = directory.join("connections.properties");
    std::fs::write(&file, "secret.url=http://127.0.0.1:1\nsender.secrets=long-enough").unwrap();
    let connections = format!("millstream.connections.file={}", file.display());
    let common = [
        &*id,
        "controller.listener.names=CONTROLLER",
        "millstream.cluster.id=hg1RK-tcrIC9ZQhWJleeVg",
        "millstream.http.listeners=http://127.0.0.1:0",
        &connections,
    ];
    let settings = common.iter().chain(settings).chain(&[
        "offsets.topic.num.partitions=1",
        "transaction.state.log.num.partitions=1",
        "group.initial.rebalance.delay.ms=0",
    ]);
    let words = ["millstream", "serve", &data]
        .into_iter()
        .chain(settings.flat_map(|it| ["--set", it]));
    let Verb::Serve(args) = Cli::parse_from(words).verb else {
        unreachable!()
    };
    let (config, authorizer, (ready, url)) = (
        NodeConfig::load(args).unwrap(),
        Authorizer::new(policy.clone()),
        oneshot::channel(),
    );
    tokio::task::spawn_local(async move { serve(config, authorizer, |it| drop(ready.send(it))).await.unwrap() });
    url.await.unwrap().unwrap().replace("http://", "")
}

#[test]
fn a_caller_without_a_right_is_refused_by_every_api_and_route_on_every_node() {
    let (directory, runtime) = (tempfile::tempdir().unwrap(), tokio::runtime::Runtime::new().unwrap());
    tokio::task::LocalSet::new().block_on(&runtime, async {
        let cluster = Cluster::start(directory.path()).await;
        kafka::every_api_refuses_mallory(&cluster).await;
        kafka::the_controller_judges_the_client_inside_an_envelope(&cluster).await;
        kafka::a_topic_that_a_user_may_not_describe_cannot_be_deleted(&cluster).await;
        routes::every_route_refuses_mallory(&cluster).await;
        routes::a_node_judges_what_it_reads_from_another_for_its_caller(&cluster).await;
        routes::each_user_has_their_own_idempotency_keys(&cluster).await;
        routes::an_atomic_write_needs_the_rights_for_its_records_and_offsets(&cluster).await;
        routes::a_processor_has_the_rights_of_its_owner(&cluster).await;
    });
    runtime.shutdown_timeout(RUNTIME_WAIT_MAX);
}
