//! Command output. Data goes to standard output, and status messages and errors go to standard error.

use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

use serde::Serialize;
use serde_json::Value;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// A table with one line for each row. Its columns are as wide as their widest cell.
#[derive(Debug)]
pub struct Table<'a, T> {
    rows: &'a [T],
    /// Each column begins with its heading.
    columns: Vec<Vec<String>>,
}

impl<'a, T> Table<'a, T> {
    pub fn of(rows: &'a [T]) -> Self {
        let columns = Vec::new();
        Table { rows, columns }
    }

    #[must_use]
    pub fn column<C: ToString>(mut self, heading: &str, value: impl Fn(&'a T) -> C) -> Self {
        let mut cells = vec![heading.to_owned()];
        cells.extend(self.rows.iter().map(|row| printable(&value(row).to_string())));
        self.columns.push(cells);
        self
    }

    pub fn print(&self) -> anyhow::Result<()> {
        let mut out = io::stdout().lock();
        out.write_all(self.render().as_bytes())?;
        Ok(out.flush()?)
    }

    fn render(&self) -> String {
        let mut lines = vec![String::new(); 1 + self.rows.len()];
        for column in &self.columns {
            let width = column.iter().map(|cell| cell.chars().count()).max().unwrap_or(0);
            for (line, cell) in lines.iter_mut().zip(column) {
                line.push_str(cell);
                line.extend(std::iter::repeat_n(' ', width - cell.chars().count() + 2));
            }
        }
        joined(lines.iter().map(|line| line.trim_end()), "\n") + "\n"
    }
}

/// Escapes control characters. A client chooses names such as its group's, and a terminal would obey them.
pub fn printable(text: &str) -> String {
    let shown = |it: char| {
        if it.is_control() {
            it.escape_default().to_string()
        } else {
            it.to_string()
        }
    };
    text.chars().map(shown).collect()
}

/// The value, or a dash if there is none.
pub(crate) fn cell(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

/// Text that a module or a record supplies, with a space for each control character.
pub(crate) fn one_line(text: &str) -> String {
    text.replace(char::is_control, " ")
}

/// The name that a value of an enum has in the HTTP API. Any other value is shown as JSON.
pub(crate) fn api_name(value: &impl Serialize) -> String {
    match serde_json::to_value(value) {
        Ok(Value::String(name)) => one_line(&name),
        Ok(other) => one_line(&other.to_string()),
        Err(_) => "-".to_owned(),
    }
}

/// The items as text, with a separator between them.
pub fn joined(items: impl IntoIterator<Item = impl ToString>, separator: &str) -> String {
    let items: Vec<String> = items.into_iter().map(|item| item.to_string()).collect();
    items.join(separator)
}

/// Prints a JSON value on one line.
pub fn print_json(value: &Value) -> anyhow::Result<()> {
    print_line(&value.to_string())
}

/// Prints a line to standard output.
pub fn print_line(line: &str) -> anyhow::Result<()> {
    let mut out = io::stdout().lock();
    out.write_all(line.as_bytes())?;
    out.write_all(b"\n")?;
    Ok(out.flush()?)
}

/// Prints a message to standard error.
pub fn tell(message: &str) {
    // A failure to write to standard error cannot be reported.
    let _ = writeln!(io::stderr().lock(), "{message}");
}

/// Tells now and then that a long command is alive.
#[derive(Debug)]
pub struct Progress {
    told_at: Instant,
}

impl Progress {
    #[must_use]
    pub fn begin() -> Self {
        Progress {
            told_at: Instant::now(),
        }
    }

    pub fn tell(&mut self, line: impl FnOnce() -> String) {
        if self.told_at.elapsed() >= PROGRESS_INTERVAL {
            self.told_at = Instant::now();
            tell(&line());
        }
    }
}

/// A number with its noun: `1 record`, `2 records`, `2 batches`.
pub fn counted(count: impl std::fmt::Display, noun: &str) -> String {
    let count = count.to_string();
    let ending = match count.as_str() {
        "1" => "",
        _ if noun.ends_with("ch") => "es",
        _ => "s",
    };
    format!("{count} {noun}{ending}")
}

/// One word for a POSIX shell, in quotes if it needs them.
pub fn shell_word(word: &str) -> String {
    let is_plain = |character: char| character.is_ascii_alphanumeric() || "-_.,:=/".contains(character);
    if !word.is_empty() && word.chars().all(is_plain) {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Prints an error and its causes.
pub fn tell_error(error: &anyhow::Error) {
    let colour = io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none_or(|value| value.is_empty());
    let (start, end) = if colour { ("\x1b[1;31m", "\x1b[0m") } else { ("", "") };
    tell(&format!("{start}error:{end} {error:#}"));
}

/// Whether the reader closed standard output. This is normal in a pipeline such as `| head`.
pub fn is_closed_pipe(error: &anyhow::Error) -> bool {
    error.chain().any(|cause| {
        let io = cause.downcast_ref::<io::Error>().map(io::Error::kind);
        let json = cause
            .downcast_ref::<serde_json::Error>()
            .and_then(serde_json::Error::io_error_kind);
        io.or(json) == Some(io::ErrorKind::BrokenPipe)
    })
}

/// For output printed before a command has finished its changes: `| head` must not cut the changes short.
pub fn ignore_closed_pipe(printed: Result<(), impl Into<anyhow::Error>>) -> anyhow::Result<()> {
    let printed: anyhow::Result<()> = printed.map_err(Into::into);
    match printed {
        Err(error) if is_closed_pipe(&error) => Ok(()),
        other => other,
    }
}

#[must_use]
pub fn size(bytes: u64) -> String {
    let units = [(40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    match units.into_iter().find(|(shift, _)| bytes >> shift > 0) {
        Some((shift, unit)) => format!("{:.1} {unit}", bytes as f64 / 2_f64.powi(shift)),
        None => format!("{bytes} B"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell() {
        let rows = [("a", 1), ("grüße-und-mehr", 12)];
        let table = Table::of(&rows[..])
            .column("TOPIC", |row| row.0)
            .column("PARTITIONS", |row| row.1);
        assert_eq!(
            table.render(),
            "TOPIC           PARTITIONS\na               1\ngrüße-und-mehr  12\n"
        );
    }

    #[test]
    fn a_cell_cannot_control_the_terminal() {
        let table = Table::of(&["a\x1b[2J\nb"]).column("GROUP", |row| *row);
        assert_eq!(table.render(), "GROUP\na\\u{1b}[2J\\nb\n");
    }

    #[test]
    fn a_closed_pipe_is_found_below_other_errors() {
        let error = anyhow::Error::new(io::Error::from(io::ErrorKind::BrokenPipe)).context("writing");
        assert!(is_closed_pipe(&error));
        assert!(!is_closed_pipe(&anyhow::anyhow!("else")));
    }
}
