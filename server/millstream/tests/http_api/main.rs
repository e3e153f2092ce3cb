//! Tests the routes of all three HTTP crates together, on an in-memory node. This file has the behaviour common to all responses.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod coded_records;
mod deployments;
mod latest;
mod lists;
mod native_host;
mod openapi;
mod proxies;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use api::compaction::{CompactionBacklog, CompactionState, PartitionCompaction};
use client::{Client, Options};
use gateway::fake_node::{FakeNode, NODE_ID};
use gateway::format::Format;
use gateway::{Build, GatewayParts, Limits, Readiness};
use model::{BrokerId, PartitionIndex, TopicName};
use processors::{Runtime, RuntimeParts};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;

use crate::native_host::NativeHost;

struct TestServer {
    node: Arc<FakeNode>,
    host: Arc<NativeHost>,
    runtime: Runtime,
    _directory: tempfile::TempDir,
    port: u16,
    readiness: watch::Sender<Readiness>,
    stop: watch::Sender<bool>,
    serving: tokio::task::JoinHandle<std::io::Result<()>>,
}

fn routes() -> Vec<gateway::routes::Route> {
    [
        gateway::routes::routes(),
        management_api::routes(),
        confluent_api::routes(),
    ]
    .concat()
}

/// The second partition of `three` is compacted.
fn compaction_of(topic: &TopicName) -> BTreeMap<PartitionIndex, PartitionCompaction> {
    let compaction = PartitionCompaction {
        state: CompactionState::Uncleanable.into(),
        reason: Some("damaged".to_owned()),
        backlog: Some(CompactionBacklog {
            first_dirty: 3,
            cleanable_end: 7,
            clean_bytes: 10,
            dirty_bytes: 30,
            dirty_ratio: 0.75,
            held_back_bytes: 5,
        }),
        last_round: None,
    };
    let is_compacted = topic.as_str() == "three";
    let compacted = is_compacted.then_some((PartitionIndex::new(1), compaction));
    compacted.into_iter().collect()
}

impl TestServer {
    async fn open(limits: Limits) -> Self {
        let node = FakeNode::with(&[("one", 1), ("three", 3)]);
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let (readiness, ready) = watch::channel(Readiness::Starting("the test".into()));
        let (stop, stopped) = watch::channel(false);
        let client = Client::in_process(node.clone(), BrokerId::new(NODE_ID), Options::default());
        let (host, directory) = (Arc::<NativeHost>::default(), tempfile::tempdir().unwrap());
        let runtime = Runtime::start(RuntimeParts {
            connections: Arc::default(),
            metadata_directory: None,
            remote_registry: None,
            client: client.clone(),
            placement: node.clone(),
            host: host.clone(),
            data_directory: directory.path().to_owned(),
        });
        let parts = GatewayParts {
            plugins: runtime.plugins(),
            client,
            figures: std::sync::Arc::new(|| vec![gateway::Figure::counter("millstream_test_total", "Of the test.", 7)]),
            compaction: std::sync::Arc::new(compaction_of),
            history_file: None,
            build: Build {
                version: "1".into(),
                commit: "c".into(),
            },
            readiness: ready,
            limits,
            allowed_hosts: gateway::AllowedHosts::default(),
            access_log: false,
        };
        let serving = tokio::spawn(async move { gateway::serve(vec![listener], parts, &routes(), stopped).await });
        TestServer {
            node,
            host,
            runtime,
            _directory: directory,
            port,
            readiness,
            stop,
            serving,
        }
    }

    async fn connect(&self) -> TcpStream {
        TcpStream::connect(("127.0.0.1", self.port)).await.unwrap()
    }

    /// Returns the response's status, lowercase headers and body.
    async fn call(&self, method: &str, target: &str, headers: &str, body: &str) -> (u16, String, String) {
        let length = body.len();
        let text = format!(
            "{method} {target} HTTP/1.1\r\nHost: localhost:{}\r\nConnection: close\r\n{headers}Content-Length: {length}\r\n\r\n{body}",
            self.port
        );
        self.exchange(&text).await
    }

    async fn write(&self, topic: &str, records: &str) -> (u16, String) {
        let json = "Content-Type: application/json\r\n";
        let body = format!(r#"{{"records":[{records}]}}"#);
        let target = format!("/api/v1/topics/{topic}/records");
        let (status, _, body) = self.call("POST", &target, json, &body).await;
        (status, body)
    }

    /// Writes a record as another node would, which the HTTP API refuses for the node's own topics.
    async fn write_as_node(&self, topic: &str, key: String, value: String) {
        let client = Client::in_process(self.node.clone(), BrokerId::new(NODE_ID), Options::default());
        let producer = client::Producer::new(client, client::CallContext::anonymous(), Default::default());
        let record = client::ProduceRecord {
            key: Some(key.into()),
            value: Some(value.into()),
            ..Default::default()
        };
        let topic = TopicName::new(topic).unwrap();
        producer.send(&topic, vec![record]).await.unwrap().remove(0).unwrap();
    }

    async fn read(&self, target: &str) -> (u16, String) {
        let (status, _, body) = self.call("GET", &format!("/api/v1/topics/{target}"), "", "").await;
        (status, body)
    }

    async fn stream(&self, target: &str, headers: &str) -> TcpStream {
        self.events(&format!("/api/v1/topics/{target}"), headers).await
    }

    /// Opens an event stream and skips the response headers.
    async fn events(&self, target: &str, headers: &str) -> TcpStream {
        let mut stream = self.connect().await;
        let text = format!(
            "GET {target} HTTP/1.1\r\nHost: localhost:{}\r\nAccept: text/event-stream\r\n{headers}\r\n",
            self.port
        );
        stream.write_all(text.as_bytes()).await.unwrap();
        assert!(until(&mut stream, "\r\n\r\n").await.starts_with("HTTP/1.1 200"));
        stream
    }

    async fn exchange(&self, request: &(impl AsRef<[u8]> + ?Sized)) -> (u16, String, String) {
        let mut stream = self.connect().await;
        stream.write_all(request.as_ref()).await.unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).await.unwrap();
        let (head, body) = answer.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        (status, head.to_ascii_lowercase(), body.to_owned())
    }
}

/// Reads until `end` appears.
async fn until(stream: &mut TcpStream, end: &str) -> String {
    let mut got = Vec::new();
    while !got.ends_with(end.as_bytes()) {
        got.push(stream.read_u8().await.expect("more comes"));
    }
    String::from_utf8(got).unwrap()
}

/// The documented paths and methods.
fn documented() -> BTreeMap<String, BTreeSet<String>> {
    let document: serde_json::Value = serde_json::from_str(gateway::openapi::DOCUMENT).unwrap();
    let paths = document["paths"].as_object().unwrap();
    let methods = |item: &serde_json::Value| {
        item.as_object()
            .unwrap()
            .keys()
            .map(|name| name.to_uppercase())
            .collect()
    };
    paths.iter().map(|(path, item)| (path.clone(), methods(item))).collect()
}

#[test]
fn every_path_of_the_router_is_documented_and_the_reverse() {
    // The REST Proxy's paths are not in the document. It shares the root with the web UI.
    let is_rest_proxy = |path: &str| {
        ["/v3/", "/brokers", "/topics", "/consumers"]
            .iter()
            .any(|prefix| path.starts_with(prefix))
    };
    let native = routes().into_iter().filter(|route| !is_rest_proxy(&route.path));
    let routed: BTreeSet<String> = native.map(|it| it.path.replace("{*", "{")).collect();
    let documented: BTreeSet<String> = documented().into_keys().collect();
    assert_eq!(routed, documented);
}

#[tokio::test]
async fn head_gets_the_status_and_length_of_get_without_the_body() {
    let server = TestServer::open(Limits::default()).await;
    for (path, expected) in [("/docs", 200), ("/nowhere", 404)] {
        let length = server.call("GET", path, "", "").await.2.len();
        let (status, head, body) = server.call("HEAD", path, "", "").await;
        assert_eq!((status, body.len()), (expected, 0), "{path}");
        assert!(head.contains(&format!("content-length: {length}")), "{head}");
    }
}

#[tokio::test]
async fn every_method_of_a_path_is_documented_and_the_reverse() {
    let server = TestServer::open(Limits::default()).await;
    for (path, methods) in documented() {
        let target = path.replace(['{', '}'], "");
        let (status, head, _) = server.call("PURGE", &target, "", "").await;
        assert_eq!(status, 405, "{path}");
        let allowed = head.lines().find_map(|line| line.strip_prefix("allow: ")).unwrap();
        let mut allowed: BTreeSet<String> = allowed.split(',').map(|name| name.trim().to_uppercase()).collect();
        // Implied by GET, so it is not documented.
        allowed.remove("HEAD");
        // `POST /` belongs to the REST Proxy API.
        allowed.retain(|method| path != "/" || method != "POST");
        assert_eq!(allowed, methods, "{path}");
    }
}

#[tokio::test]
async fn every_change_needs_a_content_type_that_forces_a_preflight() {
    let server = TestServer::open(Limits::default()).await;
    for (path, methods) in documented() {
        // A webhook needs a signature instead, which a web page cannot make.
        if path.starts_with("/hooks/") {
            continue;
        }

        let target = path.replace(['{', '}'], "");
        for method in methods
            .iter()
            .filter(|method| !["GET", "DELETE", "OPTIONS"].contains(&method.as_str()))
        {
            for headers in [
                "",
                "Content-Type: text/plain\r\n",
                "Content-Type: application/x-www-form-urlencoded\r\n",
            ] {
                // `ingest` takes any type, unless a web page sends it.
                let mut headers = headers.to_owned();
                if path.ends_with("/ingest") {
                    headers.push_str("Sec-Fetch-Site: cross-site\r\n");
                }
                let (status, _, body) = server.call(method, &target, &headers, "{}").await;
                assert_eq!(status, 415, "{method} {path} {headers}: {body}");
            }
        }
    }
}

#[tokio::test]
async fn an_unsupported_request_is_a_problem_with_the_kafka_error() {
    let server = TestServer::open(Limits::default()).await;
    let (status, head, body) = server.call("GET", "/api/v1/cluster/voters", "", "").await;
    assert_eq!(status, 501, "{body}");
    assert!(head.contains("content-type: application/problem+json"), "{head}");
    let problem: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!(problem["code"], "unsupported_version");
    let id = problem["request_id"].as_str().unwrap();
    assert!(head.contains(&format!("x-request-id: {id}")), "{head}");
}

#[tokio::test]
async fn the_readiness_probe_follows_the_nodes_state() {
    let server = TestServer::open(Limits::default()).await;
    let (status, head, body) = server.call("GET", "/health/ready", "", "").await;
    assert!(
        status == 503 && head.contains("retry-after: 1") && body.contains("starting: the test"),
        "{body}"
    );
    server.readiness.send_replace(Readiness::Ready);
    assert_eq!(server.call("GET", "/health/ready", "", "").await.0, 200);
    server.readiness.send_replace(Readiness::Stopping);
    assert_eq!(server.call("GET", "/health/ready", "", "").await.0, 503);
}

#[tokio::test]
async fn figures_of_other_parts_are_on_the_page_of_metrics() {
    let server = TestServer::open(Limits::default()).await;
    let (_, _, metrics) = server.call("GET", "/metrics", "", "").await;
    for line in ["# TYPE millstream_test_total counter", "millstream_test_total 7"] {
        assert!(metrics.lines().any(|got| got == line), "{metrics}");
    }
}

#[tokio::test]
async fn only_a_compacted_topic_is_described_with_its_compaction() {
    let server = TestServer::open(Limits::default()).await;
    let of = async |topic: &str| {
        let (status, body) = server.read(topic).await;
        assert_eq!(status, 200, "{body}");
        let topic: serde_json::Value = serde_json::from_str(&body).unwrap();
        let partitions = topic["partitions"].as_array().unwrap().clone();
        let compaction = partitions.iter().map(|partition| partition.get("compaction").cloned());
        compaction.collect::<Vec<_>>()
    };
    assert_eq!(of("one").await, [None]);
    let three = of("three").await;
    assert_eq!((&three[0], &three[2]), (&None, &None));
    let backlog = serde_json::json!({
        "first_dirty": 3, "cleanable_end": 7, "clean_bytes": 10, "dirty_bytes": 30, "dirty_ratio": 0.75,
        "held_back_bytes": 5,
    });
    let expected = serde_json::json!({
        "state": "uncleanable", "reason": "damaged", "backlog": backlog, "last_round": null,
    });
    assert_eq!(three[1], Some(expected));
}

#[tokio::test]
async fn other_names_for_this_port_are_refused() {
    let server = TestServer::open(Limits::default()).await;
    let text = "GET /metrics HTTP/1.1\r\nHost: evil.example\r\nConnection: close\r\n\r\n";
    let (status, _, body) = server.exchange(text).await;
    assert!(status == 403 && body.contains("host_not_allowed"), "{body}");
    let (status, _, body) = server
        .call("GET", "/metrics", "Origin: http://evil.example\r\n", "")
        .await;
    assert!(status == 403 && body.contains("origin_not_allowed"), "{body}");
}

#[tokio::test]
async fn bodies_have_a_size_limit_and_a_timeout() {
    let limits = Limits {
        body_bytes_max: 100,
        body_wait_max: Duration::from_millis(50),
        ..Limits::default()
    };
    let server = TestServer::open(limits).await;
    let json = "Content-Type: application/json\r\n";
    let (status, _, _) = server.call("POST", "/api/v1/topics", json, &" ".repeat(101)).await;
    assert_eq!(status, 413);
    let text = format!(
        "POST /api/v1/topics HTTP/1.1\r\nHost: localhost:{}\r\nConnection: close\r\n{json}Content-Length: 10\r\n\r\n{{",
        server.port
    );
    let (status, _, body) = server.exchange(&text).await;
    assert!(status == 408 && body.contains("request_timeout"), "{body}");
}

#[tokio::test]
async fn bodies_beyond_the_shared_memory_limit_get_a_retryable_error() {
    let limits = Limits {
        bodies_bytes_max: 2048,
        ..Limits::default()
    };
    let server = TestServer::open(limits).await;
    let json = "Content-Type: application/json\r\n";
    for _ in 0..3 {
        let (status, _, body) = server.call("POST", "/api/v1/topics", json, &" ".repeat(4000)).await;
        assert!(status == 503 && body.contains(r#""retryable":true"#), "{body}");
    }
    let (status, _, _) = server.call("POST", "/api/v1/topics", json, &" ".repeat(2000)).await;
    assert_eq!(status, 400, "what was taken is given back");
}

#[tokio::test]
async fn a_stalled_body_gives_up_memory_that_others_need() {
    let limits = Limits {
        bodies_bytes_max: 2048,
        body_wait_max: Duration::from_hours(1),
        ..Limits::default()
    };
    let server = TestServer::open(limits).await;
    let head = "POST /api/v1/topics HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 2000\r\n\r\n";

    let mut stalled = server.connect().await;
    stalled.write_all(format!("{head}{{").as_bytes()).await.unwrap();
    until(&mut stalled, "request_timeout").await;
}

#[tokio::test]
async fn an_idle_connection_does_not_block_shutdown() {
    let server = TestServer::open(Limits::default()).await;
    let mut kept = server.connect().await;
    let text = format!("GET /health/live HTTP/1.1\r\nHost: localhost:{}\r\n\r\n", server.port);
    kept.write_all(text.as_bytes()).await.unwrap();
    let mut first = [0; 12];
    kept.read_exact(&mut first).await.unwrap();
    assert_eq!(&first, b"HTTP/1.1 200");
    server.stop.send_replace(true);
    tokio::time::timeout(Duration::from_secs(4), server.serving)
        .await
        .expect("an idle connection does not delay shutdown")
        .unwrap()
        .unwrap();
    let mut rest = Vec::new();
    kept.read_to_end(&mut rest).await.unwrap();
}

#[tokio::test]
async fn json_comes_back_with_every_digit() {
    let server = TestServer::open(Limits::default()).await;
    let value = r#"{"a":9223372036854775807,"a":1e400,"b":[0.10, "\u00e4"]}"#;
    let (status, body) = server
        .write("one", &format!(r#"{{"key":"k","value":{value},"timestamp":5}}"#))
        .await;
    assert_eq!(
        (status, body.as_str()),
        (200, r#"{"offsets":[{"partition":0,"offset":0,"timestamp":5}]}"#)
    );
    let expected = format!(
        r#"{{"records":[{{"partition":0,"offset":0,"timestamp":5,"key":"k","value":{value},"headers":[]}}],"next":"*1"}}"#
    );
    assert_eq!(server.read("one/records").await, (200, expected));
}

#[tokio::test]
async fn a_record_that_fails_does_not_take_the_others_with_it() {
    let server = TestServer::open(Limits::default()).await;
    let (status, body) = server
        .write("three", r#"{"value":1,"partition":2},{"value":2,"partition":9}"#)
        .await;
    assert_eq!(status, 207, "{body}");
    let answer: serde_json::Value = serde_json::from_str(&body).unwrap();
    assert_eq!(answer["offsets"][0]["offset"], 0);
    assert_eq!(answer["offsets"][1]["error"]["code"], "unknown_topic_or_partition");
    let (status, body) = server.write("three", r#"{"value":2,"partition":9}"#).await;
    assert!(status == 404 && body.contains(r#""errors":[{"index":0,"#), "{body}");
    let (status, _) = server.write("none", r#"{"value":1}"#).await;
    assert_eq!(status, 404);
}

#[tokio::test]
async fn a_long_poll_is_answered_by_the_first_record() {
    let server = TestServer::open(Limits::default()).await;
    let poll = server.read("three/records?from=latest&wait=20000");
    let write = async {
        server.node.polled(1).await;
        let (status, _) = server.write("three", r#"{"value":"now","partition":1}"#).await;
        assert_eq!(status, 200);
    };
    let ((status, body), ()) = tokio::join!(poll, write);
    assert!(
        status == 200 && body.contains(r#""value":"now""#) && body.contains(r#""next":"*0,1,0""#),
        "{body}"
    );
}

#[tokio::test]
async fn a_stream_is_taken_up_again_after_its_last_event() {
    let server = TestServer::open(Limits::default()).await;
    server.write("one", r#"{"value":1},{"value":2},{"value":3}"#).await;
    let mut stream = server.stream("one/records", "").await;
    let got = until(&mut stream, "id: *2\nevent: record\ndata: ").await;
    assert!(got.contains(r#""value":1"#), "{got}");
    let mut again = server.stream("one/records", "Last-Event-ID: *2\r\n").await;
    let got = until(&mut again, "id: *3\nevent: record\ndata: ").await;
    assert!(!got.contains("event: record\ndata: {"), "{got}");
    assert!(until(&mut again, "\n\n").await.contains(r#""value":3"#));
    server.write("one", r#"{"value":4}"#).await;
    until(&mut again, "id: *4\nevent: record\ndata: ").await;
}

#[tokio::test]
async fn a_stream_says_why_it_ends() {
    let server = TestServer::open(Limits::default()).await;
    let mut stream = server.stream("one/records", "").await;
    until(&mut stream, "event: ping\n").await;
    server.node.delete_topic("one");
    let got = until(&mut stream, "event: error\ndata: ").await + &until(&mut stream, "\n\n").await;
    assert!(got.contains(r#""code":"unknown_topic_or_partition""#), "{got}");
    // The last chunk of the response.
    until(&mut stream, "0\r\n\r\n").await;
}

#[tokio::test]
async fn streams_and_polls_end_at_shutdown() {
    let server = TestServer::open(Limits::default()).await;
    let mut stream = server.stream("one/records", "").await;
    until(&mut stream, "event: ping\n").await;
    let poll = server.read("three/records?from=latest&wait=30000");
    let close = async {
        // One fetch for the stream and one for the long poll.
        server.node.polled(2).await;
        server.stop.send_replace(true);
    };
    let (answer, ()) = tokio::join!(tokio::time::timeout(Duration::from_secs(4), poll), close);
    let (status, body) = answer.expect("a poll ends at shutdown");
    assert!(status == 200 && body.contains(r#""records":[]"#), "{body}");
    until(&mut stream, "0\r\n\r\n").await;
}

#[tokio::test]
async fn reading_deleted_offsets_fails_with_410() {
    let server = TestServer::open(Limits::default()).await;
    server.write("one", r#"{"value":1},{"value":2},{"value":3}"#).await;
    server.node.set_log_start("one", 0, 2);
    let (status, body) = server.read("one/records?cursor=*1").await;
    assert!(status == 410 && body.contains(r#""log_start":2,"log_end":3"#), "{body}");
    let (status, body) = server.read("one/records?from=offset:4").await;
    assert!(status == 416 && body.contains(r#""log_start":2,"log_end":3"#), "{body}");
}

#[tokio::test]
async fn a_damaged_partition_is_reported_and_the_others_are_read() {
    let server = TestServer::open(Limits::default()).await;
    server
        .write(
            "three",
            r#"{"value":"whole","partition":2},{"value":"lost","partition":1}"#,
        )
        .await;
    server.node.damage("three", 1);
    let (status, body) = server.read("three/records?from=earliest").await;
    assert!(status == 200 && body.contains(r#""value":"whole""#), "{body}");
    let answer: serde_json::Value = serde_json::from_str(&body).unwrap();
    let next = answer["next"].as_str().unwrap();
    for wait in ["", "&wait=30000"] {
        let (status, body) = server.read(&format!("three/records?cursor={next}{wait}")).await;
        assert_eq!(status, 500, "{body}");
        let problem: serde_json::Value = serde_json::from_str(&body).unwrap();
        assert_eq!(problem["kafka_error"], "CORRUPT_MESSAGE", "{body}");
        assert_eq!(problem["retryable"], false, "{body}");
        assert!(problem["detail"].as_str().unwrap().contains("three-1"), "{body}");
    }
}

#[tokio::test]
async fn a_stream_ends_with_an_error_at_a_damaged_batch() {
    let server = TestServer::open(Limits::default()).await;
    server.write("three", r#"{"value":"whole","partition":2}"#).await;
    server.node.damage("three", 1);
    let mut stream = server.stream("three/records", "").await;
    let got = until(&mut stream, "event: error\ndata: ").await;
    assert!(got.contains(r#""value":"whole""#), "{got}");
    let error = until(&mut stream, "\n\n").await;
    assert!(
        error.contains(r#""code":"corrupt_message""#) && error.contains("three-1"),
        "{error}"
    );
    until(&mut stream, "0\r\n\r\n").await;
}

#[tokio::test]
async fn waiting_requests_leave_connections_for_others() {
    let limits = Limits {
        connections_max: 8,
        ..Limits::default()
    };
    let server = TestServer::open(limits).await;
    let mut streams = Vec::new();
    for _ in 0..7 {
        streams.push(server.stream("one/records", "").await);
    }

    for (query, headers) in [("", "Accept: text/event-stream\r\n"), ("?from=latest&wait=1000", "")] {
        let (status, _, body) = server
            .call("GET", &format!("/api/v1/topics/one/records{query}"), headers, "")
            .await;
        assert!(status == 503 && body.contains("overloaded"), "{body}");
    }
    assert_eq!(server.call("GET", "/api/v1/topics/one/records", "", "").await.0, 200);
}

#[tokio::test]
async fn probes_are_answered_when_all_connections_are_in_use() {
    let limits = Limits {
        connections_max: 1,
        ..Limits::default()
    };
    let server = TestServer::open(limits).await;
    server.readiness.send_replace(Readiness::Ready);
    let _stream = server.stream("one/records", "").await;

    for path in ["/health/live", "/health/ready", "/metrics"] {
        assert_eq!(server.call("GET", path, "", "").await.0, 200);
    }
}

#[tokio::test]
async fn exports_are_bounded() {
    let limits = Limits {
        streams_max: 0,
        ..Limits::default()
    };
    let server = TestServer::open(limits).await;
    let (status, _, body) = server.call("GET", "/api/v1/topics/one/export", "", "").await;
    assert!(status == 503 && body.contains("overloaded"), "{body}");
}

#[tokio::test]
async fn an_ambiguous_change_of_replicas_is_refused_by_field() {
    let server = TestServer::open(Limits::default()).await;
    for (route, body, field) in [
        ("moves", r#"{"topic":"one"}"#, "replicas"),
        (
            "moves",
            r#"{"topic":"one","replicas":[1],"replication_factor":1}"#,
            "replicas",
        ),
        ("moves", r#"{"topic":"one","replicas":[-1]}"#, "replicas"),
        ("moves", r#"{"topic":"one","replicas":[1],"throttle":0}"#, "throttle"),
        ("elections", r#"{"unclean":true,"partitions":[0]}"#, "topic"),
        (
            "elections",
            r#"{"unclean":true,"topic":"one","partitions":[]}"#,
            "partitions",
        ),
    ] {
        let target = format!("/api/v1/cluster/{route}");
        let (status, _, answer) = server
            .call("POST", &target, "Content-Type: application/json\r\n", body)
            .await;
        assert!(
            status == 422 && answer.contains(&format!(r#""field":"{field}""#)),
            "{body}: {answer}"
        );
    }
}

async fn eventually(is_reached: impl Fn() -> bool) {
    let polling = async {
        while !is_reached() {
            tokio::time::sleep(Duration::from_millis(2)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(120), polling)
        .await
        .expect("the test hangs");
}
