//! Tests the lookups of keys that need a small index, a serde or a damaged log. The HTTP suite has the others.

use serde_json::{Value, json};

use super::coded_records::SERDE;
use super::*;

impl TestServer {
    /// `None` if the key is not found.
    async fn latest(&self, topic: &str, key: &str) -> Option<Value> {
        let (status, body) = self.read(&format!("{topic}/latest?key={key}")).await;
        assert!(status == 200 || body.contains("record_not_found"), "{body}");
        (status == 200).then(|| serde_json::from_str::<Value>(&body).unwrap()["value"].take())
    }
}

#[tokio::test]
async fn every_key_is_found_however_little_room_the_index_has() {
    const KEYS: usize = 23;
    for indexed_keys_max in [0, 20, 1000] {
        let server = TestServer::open(Limits {
            indexed_keys_max,
            ..Limits::default()
        })
        .await;
        let mut expected = BTreeMap::new();

        for round in 0..3 {
            let mut records = Vec::new();
            for number in round * 17..(round + 1) * 17 {
                let key = number % KEYS;
                let value = (number % 7 != 0).then(|| json!(number));
                let record =
                    json!({"key": key.to_string(), "value": value, "partition": number % 5 % 3, "timestamp": number});
                records.push(record.to_string());
                expected.insert(key, value);
            }
            assert_eq!(server.write("three", &records.join(",")).await.0, 200);

            for key in 0..=KEYS {
                let found = server.latest("three", &key.to_string()).await;
                assert_eq!(
                    found,
                    expected.get(&key).cloned().flatten(),
                    "key {key}, room for {indexed_keys_max}"
                );
            }
        }
    }
}

#[tokio::test]
async fn a_partition_that_cannot_be_read_is_an_error_unless_it_is_indexed() {
    let server = TestServer::open(Limits::default()).await;
    server
        .write(
            "three",
            r#"{"key":"a","value":1,"partition":0},{"key":"b","value":2,"partition":1}"#,
        )
        .await;
    assert_eq!(server.latest("three", "a").await, Some(json!(1)));

    server.node.damage("three", 1);
    assert_eq!(server.latest("three", "a").await, Some(json!(1)));
    assert_eq!(server.latest("three", "c").await, None);

    server.write("three", r#"{"key":"c","value":3,"partition":1}"#).await;
    let (status, body) = server.read("three/latest?key=c").await;
    assert!(status >= 500, "{body}");
}

#[tokio::test]
async fn the_key_goes_through_the_serde_unless_it_has_another_format() {
    let server = TestServer::open(Limits::default()).await;
    server.bind("one", "key_serde", SERDE).await;
    server
        .write(
            "one",
            r#"{"key":7,"value":1},{"key":"ada","value":2},{"key":"80331","value":3},{"key":"7","value":4}"#,
        )
        .await;

    for (key, expected) in [
        ("7", Some(1)),
        ("ada", Some(2)),
        ("80331", Some(3)),
        ("80331&key_format=json", None),
        ("%22ada%22&key_format=json", Some(2)),
        ("7&key_format=text", None),
        ("%3C7%3E&key_format=text", Some(1)),
    ] {
        assert_eq!(server.latest("one", key).await, expected.map(Value::from), "{key}");
    }
}
