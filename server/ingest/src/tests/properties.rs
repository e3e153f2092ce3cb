//! Properties of the reader for any input.

use std::io::{self, BufReader, Cursor};

use proptest::collection::{btree_map, vec};
use proptest::prelude::*;
use proptest::sample::select;
use serde_json::{Value, json};

use super::*;
use crate::Input;

/// Hands out a few bytes at a time.
struct Trickle(Vec<u8>, usize);

impl Source for Trickle {
    fn open(&self) -> io::Result<Input> {
        Ok(Box::new(BufReader::with_capacity(self.1, Cursor::new(self.0.clone()))))
    }
}

fn parsed(outcome: &Outcome) -> Vec<Value> {
    outcome
        .all()
        .map(|record| serde_json::from_slice(record.value.as_ref().unwrap()).unwrap())
        .collect()
}

fn any_json() -> impl Strategy<Value = Value> {
    let text = r#"[a é"\\\n\[\]{},:]{0,5}"#;
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<i64>().prop_map(Value::from),
        text.prop_map(Value::from)
    ];
    leaf.prop_recursive(3, 12, 3, move |inner| {
        prop_oneof![
            vec(inner.clone(), 0..3).prop_map(Value::from),
            btree_map(text, inner, 0..3).prop_map(|map| json!(map))
        ]
    })
}

fn fragments() -> impl Strategy<Value = Vec<u8>> {
    let all: Vec<&[u8]> =
        b"a/1/0/./-/e/,/;/\t/\"/\\/\n/\r/ /{/}/[/]/:/=/&/%/\0/\xc3/\xa9/\xff\xfe/\"a\":/2024-01-31/NA/a,b\n"
            .split(|byte| *byte == b'/')
            .collect();
    vec(select(all), 0..30).prop_map(|parts| parts.concat())
}

proptest! {
    #[test]
    fn a_written_table_is_read_again(
        rows in vec(("[a é\",;\t|\r\n]{0,4}x[ \"\n]?", any::<i32>(), proptest::option::of(any::<bool>())), 1..8),
        separator in select(vec![",", ";", "\t", "|"]),
        ending in select(vec!["\n", "\r\n", "\r"]),
        is_utf_16: bool,
    ) {
        let mut table = ["name", "total", "paid"].join(separator);
        let mut expected = Vec::new();
        for (name, whole, paid) in rows {
            let cells = [
                format!("\"{}\"", name.replace('"', "\"\"")),
                format!("{whole}{}50", if separator == ";" { ',' } else { '.' }),
                paid.map(|paid| paid.to_string()).unwrap_or_default(),
            ];
            table.extend([ending, &cells.join(separator)]);
            expected.push(format!(r#"{{"name":{},"total":{whole}.50,"paid":{}}}"#, json!(name), json!(paid)));
        }

        let bytes = if is_utf_16 { table.encode_utf16().flat_map(u16::to_le_bytes).collect() } else { table.into_bytes() };
        prop_assert_eq!(read(CSV, "", bytes).values(), expected.join(" "));
    }

    #[test]
    fn an_array_and_its_lines_give_the_same_records(items in vec(any_json(), 1..5), other in any_json()) {
        let lines: Vec<String> = items.iter().map(Value::to_string).collect();
        let from_lines = read(NDJSON, "", lines.join("\n"));
        prop_assert_eq!(&parsed(&from_lines), &items);

        prop_assert_eq!(read(JSON, "", format!("{:#}", json!(items))).values(), from_lines.values());
        prop_assert_eq!(read(JSON, "items=b", json!({"a": other, "b": items, "c": other}).to_string()).values(), from_lines.values());
    }

    #[test]
    fn an_array_that_is_cut_off_is_refused(items in vec(any_json(), 0..4), cut: prop::sample::Index) {
        let array = json!(items).to_string().into_bytes();
        prop_assert!(read(JSON, "", &array[..cut.index(array.len())]).error.is_some());
    }

    #[test]
    fn any_bytes_give_valid_json_or_an_error_however_they_arrive(
        data in fragments(),
        content_type in select(vec![CSV, JSON, NDJSON, FORM]),
        query in select(vec!["", "key=a", "time=a", "items=a", "header=none", "types=a:number"]),
        piece_bytes in 1..5usize,
    ) {
        let whole = read(content_type, query, &data);
        for record in &whole.records {
            prop_assert!(serde_json::from_slice::<Value>(record.value.as_ref().unwrap()).is_ok(), "{:?}", record);
        }
        prop_assert_eq!(whole, read_all(content_type, options(query), vec![Arc::new(Trickle(data, piece_bytes))]));
    }

    #[test]
    fn a_written_time_is_read_again(millis in 0..200_000_000_000_000i64) {
        let outcome = read(JSON, "time=at", json!({"at": model::rfc3339::utc(millis)}).to_string());
        prop_assert_eq!(outcome.records[0].timestamp, Some(model::Timestamp::from_millis(millis)));
    }
}
