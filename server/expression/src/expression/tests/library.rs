//! Tests of the functions of lists, objects and numbers, of `format`, and of the macros with variables.

use super::*;

fn check_errors(cases: &[(&str, &str)]) {
    for (source, cause) in cases {
        let error = match Expression::compile(source, ALL) {
            Ok(_) => value_of(source, ORDER).unwrap_err(),
            Err(error) => error.message,
        };
        assert!(error.contains(cause), "{source}: {error}");
    }
}

#[test]
fn sums_and_extremes_of_lists_leave_out_null() {
    check(&[
        ("value.items.map(item, item.n * value.price).sum()", "52.5"),
        ("[0.1, null, 0.2].sum()", "0.3"),
        ("[[].sum(), [].min(), [null].max()]", "[0,null,null]"),
        ("[duration('1m'), duration('30s')].sum()", r#""90s""#),
        ("[value.total, value.none, value.price].max()", "10.50"),
        ("['b', null, 'a'].min()", r#""a""#),
        (
            "['2026-01-01T01:00:00+02:00', '2026-01-01T00:00:00Z'].max()",
            r#""2026-01-01T00:00:00Z""#,
        ),
        (
            "[math.greatest(1, 2.5, -3, 2, 0), math.least([4, 3]), math.least(7)]",
            "[2.5,3,7]",
        ),
    ]);
    check_errors(&[
        ("[1, value.name].sum()", "item 1 is string, not a number"),
        ("[1, value.name].max()", "cannot compare string and int"),
        ("value.user.sum()", "is map, not a list"),
        ("math.greatest(1, value.none)", "[a, b].max()"),
        ("sum(value.items)", "for a list, write value.items.sum()"),
    ]);
}

#[test]
fn lists_are_sorted_cut_and_numbered() {
    check(&[
        (
            "value.items.sortBy(item, -item.n).map(item, item.sku)",
            r#"["b-22","a-1"]"#,
        ),
        (
            "[[2, 'a'], [1, 'b'], [1, null]].sortBy(pair, pair)",
            r#"[[1,null],[1,"b"],[2,"a"]]"#,
        ),
        (
            "[[1, 2, 3].slice(1, 2), [1, 2, 3].slice(1), [1].slice(5, 9)]",
            "[[2],[2,3],[]]",
        ),
        ("value.items.reverse()[0]", r#"{"sku": "b-22", "n": 3}"#),
        (
            "[1, 1.0, '1', null, null, {'a': 1, 'b': 2}, {'b': 2, 'a': 1}].distinct()",
            r#"[1,"1",null,{"a":1,"b":2}]"#,
        ),
        (
            "value.items.transformList(i, item, item.with({'rank': i + 1, 'sku': null}))",
            r#"[{"sku":null,"n":2,"rank":1},{"sku":null,"n":3,"rank":2}]"#,
        ),
        ("[5, 6, 7].transformList(i, n, i != 1, i * n)", "[0,14]"),
        (
            "value.user.transformList(name, item, [name, item])",
            r#"[["b",1.0],["a",[ 1e2 ]]]"#,
        ),
    ]);
    check_errors(&[
        ("[1, value.name].sortBy(item, item)", "cannot compare int and string"),
        ("value.items.slice(-1, 1)", "must not be negative"),
        ("value.items.slice(2, 1)", "the start is after the end"),
        ("value.user.with(value.items)", "the second argument of `with` is list"),
        ("value.items.transformList(item, item)", "is written as in"),
        ("value.items.transformList(i, i, i)", "is written as in"),
        ("value.items.sortby(item, item)", "did you mean `sortBy`?"),
    ]);
}

#[test]
fn a_bound_value_fails_only_where_it_is_read() {
    check(&[
        ("cel.bind(n, value.total + 0.5, cel.bind(n, n * 2, n + 1.5))", "22.5"),
        ("cel.bind(n, value.absent, has(value.absent) ? n : 0)", "0"),
        (
            "[1, 2].map(a, cel.bind(b, a * 10, [3].map(c, a + b + c)))",
            "[[14],[25]]",
        ),
    ]);
    check_errors(&[
        ("cel.bind(n, value.absent, n)", "`value.absent` is missing"),
        ("cel.bind(n, n, 1)", "unknown variable `n`"),
        ("cel.bind(1, 2, 3)", "is written as in cel.bind("),
    ]);
}

#[test]
fn powers_are_exact_where_they_can_be() {
    check(&[
        (
            "[math.pow(1.1, 2), math.pow(2, -2), math.pow(0, 0), math.pow(9, 0.5)]",
            "[1.21,0.25,1,3]",
        ),
        ("math.pow(3, 50)", "717897987691852588770249"),
        (
            "[math.sqrt(2), math.log(1), math.sin(0), math.cos(0)]",
            "[1.4142135623730951,0,0,1]",
        ),
        ("math.atan2(1, 1) * 4", "3.141592653589793"),
        (
            "[math.isNaN('NaN'), math.isNaN(1), math.isNaN('Infinity'), math.isInf('-Infinity')]",
            "[true,false,false,true]",
        ),
    ]);
    check_errors(&[
        ("math.sqrt(-value.total)", "not a finite number"),
        ("math.log(value.total - 10)", "not a finite number"),
        ("math.pow(value.total, 400)", "not a finite number"),
        ("math.pow(value.total - 10, -1)", "not a finite number"),
        ("math.isNaN(value.name)", "not a number"),
    ]);
}

#[test]
fn decimals_are_read_from_signed_bytes() {
    check(&[
        ("decimal(base64.decode('B88='), 2)", "19.99"),
        (
            r"[decimal(b'\xff\x85', 1), decimal(b'\x00\x80', 0), decimal(b'\x07', -2)]",
            "[-12.3,128,700]",
        ),
        ("decimal(base64.decode('////////////////////////////'), 0)", "-1"),
        ("decimal(key, 0)", "27441"),
    ]);
    check_errors(&[
        ("decimal(value.name, 2)", "base64.decode()"),
        ("decimal(b'', 2)", "no bytes"),
        ("decimal(b'seventeen letters', 0)", "more than 38 digits"),
        ("decimal(b'a', 9999)", "the scale must be"),
    ]);
}

#[test]
fn format_writes_each_clause() {
    check(&[
        (
            "'%s owes %.2f, %d%%'.format([key, value.price, 5])",
            r#""k1 owes 10.50, 5%""#,
        ),
        (
            "'%f %.0f %.2f %.2f %.1f'.format([0.05, 2.5, -0.001, 1.005, 1e3])",
            r#""0.050000 3 0.00 1.01 1000.0""#,
        ),
        (
            "'%e %.1e %.0e %.2e'.format([1052.032911275, -9.99, 0, 0.00012])",
            r#""1.052033e+03 -1.0e+01 0e+00 1.20e-04""#,
        ),
        (
            "'%x %X %x %o %b %b'.format([-255, 255, 'hi', 8, 5, true])",
            r#""-ff FF 6869 10 101 1""#,
        ),
        (
            "'%s %s'.format([[null, b'x', timestamp], value.user])",
            r#""[null, x, 1970-01-01T00:00:01.5Z] {a: [100], b: 1}""#,
        ),
    ]);
    check_errors(&[
        ("'%d'.format([value.name])", "item 0: the value is string, not a number"),
        ("'%x'.format([value.price])", "not a whole number"),
        ("'%s'.format(key)", "a list, as in"),
        ("'%s'.format(value.items)", "a list of size 1, not 2"),
    ]);

    for source in [
        "'%s %s'.format([key])",
        "'100%'.format([key])",
        "'%é'.format([key])",
        "'%.101f'.format([size])",
    ] {
        assert!(Expression::compile(source, ALL).is_err(), "{source}");
    }
}

#[test]
fn a_name_with_spaces_gets_its_brackets_in_the_error() {
    check_errors(&[
        ("value.Store ID", r#"write value["Store ID"]"#),
        (
            "1 + value.a.?Net unit price > 5 and true",
            r#"write value.a[?"Net unit price"]"#,
        ),
        ("value.Store ID in [1]", r#"write value["Store ID"]"#),
        ("value.a and value.b", "write `&&`"),
    ]);
}

#[test]
fn the_columns_of_auction_queries_need_no_code() {
    let bid = r#"{"auction": 1107, "price": 1500000, "channel": "Baidu", "dateTime": "2015-07-15 19:05:00.250", "extra": "cacao",
        "url": "https://example.com/ab/cd/item.htm?query=1&channel_id=77"}"#;

    for (source, expected) in [
        ("0.908 * value.price", "1362000"),
        ("value.auction % 123 == 0", "true"),
        (
            "formatTime(timestamp(value.dateTime), '%Y-%m-%d %H:%M')",
            r#""2015-07-15 19:05""#,
        ),
        (
            "cel.bind(hour, timestamp(value.dateTime).getHours(), hour >= 8 && hour <= 18 ? 'day' : hour == 19 ? 'dusk' : 'night')",
            r#""dusk""#,
        ),
        ("size(value.extra.split('c')) - 1", "2"),
        (
            "{'apple': '0', 'baidu': '3'}[?value.channel.lower()].orValue('none')",
            r#""3""#,
        ),
        ("regex.extract(value.url, '(?:&|^)channel_id=([^&]*)')", r#""77""#),
        ("[value.url.split('/')[?3], value.url.split('/')[?9]]", r#"["ab",null]"#),
        ("value.dateTime <= '2015-07-15 19:05:01'", "true"),
    ] {
        assert_eq!(value_of(source, bid).as_deref(), Ok(expected), "{source}");
    }
}

#[test]
fn sorting_and_formatting_are_paid_for() {
    let long = format!("[{}0]", "1e9000,".repeat(5_000));
    for source in [
        "value.map(number, '%f'.format([number]))",
        "value.transformList(i, number, value.distinct()[0])",
        "value.map(number, value.sortBy(other, other)[0])",
    ] {
        assert!(value_of(source, &long).unwrap_err().contains("too costly"), "{source}");
    }
}

proptest! {
    #[test]
    fn sorting_is_stable(numbers in prop::collection::vec(0..100_i32, 0..70)) {
        let mut expected = numbers.clone();
        expected.sort_by_key(|number| number % 7);

        let sorted = value_of("value.sortBy(number, number % 7)", &format!("{numbers:?}"));
        prop_assert_eq!(sorted, Ok(format!("{expected:?}").replace(' ', "")));
    }
}
