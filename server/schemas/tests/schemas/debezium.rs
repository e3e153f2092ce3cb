//! Change events as rows. `debezium.jsonl` has records of Debezium 3.7.1 for PostgreSQL 15, each in three forms. Apicurio's converter
//! has made the Avro from the JSON with a schema. That loses a NaN and an infinity, which were put back by hand.

use schemas::debezium::{self, Event, EventError};
use schemas::{Format, Framed, Schema};
use serde::Deserialize;

/// Each form has a key and a value.
#[derive(Deserialize)]
struct Recorded {
    table: String,
    with_schema: [Option<String>; 2],
    without_schema: [Option<String>; 2],
    /// In hexadecimal, without a prefix.
    avro: [Option<String>; 2],
    avro_schemas: [Option<String>; 2],
}

type Change = (Option<String>, Result<Event, EventError>);

fn recorded(table: &str) -> Vec<Recorded> {
    let lines = include_str!("debezium.jsonl").lines();
    let all = lines.map(|line| serde_json::from_str::<Recorded>(line).unwrap());
    all.filter(|record| record.table == table).collect()
}

fn read([key, value]: &[Option<String>; 2]) -> Change {
    let key = key.as_ref().and_then(|key| debezium::key(key.as_bytes()).unwrap());
    (key, debezium::event(value.as_ref().map(String::as_bytes)))
}

fn decoded(hex: &str, schema: &str) -> String {
    let mut bytes = vec![0, 0, 0, 0, 1];
    bytes.extend((0..hex.len() / 2).map(|index| u8::from_str_radix(&hex[2 * index..][..2], 16).unwrap()));

    let schema = Schema::parse(Format::Avro, schema, &[]).unwrap();
    let mut json = Vec::new();
    schema
        .decode_connect(&Framed::of(&bytes, None).unwrap(), &mut json)
        .unwrap();
    String::from_utf8(json).unwrap()
}

/// Both forms with a schema must agree.
fn changes(table: &str) -> Vec<Change> {
    let of_record = |record: &Recorded| {
        let avro = [0, 1].map(|part| {
            Some(decoded(
                record.avro[part].as_ref()?,
                record.avro_schemas[part].as_ref()?,
            ))
        });
        assert_eq!(read(&avro), read(&record.with_schema));
        read(&avro)
    };
    recorded(table).iter().map(of_record).collect()
}

fn json(change: &Change) -> &str {
    match &change.1.as_ref().unwrap().change {
        debezium::Change::Row(row) => &row.json,
        other => panic!("{other:?} is no row"),
    }
}

#[test]
fn with_a_schema_decimals_become_numbers_and_times_text() {
    let expected: [&[&str]; 4] = [
        &[
            r#"{"id":1,"fixed":12345678.90,"free":3.14159265358979323846264338,"day":"2025-03-01","#,
            r#""clock":"10:00:05.123456","clock3":"10:00:05.123","clock_tz":"08:00:05Z","#,
            r#""at":"2025-03-01T10:00:05.123456Z","at3":"2025-03-01T10:00:05.123Z","at_tz":"2025-03-01T08:00:05.123456Z","#,
            r#""raw":"AP8Q","ints":[1,null,3],"texts":["a","b c"],"prices":[1.50,-2.25],"days":["2025-03-01"],"#,
            r#""cash":12.34}"#,
        ],
        &[r#""fixed":null,"free":null,"day":null"#],
        &[
            r#""fixed":-0.01,"free":-1000,"day":"1969-12-31","clock":"24:00:00.000000""#,
            r#""at":"1969-12-31T23:59:59.999999Z","at3":"1900-01-01T00:00:00.000Z""#,
        ],
        &[
            r#""day":"infinity""#,
            r#""at":"infinity","at3":"-infinity","at_tz":"infinity""#,
        ],
    ];

    let changes = changes("types");
    assert_eq!(changes.len(), expected.len());
    for (change, parts) in changes.iter().zip(expected) {
        for part in parts {
            assert!(json(change).contains(part), "{part} is not in {}", json(change));
        }
    }
}

#[test]
fn a_key_is_converted_like_a_row_and_stays_as_it_is_without_a_schema() {
    for (key, _) in changes("odd_keys") {
        assert_eq!(key.unwrap(), r#"{"id":1.50,"day":"2025-03-01"}"#);
    }

    let plain = read(&recorded("odd_keys")[0].without_schema);
    assert_eq!(plain.0.as_deref(), Some(r#"{"id":"AJY=","day":20148}"#));
    assert_eq!(json(&plain), r#"{"id":"AJY=","day":20148,"label":"x"}"#);

    let columns = r#"{"schema":"public","payload":1}"#;
    assert_eq!(debezium::key(columns.as_bytes()).unwrap().as_deref(), Some(columns));
    assert_eq!(debezium::key(b"Struct{id=1}"), Ok(None));
}

#[test]
fn a_delete_and_its_tombstone_both_delete_and_a_truncate_names_its_table_and_time() {
    let changes = changes("orders");
    assert_eq!(
        json(&changes[0]),
        r#"{"id":10,"customer":1,"state":"open","amount":19.99}"#
    );

    let [row, deletion, tombstone, truncation] = [0, 1, 2, 3].map(|index| changes[index].1.clone().unwrap());
    let empty = debezium::event(Some(br#"{"schema":null,"payload":null}"#)).unwrap();
    for event in [&deletion, &tombstone, &empty] {
        assert_eq!(event.change, debezium::Change::Deletion);
    }

    assert_eq!(truncation.change, debezium::Change::Truncation);
    assert_eq!([row.table, truncation.table], ["shop\0postgres\0public\0orders"; 2]);
    assert!(row.time_ns.is_some() && row.time_ns < deletion.time_ns && deletion.time_ns < truncation.time_ns);
}

#[test]
fn each_value_that_changes_no_row_has_its_own_error() {
    let with_scale = |scale: &str| {
        let decimal =
            format!(r#""field":"n","name":"org.apache.kafka.connect.data.Decimal","parameters":{{"scale":{scale}}}"#);
        let schema = format!(r#"{{"type":"struct","fields":[{{"field":"after","fields":[{{{decimal}}}]}}]}}"#);
        format!(r#"{{"schema":{schema},"payload":{{"op":"c","after":{{"n":"AQ=="}}}}}}"#)
    };

    for (value, expected) in [
        (r#"{"op":"m","message":{}}"#, "is a message"),
        (r#"{"op":"x"}"#, "unknown `op`"),
        (r#"{"id":1}"#, "has no `op`"),
        ("[", "neither JSON"),
        (r#"{"op":"c","after":"{}"}"#, "is no object"),
        (&with_scale("99999999999"), "`n`: the decimal has no valid scale"),
    ] {
        let error = debezium::event(Some(value.as_bytes())).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn every_form_of_the_placeholder_keeps_the_previous_value_or_leaves_the_column_out() {
    let previous = r#"{"id":1,"n":0,"body":"b","raw":"cg==","doc":"{}","texts":["t"],"ints":[1],"bigs":[2],"uids":[],"docs":null,"raws":[""]}"#;

    for change in [
        changes("toasted").remove(0),
        read(&recorded("toasted")[0].without_schema),
    ] {
        let debezium::Change::Row(row) = change.1.unwrap().change else {
            panic!("the event has no row")
        };
        assert!(row.is_incomplete);

        let completed = debezium::complete(row.json.as_bytes(), Some(previous.as_bytes()));
        assert_eq!(completed, previous.replace(r#""n":0"#, r#""n":1"#).as_bytes());
        assert_eq!(debezium::complete(row.json.as_bytes(), None), br#"{"id":1,"n":1}"#);
    }
}
