//! What PostgreSQL makes of the statements is tested in `tests/cluster/postgres_sinks.py`.

use proptest::prelude::*;

use super::*;

fn table(upsert: &[&str]) -> Table {
    let columns = ["id", "day", "a\"; --", "total"].map(|name| Column {
        name: name.to_owned(),
        type_name: "text".to_owned(),
        output_function: "textout".to_owned(),
        is_array: false,
        is_required: false,
        is_generated: name == "total",
        is_always_identity: false,
    });
    let upsert = Vec::from_iter(upsert.iter().map(|name| (*name).to_owned()));
    Table::new("public.t".to_owned(), columns.into(), &upsert).unwrap()
}

fn record<'a>(key: Option<&'a str>, value: Option<&'a str>) -> Readable<'a> {
    Readable {
        key: key.map(str::as_bytes),
        key_json: None,
        value: value.map(str::as_bytes),
    }
}

fn row(upsert: &[&str], key: Option<&str>, value: Option<&str>) -> String {
    match table(upsert).statements([record(key, value)].into_iter()) {
        Ok(mut statements) => statements.remove(0).rows,
        Err(misfits) => misfits[0].1.to_string(),
    }
}

#[test]
fn only_neighbours_with_the_same_fields_share_a_statement() {
    let values = [
        r#"{"id":1,"day":2}"#,
        r#"{"day":4,"ID":3}"#,
        r#"{"a\"; --":5}"#,
        r#"{"id":6,"day":7}"#,
    ];
    let records = values.iter().map(|value| record(None, Some(value)));
    let statements = table(&[]).statements(records).unwrap();

    assert_eq!(
        Vec::from_iter(statements.iter().map(|statement| &statement.rows)),
        [r#"[{"0":1,"1":2},{"1":4,"0":3}]"#, r#"[{"2":5}]"#, r#"[{"0":6,"1":7}]"#]
    );
    assert!(statements[1].sql.starts_with(r#"INSERT INTO public.t ("a""; --") "#));
}

#[test]
fn the_key_gives_the_upsert_columns_that_the_value_lacks() {
    for (upsert, key, value, expected) in [
        (&["id"][..], "007", None, r#"[{"0":"007"}]"#),
        (&["id"], "7", Some(r#"{"day":1}"#), r#"[{"1":1,"0":"7"}]"#),
        (&["id"], "7", Some(r#"{"id":8}"#), r#"[{"0":8}]"#),
        (
            &["id", "day"],
            r#"{"id":7,"day":1,"shop":2}"#,
            None,
            r#"[{"0":7,"1":1}]"#,
        ),
        (
            &["id", "day"],
            "[7,1]",
            Some(r#"{"id":7,"day":1,"other":null}"#),
            r#"[{"0":7,"1":1}]"#,
        ),
        (&["day", "id"], "[1, 7]", None, r#"[{"1":1,"0":7}]"#),
        (&["day", "id"], "[1, 7]", Some(r#"{"day":2}"#), r#"[{"1":2,"0":7}]"#),
    ] {
        assert_eq!(row(upsert, Some(key), value), expected);
    }
}

#[test]
fn a_record_that_does_not_fit_names_the_cause() {
    for (upsert, key, value, cause) in [
        (&[][..], None, Some("[1]"), "not a JSON object"),
        (&[], None, Some(r#"{"id":1"#), "not a JSON object"),
        (&[], None, Some(r#"{"name":1}"#), "no column `name`"),
        (&[], None, Some(r#"{"total":1}"#), "generates column `total`"),
        (&[], None, Some(r#"{"ID":1,"id":2}"#), "two fields"),
        (&[], Some("7"), None, "only in a sink with `upsert`"),
        (&["id"], None, Some(r#"{"id":null}"#), "is null"),
        (&["id"], Some(r#"["a"]"#), None, "text or JSON"),
        (&["id"], Some(r#"{"id":"a"}"#), Some("{}"), "text or JSON"),
        (&["id"], Some("null"), Some("{}"), "text or JSON"),
        (&["id"], Some("\0\0\0\0\x01\x06"), None, "is binary"),
        (
            &["id", "day"],
            Some("[1,7]"),
            Some(r#"{"id":7,"day":1}"#),
            "another order",
        ),
        (&["id"], None, None, "key of the tombstone"),
        (&["id", "day"], Some("7"), Some(r#"{"day":1}"#), "nor the key"),
        (&["id", "day"], Some("[7]"), None, "key of the tombstone"),
    ] {
        let outcome = row(upsert, key, value);
        assert!(outcome.contains(cause), "{outcome}");
    }
}

proptest! {
    #[test]
    fn no_text_of_a_record_gets_into_sql(key in "\\PC{0,12}", text in "\\PC{0,12}") {
        let table = table(&["id"]);
        let write = |key: &str, text: &str| {
            let value = serde_json::json!({ "day": text }).to_string();
            table.statements([record(Some(key), Some(&value))].into_iter())
        };

        if let Ok(statements) = write(&key, &text) {
            prop_assert_eq!(&statements[0].sql, &write("a", "b").unwrap()[0].sql);
            let rows: Vec<serde_json::Value> = serde_json::from_str(&statements[0].rows).unwrap();
            prop_assert_eq!(&rows[0]["1"], &serde_json::json!(text));
        }
    }
}
