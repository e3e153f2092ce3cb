//! Keys in several orders, and the stored form of the orders.

use proptest::prelude::*;
use serde_json::Value;

use super::*;

fn unified(orders: &mut FieldOrders, key: &str) -> String {
    String::from_utf8(orders.unify(key.as_bytes(), false).into_owned()).unwrap()
}

fn stored(orders: &FieldOrders) -> Vec<u8> {
    orders.clone().into()
}

#[test]
fn sorting_moves_only_whole_fields() {
    for (key, expected) in [
        (r#"{"b":1.50,"a":"\u0041,}"}"#, r#"{"a":"\u0041,}","b":1.50}"#),
        (r#"{ "b": 2, "a": 1 } "#, r#"{ "a": 1, "b": 2 } "#),
        (
            r#"[2, 1, {"z":{"y":[],"x":{}},"é":0}]"#,
            r#"[2, 1, {"z":{"x":{},"y":[]},"é":0}]"#,
        ),
        (r#"{"b":1,"a":2,"b":0}"#, r#"{"a":2,"b":1,"b":0}"#),
    ] {
        assert_eq!(sorted(key.as_bytes(), false), expected.as_bytes());
    }
}

#[test]
fn other_keys_keep_their_bytes() {
    let deep = format!(r#"{}{{"b":1,"a":2}}{}"#, "[".repeat(10_000), "]".repeat(10_000));
    let quoted = br#""{\"b\":1,\"a\":2}""#;

    for key in [
        &b""[..],
        b"ada",
        b"{b,a}",
        b"{\"b\":1,\"a\":\"\xff\"}",
        br#"{"b":1,"a":2}x"#,
        quoted,
        deep.as_bytes(),
    ] {
        assert_eq!(sorted(key, false), key);
    }
    assert_eq!(sorted(quoted, true), &br#""{\"a\":2,\"b\":1}""#[..]);
}

#[test]
fn each_place_in_a_key_keeps_the_order_that_came_first() {
    let mut orders = FieldOrders::default();
    let first = r#"{"to":{"y":1,"x":2},"from":{"x":3,"y":4}}"#;

    assert_eq!(unified(&mut orders, first), first);
    assert_eq!(
        unified(&mut orders, r#"{"from":{"y":5,"x":6},"to":{"x":7,"y":8}}"#),
        r#"{"to":{"y":8,"x":7},"from":{"x":6,"y":5}}"#
    );
}

#[test]
fn fields_that_come_beyond_the_limit_are_sorted_also_after_a_restore() {
    let mut orders = FieldOrders::default();
    for number in 0..ORDERS_BYTES_MAX {
        unified(&mut orders, &format!(r#"{{"z{number}":1,"a":2}}"#));
    }

    let bytes = stored(&orders);
    assert!(bytes.len() <= size_of::<u32>() + size_of::<u16>() + ORDERS_BYTES_MAX);
    let mut restored = FieldOrders::read(&mut &bytes[..]).unwrap();
    assert_eq!(restored, orders);
    assert_eq!(unified(&mut restored, r#"{"a":2,"z0":1}"#), r#"{"z0":1,"a":2}"#);
    assert_eq!(unified(&mut restored, r#"{"z":1,"a":2}"#), r#"{"a":2,"z":1}"#);
}

#[test]
fn the_stored_form_stays() {
    let mut orders = FieldOrders::default();
    unified(&mut orders, r#"{"only":[1,2]}"#);
    assert_eq!(stored(&orders), b"");

    unified(&mut orders, r#"{"b":1,"c":2,"a":3}"#);
    assert_eq!(stored(&orders), b"\xff\xff\xff\xff\0\x01\x42\x59\xe8\x5e\x03\x01\x02\0");
}

#[test]
fn the_orders_of_tasks_keep_their_form_in_a_pipelines_record() {
    let stage = ProcessorName::new("p.count").unwrap();
    let mut orders = FieldOrders::default();
    let mut tasks = TaskOrders::default();
    tasks.insert(&stage, PartitionIndex::new(0), orders.clone());
    unified(&mut orders, r#"{"b":1,"c":2,"a":3}"#);
    tasks.insert(&stage, PartitionIndex::new(1), orders.clone());

    let json = r#"{"p.count/1":[255,255,255,255,0,1,66,89,232,94,3,1,2,0]}"#;
    assert_eq!(serde_json::to_string(&tasks).unwrap(), json);
    let read: TaskOrders = serde_json::from_str(json).unwrap();
    assert_eq!(read.get(&stage, PartitionIndex::new(1)), Some(&orders));
    assert!(serde_json::from_str::<TaskOrders>(&json.replace("2,0]", "2,9]")).is_err());
}

#[test]
fn stored_ranks_must_name_each_field_once() {
    assert_eq!(
        FieldOrders::read(&mut &b"\xff\xff\xff\xff\0\x01\0\0\0\0\x02\x01\x01"[..]),
        None
    );
    assert_eq!(
        FieldOrders::read(&mut &b"\xff\xff\xff\xff\0\x01\0\0\0\0\x02\x01"[..]),
        None
    );
}

/// One value, written twice with its fields in random orders.
fn two_spellings() -> impl Strategy<Value = [String; 2]> {
    let scalar = prop::sample::select(&["1", "2", r#""a,{""#][..]).prop_map(|json| [json; 2].map(str::to_owned));

    scalar.prop_recursive(3, 20, 4, |inner| {
        let array = prop::collection::vec(inner.clone(), 0..3).prop_map(|items| {
            [0, 1].map(|side| format!("[{}]", Vec::from_iter(items.iter().map(|item| &*item[side])).join(",")))
        });
        let fields = prop::collection::btree_map("[a-d]", (inner, any::<[u8; 2]>()), 0..4);
        let object = fields.prop_map(|fields| {
            [0, 1].map(|side| {
                let mut fields = Vec::from_iter(&fields);
                fields.sort_by_key(|(_, (_, positions))| positions[side]);
                let texts = fields
                    .iter()
                    .map(|(name, (value, _))| format!("{name:?}:{}", value[side]));
                format!("{{{}}}", Vec::from_iter(texts).join(","))
            })
        });
        prop_oneof![1 => array, 3 => object]
    })
}

proptest! {
    #[test]
    fn both_spellings_of_a_value_become_one_with_that_value(keys in prop::collection::vec(two_spellings(), 1..10)) {
        let mut orders = FieldOrders::default();
        let firsts = Vec::from_iter(keys.iter().map(|[first, _]| unified(&mut orders, first)));
        prop_assert_eq!(&firsts[0], &keys[0][0]);

        let mut restored = FieldOrders::read(&mut &stored(&orders)[..]).unwrap();
        for ([first, second], expected) in keys.iter().zip(&firsts) {
            prop_assert_eq!(&unified(&mut restored, second), expected);
            prop_assert_eq!(sorted(first.as_bytes(), false), sorted(second.as_bytes(), false));
            prop_assert_eq!(expected.parse::<Value>().unwrap(), first.parse::<Value>().unwrap());
        }
    }

    #[test]
    fn any_key_keeps_its_length(key in r#"[\[{]([\[\]{},: ]|"a"|"é"|"b":|1){0,12}"#) {
        prop_assert_eq!(unified(&mut FieldOrders::default(), &key).len(), key.len());
    }
}
