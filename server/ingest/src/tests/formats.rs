//! JSON, lines, forms and CloudEvents, and the choice between them.

use std::io::{self, BufReader, Cursor, Read};

use super::*;
use crate::{Format, Input, cloud_event};

/// A beginning, and then one byte forever.
struct Endless(&'static str, u8);

impl Source for Endless {
    fn open(&self) -> io::Result<Input> {
        Ok(Box::new(BufReader::new(Cursor::new(self.0).chain(io::repeat(self.1)))))
    }
}

#[test]
fn json_keeps_its_digits_and_its_order_with_any_content_type() {
    let one = r#"{"z":1.50,"a":"x \" y"}"#;
    for data in [
        format!("[{one},{one}]"),
        format!("{one}\r\n\n{one}\n"),
        format!("\u{feff}[\n {one}\n]{one}").replace(':', ":\n\t"),
    ] {
        for content_type in [
            JSON,
            "application/vnd.api+json; charset=utf-8",
            "",
            "text/plain",
            FORM,
            "application/octet-stream",
        ] {
            assert_eq!(
                read(content_type, "", &data).values(),
                format!("{one} {one}"),
                "{content_type}"
            );
        }
    }
    assert_eq!(read(JSON, "", "[]").values(), "");
    assert_eq!(read(NDJSON, "", "[1, 2]\nnull").values(), "[1,2] null");
}

#[test]
fn items_come_from_the_named_array() {
    let page = r#"{"skip":{"rows":[0]},"data":{"n":"]","rows":[1,{"a":2}]},"next":null}"#;
    assert_eq!(
        read("", "items=data.rows", format!("{page}\n{page}\n")).values(),
        r#"1 {"a":2} 1 {"a":2}"#
    );
    read(JSON, "items=rows", page).fails_with("there is no array \"rows\"");
    read(JSON, "items=data.rows", &page[..page.len() - 1]).fails_with("the end of the data");
}

#[test]
fn broken_json_is_refused_with_its_place() {
    read("", "", "[{\"a\":1},\n{\"a\":}]").fails_with("line 2, item 2: invalid JSON");
    read(JSON, "", "{\n\"a\": [NaN,\n1]}").fails_with("[NaN,");
    for data in ["{a:1}", "{\"a\":1", "[1,2", "[{},]", "[{} {}]", "{\"a\":1 2}", "{},{}"] {
        read("text/plain", "", data).fails_with("invalid JSON");
    }
    assert_eq!(
        read("", "", "{}\n{\"a\n{}\n")
            .has_bad_item("line 2: invalid JSON")
            .records
            .len(),
        2
    );
    read(JSON, "", b"[\"\xf6\"]").has_bad_item("not valid UTF-8");
}

#[test]
fn endless_and_deep_items_are_refused() {
    let endless = |content_type, start, byte| {
        read_all(
            content_type,
            options("encoding=utf-8"),
            vec![Arc::new(Endless(start, byte))],
        )
    };
    endless(NDJSON, "{}\n", b'1').fails_with("line 2: the line is longer than 8 MiB");
    endless(CSV, "a\n", b'x').fails_with("line 2: the line is longer");
    endless(JSON, "\"", b'x').fails_with("larger than 8 MiB");
    endless(JSON, "", b'[').fails_with("128 levels");

    let nested = |depth| "[".repeat(depth) + &"]".repeat(depth);
    assert_eq!(read(NDJSON, "", nested(128)).values(), nested(128));
    read(NDJSON, "", nested(129)).has_bad_item("128 levels");
}

#[test]
fn other_text_is_stored_by_lines() {
    assert_eq!(
        read("text/plain", "", "[10:00] a\rb \r\n\n[7] c").values(),
        "[10:00] a\rb   [7] c"
    );
    assert_eq!(
        read("", "format=lines", b"{\xff").records[0].value.as_deref(),
        Some(&b"{\xff"[..])
    );
    assert_eq!(read("", "", "a,b\n1,2\n").warns("`format=csv`").values(), "a,b 1,2");
    assert_eq!(read("", "key=a", "a,b\n1,2\n").keys(), ["1"]);
}

#[test]
fn a_form_becomes_an_object_of_texts() {
    assert_eq!(
        read(FORM, "", "name=Ann+M%C3%BC&n=7&t=a b&t=").values(),
        r#"{"name":"Ann Mü","n":"7","t":["a b",""]}"#
    );
    for data in ["a,b1,2", "hello", "level=warn id=3", "a=1\nb=2"] {
        read(FORM, "", data).fails_with("content-type: text/csv");
    }
}

#[test]
fn data_that_cannot_be_read_is_named() {
    read(CSV, "", b"PK\x03\x04\0[Content_Types].xml").fails_with("a workbook");
    read("", "", b"PK\x03\x04\0a.csv").fails_with("a zip file");
    read("", "", b"PAR1\x15\x04").fails_with("Parquet");
    read("", "", b"\x01\0\0\x02").fails_with("binary");
    read("application/xml", "", "<a/>").fails_with("application/xml");
    read("multipart/form-data", "", "--a").fails_with("no boundary");
    read(JSON, "", " \n").fails_with("empty");
    read(JSON, "types=a:text", "{}").fails_with("`types` cannot be used");
}

#[test]
fn a_file_name_decides_unless_the_content_type_does() {
    let format = |content_type, name| Declared::new(Some(content_type), Some(name)).format();
    assert_eq!(format(FORM, "Flights.2013.CSV.gz"), Some(Format::Csv));
    assert_eq!(format(JSON, "a.csv"), Some(Format::Json));
    assert_eq!(format("", "csv"), None);
}

#[test]
fn keys_are_written_as_a_pipeline_writes_them() {
    let data = r#"[{"k":"a\u00e9"},{"k":7.0},{"k":true},{"k":null},{"k":{"b": 1.50}}]"#;
    assert_eq!(
        read(JSON, "key=k", data).keys(),
        ["aé", "7", "true", "-", r#"{"b":1.5}"#]
    );
    assert_eq!(read(CSV, "key=value.k", "k;n\n7,0;1\n;2\n").keys(), ["7", "-"]);
    read(JSON, "key=id", r#"{"k":1}"#).has_bad_item("there is no field \"id\", which `key` names");
    read(CSV, "key=id", "k\n1\n").fails_with("the columns are \"k\"");
}

#[test]
fn an_exact_name_wins_over_a_path() {
    let data = r#"{"a":{"b":1}} {"a":{"b":1},"a.b":2} {"a.b":2,"a":{"b":1}}"#;
    for query in ["key=a.b", "key=value.a.b"] {
        assert_eq!(read(JSON, query, data).keys(), ["1", "2", "2"]);
    }
    assert_eq!(read(JSON, "key=value.b", r#"{"value":{"b":3}}"#).keys(), ["3"]);
}

#[test]
fn a_cloud_event_gives_the_same_record_in_both_modes() {
    for (content_type, field, body) in [
        (JSON, r#""data":{"a": 1}"#, &b"{\"a\":1}"[..]),
        ("text/plain", r#""data":"a\nb""#, b"a\nb"),
        ("image/png", r#""data_base64":"AP8=""#, b"\0\xff"),
    ] {
        let event = format!(
            r#"{{"specversion":"1.0","id":"7","source":"/é","type":"t","partitionkey":"k","datacontenttype":"{content_type}",{field}}}"#
        );
        let structured = read("application/cloudevents+json", "", event);

        let headers = [
            ("ce-type", "t"),
            ("ce-id", "7"),
            ("ce-source", "/%C3%A9"),
            ("ce-specversion", "1.0"),
            ("ce-partitionkey", "k"),
            ("content-type", content_type),
            ("host", "h"),
        ];
        let attributes = cloud_event::headers(headers.into_iter().map(|(name, value)| (name, value.as_bytes())));
        let broken = cloud_event::binary(attributes.clone(), b"{", &options("").unwrap());
        assert_eq!(broken.is_err(), content_type == JSON);
        let binary = cloud_event::binary(attributes, body, &options("").unwrap()).unwrap();

        assert_eq!(structured.keys(), ["k"]);
        assert_eq!(binary.value.as_deref(), Some(body));
        assert_eq!(binary.headers[0].key, "ce_id");
        assert_eq!(structured.records, [binary]);
    }
    read("application/cloudevents-batch+json", "", r#"[{"id":"7"}]"#).has_bad_item("no attribute \"source\"");
}

#[test]
fn a_value_that_wraps_the_records_gets_the_way_to_them() {
    for (data, advice) in [
        (r#"{"type": "a", "features": [ {"id": 1}]}"#, "item of \"features\""),
        (r#"{"a":{"0":1,"1":2},"b":{"0":3,"1":4}}"#, "an array of objects"),
        (r#""[{\"id\":1}]""#, "encoded it twice"),
    ] {
        read(JSON, "key=id", data).has_bad_item(advice);
    }
}
