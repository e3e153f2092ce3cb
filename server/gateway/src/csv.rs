//! Writes CSV (RFC 4180) in which text stays text when a spreadsheet opens it.

use std::borrow::Cow;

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

pub(crate) fn write_row<'a>(out: &mut String, cells: impl IntoIterator<Item = Cell<'a>>) {
    for (at, cell) in cells.into_iter().enumerate() {
        out.extend((at > 0).then_some(','));
        match &cell {
            Cell::Empty => {}
            Cell::Number(number) if number.contains(['.', 'e', 'E']) || digits(number) <= DIGITS_MAX => {
                out.push_str(number)
            }
            Cell::Number(text) | Cell::Text(text) => {
                let mark = if is_converted(text) { "'" } else { "" };
                out.extend(["\"", mark, &text.replace('"', "\"\""), "\""]);
            }
        }
    }
    out.push_str("\r\n");
}

/// Whether a spreadsheet would run the text as a formula, or change it by reading it as a number. Text that starts with
/// an apostrophe gets another, so that a program can undo the marks.
fn is_converted(text: &str) -> bool {
    let trimmed = text.trim();
    let is_plain_integer =
        trimmed == "0" || (!trimmed.starts_with('0') && digits(trimmed) == text.len() && text.len() < 12);
    text.starts_with(['\t', '\r', '\n', '\''])
        || trimmed.starts_with(['=', '+', '-', '@', '＝', '＋', '－', '＠'])
        || (digits(trimmed) > 0 && trimmed.parse::<f64>().is_ok() && !is_plain_integer)
}

fn digits(text: &str) -> usize {
    text.bytes().filter(u8::is_ascii_digit).count()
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
