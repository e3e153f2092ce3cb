//! Tests of the language: results, errors and limits.

mod library;

use model::{Offset, PartitionIndex, Timestamp};
use proptest::prelude::*;

use super::*;
use crate::compile::nearest;

const ALL: Scope = Scope {
    has_window: true,
    has_position: true,
};
const ORDER: &str = r#"{"total": 10, "price": 10.50, "big": 18446744073709551615, "none": null, "name": " Zo\u00eb Roe ",
    "user": {"b": 1.0, "a": [ 1e2 ]}, "items": [{"sku": "a-1", "n": 2}, {"sku": "b-22", "n": 3}], "twice": 1, "twice": 2,
    "at": "2026-03-29T01:30:00.123456+01:00", "inner": "{\"z\": 1.50, \"y\": [\"q\"]}",
    "long": 1234567890123456789012345678901234567890123}"#;

fn with_record<T>(value: &str, work: impl FnOnce(&Record<'_>, &Budget) -> Result<T, Error>) -> Result<T, String> {
    let (key, value) = (Payload::new(Some(&b"k1"[..])), Payload::new(Some(value.as_bytes())));
    let headers = [(&b"h"[..], Some(&b"old"[..])), (&b"h"[..], Some(&b"new"[..]))];
    let record = Record {
        headers: &headers,
        partition: PartitionIndex::new(2),
        offset: Offset::new(7),
        timestamp: Timestamp::from_millis(1_500),
        window: Some([0, 60_000].map(Timestamp::from_millis)),
        ..Record::new(&key, &value)
    };
    work(&record, &Budget::for_bytes(record.size_bytes())).map_err(|error| error.to_string())
}

fn compiled(source: &str) -> Expression {
    Expression::compile(source, ALL).unwrap_or_else(|error| panic!("{source}: {error}"))
}

fn text(bytes: Option<&[u8]>) -> String {
    bytes.map_or_else(|| "none".to_owned(), |it| String::from_utf8_lossy(it).into_owned())
}

fn value_of(source: &str, value: &str) -> Result<String, String> {
    let expression = compiled(source);
    with_record(value, |record, budget| {
        let written = expression.evaluate(record, budget)?.into_value(budget)?;
        Ok(text(written.as_deref()))
    })
}

fn check(cases: &[(&str, &str)]) {
    for (source, expected) in cases {
        assert_eq!(value_of(source, ORDER), Ok((*expected).to_owned()), "{source}");
    }
}

#[test]
fn numbers_are_exact() {
    check(&[
        ("0.1 + 0.2", "0.3"),
        ("0.1 + 0.2 == 0.3", "true"),
        ("value.total * 1.2", "12"),
        ("value.price * 3 - 0.01", "31.49"),
        ("-value.price", "-10.5"),
        ("value.price % 4", "2.5"),
        ("value.big - 1", "18446744073709551614"),
        ("value.big * 1.5", "27670116110564327422.5"),
        (
            "value.big == 18446744073709551615u && value.big > 18446744073709551614.5",
            "true",
        ),
        ("0.12345678901234567890123 * 10", "1.2345678901234567890123"),
        ("[-1.5, 2.5]", "[-1.5,2.5]"),
        ("value.total / 4", "2.5"),
        ("value.price / 0.7", "15"),
        ("value.total / 3", "3.3333333333333335"),
        ("value.total / 3 * 3", "10"),
        ("int(value.big / 7)", "2635249153387078802"),
        ("value.?none.orValue(5) / 2", "2.5"),
        ("(true ? value.total : 1) / 4", "2.5"),
        (
            "[int(value.total) / 4, offset / 2, 9 / 5 * value.total, value.total % 7 / 2]",
            "[2.5,3.5,18,1.5]",
        ),
        ("1e30 + 1e-20", "1000000000000000000000000000000"),
        (
            "[round(2.5), round(-2.5), math.round(2.675, 2), round(1250, -2), round(1e-60)]",
            "[3,-3,2.68,1300,0]",
        ),
        (
            "[floor(-1.5), math.ceil(-1.5), floor(1.29, 1), ceil(1.21, 1), ceil(1e-60)]",
            "[-2,-1,1.2,1.3,1]",
        ),
        (
            "[abs(-3), math.abs(-0.5), int(-2.9), int('12'), double('1.10'), uint(3.0)]",
            "[3,0.5,-2,12,1.1,3]",
        ),
    ]);
}

#[test]
fn times_in_text_compare_as_times() {
    for source in [
        "value.at == '2026-03-29T00:30:00.123456000Z' && value.at < '2026-03-29T01:00:00Z'",
        "'2026-01-31T10:00:00.500Z' > '2026-01-31T10:00:00Z'",
        "'2026-01-31T10:00:00.000Z' in ['2026-01-31T10:00:00Z']",
        "[{'at': '2026-01-31T10:00:00.000Z'}] == [{'at': '2026-01-31T11:00:00+01:00'}]",
        "value.at > timestamp && timestamp < value.at && timestamp == '1970-01-01T00:00:01.500Z'",
        "'2026-01-31T00:30:00+01:00' >= '2026-01-31' && '2026-01-31' == '2026-01-31T00:00:00.000Z'",
        "'2026-01-31T08:30:00.000' <= '2026-01-31 08:30'",
        "'08:30:00.000' == '08:30' && '08:30:00' != '08:30'",
        "'12m' != '012m' && '12s' != '012s' && !('720s' in ['12m']) && '1h' < '2m' && '1.500s' == '1.5s'",
        "'9s' < '10s' && '90s' < '5m' && '1.500s' == duration('1500ms') && '-2s' < '-1s'",
        "'9' > '10' && value.at > '2026-03' && '2026-01-31-b' > '2026-01-31-a' && timestamp != 'soon'",
        "size({'2026-01-31T10:00:00Z': 1, '2026-01-31T10:00:00.0Z': 2}) == 2",
    ] {
        check(&[(source, "true")]);
    }
}

#[test]
fn json_keeps_its_order_and_its_digits() {
    check(&[
        ("value.price", "10.50"),
        ("value.long", "1234567890123456789012345678901234567890123"),
        ("value.user", r#"{"b": 1.0, "a": [ 1e2 ]}"#),
        ("{'z': value.price, 'a': value.user.a}", r#"{"z":10.50,"a":[ 1e2 ]}"#),
        ("value.user.map(name, name)", r#"["b","a"]"#),
        (
            "value.user == {'a': [100], 'b': 1} && value.user != {'a': [100]}",
            "true",
        ),
        ("[value.twice, size(value), headers.h]", r#"[2,11,"new"]"#),
        ("json.decode(value.inner)", r#"{"z":1.50,"y":["q"]}"#),
        ("json.parse(value.inner).y[0]", r#""q""#),
        ("json.encode([1, 'a\"\\n\\u0001'])", r#""[1,\"a\\\"\\n\\u0001\"]""#),
    ]);
}

#[test]
fn optional_fields_are_null_if_they_are_missing() {
    check(&[
        ("value.?coupon.orValue('')", r#""""#),
        ("value.?total.orValue(value.missing)", "10"),
        ("value.?none.orValue(1) + value.none.?name.orValue(2)", "3"),
        ("value.?a.b[0].c", "none"),
        (
            "[value.items[?5].sku, value[?'total'], value.?a.or(value.?total).value()]",
            "[null,10,10]",
        ),
        (
            "[?value.?a, ?value.?total, ?optional.none(), ?optional.of(1)]",
            "[10,1]",
        ),
        ("{?'a': value.?a, 'b': value.?b}", r#"{"b":null}"#),
        (
            "[has(value.none), has(value.a), has(value.?a.b), value.?none.hasValue()]",
            "[true,false,false,false]",
        ),
    ]);
}

#[test]
fn a_value_that_is_no_object_does_not_just_lack_a_field() {
    for source in ["has(value.a)", "value.?a.hasValue()", "value[?'a'].hasValue()"] {
        for (value, cause) in [
            (r#"{"a":1,"b":NaN}"#, "not valid JSON"),
            (r#"{"a":"#, "not valid JSON"),
            ("[1]", "is list"),
        ] {
            assert!(
                value_of(source, value).unwrap_err().contains(cause),
                "{source} on {value}"
            );
        }
        assert_eq!(value_of(source, "\u{feff}{\"a\":1}"), Ok("true".to_owned()), "{source}");
    }
}

#[test]
fn conditions_and_loops_follow_cel() {
    check(&[
        ("value.items.map(it, it.n * 2)", "[4,6]"),
        ("value.items.map(it, it.n > 2, it.sku)", r#"["b-22"]"#),
        ("value.items.filter(it, it.n == 2)", r#"[{"sku": "a-1", "n": 2}]"#),
        ("[1, 2].map(a, [10, 20].map(b, a + b))", "[[11,21],[12,22]]"),
        (
            "[[1].all(a, a > 1), [].all(a, a > 1), [1, 2].exists_one(a, a > 0)]",
            "[false,true,false]",
        ),
        ("[0, 1].exists(a, 1 / a == 1) && ![0, 1].all(a, 1 / a == 2)", "true"),
        (
            "[value.a && false, true || value.a, value.total > 5 ? 'x' : value.a]",
            r#"[false,true,"x"]"#,
        ),
        (
            "[10.0 in [1, value.total], 'b' in value.user, 'c' in value.user, '1' in [1]]",
            "[true,true,false,false]",
        ),
        ("{10: 'ten'}[value.total] + value.items[1.0].sku", r#""tenb-22""#),
        ("value.user.a + [key, partition, size > 100]", r#"[1e2,"k1",2,true]"#),
    ]);
}

#[test]
fn texts_are_changed_by_characters() {
    check(&[
        ("value.name.trim().split(' ')", r#"["Zoë","Roe"]"#),
        (
            "['a,b,c'.split(',', 2), 'äb'.split(''), 'abc'.split('', 2), ''.split(',')]",
            r#"[["a","b,c"],["ä","b"],["a","bc"],[""]]"#,
        ),
        (
            "value.items.map(it, it.sku).join('+') + ['a', 'b'].join()",
            r#""a-1+b-22ab""#,
        ),
        (
            "['Zoë'.upperAscii(), upper('Zoë'), 'ÄB'.lowerAscii(), 'ÄB'.lower()]",
            r#"["ZOë","ZOË","Äb","äb"]"#,
        ),
        (
            "['aaa'.replace('a', 'bb'), 'aaa'.replace('a', '', 2)]",
            r#"["bbbbbb","a"]"#,
        ),
        ("['äöüx'.substring(1, 3), 'äöüx'.substring(4)]", r#"["öü",""]"#),
        (
            "['äbäb'.indexOf('b'), 'äbäb'.indexOf('b', 2), 'äbäb'.lastIndexOf('ä'), 'a'.indexOf('z')]",
            "[1,3,2,-1]",
        ),
        (
            r"[regex.extract('b-22', r'-(\d+)'), regex.extract('b', r'\d').orValue('')]",
            r#"["22",""]"#,
        ),
        (r"regex.extractAll('a1 b22', r'\d+')", r#"["1","22"]"#),
        (r"regex.replace('a-1 b-2', r'(\w)-(\d)', r'\2$\1', 1)", r#""1$a b-2""#),
        (
            "[base64.encode('hi?>'), string(base64.decode('aGk_Pg')), b'hi']",
            r#"["aGk/Pg==","hi?>","aGk="]"#,
        ),
        ("bytes('plain')", "plain"),
        (
            "sha256('abc')",
            r#""ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad""#,
        ),
        (
            "[string(value.price), string(true), bool('true')]",
            r#"["10.5","true",true]"#,
        ),
    ]);
}

#[test]
fn times_are_read_and_written_in_any_zone() {
    check(&[
        (
            "window",
            r#"{"start":"1970-01-01T00:00:00Z","end":"1970-01-01T00:01:00Z"}"#,
        ),
        (
            "[timestamp, window.end - timestamp]",
            r#"["1970-01-01T00:00:01.5Z","58.5s"]"#,
        ),
        (
            "timestamp(value.at) + duration('1h30m')",
            r#""2026-03-29T02:00:00.123456Z""#,
        ),
        (
            "timestamp('2026-01-31 10:00:00.000001')",
            r#""2026-01-31T10:00:00.000001Z""#,
        ),
        ("timestamp('9999-12-31T23:59:59Z')", r#""9999-12-31T23:59:59Z""#),
        ("timestamp(1700000000.25) == timestamp('1700000000250', 'ms')", "true"),
        (
            "[int(timestamp), unixTime(timestamp, 'ms'), unixTime(timestamp(-0.5))]",
            "[1,1500,-1]",
        ),
        (
            "formatTime(timestamp(value.at), '%d.%m.%Y %H:%M')",
            r#""29.03.2026 00:30""#,
        ),
        (
            "timestamp('2026-03-29T01:00:00Z').formatTime('%H:%M %z', 'europe/berlin')",
            r#""03:00 +0200""#,
        ),
        (
            "parseTime('2026/07/01 12:00', '%Y/%m/%d %H:%M', 'America/New_York')",
            r#""2026-07-01T16:00:00Z""#,
        ),
        (
            "parseTime('01/Jul/2026:12:00:00 +0530', '%d/%b/%Y:%T %z', 'Asia/Tokyo')",
            r#""2026-07-01T06:30:00Z""#,
        ),
        ("parseTime('20260701', '%Y%m%d')", r#""2026-07-01T00:00:00Z""#),
        (
            "[timestamp('2024-12-31T23:04:05.006Z')].map(t, [t.getFullYear(), t.getMonth(), t.getDate(), t.getDayOfMonth(), \
             t.getDayOfWeek(), t.getDayOfYear(), t.getHours(), t.getMinutes(), t.getSeconds(), t.getMilliseconds(), \
             t.getFullYear('Asia/Tokyo'), t.getMinutes('-00:30')])",
            "[[2024,11,31,30,2,365,23,4,5,6,2025,34]]",
        ),
        (
            "[duration('-1.5h').getMinutes(), duration('1s500ms').getMilliseconds()]",
            "[-90,1500]",
        ),
    ]);
}

#[test]
fn errors_name_the_expression_and_the_cause() {
    for (source, cause) in [
        ("value.user.address.city", "the field `value.user.address` is missing"),
        ("value.items[0].price", "the field `value.items[0].price` is missing"),
        ("value.user['a-b']", "the field `value.user[\"a-b\"]` is missing"),
        (
            "value.none.a",
            "the field `value.none.a` is missing, because `value.none` is null",
        ),
        ("value.name.a", "because `value.name` is string, not a JSON object"),
        ("value.items[2]", "the list has no item `value.items[2]`"),
        ("1 + value.none", "`value.none` is null"),
        ("value.none.trim()", "`value.none` is null"),
        ("value.name > 1", "cannot compare string and int"),
        (
            "value.total.trim()",
            "the first argument of `trim` is int, not a string",
        ),
        ("value.total ? 1 : 2", "`value.total` is int, not true or false"),
        ("value.price / 0.0", "division by zero"),
        ("value.big + 1", "overflow"),
        ("value.price * 1e308", "overflow"),
        ("value.price * 1e-300 * 1e-300", "overflow"),
        ("double(value.name)", "is not a number"),
        (
            "value.name.substring(0, 99)",
            "position 99 is outside a text of 9 characters",
        ),
        ("json.decode(value.name)", "is not valid JSON"),
        ("timestamp(value.name)", "parseTime"),
        ("timestamp(value.total * 170000000000)", "timestamp(NUMBER, \"ms\")"),
        ("parseTime(value.name, '%Y')", "does not fit the pattern"),
        ("parseTime('1/3/' + string(value.total), '%m/%d/%Y')", "read it with %y"),
    ] {
        let error = value_of(source, ORDER).unwrap_err();
        assert!(
            error.starts_with(&format!("`{source}`: ")) && error.contains(cause),
            "{error}"
        );
    }
}

#[test]
fn compile_errors_point_at_the_mistake() {
    for (marked, message) in [
        ("value.a >§", "incomplete"),
        ("value.a §= 1", "write `==`"),
        ("value.a > 1 §and true", "write `&&`"),
        (
            "value.vaule + §vaule.a",
            "unknown variable `vaule`; did you mean `value`?",
        ),
        ("'é' + §paid", "write value.paid for a field or \"paid\" for text"),
        ("§list", "unknown variable `list`"),
        ("key == 'http://a' && value.n §// 60", "math.floor(a / b)"),
        (r"key.matches(§'\d')", "raw string"),
        ("regex.§replace(key, '(a)(b)', '$2')", r#"r"\2", not $2"#),
        ("value.a.all(item, item > 0) && §item", "unknown variable `item`"),
        ("key.trim().§startswith('a')", "did you mean `startsWith`?"),
        ("math.§rond(1)", "did you mean `math.round`?"),
        ("key.trim() + key.§trim(1)", "`trim` takes 1 argument, not 2"),
        ("value.a.§map(it)", "value.items.map(item, item > 0)"),
        ("1 + §sum(value.a)", "only in the `fields` of an aggregate"),
        ("§window.start", "bounded windows"),
        ("1 + §offset", "step with state"),
        ("key.§matches('(')", "unclosed group"),
        ("regex.§extract(key, '(a)(b)')", "one group"),
        ("timestamp.§getHours('Berlin')", "unknown time zone `Berlin`"),
        ("§formatTime(timestamp, 'yyyy-MM-dd')", "has no `%`"),
        ("§parseTime(key, '%Y', 'CEST')", "unknown time zone"),
        ("§timestamp(value.at, 'millis')", "unknown unit"),
        ("timestamp - §duration('1 day')", "without spaces"),
    ] {
        let error = Expression::compile(&marked.replace('§', ""), Scope::default()).unwrap_err();
        assert!(error.message.contains(message), "{marked}: {error}");
        assert_eq!(Some(error.at), marked.find('§'), "{marked}: {error}");
    }
    let error = Expression::compile("window.strat", ALL).unwrap_err();
    assert!(error.message.contains("did you mean `start`?"), "{error}");
    assert_eq!(
        ["filtre", "x", "group"].map(|it| nearest(it, ["map", "filter", "a"])),
        [Some("filter"), None, None]
    );
}

#[test]
fn equal_values_give_equal_keys() {
    for (source, expected) in [
        ("value.items[0].sku", "a-1"),
        ("value.price", "10.5"),
        ("value.user", r#"{"b":1,"a":[100]}"#),
        ("value.long", "1234567890123456789012345678901234567890123"),
        ("[key, true]", r#"["k1",true]"#),
        ("window.end", "1970-01-01T00:01:00Z"),
        ("b'raw'", "raw"),
        ("value.none", "none"),
    ] {
        let expression = compiled(source);
        let key = with_record(ORDER, |record, budget| {
            let key = expression.evaluate(record, budget)?.into_key(budget)?;
            Ok(text(key.as_deref()))
        });
        assert_eq!(key, Ok(expected.to_owned()), "{source}");
    }
}

#[test]
fn the_digits_of_an_event_time_give_its_unit() {
    let expression = compiled("value");
    let time = |value: &str| {
        let other_forms = |text: &str| (text == "noon").then_some(12_i64);
        with_record(value, |record, budget| expression.time(record, budget, other_forms)).map(|read| read.time.millis())
    };
    for (value, expected) in [
        ("1000", 1_000),
        ("1700000000123.9", 1_700_000_000_123),
        (r#""1700000000123""#, 1_700_000_000_123),
        (r#""1970-01-01T01:00:01.0019+01:00""#, 1_001),
        ("noon", 12),
        ("1700000000.5", 1_700_000_000_500),
        (r#""1700000000""#, 1_700_000_000_000),
        ("1700000000123456", 1_700_000_000_123),
        ("1700000000123456789", 1_700_000_000_123),
    ] {
        assert_eq!(time(value), Ok(expected), "{value}");
    }
    for (value, cause) in [
        ("170000000012345678", "name its unit"),
        ("-1", "before 1970"),
        (r#""20260131""#, "not an RFC 3339 time"),
        ("null", "the result is null"),
    ] {
        assert!(time(value).unwrap_err().contains(cause), "{value}");
    }
}

#[test]
fn all_that_grows_is_paid_for() {
    let long = format!("\"{}\"", "a".repeat(100_000));
    for source in [
        "value.replace('a', value)",
        "value.split('').join(value)",
        "value.split('').map(it, value)",
        r"regex.replace(value, 'a', value)",
        "[[value, value, value, value]].map(a, a + a + a + a).map(a, a + a + a + a).map(a, a + a + a + a)",
    ] {
        assert!(value_of(source, &long).unwrap_err().contains("too costly"), "{source}");
    }
    let error = value_of("value.replace('a', value.substring(0, 90))", &long).unwrap_err();
    assert!(error.contains("the result is larger than"), "{error}");
}

#[test]
fn a_small_record_has_a_small_budget() {
    let (source, list) = ("value.l.all(a, value.l.all(b, true))", "0,".repeat(99));
    let record = |padding: usize| format!(r#"{{"l":[{list}0],"p":"{}"}}"#, " ".repeat(padding));
    assert!(value_of(source, &record(0)).unwrap_err().contains("too costly"));
    assert_eq!(value_of(source, &record(2_000)), Ok("true".to_owned()));
}

#[test]
fn deep_json_is_passed_on_but_not_taken_apart() {
    let deep = "[".repeat(5_000) + &"]".repeat(5_000);
    assert_eq!(value_of("value", &deep), Ok(deep.clone()));
    for source in ["value == value", "json.decode(value_text)"] {
        assert!(value_of(source, &deep).unwrap_err().contains("levels deep"), "{source}");
    }
}

fn any_source() -> impl Strategy<Value = String> {
    let leaves = "value value.price value.big value.name value.items value.none value.long key timestamp 0 -1 2 1e308 1e-300 \
                  -9223372036854775808 '' '%s' 'UTC' b'\\xff' duration('-87000000h') true";
    let leaves: Vec<String> = leaves.split(' ').map(str::to_owned).collect();
    let functions: Vec<&'static str> = crate::functions::names().collect();
    let operators = vec!["+", "-", "*", "/", "%", "<", "==", "in", "&&"];
    prop::sample::select(leaves).prop_recursive(3, 12, 3, move |inner| {
        let calls = (
            prop::sample::select(functions.clone()),
            prop::collection::vec(inner.clone(), 1..4),
        );
        let operations = (inner.clone(), prop::sample::select(operators.clone()), inner.clone());
        prop_oneof![
            calls.prop_map(|(name, arguments)| format!("{name}({})", arguments.join(", "))),
            operations.prop_map(|(left, operator, right)| format!("({left} {operator} {right})")),
            (inner.clone(), inner).prop_map(|(of, index)| format!("({of})[{index}]")),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2_000))]

    #[test]
    fn any_expression_fails_or_gives_json(source in any_source()) {
        if let Ok(expression) = Expression::compile(&format!("[{source}]"), ALL) {
            let written = with_record(ORDER, |record, budget| expression.evaluate(record, budget)?.into_value(budget));
            if let Ok(Some(json)) = written {
                prop_assert!(serde_json::from_slice::<serde_json::Value>(&json).is_ok(), "{}", source);
            }
        }
    }
}
