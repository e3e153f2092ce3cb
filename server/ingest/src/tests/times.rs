//! The spellings of times.

use model::rfc3339;

use super::*;

fn read_times(query: &str, cells: &[&str]) -> Outcome {
    read(
        CSV,
        &format!("time=at&{query}"),
        format!("n,at\n1,\"{}\"\n", cells.join("\"\n1,\"")),
    )
}

#[track_caller]
fn assert_first(outcome: &Outcome, expected: &str) {
    let first = outcome.all().next().unwrap();
    assert_eq!(
        first.timestamp.map(model::Timestamp::millis),
        rfc3339::parse(expected),
        "{first:?}"
    );
}

#[test]
fn the_usual_spellings_need_no_format() {
    for text in [
        "2024-01-31T22:00:00Z",
        "2024-01-31 22:00",
        "2024-02-01T03:30:00.000000+05:30",
        "2024-01-31 17:00:00 -0500",
        "2024-01-31 23:00:00+01",
        "2024/01/31 22:00:00 UTC",
        "20240131T220000Z",
        "31.01.2024, 22:00",
        "31/01/2024 22:00",
        "1/31/2024 10:00:00 PM",
        "January 31, 2024 10pm",
        "Wed, 31 Jan 2024 22:00:00 GMT",
        "31/Jan/2024:23:00:00 +0100",
        "31-JAN-24 22:00",
        "2024-01-31T23:00+01:00[Europe/Berlin]",
        "Wed Jan 31 2024 23:00:00 GMT+0100 (CET)",
        "Wed Jan 31 22:00:00 2024",
        "Wed Jan 31 22:00:00 UTC 2024",
        "Thu Feb  1 01:00:00 2024 +0300",
        "1/31/24 22:00",
        "1706738400",
        "1706738400000",
        "1706738400000000",
        "1706738400000000000",
    ] {
        assert_first(&read_times("", &[text]), "2024-01-31T22:00:00Z");
    }
    for text in [
        "2024-02-01",
        "2024-02",
        "Feb 1 2024",
        "Feb 2024",
        "01.02.2024",
        "2024-02-01 12:00 AM",
    ] {
        assert_first(&read_times("", &[text]), "2024-02-01T00:00:00Z");
    }
    assert_first(&read_times("", &["1706738400.25"]), "2024-01-31T22:00:00.250Z");
}

#[test]
fn one_date_shows_the_order_for_all_files() {
    assert_first(&read_times("", &["01/02/2024", "13/02/2024"]), "2024-02-01");
    assert_first(&read_times("", &["01/02/2024", "02/13/2024"]), "2024-01-02");
    assert_first(
        &read_all(
            CSV,
            options("time=at"),
            vec![source("at\n1/2/2024"), source("at\n1/13/2024")],
        ),
        "2024-01-02",
    );

    read_times("", &["01/01/2024", "01/02/2024"]).fails_with("`time_format=dmy`");
    read_times("", &["13/01/2024", "01/13/2024"]).has_bad_item("line 3");
}

#[test]
fn a_time_that_can_mean_several_things_is_refused() {
    for text in [
        "45322",
        "2024",
        "20240131",
        "20240131220000",
        "Wed Jan 31 22:00:00 CST 2024",
        "2024-01-31 22:00 CST",
        "2024-02-30",
        "soon",
    ] {
        read_times("", &[text]).has_bad_item("time_format");
    }
    read_times("", &["24/01/31", "31/01/24"]).fails_with("time_format");
    read_times("", &["202401312200"]).fails_with("time_format");
    read_times("", &["2024013100", "2024013101", "2024013102", "9999999999"]).fails_with("time_format");
    read_times("", &["1706738400", "1706738400000"]).has_bad_item("line 3");
    read_times("", &["1969-12-31"]).has_bad_item("1970");
    read_times("", &[""]).has_bad_item("empty");
}

#[test]
fn a_format_and_a_zone_replace_the_guess() {
    for (query, text, expected) in [
        ("time_format=s", "60", "1970-01-01T00:01:00Z"),
        ("time_format=ms", "1706738400", "1970-01-20T18:05:38.400Z"),
        ("time_format=mdy", "1/2/24", "2024-01-02"),
        ("time_format=%Y%m%d", "20240131", "2024-01-31"),
        ("time_format=%Y", "2024", "2024-01-01"),
        (
            "time_format=%d/%m/%Y %H.%M %z",
            "01/02/2024 10.30 +0100",
            "2024-02-01T09:30:00Z",
        ),
        ("time_zone=Europe/Berlin", "2024-07-01 12:00", "2024-07-01T10:00:00Z"),
        ("time_zone=Europe/Berlin", "2024-07-01T12:00Z", "2024-07-01T12:00:00Z"),
        ("time_zone= 01:00", "2024-07-01 12:00", "2024-07-01T11:00:00Z"),
    ] {
        assert_first(&read_times(query, &[text]), expected);
    }
    read_times("time_format=%Y%m%d", &["31.01.2024"]).has_bad_item("does not match");
    read_times("time_zone=Berlin", &["2024-01-31"]).fails_with("`time_zone` must be");
}

#[test]
fn the_date_and_the_time_of_day_can_have_a_column_each() {
    for (content_type, data) in [
        (CSV, "on,at\n2/1/2024,10:30 PM\n2/13/2024,\n"),
        (JSON, r#"{"at":"22:30","on":"2024-02-01"}"#),
        (CSV, "on,at,\"on,at\"\na,b,2024-02-01 22:30\n"),
    ] {
        assert_first(&read(content_type, "time=on,at", data), "2024-02-01T22:30:00Z");
    }
    read(CSV, "time=on,at", "on\n2024-02-01\n").fails_with("`time` names \"at\"");
}
