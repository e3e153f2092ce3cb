//! Tests deploying modules, processors and topic plugins.

use deployment::ProcessorName;
use deployment::records::{DEPLOYMENTS_TOPIC, PIECE_BYTES_MAX, PLUGINS_TOPIC};
use deployment::report::{ReportKey, TASKS_TOPIC, TaskAssignment, TaskReport};
use deployment::running::{TaskPhase, TaskStatus};
use gateway::fake_node::admin::{Created, INTERNAL_REPLICATION};
use model::{LeaderEpoch, Offset, Timestamp};
use plugin::logs::Level;

use super::*;
use crate::native_host::digest_of;

const WASM: &str = "Content-Type: application/wasm\r\n";
const JSON: &str = "Content-Type: application/json\r\n";
const AGGREGATOR: &str = "\0asm aggregator delays";

impl TestServer {
    pub(super) async fn upload(&self, module: &str) -> (u16, String) {
        let (status, _, body) = self.call("POST", "/api/v1/modules", WASM, module).await;
        (status, body)
    }

    /// Uploads a new module and returns its digest.
    pub(super) async fn module(&self, module: &str) -> String {
        let (status, body) = self.upload(module).await;
        assert_eq!(status, 201, "{body}");
        digest_of(module.as_bytes()).to_string()
    }

    pub(super) async fn json(&self, method: &str, target: &str, body: &str) -> (u16, serde_json::Value) {
        let headers = if body.is_empty() && method == "GET" { "" } else { JSON };
        let (status, _, body) = self.call(method, &format!("/api/v1/{target}"), headers, body).await;
        (status, serde_json::from_str(&body).unwrap_or_default())
    }

    /// Writes the reports of the node that runs the tasks.
    async fn report(&self, name: ProcessorName, tasks: Vec<TaskStatus>) {
        self.node.add_topic(TASKS_TOPIC, 1);
        let text = |bytes: bytes::Bytes| String::from_utf8(bytes.into()).unwrap();
        for status in tasks.clone() {
            let key = ReportKey {
                name: name.clone(),
                partition: status.partition,
                broker: status.broker,
            };
            let assignment = TaskAssignment {
                leader_epoch: LeaderEpoch::new(0),
                deployment_offset: Offset::ZERO,
            };
            self.write_as_node(
                TASKS_TOPIC,
                text(key.encode()),
                text(TaskReport { assignment, status }.encode()),
            )
            .await;
        }
        eventually(|| self.runtime.plugins().status(&name).unwrap().tasks.starts_with(&tasks)).await;
    }

    async fn deploy(&self, name: &str, spec: &serde_json::Value) -> (u16, serde_json::Value) {
        self.json("PUT", &format!("processors/{name}"), &spec.to_string()).await
    }
}

fn spec(module: &str) -> serde_json::Value {
    serde_json::json!({
        "module": module, "input": "three", "from": "earliest", "output": "results", "emit": "update",
        "window": {"type": "hopping", "size_ms": 3_600_000, "advance_ms": 900_000, "grace_ms": 0},
    })
}

fn task(partition: i32, phase: TaskPhase) -> TaskStatus {
    TaskStatus {
        position: Some(Offset::new(40)),
        end_offset: Some(Offset::new(42)),
        stream_time: Some(Timestamp::from_millis(1_000)),
        processed: 40,
        late: 3,
        null_keys: 2,
        rejected: 1,
        future_rows: 1,
        guest_calls: 5,
        traps: 4,
        tally: deployment::tally::Tally::estimate(40, 3, 2, 1),
        ..TaskStatus::new(PartitionIndex::new(partition), BrokerId::new(NODE_ID), phase)
    }
}

/// Checks that a request waits for the node to read the deployments, and then returns its status.
async fn held_status(server: &TestServer, method: &str, target: &str, body: &str) -> u16 {
    let mut asking = std::pin::pin!(server.json(method, target, body));
    let early = tokio::time::timeout(Duration::from_millis(200), &mut asking).await;
    assert_eq!((early.ok(), server.node.log_end("one")), (None, 0), "{target}");
    server.node.holds_deployments.send_replace(false);
    asking.await.0
}

fn name(name: &str) -> ProcessorName {
    ProcessorName::new(name).unwrap()
}

#[tokio::test]
async fn an_uploaded_module_is_available_at_once_and_stored_once() {
    let server = TestServer::open(Limits::default()).await;
    let module = format!("{AGGREGATOR} {}", "x".repeat(2 * PIECE_BYTES_MAX));
    let digest = server.module(&module).await;
    let written = server.node.records(PLUGINS_TOPIC);
    assert_eq!(written.len(), 4, "three pieces and the record that it is whole");
    assert!(
        written
            .iter()
            .all(|record| record.value.as_ref().unwrap().len() <= PIECE_BYTES_MAX)
    );
    let (status, again) = server.upload(&module).await;
    assert_eq!((status, server.node.log_end(PLUGINS_TOPIC)), (200, 4), "{again}");
    let (status, got) = server.json("GET", &format!("modules/{digest}"), "").await;
    assert_eq!(
        (status, got["sha256"].as_str(), got["size"].as_u64()),
        (200, Some(&*digest), Some(module.len() as u64))
    );
    let expected = serde_json::json!({
        "sha256": digest, "size": module.len(), "world": "window-aggregator", "name": "delays", "version": "1.0.0",
        "doc": "A double.", "parameters": [], "used_by": {"processors": [], "topics": []},
    });
    let (_, all) = server.json("GET", "modules", "").await;
    assert_eq!(all, serde_json::json!({"modules": [expected]}));
    let topic = Created {
        name: PLUGINS_TOPIC.to_owned(),
        partitions: 1,
        replication_factor: INTERNAL_REPLICATION,
        configs: vec![
            "cleanup.policy=compact".to_owned(),
            format!("max.message.bytes={}", (1 << 20) + (64 << 10)),
        ],
    };
    assert_eq!(server.node.created(), [topic]);
}

#[tokio::test]
async fn a_module_that_cannot_run_is_refused_by_name_and_nothing_is_written() {
    let server = TestServer::open(Limits::default()).await;
    for (module, code, named) in [
        ("", "not_wasm", "\\\\0asm"),
        ("MZ", "not_wasm", "\\\\0asm"),
        ("\0asm core", "core_module", "component"),
        (
            "\0asm lacks millstream:plugin/coding",
            "missing_export",
            "millstream:plugin/coding",
        ),
        (
            "\0asm wasi wasi:clocks/wall-clock",
            "wasi_import",
            "wasi:clocks/wall-clock",
        ),
    ] {
        let (status, body) = server.upload(module).await;
        assert_eq!(status, 422, "{body}");
        assert!(
            body.contains(&format!(r#""code":"{code}""#)) && body.contains(named),
            "{body}"
        );
    }
    for kind in [
        "application/x-www-form-urlencoded",
        "application/json",
        "text/plain",
        "application/wasm+x",
    ] {
        let header = format!("Content-Type: {kind}\r\n");
        let (status, _, body) = server.call("POST", "/api/v1/modules", &header, AGGREGATOR).await;
        assert!(
            status == 415 && body.contains("unsupported_media_type"),
            "{kind}: {body}"
        );
    }
    let text = format!(
        "POST /api/v1/modules HTTP/1.1\r\nHost: localhost:{}\r\nConnection: close\r\n{WASM}Content-Length: {}\r\n\r\n",
        server.port,
        (64 << 20) + 1
    );
    let (status, _, body) = server.exchange(&text).await;
    assert!(status == 413 && body.contains("body_too_large"), "{body}");
    assert!(server.node.created().is_empty());
}

#[tokio::test]
async fn two_uploads_of_one_module_at_once_both_succeed() {
    let server = TestServer::open(Limits::default()).await;
    let module = format!("{AGGREGATOR} {}", "x".repeat(PIECE_BYTES_MAX));
    let (one, other) = tokio::join!(server.upload(&module), server.upload(&module));
    let mut statuses = [one.0, other.0];
    statuses.sort_unstable();
    assert_eq!(statuses, [200, 201], "{} {}", one.1, other.1);
    assert_eq!(server.node.log_end(PLUGINS_TOPIC), 3);
}

#[tokio::test]
async fn an_interrupted_upload_can_be_repeated() {
    let server = TestServer::open(Limits::default()).await;
    server.module("\0asm aggregator other").await;
    let digest = digest_of(AGGREGATOR.as_bytes()).to_string();
    server
        .write_as_node(PLUGINS_TOPIC, format!("{digest}/000000"), "\0asm aggr".into())
        .await;
    assert_eq!(server.json("GET", &format!("modules/{digest}"), "").await.0, 404);
    assert_eq!(server.module(AGGREGATOR).await, digest);
    assert_eq!(server.json("GET", &format!("modules/{digest}"), "").await.0, 200);
}

#[tokio::test]
async fn concurrent_uploads_are_limited() {
    let limits = Limits {
        uploads_max: 1,
        body_wait_max: Duration::from_millis(20),
        ..Limits::default()
    };
    let server = TestServer::open(limits).await;
    let mut slow = server.connect().await;
    let text = format!(
        "POST /api/v1/modules HTTP/1.1\r\nHost: localhost:{}\r\n{WASM}Content-Length: 10\r\n\r\n\0",
        server.port
    );
    slow.write_all(text.as_bytes()).await.unwrap();
    // Other uploads succeed until the slow one has the permit.
    let refused = loop {
        let (status, body) = server.upload(AGGREGATOR).await;
        if status >= 300 {
            break (status, body);
        }
    };
    assert!(refused.0 == 503 && refused.1.contains("overloaded"), "{}", refused.1);
    drop(slow);
    let served = loop {
        let (status, _) = server.upload(AGGREGATOR).await;
        if status != 503 {
            break status;
        }
    };
    assert_eq!(served / 100, 2, "its permit is released");
}

#[tokio::test]
async fn deleting_a_module_in_use_fails_and_names_its_users() {
    let server = TestServer::open(Limits::default()).await;
    let (digest, serde) = (
        server.module(AGGREGATOR).await,
        server.module("\0asm serde angle").await,
    );
    assert_eq!(server.deploy("delays", &spec(&digest)).await.0, 201);
    let binding = format!(r#"{{"value_serde":"{serde}"}}"#);
    assert_eq!(server.json("PUT", "topics/one/plugins", &binding).await.0, 201);
    for (digest, user) in [(&digest, "processor delays"), (&serde, "topic one")] {
        let (status, body) = server.json("DELETE", &format!("modules/{digest}"), "").await;
        assert_eq!((status, body["code"].as_str()), (409, Some("module_in_use")));
        assert!(body["detail"].as_str().unwrap().contains(user), "{body}");
    }
    assert_eq!(server.json("DELETE", "processors/delays", "").await.0, 204);
    assert_eq!(server.json("DELETE", "topics/one/plugins", "").await.0, 204);
    for digest in [&digest, &serde] {
        assert_eq!(server.json("DELETE", &format!("modules/{digest}"), "").await.0, 204);
        let (status, body) = server.json("DELETE", &format!("modules/{digest}"), "").await;
        assert_eq!((status, body["code"].as_str()), (404, Some("unknown_module")));
    }
    let left = server.node.records(PLUGINS_TOPIC);
    let tombstones = left.iter().filter(|record| record.value.is_none()).count();
    assert_eq!(tombstones, 4, "each module's record and its one piece");
    assert_eq!(server.json("GET", "modules/abc", "").await.1["code"], "invalid_digest");
}

#[tokio::test]
async fn a_processor_gets_the_topics_that_it_needs() {
    let server = TestServer::open(Limits::default()).await;
    let digest = server.module(AGGREGATOR).await;
    let (status, body) = server.deploy("delays", &spec(&digest)).await;
    let mut expected = spec(&digest);
    for (field, value) in [
        ("name", "delays"),
        ("state", "running"),
        ("kind", "aggregate"),
        ("time", "record"),
        ("guarantee", "at_least_once"),
        ("dead_letter_topic", "delays-dead-letter"),
        ("changelog_topic", "delays-changelog"),
        ("input_format", "bytes"),
    ] {
        expected[field] = value.into();
    }
    expected["stores"] = serde_json::json!(["windows"]);
    expected["version"] = 1.into();
    expected["max_future_ms"] = 60_000.into();
    expected["commit_interval_ms"] = 500.into();
    expected["commit_bytes"] = (8 << 20).into();
    expected["cache_bytes"] = (64 << 20).into();
    expected["future_rows"] = 0.into();
    expected["last_rejection"] = serde_json::Value::Null;
    expected["config"] = serde_json::json!({});
    assert_eq!((status, &body), (201, &expected));
    assert_eq!(
        server.json("GET", "processors/delays", "").await,
        (200, expected.clone())
    );
    assert_eq!(
        server.json("GET", "processors", "").await.1,
        serde_json::json!({"processors": [expected]})
    );
    let created = server.node.created();
    let created: BTreeMap<&str, &Created> = created.iter().map(|topic| (topic.name.as_str(), topic)).collect();
    for topic in ["results", "delays-dead-letter", "delays-changelog"] {
        assert_eq!(
            (created[topic].partitions, created[topic].replication_factor),
            (3, 1),
            "{topic}"
        );
    }
    assert!(
        created["delays-changelog"]
            .configs
            .contains(&"cleanup.policy=compact".to_owned())
    );
    for topic in ["results", "delays-dead-letter"] {
        assert_eq!(created[topic].configs, ["retention.ms=-1"], "{topic}");
    }
    assert!(created.contains_key(DEPLOYMENTS_TOPIC));
}

#[tokio::test]
async fn an_unchanged_deployment_keeps_its_version_and_writes_nothing() {
    let server = TestServer::open(Limits::default()).await;
    let digest = server.module(AGGREGATOR).await;
    let mut spec = spec(&digest);
    assert_eq!(server.deploy("delays", &spec).await.0, 201);
    let first_end = server.node.log_end(DEPLOYMENTS_TOPIC);
    let (status, body) = server.deploy("delays", &spec).await;
    assert_eq!(
        (status, &body["version"], server.node.log_end(DEPLOYMENTS_TOPIC)),
        (200, &1.into(), first_end)
    );
    spec["cache_bytes"] = 100_000.into();
    let (status, body) = server.deploy("delays", &spec).await;
    assert_eq!(
        (status, &body["version"], server.node.log_end(DEPLOYMENTS_TOPIC)),
        (200, &2.into(), first_end + 1)
    );
    assert_eq!(body["cache_bytes"], 100_000);
    // Tumbling windows advance by their size, with or without `advance_ms`.
    spec["window"] = serde_json::json!({"type": "tumbling", "size_ms": 5, "grace_ms": 0});
    assert_eq!(server.deploy("other", &spec).await.1["version"], 1);
    spec["window"]["advance_ms"] = 5.into();
    assert_eq!(server.deploy("other", &spec).await.1["version"], 1);
}

#[tokio::test]
async fn deploying_again_adds_missing_topics_and_partitions() {
    let server = TestServer::open(Limits::default()).await;
    let digest = server.module(AGGREGATOR).await;
    let mut spec = spec(&digest);
    spec["input"] = "one".into();
    assert_eq!(server.deploy("delays", &spec).await.0, 201);
    assert_eq!(
        server.json("POST", "topics/one/partitions", r#"{"count":4}"#).await.0,
        204
    );
    server.node.delete_topic("results");
    assert_eq!(server.deploy("delays", &spec).await.0, 200);
    for topic in ["delays-changelog", "delays-dead-letter", "results"] {
        assert_eq!(server.node.partitions(topic), Some(4), "{topic}");
    }
}

#[tokio::test]
async fn the_error_for_an_invalid_field_names_it() {
    let server = TestServer::open(Limits::default()).await;
    let (digest, serde) = (
        server.module(AGGREGATOR).await,
        server.module("\0asm serde angle").await,
    );
    let needy = server.module("\0asm aggregator needy").await;
    let long = serde_json::json!({"x": "y".repeat(64 << 10)});
    let many: BTreeMap<String, String> = (0..257).map(|number| (number.to_string(), String::new())).collect();
    let cases: Vec<(&str, serde_json::Value, &str)> = vec![
        ("/module", serde_json::Value::Null, "module"),
        ("/module", "abc".into(), "module"),
        ("/module", 5.into(), "module"),
        ("/module", "0".repeat(64).into(), "module"),
        ("/module", serde.into(), "module"),
        ("/module", needy.into(), "config"),
        ("/input", "a/b".into(), "input"),
        ("/input", "absent".into(), "input"),
        ("/input", "p-changelog".into(), "input"),
        ("/from", "first".into(), "from"),
        ("/from", "offset:-1".into(), "from"),
        ("/output", serde_json::json!([]), "output"),
        ("/output", "three".into(), "output"),
        ("/output", "__consumer_offsets".into(), "output"),
        ("/output", "p-dead-letter".into(), "output"),
        ("/window", serde_json::Value::Null, "window"),
        ("/window", 5.into(), "window"),
        ("/window", serde_json::json!(["tumbling", 5, null, 0]), "window"),
        ("/window", serde_json::json!({"size": 5}), "window"),
        ("/window/type", "slanted".into(), "window.type"),
        ("/window/type", "sliding".into(), "window.advance_ms"),
        ("/window/type", "session".into(), "window.gap_ms"),
        ("/window/type", "calendar".into(), "window.unit"),
        ("/window/size_ms", 0.into(), "window.size_ms"),
        ("/window/size_ms", 1.5.into(), "window.size_ms"),
        ("/window/size_ms", "5".into(), "window.size_ms"),
        ("/window/advance_ms", serde_json::Value::Null, "window.advance_ms"),
        ("/window/advance_ms", 0.into(), "window.advance_ms"),
        ("/window/advance_ms", 3_600_001.into(), "window.advance_ms"),
        ("/window/type", "tumbling".into(), "window.advance_ms"),
        ("/window/grace_ms", serde_json::Value::Null, "window.grace_ms"),
        ("/window/grace_ms", (-1).into(), "window.grace_ms"),
        ("/emit", "both".into(), "emit"),
        ("/config", serde_json::json!({"a": 1}), "config"),
        ("/config", long, "config"),
        ("/config", serde_json::to_value(many).unwrap(), "config"),
    ];
    for (pointer, value, field) in cases {
        let mut spec = spec(&digest);
        spec["config"] = serde_json::Value::Null;
        *spec.pointer_mut(pointer).unwrap() = value.clone();
        let (status, body) = server.deploy("p", &spec).await;
        assert_eq!(
            (status, body["field"].as_str()),
            (422, Some(field)),
            "{pointer} {value:.80}: {body}"
        );
        assert!(
            body["detail"].as_str().unwrap().contains(&format!("`{field}`")),
            "{body}"
        );
    }
    for (bad, named) in [
        (r#"{"modul":"x"}"#, "modul"),
        (r#"{"module":"x","module":"y"}"#, "module"),
        ("[]", "object"),
        ("", ""),
    ] {
        let (status, body) = server.json("PUT", "processors/p", bad).await;
        assert_eq!(status, 400, "{bad}: {body}");
        assert!(body["detail"].as_str().unwrap().contains(named), "{body}");
    }
    assert_eq!(server.node.log_end(DEPLOYMENTS_TOPIC), 0);
    assert_eq!(
        server.node.partitions("p-changelog"),
        None,
        "nothing is created for what cannot be"
    );
}

#[tokio::test]
async fn a_processor_name_must_be_valid_in_topic_names() {
    let server = TestServer::open(Limits::default()).await;
    let digest = server.module(AGGREGATOR).await;
    for bad in ["a%2Fb", "a%20b", "%2E%2E", "__own", &"x".repeat(201), "%C3%A4", "a%00"] {
        let (status, body) = server.deploy(bad, &spec(&digest)).await;
        assert_eq!(
            (status, body["code"].as_str()),
            (422, Some("invalid_processor_name")),
            "{bad}: {body}"
        );
    }
    for good in ["a.b_c-D9", &"x".repeat(200)] {
        assert_eq!(server.deploy(good, &spec(&digest)).await.0, 201, "{good}");
    }
    for (method, target) in [
        ("GET", ""),
        ("DELETE", ""),
        ("POST", "/pause"),
        ("POST", "/resume"),
        ("GET", "/status"),
        ("GET", "/logs"),
    ] {
        let (status, body) = server.json(method, &format!("processors/absent{target}"), "").await;
        assert_eq!(
            (status, body["code"].as_str()),
            (404, Some("unknown_processor")),
            "{method} {target}"
        );
    }
}

#[tokio::test]
async fn concurrent_changes_get_successive_versions() {
    let server = TestServer::open(Limits::default()).await;
    let digest = server.module(AGGREGATOR).await;
    let deploy = async |interval_ms: i64| {
        let mut spec = spec(&digest);
        spec["commit_interval_ms"] = interval_ms.into();
        let (status, body) = server.deploy("delays", &spec).await;
        assert!(status == 200 || status == 201, "{body}");
        body["version"].as_u64().unwrap()
    };
    let (one, two, three, four) = tokio::join!(deploy(1), deploy(2), deploy(3), deploy(4));
    let versions = BTreeSet::from([one, two, three, four]);
    assert_eq!(versions, BTreeSet::from([1, 2, 3, 4]));
    assert_eq!(server.json("GET", "processors/delays", "").await.1["version"], 4);
}

#[tokio::test]
async fn an_answer_waits_until_the_node_has_seen_the_change() {
    let server = Arc::new(TestServer::open(Limits::default()).await);
    let digest = server.module(AGGREGATOR).await;
    server.node.holds_deployments.send_replace(true);
    assert_eq!(
        held_status(&server, "PUT", "processors/delays", &spec(&digest).to_string()).await,
        201
    );
}

#[tokio::test]
async fn requests_wait_until_the_deployments_are_loaded() {
    for (method, target, body) in [
        ("GET", "processors", ""),
        ("GET", "modules", ""),
        ("GET", "topics/one/plugins", ""),
        ("POST", "topics/one/records", r#"{"records":[{"value":1}]}"#),
    ] {
        let server = TestServer::open(Limits::default()).await;
        server.node.holds_deployments.send_replace(true);
        server.node.add_topic(DEPLOYMENTS_TOPIC, 1);
        assert_eq!(held_status(&server, method, target, body).await, 200, "{target}");
    }
}

#[tokio::test]
async fn the_topic_of_modules_cannot_be_deleted() {
    let server = TestServer::open(Limits::default()).await;
    let digest = server.module(AGGREGATOR).await;
    let (status, body) = server.json("DELETE", &format!("topics/{PLUGINS_TOPIC}"), "").await;
    assert_eq!((status, body["code"].as_str()), (409, Some("internal_topic")), "{body}");
    let (_, topic) = server.json("GET", "topics", "").await;
    let topic = topic["topics"]
        .as_array()
        .unwrap()
        .iter()
        .find(|topic| topic["name"] == PLUGINS_TOPIC);
    assert_eq!(topic.unwrap()["internal"], true);
    assert_eq!(server.json("GET", &format!("modules/{digest}"), "").await.0, 200);
}

#[tokio::test]
async fn a_topic_with_other_data_cannot_become_a_changelog() {
    let server = TestServer::open(Limits::default()).await;
    let digest = server.module(AGGREGATOR).await;
    for (policy, key, status) in [
        ("delete", None, 409),
        ("compact", Some("a"), 409),
        ("compact", Some("\0"), 201),
    ] {
        let topic = serde_json::json!({
            "name": "delays-changelog", "partitions": 3, "configs": {"cleanup.policy": policy},
        });
        assert_eq!(server.json("POST", "topics", &topic.to_string()).await.0, 201);
        if let Some(key) = key {
            let records = serde_json::json!({"records": [{"key": key, "value": "precious", "partition": 2}]});
            let written = server
                .json("POST", "topics/delays-changelog/records", &records.to_string())
                .await;
            assert_eq!(written.0, 200, "{}", written.1);
        }
        let (got, body) = server.deploy("delays", &spec(&digest)).await;
        assert_eq!(got, status, "{policy} {key:?}: {body}");
        if status == 409 {
            assert_eq!(body["code"], "changelog_exists");
            assert_eq!(server.node.partitions("results"), None, "nothing is made for it");
            server.node.delete_topic("delays-changelog");
        }
    }
}

#[tokio::test]
async fn a_change_that_does_not_fit_the_state_is_a_conflict_with_a_remedy() {
    let server = TestServer::open(Limits::default()).await;
    let digest = server.module(AGGREGATOR).await;
    assert_eq!(server.deploy("delays", &spec(&digest)).await.0, 201);
    let mut changed = spec(&digest);
    changed["window"]["size_ms"] = 1_800_000.into();
    let (status, body) = server.deploy("delays", &changed).await;
    assert_eq!((status, body["code"].as_str()), (409, Some("orphans_state")));
    let detail = body["detail"].as_str().unwrap();
    assert!(
        detail.contains("window") && detail.contains("delete the processor"),
        "{detail}"
    );
    changed["window"]["size_ms"] = 0.into();
    let (status, body) = server.deploy("delays", &changed).await;
    assert_eq!((status, body["field"].as_str()), (422, Some("window.size_ms")));
    assert_eq!(server.json("GET", "processors/delays", "").await.1["version"], 1);
}

#[tokio::test]
async fn pausing_keeps_the_version_and_a_paused_processor_is_changed_paused() {
    let server = TestServer::open(Limits::default()).await;
    let digest = server.module(AGGREGATOR).await;
    let mut spec = spec(&digest);
    server.deploy("delays", &spec).await;
    for (how, state) in [
        ("pause", "paused"),
        ("pause", "paused"),
        ("resume", "running"),
        ("pause", "paused"),
    ] {
        let (status, body) = server.json("POST", &format!("processors/delays/{how}"), "").await;
        assert_eq!(
            (status, &body["state"], &body["version"]),
            (200, &state.into(), &1.into())
        );
    }
    spec["commit_interval_ms"] = 1.into();
    let (_, body) = server.deploy("delays", &spec).await;
    assert_eq!((&body["state"], &body["version"]), (&"paused".into(), &2.into()));
    assert_eq!(server.json("POST", "processors/delays/resume", "{}").await.0, 200);
    let (status, _) = server
        .json("POST", "processors/delays/resume", r#"{"version":1}"#)
        .await;
    assert_eq!(status, 400);
}

#[tokio::test]
async fn a_processor_has_failed_when_a_task_has_stopped() {
    let server = TestServer::open(Limits::default()).await;
    let digest = server.module(AGGREGATOR).await;
    server.deploy("delays", &spec(&digest)).await;
    let (_, body) = server.json("GET", "processors/delays/status", "").await;
    let records = |times: u64| {
        serde_json::json!({
            "read": 40 * times, "used": 34 * times, "late": 3 * times, "without_key": 2 * times, "rejected": times,
            "filtered": 0, "unmatched": 0, "waiting": 0, "deleted_unread": 0,
        })
    };
    let expected = serde_json::json!({
        "state": "running", "version": 1, "tasks": [], "future_rows": 0, "last_rejection": null, "faults": [],
        "warnings": [], "records": records(0),
    });
    assert_eq!(body, expected);
    let reason = "it broke at everything".to_owned();
    let tasks = vec![task(0, TaskPhase::Running), task(1, TaskPhase::Stopped { reason })];
    server.report(name("delays"), tasks).await;
    let (status, body) = server.json("GET", "processors/delays/status", "").await;
    assert_eq!((status, &body["state"]), (200, &"failed".into()));
    let expected = serde_json::json!({
        "partition": 1, "broker": 1, "position": 40, "end_offset": 42, "lag": 2, "stream_time": 1000, "late": 3,
        "rejected": 1, "state": "stopped", "reason": "it broke at everything", "processed": 40, "null_keys": 2,
        "guest_calls": 5, "traps": 4, "future_rows": 1, "last_rejection": null, "records": records(1),
    });
    assert_eq!((&body["tasks"][1], &body["records"]), (&expected, &records(2)));
    assert!(body["tasks"][0].get("reason").is_none());
    let (_, _, metrics) = server.call("GET", "/metrics", "", "").await;
    for line in [
        r#"millstream_processor_lag_records{processor="delays"} 4"#,
        r#"millstream_processor_processed_total{processor="delays"} 80"#,
        r#"millstream_processor_late_total{processor="delays"} 6"#,
        r#"millstream_processor_rejected_total{processor="delays"} 2"#,
        r#"millstream_processor_traps_total{processor="delays"} 8"#,
        r#"millstream_processor_tasks{processor="delays",state="stopped"} 1"#,
    ] {
        assert!(metrics.lines().any(|got| got == line), "{line}\n{metrics}");
    }
}

#[tokio::test]
async fn a_deleted_processor_takes_its_state_with_it_unless_that_is_kept() {
    let server = TestServer::open(Limits::default()).await;
    let digest = server.module(AGGREGATOR).await;
    for (query, kept) in [("", None), ("?keep_state=false", None), ("?keep_state=true", Some(3))] {
        assert_eq!(server.deploy("delays", &spec(&digest)).await.0, 201);
        assert_eq!(
            server.json("DELETE", &format!("processors/delays{query}"), "").await.0,
            204
        );
        assert_eq!(server.json("GET", "processors/delays", "").await.0, 404);
        assert_eq!(server.node.partitions("delays-changelog"), kept, "{query}");
        assert_eq!(server.node.partitions("delays-dead-letter"), Some(3));
        assert_eq!(server.node.partitions("results"), Some(3));
    }
    assert_eq!(server.json("DELETE", "processors/delays?keep=true", "").await.0, 400);
}

#[tokio::test]
async fn secrets_are_taken_and_not_shown() {
    let server = TestServer::open(Limits::default()).await;
    let digest = server.module("\0asm aggregator needy").await;
    let mut spec = spec(&digest);
    spec["config"] = serde_json::json!({"field": "delay", "token": "hush"});
    let (status, body) = server.deploy("delays", &spec).await;
    assert_eq!((status, &body["config"]), (201, &serde_json::json!({"field": "delay"})));
    assert_eq!(server.deploy("delays", &spec).await.1["version"], 1);
    spec["config"]["token"] = "other".into();
    assert_eq!(server.deploy("delays", &spec).await.1["version"], 2);
}

fn log(server: &TestServer, at: i64, message: &str) {
    let logs = server.runtime.plugins().logs(&name("delays")).unwrap();
    let (time, partition) = (model::Timestamp::from_millis(at), model::PartitionIndex::new(2));
    logs.push(
        time,
        partition,
        Level::Warn,
        message.to_owned(),
        vec![("row".to_owned(), "7".to_owned())],
    );
}

#[tokio::test]
async fn logs_can_be_read_in_pages() {
    let server = TestServer::open(Limits::default()).await;
    let digest = server.module(AGGREGATOR).await;
    server.deploy("delays", &spec(&digest)).await;
    let (status, body) = server.json("GET", "processors/delays/logs", "").await;
    assert_eq!(
        (status, body),
        (
            200,
            serde_json::json!({"broker": 1, "entries": [], "left_out": 0, "next": 0})
        )
    );
    (0..5).for_each(|number| log(&server, number, &format!("m{number}")));
    let messages = |body: &serde_json::Value| -> Vec<String> {
        let entries = body["entries"].as_array().unwrap();
        entries
            .iter()
            .map(|entry| entry["message"].as_str().unwrap().to_owned())
            .collect()
    };
    let (_, body) = server.json("GET", "processors/delays/logs?limit=2", "").await;
    assert_eq!(
        (messages(&body), &body["next"]),
        (vec!["m3".to_owned(), "m4".to_owned()], &5.into())
    );
    let expected = serde_json::json!({
        "sequence": 4, "time": 4, "broker": 1, "partition": 2, "level": "warn", "message": "m4",
        "fields": [{"name": "row", "value": "7"}],
    });
    assert_eq!(body["entries"][1], expected);
    let (_, body) = server.json("GET", "processors/delays/logs?from=1&limit=2", "").await;
    assert_eq!(
        (messages(&body), &body["next"]),
        (vec!["m1".to_owned(), "m2".to_owned()], &3.into())
    );
    let (_, body) = server.json("GET", "processors/delays/logs?from=5", "").await;
    assert_eq!((messages(&body).len(), &body["next"]), (0, &5.into()));
    let (_, body) = server.json("GET", "processors/delays/logs?from=99", "").await;
    assert_eq!(messages(&body).len(), 5, "the program has started anew");
    for bad in ["limit=0", "limit=2001", "from=-1", "form=1"] {
        assert_eq!(
            server.json("GET", &format!("processors/delays/logs?{bad}"), "").await.0,
            400,
            "{bad}"
        );
    }
}

#[tokio::test]
async fn a_log_stream_resumes_after_its_last_event_and_reports_why_it_ends() {
    let server = TestServer::open(Limits::default()).await;
    let digest = server.module(AGGREGATOR).await;
    server.deploy("delays", &spec(&digest)).await;
    log(&server, 0, "first");
    log(&server, 1, "second\nline");
    let mut stream = server
        .events("/api/v1/processors/delays/logs", "Last-Event-ID: 1\r\n")
        .await;
    let got = until(&mut stream, "\n\n").await;
    assert!(
        got.contains("id: 2\nevent: log\ndata: {\"sequence\":1,") && got.contains(r"second\nline"),
        "{got}"
    );
    log(&server, 2, "third");
    let got = until(&mut stream, "\n\n").await;
    assert!(got.contains("id: 3\n") && got.contains("third"), "{got}");
    assert_eq!(server.json("DELETE", "processors/delays", "").await.0, 204);
    let got = until(&mut stream, "\n\n").await;
    assert!(
        got.contains("event: error\n") && got.contains("unknown_processor"),
        "{got}"
    );
    until(&mut stream, "0\r\n\r\n").await;
}

#[tokio::test]
async fn plugins_are_bound_to_a_topic_and_taken_away() {
    let server = TestServer::open(Limits::default()).await;
    let (serde, aggregator) = (
        server.module("\0asm serde angle").await,
        server.module(AGGREGATOR).await,
    );
    assert_eq!(
        server.json("GET", "topics/one/plugins", "").await,
        (200, serde_json::json!({"config": {}}))
    );
    assert_eq!(server.json("GET", "topics/absent/plugins", "").await.0, 404);
    assert_eq!(
        server.json("DELETE", "topics/one/plugins", "").await.1["code"],
        "no_topic_plugins"
    );
    let binding = format!(r#"{{"value_serde":"{serde}","config":{{"a":"b"}}}}"#);
    let expected = serde_json::json!({"value_serde": serde, "config": {"a": "b"}});
    assert_eq!(
        server.json("PUT", "topics/one/plugins", &binding).await,
        (201, expected.clone())
    );
    assert_eq!(
        server.json("PUT", "topics/one/plugins", &binding).await,
        (200, expected.clone())
    );
    assert_eq!(server.node.log_end(DEPLOYMENTS_TOPIC), 1);
    assert_eq!(server.json("GET", "topics/one/plugins", "").await, (200, expected));
    let unknown = "0".repeat(64);
    for (bad, field, code) in [
        ("{}".to_owned(), "key_serde", "invalid_field"),
        (r#"{"config":{"a":"b"}}"#.to_owned(), "key_serde", "invalid_field"),
        (
            format!(r#"{{"value_serde":"{unknown}"}}"#),
            "value_serde",
            "unknown_module",
        ),
        (format!(r#"{{"key_serde":"{aggregator}"}}"#), "key_serde", "wrong_world"),
        (format!(r#"{{"partitioner":"{serde}"}}"#), "partitioner", "wrong_world"),
        (
            format!(r#"{{"value_serde":"{serde}","config":{{"unwelcome":""}}}}"#),
            "value_serde",
            "not_started",
        ),
        (
            format!(r#"{{"value_serde":"{serde}","config":{{"a":1}}}}"#),
            "config",
            "invalid_field",
        ),
    ] {
        let (status, body) = server.json("PUT", "topics/three/plugins", &bad).await;
        assert_eq!(
            (status, body["field"].as_str(), body["code"].as_str()),
            (422, Some(field), Some(code)),
            "{bad}: {body}"
        );
    }
    let (status, _) = server.json("PUT", "topics/absent/plugins", &binding).await;
    assert_eq!(status, 404);
    assert_eq!(
        server
            .json("PUT", "topics/one/plugins", r#"{"interceptor":"x"}"#)
            .await
            .0,
        400
    );
    assert_eq!(server.json("DELETE", "topics/one/plugins", "").await.0, 204);
    assert_eq!(
        server.json("GET", "topics/one/plugins", "").await.1,
        serde_json::json!({"config": {}})
    );
}

#[tokio::test]
async fn state_settings_are_checked_and_kept_when_omitted() {
    let server = TestServer::open(Limits::default()).await;
    let omitted = spec(&server.module(AGGREGATOR).await);
    let with = |field: &str, value: i64| {
        let mut spec = omitted.clone();
        spec[field] = value.into();
        spec
    };
    server.deploy("p", &omitted).await;
    let (_, body) = server.deploy("p", &with("commit_interval_ms", 500)).await;
    assert_eq!(body["version"], 1, "a default that is written out changes nothing");
    let stored = server.node.records(DEPLOYMENTS_TOPIC).pop().unwrap().value.unwrap();
    assert!(!String::from_utf8_lossy(&stored).contains("state"));
    let ranges = [
        ("commit_interval_ms", 0, 3_600_000),
        ("commit_bytes", 1 << 10, 16 << 20),
        ("cache_bytes", 64 << 10, 4 << 30),
    ];
    for (field, min, max) in ranges {
        for valid in [min, max] {
            server.deploy("p", &with(field, valid)).await;
            assert_eq!(server.deploy("p", &omitted).await.1[field], valid);
        }
        for invalid in [min - 1, max + 1] {
            assert_eq!(server.deploy("p", &with(field, invalid)).await.1["field"], field);
        }
    }
}

#[tokio::test]
async fn an_emit_interval_belongs_to_that_emit_mode_only() {
    let server = TestServer::open(Limits::default()).await;
    let mut spec = spec(&server.module(AGGREGATOR).await);
    for (emit, interval) in [("final", Some(5)), ("interval", None), ("interval", Some(0))] {
        (spec["emit"], spec["emit_interval_ms"]) = (emit.into(), interval.into());
        assert_eq!(server.deploy("p", &spec).await.1["field"], "emit_interval_ms");
    }
    for (status, interval) in [(201, 5), (200, 6)] {
        spec["emit_interval_ms"] = interval.into();
        let (found, body) = server.deploy("p", &spec).await;
        assert_eq!((found, body["emit_interval_ms"].as_i64()), (status, Some(interval)));
    }
}

#[tokio::test]
async fn an_omitted_future_bound_keeps_the_deployed_one() {
    let server = TestServer::open(Limits::default()).await;
    let mut omitted = spec(&server.module(AGGREGATOR).await);
    omitted["window"]["grace_ms"] = 500.into();
    assert_eq!(server.deploy("p", &omitted).await.1["max_future_ms"], 60_500);
    let mut explicit = omitted.clone();
    for (version, bound) in [(2, Some(0)), (3, None)] {
        explicit["max_future_ms"] = bound.into();
        for spec in [&explicit, &omitted] {
            let (_, body) = server.deploy("p", spec).await;
            assert_eq!(
                (body["version"].as_i64(), body["max_future_ms"].as_i64()),
                (Some(version), bound)
            );
        }
    }
    let stored = server.node.records(DEPLOYMENTS_TOPIC).pop().unwrap().value.unwrap();
    assert!(
        !String::from_utf8_lossy(&stored).contains("max_future_ms"),
        "the same record as before the field existed"
    );
    for invalid in ["-1", "1.5", "true"] {
        explicit["max_future_ms"] = serde_json::from_str(invalid).unwrap();
        assert_eq!(server.deploy("p", &explicit).await.1["field"], "max_future_ms");
    }
}

#[tokio::test]
async fn a_rejecting_task_shows_in_status_list_and_metrics() {
    let server = TestServer::open(Limits::default()).await;
    server.deploy("p", &spec(&server.module(AGGREGATOR).await)).await;
    let mut tasks = vec![task(0, TaskPhase::Running), task(1, TaskPhase::Running)];
    tasks[0].last_rejection = Some("earlier".into());
    tasks[1].last_rejection = Some("not JSON".into());
    tasks[1].is_rejecting = true;
    server.report(name("p"), tasks).await;
    let (_, status) = server.json("GET", "processors/p/status", "").await;
    let (_, list) = server.json("GET", "processors", "").await;
    for (shown, future_rows) in [(&status, 2), (&list["processors"][0], 2), (&status["tasks"][1], 1)] {
        assert_eq!(shown["state"], "rejecting");
        assert_eq!(shown["last_rejection"], "not JSON");
        assert_eq!(shown["future_rows"], future_rows);
    }
    let (_, _, metrics) = server.call("GET", "/metrics", "", "").await;
    assert!(metrics.contains(r#"millstream_processor_future_rows_total{processor="p"} 2"#));
    assert!(metrics.contains(r#"millstream_processor_tasks{processor="p",state="rejecting"} 1"#));
}

#[tokio::test]
async fn a_compressed_module_is_deployed_from_an_rfc_3339_time() {
    let server = TestServer::open(Limits::default()).await;
    let module = AGGREGATOR.as_bytes();
    proxies::post(
        &server,
        "/api/v1/modules",
        "application/wasm",
        "gzip",
        &proxies::gzip(module),
    )
    .await;
    let mut spec = spec(&digest_of(module).to_string());
    spec["from"] = "time:1970-01-01T01:00:02+01:00".into();
    assert_eq!(server.deploy("p", &spec).await.1["from"], "time:2000");
}
