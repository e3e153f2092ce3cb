//! Tests of the aggregate functions, of their independence of order, and of their stored form.

use model::Offset;
use proptest::prelude::*;

use super::*;

pub(super) fn aggregator(sources: &[&str]) -> Aggregator {
    let field = |(at, source): (usize, &&str)| {
        let field = Aggregation::compile(source, Scope::default(), true);
        (
            format!("f{at}"),
            field.unwrap_or_else(|error| panic!("{source}: {error}")),
        )
    };
    Aggregator::new(sources.iter().enumerate().map(field).collect())
}

pub(super) fn stored(accumulator: &Accumulator) -> Vec<u8> {
    let mut bytes = Vec::new();
    accumulator.write(&mut bytes);
    bytes
}

pub(super) fn of_record(aggregator: &Aggregator, value: &str, time: i64, offset: i64) -> Result<Vec<u8>, Error> {
    let (key, value) = (Payload::new(None), Payload::new(Some(value.as_bytes())));
    let record = Record {
        timestamp: Timestamp::from_millis(time),
        offset: Offset::new(offset),
        ..Record::new(&key, &value)
    };
    let mut accumulator = aggregator.accumulator();
    aggregator.start(&record, &mut accumulator)?;
    Ok(stored(&accumulator))
}

fn of_values<T: ToString>(aggregator: &Aggregator, values: impl IntoIterator<Item = T>) -> Vec<Vec<u8>> {
    let record = |(offset, value): (i64, T)| of_record(aggregator, &value.to_string(), 0, offset).unwrap();
    (0..).zip(values).map(record).collect()
}

pub(super) fn merged(aggregator: &Aggregator, parts: &[Vec<u8>]) -> Vec<u8> {
    let mut accumulator = aggregator.accumulator();
    for part in parts {
        accumulator.merge(part).unwrap();
    }
    stored(&accumulator)
}

/// Merges groups of this size, and then the groups from the last to the first.
fn merged_in_groups(aggregator: &Aggregator, parts: &[Vec<u8>], size: usize) -> Vec<u8> {
    let groups: Vec<_> = parts.chunks(size).rev().map(|it| merged(aggregator, it)).collect();
    merged(aggregator, &groups)
}

/// The JSON of the only field.
pub(super) fn result(aggregator: &Aggregator, accumulator: &[u8]) -> Result<String, String> {
    match aggregator.result(accumulator, b"k", [0, 1_000].map(Timestamp::from_millis)) {
        (json, None) => Ok(String::from_utf8_lossy(&json["{\"f0\":".len()..json.len() - 1]).into_owned()),
        (_, Some(error)) => Err(error.to_string()),
    }
}

fn field_of(source: &str, values: &str) -> Result<String, String> {
    let aggregator = aggregator(&[source]);
    result(
        &aggregator,
        &merged(&aggregator, &of_values(&aggregator, values.split(' '))),
    )
}

#[test]
fn min_and_max_compare_times_in_text_as_times_in_any_order() {
    for mut ascending in [
        [
            "2026-01-31T10:30:00+01:00",
            "2026-01-31T10:00:00Z",
            "2026-01-31T10:00:00.500Z",
        ],
        ["2026-01-31T11:00:00+05:00", "2026-01-31T09:00:00Z", "2026-01-31T10"],
        ["0.900s", "9.500s", "90s"],
        ["012m", "11x", "9h"],
    ]
    .map(|texts| texts.map(|it| format!("{it:?}")))
    {
        let expected = format!("[{},{}]", ascending[0], ascending[2]);
        for _ in 0..ascending.len() {
            ascending.rotate_left(1);
            assert_eq!(
                field_of("[min(value), max(value)]", &ascending.join(" ")).unwrap(),
                expected
            );
        }
    }
}

#[test]
fn top_gives_the_items_with_the_greatest_orders() {
    for (source, values, expected) in [
        ("top(2, value, value)", "3 10 null -4 9.5", "[10,9.5]"),
        ("top(9, -value, value * 2)", "3 1 3", "[2,6,6]"),
        ("top(2, value, value)", "null", "[]"),
        ("top(1, value, null)", "1", "[null]"),
        (
            "top(1, value[0], value[1])[0]",
            r#"[1,"a"] [2,{"b":1.50}]"#,
            r#"{"b":1.50}"#,
        ),
        (
            "top(3, [value[0], -value[1]], value)",
            "[1,1] [2,5] [2,3]",
            "[[2,3],[2,5],[1,1]]",
        ),
        (
            "top(3, value, value)",
            "[1,null] [null,9] [1,0]",
            "[[1,0],[1,null],[null,9]]",
        ),
        ("top(2, value[0], value[1])", "[1,3] [1,1] [1,2]", "[1,2]"),
        (
            "top(2, value[0], value[1], 'ties')",
            "[2,4] [1,3] [0,5] [1.0,1]",
            "[4,1,3]",
        ),
        ("top(3, value, value)", r#""9s" 1 "10s""#, r#"[1,"10s","9s"]"#),
    ] {
        assert_eq!(field_of(source, values).as_deref(), Ok(expected), "{source}");
    }
}

#[test]
fn a_tie_in_top_goes_to_the_earlier_event_time() {
    let aggregator = aggregator(&["top(2, 1, value)"]);
    let records =
        [("1", 30), ("2", 10), ("3", 20)].map(|(value, time)| of_record(&aggregator, value, time, 0).unwrap());

    assert_eq!(result(&aggregator, &merged(&aggregator, &records)).unwrap(), "[2,3]");
}

#[test]
fn top_says_how_it_is_written() {
    for source in [
        "top(value, value)",
        "top(0, value, value)",
        "top(10001, value, value)",
        "top(value, value, value)",
        "top(1, value, value, 'all')",
    ] {
        let error = Aggregation::compile(source, Scope::default(), true).unwrap_err();
        assert!(
            error.message.starts_with("`top` takes a number from 1 to 10000"),
            "{source}"
        );
    }
}

proptest! {
    #[test]
    fn top_is_the_same_however_its_records_are_merged(
        records in proptest::collection::vec((0..4, 0..3, 0_i64..3), 1..30),
        size in 1_usize..6,
    ) {
        let aggregator = aggregator(&["[top(3, value[0], value[1]), top(3, value[0], value[1], 'ties')]"]);
        let of_one = |(order, item, time): &(i32, i32, i64)| of_record(&aggregator, &format!("[{order},{item}]"), *time, 0).unwrap();
        let parts = Vec::from_iter(records.iter().map(of_one));

        let mut sorted = records.clone();
        sorted.sort_by_key(|(order, item, time)| (-order, *time, *item));
        let last_order = sorted[sorted.len().min(3) - 1].0;
        let best = Vec::from_iter(sorted.iter().take(3).map(|record| record.1));
        let tied = Vec::from_iter(sorted.iter().filter(|record| record.0 >= last_order).map(|record| record.1));

        let found = result(&aggregator, &merged_in_groups(&aggregator, &parts, size)).unwrap();
        prop_assert_eq!(found, format!("{:?}", [best, tied]).replace(' ', ""));
    }
}

#[test]
fn functions_give_the_results_of_sql() {
    for (source, values, expected) in [
        ("count()", "1 null 2", "3"),
        ("count_distinct(value)", r#""12m" "012m" "720s""#, "3"),
        (
            "count_distinct(value)",
            r#""2026-03-01T10:00:00.000Z" "2026-03-01T11:00:00+01:00" "2026-03-01T11:00:00Z""#,
            "2",
        ),
        ("count(value)", "true false null true", "2"),
        ("sum(value)", "0.1 0.2 null", "0.3"),
        ("sum(value)", "1 -1", "0"),
        (
            "sum(value)",
            "18446744073709551615 18446744073709551615 -1",
            "36893488147419103229",
        ),
        ("sum(value)", "1e30 1e-20 -1e30", "0.00000000000000000001"),
        (
            "sum(value)",
            "-1e30 1e-20",
            "-999999999999999999999999999999.99999999999999999999",
        ),
        ("sum(value) * 2", "1e300 1 -1e300", "2"),
        ("sum(value.?a)", r#"{"a":1.25} {} {"a":2}"#, "3.25"),
        ("avg(value)", "1 null 2", "1.5"),
        ("round(avg(value), 2)", "1 1 2", "1.33"),
        ("count(value > 1) / count()", "1 2", "0.5"),
        ("[min(value), max(value)]", "9 10.50 null -2e0", "[-2e0,10.50]"),
        ("[min(value), max(value)]", "b ä a", r#"["a","ä"]"#),
        ("max(timestamp(value)) - min(timestamp(value))", "5 -5 0", r#""10s""#),
        (
            "[first(value), last(value).b]",
            r#"null [1.0] 2 {"b":true} null"#,
            "[[1.0],true]",
        ),
        (
            "count_distinct(value)",
            r#"1 1.0 10e-1 "1" null {"a":1,"b":2} {"b":2.0,"a":1}"#,
            "3",
        ),
        ("percentile(value, 0.5)", "4 -7 0 null 99", "0"),
        ("percentile(value, 0.5)", "-40 -7 -0.25", "-7"),
        (
            "[percentile(value, 0), percentile(value, 1)]",
            "123.4 567.8 300",
            "[123.4,567.8]",
        ),
        ("percentile(value, 0.5)", "123.4 123.4 123.4", "123.4"),
        ("[key, window.end, count()]", "1", r#"["k","1970-01-01T00:00:01Z",1]"#),
        (
            "[sum(value), avg(value), min(value), last(value), percentile(value, 0.5)]",
            "null",
            "[null,null,null,null,null]",
        ),
        (
            "[count(value), count_distinct(value), sum(value).orValue(0)]",
            "null",
            "[0,0,0]",
        ),
        ("round(sum(value) / count(), 2)", "null null", "null"),
    ] {
        assert_eq!(
            field_of(source, values),
            Ok(expected.to_owned()),
            "{source} of {values}"
        );
    }
}

#[test]
fn first_and_last_go_by_event_time_and_then_by_offset() {
    let aggregator = aggregator(&["[first(value), last(value)]"]);
    let records = [
        ("a", 9, 1),
        ("b", 256, 3),
        ("c", 5, 4),
        ("d", 5, 2),
        ("e", 256, 0),
        ("f", 7, 9),
    ];
    let records = records.map(|(value, time, offset)| of_record(&aggregator, value, time, offset).unwrap());
    assert_eq!(
        result(&aggregator, &merged(&aggregator, &records)).unwrap(),
        r#"["d","b"]"#
    );
}

#[test]
fn records_that_cannot_count_are_refused_with_the_cause() {
    for (source, value, cause) in [
        (
            "1 + sum( value.a.b )",
            r#"{"a":{}}"#,
            "`sum(value.a.b)`: the field `value.a.b` is missing",
        ),
        ("sum(value)", r#""7""#, "convert it with double()"),
        ("sum(value)", "1e401", "not between"),
        ("percentile(value, 0.5)", "1e-402", "not between"),
        (
            "avg(value)",
            "0.1234567890123456789012345678901234567890123",
            "more than 38 digits",
        ),
        ("count(value)", "7", "!= null"),
        ("max(value)", "[1]", "is list"),
    ] {
        let error = of_record(&aggregator(&[source]), value, 0, 0).unwrap_err().to_string();
        assert!(error.contains(cause), "{source}: {error}");
    }
}

#[test]
fn a_float_that_is_not_finite_costs_only_its_own_record() {
    for source in [
        "max(value)",
        "min(value)",
        "avg(value)",
        "percentile(value, 0.5)",
        "top(3, value, 1)",
        "top(3, [value, 1], 1)",
    ] {
        for text in [r#""NaN""#, r#""Infinity""#, r#""-Infinity""#] {
            let error = of_record(&aggregator(&[source]), text, 0, 0).unwrap_err();
            assert!(error.to_string().contains("not a finite number"), "{source}: {error}");
        }
    }

    let of_texts = aggregator(&["max(string(value))"]);
    let all = merged(&of_texts, &of_values(&of_texts, ["Ada", "NaN"]));
    assert_eq!(result(&of_texts, &all).as_deref(), Ok(r#""NaN""#));
}

#[test]
fn an_exact_set_in_its_accumulator_fails_beyond_its_limit_in_any_order() {
    let exact = aggregator(&["count_distinct(value, 'exact')"]);
    let records = of_values(&exact, 0..=50_000);
    let full = merged_in_groups(&exact, &records[1..], 500);
    assert_eq!(result(&exact, &full).as_deref(), Ok("50000"));

    let beyond = merged(&exact, &[full, records[0].clone(), records[1].clone()]);
    assert_eq!(beyond, merged_in_groups(&exact, &records, 700));
    assert!(
        result(&exact, &beyond)
            .unwrap_err()
            .contains("at most 50000 distinct values")
    );
}

#[test]
fn rearranged_parts_need_places_of_their_own() {
    let fits = |part_count: u32, of_count: u32| {
        let first_part = |call: &str| Some(if call == "count()" { of_count } else { 0 });
        aggregator(&["avg(value)", "count()"])
            .rearranged(part_count, &first_part)
            .is_some()
    };
    assert_eq!(
        [fits(4, 3), fits(4, 1), fits(4, 4), fits(u32::MAX, 3)],
        [true, false, false, false]
    );
}

#[test]
fn a_field_without_a_right_answer_fails() {
    for (source, values, cause) in [
        (
            "count() / count(value > 5)",
            "1",
            "`count() / count(value > 5)`: division by zero",
        ),
        ("max(value)", "1 a 2", "different types"),
    ] {
        assert!(field_of(source, values).unwrap_err().contains(cause), "{source}");
    }
}

#[test]
fn mistakes_in_fields_do_not_compile() {
    for (source, at, message) in [
        ("sum(value.a) + value.b", 15, "inside an aggregate function"),
        ("sum(max(value.a))", 4, "inside another"),
        ("summ(value.a)", 0, "did you mean `sum`?"),
        ("sum()", 0, "one argument"),
        ("percentile(value.a, 99)", 0, "from 0 to 1"),
        ("percentile(value.a, value.b)", 0, "from 0 to 1"),
        ("[1].map(it, sum(it))", 16, "unknown variable `it`"),
        ("max(offset)", 4, "step with state"),
        ("window.end", 0, "bounded windows"),
    ] {
        let scope = Scope {
            has_window: true,
            has_position: true,
        };
        let error = Aggregation::compile(source, scope, false).unwrap_err();
        assert!(error.at == at && error.message.contains(message), "{source}: {error:?}");
    }
}

#[test]
fn calls_have_one_spelling() {
    let field = |source: &str| Aggregation::compile(source, Scope::default(), true).unwrap();
    for (source, calls) in [
        ("sum( (value.a) )/count( )", &["sum(value.a)", "count()"][..]),
        ("sum(value.a*(1+2.0)/2)", &["sum((value.a * (1 + 2.0)) / 2)"][..]),
        (
            "count(value.?a.orValue('x') in ['é'])",
            &[r#"count(orValue(value.?a, "x") in ["é"])"#][..],
        ),
        (
            "percentile(round(-value['a']), 0.990)",
            &[r#"percentile(math.round(-value["a"]), 0.99)"#][..],
        ),
        (
            "count(value.exists(a, !has(a.b)))",
            &["count(value.exists(a, !has(a.b)))"][..],
        ),
    ] {
        let texts = field(source).calls().into_iter().map(|(text, _)| text);
        assert_eq!(Vec::from_iter(texts), calls);
    }
    assert_eq!(
        ["last(value)", "1 + first(value)", "max(value)"].map(|it| field(it).depends_on_order()),
        [true, true, false]
    );
}

#[test]
fn the_stored_form_stays_whatever_the_order_of_the_fields() {
    let sources = [
        "sum(value)",
        "count()",
        "last(value)",
        "percentile(value, 0.5)",
        "sum(value) / count()",
    ];
    let bucket = (((1_u64 << 20) + 401_150) << 43) | 1;
    let parts: [&[u8]; 6] = [
        b"\x01\x01\x01",
        b"\x14\x80\0\0\0\0\0\0\x05\x80\0\0\0\0\0\0\x07n1.5",
        b"\x08",
        &bucket.to_be_bytes(),
        b"\x04n1.5\x04n1.5",
        b"\x02\x01\x1e",
    ];
    let mut reversed = sources;
    reversed.reverse();
    for sources in [sources, reversed] {
        assert_eq!(of_record(&aggregator(&sources), "1.5", 5, 7).unwrap(), parts.concat());
    }
    let distinct = of_record(&aggregator(&["count_distinct(value)"]), "1.0", 0, 0).unwrap();
    assert_eq!(
        distinct,
        [&b"\x01\x08"[..], &0xa0be_ad80_4318_e255_u64.to_be_bytes()].concat()
    );
}

#[test]
fn distinct_counts_are_exact_for_small_sets_and_close_for_large_ones() {
    let aggregator = aggregator(&["count_distinct(value)"]);
    let records = of_values(&aggregator, 0..60_000);
    for count in [1, 1_024, 1_025, 3_000, 20_000, 60_000] {
        let whole = merged(&aggregator, &records[..count]);
        let found: usize = result(&aggregator, &whole).unwrap().parse().unwrap();
        let error_max = if count <= 1_024 { 0 } else { count * 4 / 100 };
        assert!(found.abs_diff(count) <= error_max, "{found} for {count}");
        assert!(whole.len() < 8_200);
        for size in [700, 1_500] {
            assert!(
                merged_in_groups(&aggregator, &records[..count], size) == whole,
                "{count}"
            );
        }
        assert!(merged(&aggregator, &[whole.clone(), whole.clone()]) == whole, "{count}");
    }
}

#[test]
fn percentiles_are_within_one_percent() {
    let values: Vec<i64> = (-1_000..4_000_i64).map(|it| it * it * it / 7).collect();
    let records = of_values(&aggregator(&["percentile(value, 0.5)"]), &values);
    let whole = merged(&aggregator(&["percentile(value, 0.5)"]), &records);
    for permille in 1..=1_000_usize {
        let source = format!("percentile(value, {permille}e-3)");
        let found: f64 = result(&aggregator(&[source.as_str()]), &whole)
            .unwrap()
            .parse()
            .unwrap();
        let exact = values[5 * permille - 1] as f64;
        assert!((found - exact).abs() <= exact.abs() / 100.0, "{found} for {exact}");
    }
}

#[test]
fn a_full_percentile_sketch_is_the_same_in_any_order_and_admits_its_limit() {
    let (high, low) = (
        aggregator(&["percentile(value, 0.9)"]),
        aggregator(&["percentile(value, 0.01)"]),
    );
    let values = (0..50).flat_map(|order| (10..100).map(move |digits| format!("{digits}e{order}")));
    let records = of_values(&high, values);
    let whole = merged_in_groups(&high, &records, 100);
    assert!(whole.len() < 33_000);
    for size in [333, 4_200] {
        assert!(merged_in_groups(&high, &records, size) == whole, "{size}");
    }
    assert_eq!(result(&high, &whole).unwrap(), "9.9e45");
    assert!(result(&low, &whole).unwrap_err().contains("too many powers of ten"));
}

const ALL_FUNCTIONS: &str = "[count(), sum(value), avg(value), min(value), max(value), first(value), last(value), \
                             count_distinct(value), percentile(value, 0.9)]";

fn any_numbers() -> impl Strategy<Value = Vec<String>> {
    let number = prop_oneof![
        (-3..3_i64, -2..2_i32).prop_map(|(digits, exponent)| format!("{digits}e{exponent}")),
        (any::<i64>(), -200..200_i32).prop_map(|(digits, exponent)| format!("{digits}e{exponent}")),
        any::<u64>().prop_map(|it| it.to_string()),
    ];
    prop::collection::vec(number, 1..30)
}

proptest! {
    #[test]
    fn no_order_of_records_or_merges_changes_the_accumulator(
        values in any_numbers(),
        order in Just((0..30).collect::<Vec<usize>>()).prop_shuffle(),
        size in 1..8_usize,
    ) {
        let aggregator = aggregator(&[ALL_FUNCTIONS]);
        let records = of_values(&aggregator, &values);
        let shuffled: Vec<_> = order.iter().filter_map(|at| records.get(*at).cloned()).collect();
        let whole = merged(&aggregator, &records);
        prop_assert!(result(&aggregator, &whole).is_ok());
        prop_assert_eq!(merged_in_groups(&aggregator, &shuffled, size), whole);
    }

    #[test]
    fn a_sum_keeps_the_smallest_number_beside_the_largest(values in any_numbers()) {
        let opposite = |value: &String| value.strip_prefix('-').map_or_else(|| format!("-{value}"), str::to_owned);
        let opposites: Vec<String> = values.iter().map(opposite).collect();
        let all = format!("{} 7e-300 {}", values.join(" "), opposites.join(" "));
        prop_assert_eq!(field_of("sum(value)", &all), Ok("7e-300".to_owned()));
    }

    #[test]
    fn damaged_accumulators_never_panic(
        values in any_numbers(),
        changes in prop::collection::vec(any::<(usize, u8)>(), 1..6),
        cut in any::<usize>(),
    ) {
        let aggregator = aggregator(&[ALL_FUNCTIONS]);
        let whole = merged(&aggregator, &of_values(&aggregator, &values));
        prop_assert!(aggregator.accumulator().merge(&whole[..cut % whole.len()]).is_err());
        let mut damaged = whole.clone();
        for (at, byte) in changes {
            damaged[at % whole.len()] = byte;
        }
        let _ = result(&aggregator, &damaged);
        for pair in [[&whole, &damaged], [&damaged, &whole], [&damaged, &damaged]] {
            let mut accumulator = aggregator.accumulator();
            if pair.into_iter().all(|it| accumulator.merge(it).is_ok()) {
                let _ = result(&aggregator, &stored(&accumulator));
            }
        }
    }
}
