//! Tests the real binary with nothing but Rust. The suites in the repository's `tests/` add real clients.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod node;

use std::collections::BTreeMap;
use std::net::TcpListener;

use serde_json::{Value, json};

use node::{Node, wait_for};

const PIPELINE: &str = "\
pipelines:
  gifts:
    from: orders
    time: value.at
    steps:
      - wasm: { module: route-by-text, config: { text: gift } }
      - key: value.country
      - aggregate:
          window: { type: tumbling, size: 1m, grace: 0s }
          emit: final
          fields:
            minute: window.start
            orders: count()
            revenue: sum(value.total)
      - set: { country: key }
    to: gift-revenue
";

struct Order {
    minute: u32,
    second: u32,
    country: &'static str,
    total: u32,
    is_gift: bool,
}

/// One order a second for three minutes, and then a gift that closes the third minute.
fn orders() -> Vec<Order> {
    let order = |number: u32| Order {
        minute: number / 60,
        second: number % 60,
        country: ["DE", "FR", "IT"][number as usize % 3],
        total: number * 7 % 100,
        is_gift: number % 5 < 2,
    };
    (0..=180).map(order).collect()
}

fn time(minute: u32, second: u32) -> String {
    format!("2025-03-01T10:{minute:02}:{second:02}Z")
}

fn produce(node: &Node, orders: &[Order]) {
    let record = |order: &Order| {
        let at = time(order.minute, order.second);
        let note = if order.is_gift { "gift wrap" } else { "none" };
        json!({"value": {"at": at, "country": order.country, "total": order.total, "note": note}})
    };
    let records: Vec<Value> = orders.iter().map(record).collect();
    node.post("/api/v1/topics/orders/records", &json!({"records": records}));
}

/// The results of the first `minutes`, ordered by minute and country.
fn expected_results(orders: &[Order], minutes: u32) -> Vec<Value> {
    let mut totals: BTreeMap<(u32, &str), Vec<u32>> = BTreeMap::new();
    for order in orders.iter().filter(|order| order.is_gift && order.minute < minutes) {
        let window = (order.minute, order.country);
        totals.entry(window).or_default().push(order.total);
    }

    let mut results = Vec::new();
    for ((minute, country), totals) in totals {
        let revenue: u32 = totals.iter().sum();
        results
            .push(json!({"minute": time(minute, 0), "country": country, "orders": totals.len(), "revenue": revenue}));
    }
    results
}

/// Waits until the pipeline has committed at least `count` results, and orders them by minute and country.
fn results(node: &Node, count: usize) -> Vec<Value> {
    let enough = || Some(node.consume("gift-revenue")).filter(|results| results.len() >= count);
    let mut results = wait_for("the results of the pipeline", enough);

    results.sort_by_key(|result| (result["minute"].to_string(), result["country"].to_string()));
    results
}

#[test]
fn a_pipeline_with_a_wasm_step_gives_exact_results_after_a_kill_in_mid_window() {
    let directory = tempfile::tempdir().unwrap();
    let orders = orders();
    let (before, after) = orders.split_at(90);

    let node = Node::start(directory.path(), "serve");
    node.post("/api/v1/topics", &json!({"name": "orders", "partitions": 1}));
    node.apply(PIPELINE);
    produce(&node, before);
    assert_eq!(results(&node, 3), expected_results(&orders, 1));
    node.kill();

    let node = Node::start(directory.path(), "serve");
    produce(&node, after);
    assert_eq!(results(&node, 9), expected_results(&orders, 3));
    assert_eq!(node.consume("orders").len(), orders.len());
}

#[test]
fn a_validator_has_enough_time_for_a_record_of_a_megabyte() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), "serve");
    node.post("/api/v1/topics", &json!({"name": "orders", "partitions": 1}));
    node.run_client(&[
        "wasm",
        "bind",
        "orders",
        "--validator",
        "required-fields",
        "--config",
        "fields=id",
    ]);

    let order = json!({"id": 1, "note": "a".repeat(1_000_000)});
    node.post("/api/v1/topics/orders/records", &json!({"records": [{"value": order}]}));

    assert!(node.consume("orders") == [order]);
}

#[test]
fn the_demo_shows_results_and_a_quick_build_says_once_what_it_is() {
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), "demo");

    for topic in [
        "electric-rides-by-district",
        "flight-delays-by-origin",
        "stock-prices-by-symbol",
    ] {
        let path = format!("/api/v1/topics/{topic}/records?from=earliest&limit=1");
        wait_for(topic, || {
            node.get(&path).filter(|page| page["records"][0]["value"].is_object())
        });
    }

    let notices = node.output().matches("`make release`").count();
    assert_eq!(notices, usize::from(cfg!(debug_assertions)));
}

#[test]
fn the_fast_event_time_of_the_demo_starts_no_new_segments() {
    const TOPIC: &str = "stock-prices-by-symbol";
    let directory = tempfile::tempdir().unwrap();
    let node = Node::start(directory.path(), "demo");
    wait_for(TOPIC, || node.get(&format!("/api/v1/topics/{TOPIC}/records")));

    // The first count is that of the backlog. Each later month of prices adds results.
    let mut count = 0;
    for _ in 0..3 {
        count = wait_for("more results", || {
            Some(node.consume(TOPIC).len()).filter(|found| *found > count)
        });
    }

    for partition in 0..3 {
        let folder = directory
            .path()
            .join(format!("millstream-data/log/{TOPIC}-{partition}"));
        let files = folder.read_dir().unwrap().map(|entry| entry.unwrap().path());
        let segments = files.filter(|path| path.extension().is_some_and(|extension| extension == "log"));
        assert!(segments.count() <= 1, "partition {partition}");
    }
}

#[test]
fn the_error_for_a_taken_default_port_gives_a_command_that_works() {
    let directory = tempfile::tempdir().unwrap();
    // If a bind fails, another program has taken the port already.
    let _taken = [9092, 8080].map(|port| TcpListener::bind(("127.0.0.1", port)));

    let error = Node::fail_to_start(directory.path(), &["serve", "--data-dir", "my data"]);
    assert!(error.contains("127.0.0.1:9092"), "{error}");

    let node = Node::from_command_line(directory.path(), error.lines().last().unwrap());
    node.post("/api/v1/topics", &json!({"name": "orders", "partitions": 1}));
    assert!(directory.path().join("my data/log/meta.properties").exists());
}

#[cfg(target_os = "linux")]
#[test]
fn the_allocator_has_one_arena_for_each_core() {
    let arenas_with = |options: &str| {
        let output = std::process::Command::new(env!("CARGO_BIN_EXE_millstream"))
            .arg("--version")
            .env("_RJEM_MALLOC_CONF", options)
            .output()
            .unwrap();

        let report = String::from_utf8(output.stderr).unwrap();
        assert!(!report.contains("<jemalloc>"), "{report}");
        report
            .lines()
            .find(|line| line.contains("opt.narenas:"))
            .unwrap()
            .to_owned()
    };

    assert_eq!(
        arenas_with("stats_print:true"),
        arenas_with("stats_print:true,narenas_ratio:1")
    );
}
