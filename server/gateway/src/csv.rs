//! Writes CSV (RFC 4180) in which text stays text when a spreadsheet opens it.

use std::borrow::Cow;

use ingest::spreadsheet::pieces;
use serde_json::value::RawValue;

use crate::format::{plain_text, push_on_one_line};

/// Without it, Excel reads the file in the system's code page.
pub(crate) const BYTE_ORDER_MARK: &str = "\u{feff}";
/// A spreadsheet rounds numbers with more digits.
const DIGITS_MAX: usize = 15;

#[derive(Clone)]
pub(crate) enum Cell<'a> {
    Empty,
    Number(Cow<'a, str>),
    Text(Cow<'a, str>),
}

impl<'a> Cell<'a> {
    pub(crate) fn of_json(json: &'a RawValue) -> Self {
        let text = json.get();

        match text.as_bytes() {
            b"null" => Cell::Empty,
            [b'-' | b'0'..=b'9', ..] => Cell::Number(text.into()),
            // A mark would change the JSON, which can do without these characters.
            [b'{' | b'[', ..] if pieces(text).any(|(needs_mark, _)| needs_mark) => {
                let mut line = String::new();
                push_on_one_line(&mut line, &text.replace(';', r"\u003b"));
                Cell::Text(line.into())
            }
            _ => Cell::Text(plain_text(json)),
        }
    }
}

pub(crate) fn write_row<'a>(out: &mut String, cells: impl IntoIterator<Item = Cell<'a>>) {
    let start = out.len();

    for (at, cell) in cells.into_iter().enumerate() {
        out.extend((at > 0).then_some(','));
        match &cell {
            Cell::Empty => {}
            Cell::Number(number)
                if number.contains(['.', 'e', 'E']) || number.trim_start_matches('-').len() <= DIGITS_MAX =>
            {
                out.push_str(number)
            }
            Cell::Number(text) | Cell::Text(text) => write_text(out, text),
        }
    }

    // Readers skip a blank line.
    if out.len() == start {
        out.push_str("\"\"");
    }
    out.push_str("\r\n");
}

fn write_text(out: &mut String, text: &str) {
    out.push('"');
    for (needs_mark, piece) in pieces(text) {
        if needs_mark {
            out.push('\'');
        }
        out.push_str(&piece.replace('"', "\"\""));
    }
    out.push('"');
}

#[cfg(test)]
mod tests {
    use super::*;

    fn row(cells: &[Cell<'_>]) -> String {
        let mut out = String::new();
        write_row(&mut out, cells.iter().cloned());
        out
    }

    #[test]
    fn text_that_a_spreadsheet_would_change_is_marked() {
        for text in [
            "=1+1",
            " +x",
            "-2",
            "@a",
            "\tx",
            "'a",
            "007",
            "1e5",
            "1.10",
            "9223372036854775807",
        ] {
            assert_eq!(row(&[Cell::Text(text.into())]), format!("\"'{text}\"\r\n"));
        }
        assert_eq!(
            row(&[Cell::Number("9223372036854775807".into())]),
            "\"'9223372036854775807\"\r\n"
        );
    }

    #[test]
    fn no_formula_follows_a_semicolon_or_a_line_break() {
        for (text, written) in [
            ("x;=1+1;y", "x;'=1+1;y"),
            ("x; \"@a", "x;' \"\"@a"),
            ("x\r\n+1;'y", "x\r\n'+1;''y"),
            ("a; b=1;007", "a; b=1;007"),
        ] {
            assert_eq!(row(&[Cell::Text(text.into())]), format!("\"{written}\"\r\n"));
        }
    }

    #[test]
    fn json_keeps_its_meaning_without_marks() {
        let json = serde_json::from_str("[\"x;=1\",\n-2]").unwrap();
        assert_eq!(row(&[Cell::of_json(json)]), "\"[\"\"x\\u003b=1\"\",-2]\"\r\n");
    }

    #[test]
    fn other_cells_are_unchanged() {
        let cells = [
            Cell::Number("-2.5".into()),
            Cell::Empty,
            Cell::Text("".into()),
            Cell::Text("42".into()),
            Cell::Text("a,\"b\"\n".into()),
        ];
        assert_eq!(row(&cells), "-2.5,,\"\",\"42\",\"a,\"\"b\"\"\n\"\r\n");
    }
}
