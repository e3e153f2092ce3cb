//! CSV as people and programs save it.

use schemas::Schema;

use super::*;

const SHOPS: &str = r#"{"shop":"Köln","total":19.90,"open":true} {"shop":"Rome","total":-5,"open":false}"#;

/// The JSON of each cell in a column.
fn column(separator: char, query: &str, cells: &[&str]) -> (String, Outcome) {
    let rows: String = cells
        .iter()
        .flat_map(|cell| ["x".to_owned(), format!("{separator}\"{cell}\"\n")])
        .collect();
    let outcome = read(CSV, query, format!("a{separator}b\n{rows}"));
    let values = outcome
        .records
        .iter()
        .map(|record| text(&record.value).replace(r#"{"a":"x","b":"#, "").replace('}', ""));
    (values.collect::<Vec<_>>().join(" "), outcome)
}

#[test]
fn each_way_to_save_a_table_gives_the_same_records() {
    for table in [
        "shop,total,open\nKöln,19.90,true\nRome,-5,false",
        "\u{feff}shop,total,open\r\nKöln,19.90,TRUE\r\nRome,-5,False\r\n\r\n",
        "shop,total,open\rKöln,19.90,true\rRome,-5,false\r",
        "shop;total;open\nKöln;19,90;true\n;;\n  \nRome;−5;false\n",
        "shop;total;open\nKöln;19.90;true\nRome;-5;false\n",
        "```csv\nshop,total,open\nKöln,19.90,true\nRome,-5,false\n```\n",
        "sep=;\nshop;total;open\nKöln;19,90;true\nRome;-5;false\n",
        "shop\ttotal\topen\nKöln\t19.90\ttrue\nRome\t-5\tfalse\n",
        "shop|total|open|\nKöln|19.90|true|\nRome|-5|false|\n",
        "shop,total,open\nKöln,19.90,true,\nRome,-5,false,\n",
        "\"shop\", \"total\" , open \n \"Köln\", \"19.90\", true\nRome , -5, \"false\" \n",
    ] {
        let outcome = read(CSV, "", table);
        assert_eq!(outcome.values(), SHOPS, "{table:?}");
        assert_eq!(outcome.warnings, [""; 0], "{table:?}");
    }
}

#[test]
fn titles_above_the_header_are_left_out_and_reported() {
    for (titles, line) in [
        ("Sales\n", 2),
        ("Sales,,\n,,\n", 3),
        ("Exported:,2024-01-31\nBy:,Ann\n", 3),
        ("# a, b, c\n# d\n", 3),
        ("Where,Result,\n", 2),
    ] {
        let outcome = read(
            CSV,
            "",
            format!("{titles}shop,total,open\nKöln,19.90,true\nRome,-5,false\n"),
        );
        assert_eq!(
            outcome.warns(&format!("the header is in line {line},")).values(),
            SHOPS,
            "{titles:?}"
        );
    }
    assert_eq!(read(CSV, "header=2", "a \"title\nx\n1\n").values(), r#"{"x":1}"#);
}

#[test]
fn a_header_is_not_mistaken_for_a_title() {
    assert_eq!(
        read(CSV, "", ",a\n0,x\n").warns("no name").values(),
        r#"{"column1":0,"a":"x"}"#
    );
    assert_eq!(read(CSV, "", "#,name\n1,x\n").values(), r##"{"#":1,"name":"x"}"##);
    assert_eq!(
        read(CSV, "", "land,2023,2024\nDE,1,2\n").values(),
        r#"{"land":"DE","2023":1,"2024":2}"#
    );
    assert_eq!(read(CSV, "", "name,city\nAnn,Rome,x\nBob,Oslo,y\n").bad_items.len(), 2);
    assert_eq!(read(CSV, "", "total\n19,99\n5,50\n").bad_items.len(), 2);
}

#[test]
fn a_first_row_of_data_is_not_taken_for_names() {
    read(CSV, "", "Rome,5\nOslo,7\n").fails_with("`header=none`");
    assert_eq!(
        read(CSV, "header=none", "Rome,5").values(),
        r#"{"column1":"Rome","column2":5}"#
    );
    assert_eq!(
        read(CSV, "header=1", "Rome,5\nOslo,7\n").values(),
        r#"{"Rome":"Oslo","5":7}"#
    );
}

#[test]
fn a_type_belongs_to_the_whole_column() {
    for (cells, json) in [
        (
            &["1.50", "-0.0", "1e-7", ".5", "12345678901234567890123"][..],
            "1.50 -0.0 1e-7 0.5 12345678901234567890123",
        ),
        (&["80331", "01234"], r#""80331" "01234""#),
        (&["4930123", "+4930123"], r#""4930123" "+4930123""#),
        (&["1", "NA", "n/a", "NULL", ""], "1 null null null null"),
        (&["TRUE", "NA", "false"], "true null false"),
        (&["DE", "NA", ""], r#""DE" "NA" null"#),
        (&["NA"], r#""NA""#),
        (&["1", "true"], r#""1" "true""#),
        (&["1,234.5", "2,000"], "1234.5 2000"),
        (&["1,234", "5"], r#""1,234" "5""#),
        (&["612 345 678"], r#""612 345 678""#),
    ] {
        assert_eq!(column(',', "", cells).0, json);
    }
}

#[test]
fn the_cell_that_spoils_a_column_is_named_also_at_the_end_of_a_long_file() {
    let mut cells = vec!["7"; 5000];
    cells.push("#REF!");

    let (json, outcome) = column(',', "", &cells);
    assert!(json.starts_with("\"7\""));
    outcome.warns(r##"column "b" is text because of "#REF!" in line 5002"##);
    column(',', "types=b:number", &cells).1.has_bad_item("line 5002");
}

#[test]
fn the_decimal_mark_holds_for_the_whole_file() {
    assert_eq!(
        column(';', "", &["1.234", "19,99", "1\u{a0}000,5"]).0,
        "1234 19.99 1000.5"
    );
    assert_eq!(column(';', "", &["1.234", "19.99"]).0, "1.234 19.99");
    assert_eq!(column(';', "", &["1,234"]).0, "1.234");
    assert_eq!(column(';', "", &["192.168.100.200"]).0, "\"192.168.100.200\"");
    assert_eq!(read(CSV, "", "a;b\n1.234;0,5\n").values(), r#"{"a":1234,"b":0.5}"#);

    column(';', "", &["1.234", "7"])
        .1
        .fails_with("line 2: \"1.234\" can be a fraction");
    column(',', "types=b:number", &["1,234"]).1.fails_with("`decimal=.`");
    column(',', "", &["19,99"]).1.warns("`decimal`");
    assert_eq!(column(';', "decimal=,", &["1.234"]).0, "1234");
    assert_eq!(column(';', "decimal=.", &["1.234"]).0, "1.234");
}

#[test]
fn given_types_replace_the_guess() {
    let table = "zip,\"a,b\",tags,paid\n80331,007,\"[1, 2]\",1\n";
    assert_eq!(
        read(CSV, "types=zip:text,a,b:number,tags:json,paid:boolean", table).values(),
        r#"{"zip":"80331","a,b":7,"tags":[1,2],"paid":true}"#
    );
    read(CSV, "types=zpi:text", table).fails_with(r#"`types` names "zpi", but the columns are "zip""#);
    read(CSV, "types=zip:string", table).fails_with("`types` must be");
}

#[test]
fn a_schema_gives_the_types_and_the_meaning_of_empty_cells() {
    let schema = r#"{"type":"record","name":"R","fields":[{"name":"zip","type":"string"},{"name":"count","type":"int","default":1},
        {"name":"tip","type":["null","double"]},{"name":"tags","type":{"type":"array","items":"int"}}]}"#;
    let mut options = options("key=count").unwrap();
    options.schema = Schema::parse(schemas::Format::Avro, schema, &[])
        .unwrap()
        .outline(None)
        .ok();

    let outcome = read_all(
        CSV,
        Ok(options),
        vec![source("zip,count,tip,tags\n80331,02,1,[1]\n,,,[]\n")],
    );
    assert_eq!(
        outcome.values(),
        r#"{"zip":"80331","count":2,"tip":1,"tags":[1]} {"zip":"","tip":null,"tags":[]}"#
    );
    assert_eq!(outcome.keys(), ["2", "-"]);
}

#[test]
fn files_that_are_read_together_share_their_types() {
    let outcome = read_all(
        CSV,
        options(""),
        vec![source("zip,n\n80331,NA\n"), source("n;zip\n2;01234\n")],
    );
    assert_eq!(
        outcome.warns("differs between the files").values(),
        r#"{"zip":"80331","n":null} {"n":2,"zip":"01234"}"#
    );
}

#[test]
fn the_encoding_is_found() {
    let table = "shop,total,open\nKöln,19.90,true\nRome,-5,false\n";
    for mark in ["\u{feff}", ""] {
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let bytes: Vec<u8> = format!("{mark}{table}").encode_utf16().flat_map(order).collect();
            assert_eq!(read(CSV, "", bytes).values(), SHOPS);
        }
    }
    assert_eq!(
        read(CSV, "", encoding_rs::WINDOWS_1252.encode(table).0)
            .warns("Windows-1252")
            .values(),
        SHOPS
    );

    let russian = encoding_rs::WINDOWS_1251.encode("city\nМосква\n").0;
    read(CSV, "", &russian).fails_with("`encoding=windows-1251`");
    assert_eq!(read(CSV, "encoding=cp1251", &russian).values(), r#"{"city":"Москва"}"#);
    assert_eq!(
        read("text/csv; charset=windows-1251", "", &russian).values(),
        r#"{"city":"Москва"}"#
    );
}

#[test]
fn a_bad_row_has_its_line_and_leaves_the_others_alone() {
    for (row, words) in [
        (&b"y,z,2"[..], "line 4: the row has 3 cells"),
        (b"\xc3,2", "line 4: the text is not valid UTF-8"),
        (b"\"\xc3\",\"\xb6\"", "line 4: the text is not valid UTF-8"),
        (b"\"5\" nails\",2", "line 4: a cell goes on"),
    ] {
        let outcome = read(CSV, "", ["a,b\n\"ö\r\nö\",1\n".as_bytes(), row, b"\nz,3\n"].concat());
        let values: Vec<String> = outcome
            .has_bad_item(words)
            .records
            .iter()
            .map(|record| text(&record.value))
            .collect();
        assert_eq!(values, [r#"{"a":"ö\r\nö","b":1}"#, r#"{"a":"z","b":3}"#]);
    }
}

#[test]
fn a_table_whose_rows_cannot_be_told_apart_is_refused() {
    read(CSV, "", "a,b\n\"x,1\ny,2\n").fails_with("line 2: a quote opens a cell");
    read(CSV, "", "a,b\n\"x,1\n\"y\",2\n").fails_with("line 2: a quote opens a cell");
    read(CSV, "", "a,b,a\n1,2,3\n").fails_with("line 1: the column name \"a\" is repeated");
    read(CSV, "", "a,b\n").fails_with("no rows");
    read(CSV, "", "\"a\",\"b\"\"x\",1").fails_with("no rows");
    read(CSV, "", "<!DOCTYPE html>\n<p>Not found").fails_with("HTML");
    read(CSV, "", "[{\"a\":1},\n{\"a\":2}]").fails_with("looks like JSON");
}

#[test]
fn unusual_rows_are_reported() {
    assert_eq!(
        read(CSV, "", "a,b\nx,1\ny\n").warns("line 3 has too few").values(),
        r#"{"a":"x","b":1} {"a":"y","b":null}"#
    );
    assert_eq!(
        read(CSV, "", "a,b\nx,1\n\u{feff}a,b\ny,2\n")
            .warns("line 3 repeats")
            .values(),
        r#"{"a":"x","b":1} {"a":"y","b":2}"#
    );
}

#[test]
fn a_row_of_totals_is_left_out_only_if_it_has_the_sums() {
    assert_eq!(
        read(CSV, "", "id;n\n1;1,5\n2;2\nTotal;3,5\n")
            .warns("line 4 has the totals")
            .values(),
        r#"{"id":1,"n":1.5} {"id":2,"n":2}"#
    );
    assert_eq!(
        read(CSV, "key=firm", "firm,n\nBP,1\nShell,2\nTotal,4\n")
            .warns("line 4")
            .keys(),
        ["BP", "Shell", "Total"]
    );
}

#[test]
fn a_column_of_formatted_amounts_is_reported() {
    for cell in ["$1,200.50", "19,99\u{a0}€", "12%", "(8)", "8-"] {
        column(',', "", &[cell]).1.warns("for sums");
    }
}

#[test]
fn only_the_apostrophes_of_an_export_are_removed() {
    let table = "\"'@a\"\r\n\"'007\"\r\n\"x;'=1\"\r\n\"''a\"\r\n\"'s-Hertogenbosch\"\r\n";
    assert_eq!(
        read(CSV, "key=@a", format!("\u{feff}{table}")).keys(),
        ["007", "x;=1", "'a", "'s-Hertogenbosch"]
    );
    assert_eq!(read(CSV, "key='@a", table).keys()[0], "'007");
}

#[test]
fn rows_of_data_are_not_left_out_as_titles_or_totals() {
    assert_eq!(
        read(CSV, "key=id", "id,qty,\nA,1,\nB,2,\nC,unknown,check\nD,4,\n").keys(),
        ["A", "B", "C", "D"]
    );
    assert_eq!(read(CSV, "", "a,b\n1,2\na,b,c\n3,4,5\n6,7,8\n").bad_items.len(), 3);
    assert_eq!(
        read(CSV, "key=a", "Owner,Ann\nAccount,4711\n\na,b,c\n3,4,5\n6,7,8\n").keys(),
        ["3", "6"]
    );
    for table in [
        "rank,firm,n\n1,BP,10\n2,Shell,20\n3,Total,99\n",
        "firm,rank,n\nBP,1,10\nShell,2,20\nTotal,3,99\n",
    ] {
        assert_eq!(read(CSV, "key=firm", table).keys(), ["BP", "Shell", "Total"]);
    }
    for table in ["Rome,1850\nOslo,700\n", "2023,Ann\n2024,Bob\n"] {
        read(CSV, "", table).fails_with("`header=none`");
    }
}

#[test]
fn one_column_or_character_does_not_decide_against_the_rest() {
    read(CSV, "", "pos;kg\n1.1;1,250\n1.2;2,500\n").fails_with("`decimal=,`");

    let text = "„Gruß“ für Müller, Jäger, Böhm und Köhler aus Köln";
    let table = format!("a\n\"{text}\"\n");
    assert_eq!(
        read(CSV, "key=a", encoding_rs::WINDOWS_1252.encode(&table).0).keys(),
        [text]
    );
}

#[test]
fn quotes_inside_of_cells_stay() {
    assert_eq!(read(CSV, "", "a,b\n5\" nail,1\n").values(), r#"{"a":"5\" nail","b":1}"#);
    assert_eq!(
        read(CSV, "", "a\tb\n\"Hi\" she said\t1\n").values(),
        r#"{"a":"\"Hi\" she said","b":1}"#
    );
}

#[test]
fn a_long_header_cannot_multiply_the_data_without_limit() {
    let mut options = options("").unwrap();
    options.output_bytes_max = 10_000;
    read_all(CSV, Ok(options), vec![source("a".repeat(1000) + &"\n1".repeat(20))]).fails_with("limit of 10000 bytes");
}

#[test]
fn a_column_that_is_set_to_numbers_takes_amounts() {
    let amounts = |separator, cells| column(separator, "types=b:number", cells);
    assert_eq!(
        amounts(',', &["$1,200.50", "-$8", "($8)", "$ (8)", "$-8", "8-", ""]).0,
        "1200.50 -8 -8 -8 -8 -8 null"
    );
    assert_eq!(amounts(';', &["1.200 €", "-19,99\u{a0}€"]).0, "1200 -19.99");

    amounts(';', &["1.200 €"]).1.fails_with("`decimal=,`");
    for cell in [&["12%"], &["(-8)"], &["$"]] {
        amounts(',', cell).1.has_bad_item("not of the type number");
    }
}

#[test]
fn a_column_of_numbers_has_one_currency_in_all_files() {
    let load = |files: &[&str]| {
        read_all(
            CSV,
            options("types=a:number,b:number"),
            files.iter().map(source).collect(),
        )
    };

    load(&["a,b\n1,$5\n2,¥0500\n"]).fails_with("column \"b\" has amounts in $ and in ¥");
    load(&["a,b\n1,$5\n", "b,a\n7 €,2\n"]).fails_with("in $ and in €");
    load(&["a,b\n1,$5\n2,ask in €\n"]).has_bad_item("not of the type number");
    assert_eq!(load(&["a,b\n£1,$5\n2,$6\n"]).values(), r#"{"a":1,"b":5} {"a":2,"b":6}"#);
}

#[test]
fn an_empty_time_of_day_is_midnight_whatever_the_schema_stores_for_it() {
    for hour in [r#""string""#, r#""string","default":"""#, r#"["null","string"]"#] {
        let schema = format!(
            r#"{{"type":"record","name":"R","fields":[{{"name":"id","type":"int","default":1}},
                {{"name":"day","type":"string"}},{{"name":"hour","type":{hour}}}]}}"#
        );
        let mut options = options("key=id&time=day,hour").unwrap();
        options.schema = Schema::parse(schemas::Format::Avro, &schema, &[])
            .unwrap()
            .outline(None)
            .ok();

        let outcome = read_all(
            CSV,
            Ok(options),
            vec![source("id,day,hour\n7,1970-01-02,00:01\n,1970-01-02,\n")],
        );
        let times = Vec::from_iter(outcome.all().map(|record| record.timestamp.unwrap().millis()));
        assert_eq!(times, [86_460_000, 86_400_000], "{hour}");
    }
}

#[test]
fn the_nulls_of_programs_are_missing_numbers() {
    assert_eq!(column(',', "", &["7", "nil", "None", r"\N"]).0, "7 null null null");
    assert_eq!(column(',', "", &["Gold", "None"]).0, r#""Gold" "None""#);
}
