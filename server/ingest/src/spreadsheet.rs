//! The apostrophes that keep a spreadsheet from running or changing a text. An export adds them, and the reader removes them.
//!
//! In many countries a spreadsheet splits at `;`. It then ignores our quotes, because they are not at the start of its cells.
//! So a cell can also begin after each `;` and line break in a text.

const FORMULA_STARTS: [char; 8] = ['=', '+', '-', '@', '＝', '＋', '－', '＠'];
const CELL_BREAKS: [char; 3] = [';', '\n', '\r'];

/// Cuts a text where a spreadsheet may begin a cell. Each piece comes with whether it needs an apostrophe before it.
pub fn pieces(text: &str) -> impl Iterator<Item = (bool, &str)> {
    let pieces = text.split_inclusive(CELL_BREAKS).enumerate();
    pieces.map(move |(at, piece)| {
        (
            if at == 0 {
                is_converted(text)
            } else {
                needs_inner_mark(piece)
            },
            piece,
        )
    })
}

/// The original text, if the cell has exactly the apostrophes that an export gives it.
pub(crate) fn unmarked(cell: &str) -> Option<String> {
    if !cell.contains('\'') {
        return None;
    }

    let text: String = cell
        .split_inclusive(CELL_BREAKS)
        .map(|piece| piece.strip_prefix('\'').unwrap_or(piece))
        .collect();
    let marked: String = pieces(&text)
        .flat_map(|(has_mark, piece)| [if has_mark { "'" } else { "" }, piece])
        .collect();
    (marked == cell).then_some(text)
}

/// Whether a file begins as an export does: with a byte order mark and a quoted name.
pub(crate) fn may_be_export(head: &[u8]) -> bool {
    head.starts_with("\u{feff}\"".as_bytes())
}

/// Whether the text after a `;` or a line break would be taken for a formula, or for a mark.
fn needs_inner_mark(piece: &str) -> bool {
    let content = piece.trim_start_matches(|letter: char| letter == '"' || letter.is_whitespace());
    piece.starts_with('\'') || content.starts_with(FORMULA_STARTS)
}

/// Whether a spreadsheet would run the text as a formula, or change it by reading it as a number. Text that starts with
/// an apostrophe gets another, so that a program can undo the marks.
fn is_converted(text: &str) -> bool {
    let trimmed = text.trim();
    let is_plain_integer =
        trimmed == "0" || (!trimmed.starts_with('0') && digits(trimmed) == text.len() && text.len() < 12);
    text.starts_with(['\t', '\r', '\n', '\''])
        || trimmed.starts_with(FORMULA_STARTS)
        || (digits(trimmed) > 0 && trimmed.parse::<f64>().is_ok() && !is_plain_integer)
}

fn digits(text: &str) -> usize {
    text.bytes().filter(u8::is_ascii_digit).count()
}
