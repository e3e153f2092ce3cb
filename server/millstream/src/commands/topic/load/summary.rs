//! Tells the user what was found in the files.

use cli::output::{counted, joined, printable, tell};
use ingest::{ColumnType, Decimal, FilePlan, Record, Table};
use model::rfc3339;

use super::LoadArgs;
use super::arguments::with_flags;
use super::checking::Checked;
use super::files::Files;

pub(super) const SKIP_ADVICE: &str = "\n`--on-error skip` leaves out such records, and writes the others";
const SKIPPED_LISTED_MAX: u64 = 20;
const COLUMNS_LISTED_MAX: usize = 40;

pub(super) fn describe_files(files: &Files) {
    let mut last_columns = Vec::new();
    for (name, file) in files.names.iter().zip(&files.plan.files) {
        tell(&format!("{name}: {}", properties(file).join(", ")));

        let columns = file.table.as_ref().map(column_lines).unwrap_or_default();
        if columns != last_columns {
            for line in &columns {
                tell(line);
            }
            last_columns = columns;
        }
        for warning in &file.warnings {
            tell(&format!("warning: {}", with_flags(warning)));
        }
    }
}

pub(super) fn describe_records(args: &LoadArgs, files: &Files, checked: &Checked) {
    if let (Some(earliest), Some(latest)) = (checked.earliest, checked.latest) {
        tell(&format!(
            "times from {} to {}",
            rfc3339::utc(earliest.millis()),
            rfc3339::utc(latest.millis())
        ));
    }
    if checked.out_of_order > 0 && !args.sort {
        tell(&format!(
            "warning: found {} out of time order; windows and `topic get` need the oldest first, so add --sort",
            counted(checked.out_of_order, "record")
        ));
    }

    let for_each_file = checked.records.div_ceil(files.names.len() as u64);
    if let Some(warning) = files
        .plan
        .files
        .first()
        .and_then(|file| checked.sample.wrapper_warning(file, for_each_file))
    {
        tell(&format!("warning: {}", with_flags(&warning)));
    }
}

/// `earlier` is the number of items that were skipped before this one.
pub(super) fn tell_skipped(earlier: u64, message: &str) {
    if earlier < SKIPPED_LISTED_MAX {
        tell(&format!("skipping {}", printable(message)));
    }
}

/// The end of the last message.
pub(super) fn skipped(count: u64) -> String {
    if count == 0 {
        String::new()
    } else {
        format!(", {count} skipped")
    }
}

/// The time, the key and the value, as far as the record has them.
pub(super) fn record_line(record: &Record) -> String {
    let time = record.timestamp.map(|time| rfc3339::utc(time.millis()));
    let texts = record
        .key
        .iter()
        .chain(&record.value)
        .map(|bytes| printable(&String::from_utf8_lossy(bytes)));
    joined(time.into_iter().chain(texts), "  ")
}

fn properties(file: &FilePlan) -> Vec<String> {
    let mut properties = vec![file.format.name().to_owned(), file.encoding().to_owned()];
    let Some(table) = &file.table else {
        return properties;
    };

    properties.push(format!("separator {:?}", char::from(table.separator)));
    if table.decimal == Decimal::Comma {
        properties.push("decimal comma".to_owned());
    }
    properties.extend(table.header_line().map(|line| format!("header in line {line}")));
    if table.empty_rows > 0 {
        properties.push(format!("{} left out", counted(table.empty_rows, "empty row")));
    }
    properties
}

fn column_lines(table: &Table) -> Vec<String> {
    let line = |wanted: ColumnType| {
        let mut names = table
            .columns()
            .filter(|(_, kind)| *kind == wanted)
            .map(|(name, _)| printable(name));
        let mut listed: Vec<String> = names.by_ref().take(COLUMNS_LISTED_MAX).collect();
        listed.extend(
            Some(names.count())
                .filter(|count| *count > 0)
                .map(|count| format!("and {count} more")),
        );
        (!listed.is_empty()).then(|| format!("  {}: {}", wanted.name(), listed.join(", ")))
    };
    [
        ColumnType::Text,
        ColumnType::Number,
        ColumnType::Boolean,
        ColumnType::Json,
    ]
    .into_iter()
    .filter_map(line)
    .collect()
}
