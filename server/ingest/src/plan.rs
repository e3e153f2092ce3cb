//! Decides how some files are read. They are parts of one data set, so they share their column types and their spelling of times.

use std::sync::Arc;

use bytes::Bytes;
use encoding_rs::{UTF_8, WINDOWS_1252};

use crate::compression::binary_format;
use crate::csv::{self, Hints, Table};
use crate::encoding::TextEncoding;
use crate::error::{Error, quoted};
use crate::format::{Declared, Format, is_markup};
use crate::options::Options;
use crate::reader::Reader;
use crate::source::{Input, Source, head};
use crate::spreadsheet::may_be_export;
use crate::time::{TimeFormat, TimeSurvey};

/// Enough to recognise a binary file or an encoding.
const SIGNATURE_BYTES: usize = 512;
/// The format, the separator and the header are guessed from this much text.
const HEAD_BYTES: usize = 256 << 10;
const WARNINGS_MAX: usize = 20;

pub struct Plan {
    options: Options,
    pub files: Vec<FilePlan>,
}

pub struct FilePlan {
    source: Arc<dyn Source>,
    encoding: TextEncoding,
    pub format: Format,
    /// Only for CSV.
    pub table: Option<Table>,
    /// The guesses that the user should check.
    pub warnings: Vec<String>,
}

#[derive(Debug)]
pub struct PlanError {
    /// The index of the file.
    pub file: usize,
    pub error: Error,
}

impl Plan {
    /// Reads each table to its end. Of other formats, it usually reads only the beginning.
    pub fn find(files: Vec<(Arc<dyn Source>, Declared)>, options: Options) -> Result<Self, PlanError> {
        let mut plan = Plan {
            options,
            files: Vec::with_capacity(files.len()),
        };
        for (file, (source, declared)) in files.into_iter().enumerate() {
            let found = FilePlan::find(source, &declared, &plan.options);
            plan.files.push(found.map_err(|error| PlanError { file, error })?);
        }

        plan.share_types().map_err(|error| PlanError { file: 0, error })?;
        if plan.options.time.is_some() && plan.options.time_format.is_none() {
            plan.survey_times()?;
        }
        Ok(plan)
    }

    /// Starts at the first record of the file with this index.
    pub fn open(&self, file: usize) -> Result<Reader, Error> {
        Reader::open(&self.files[file], &self.options)
    }

    /// The parameter `time_format` with which any part of the records gets the same times, without a guess of its own.
    #[must_use]
    pub fn time_format_for_parts(&self) -> Option<&str> {
        // If the times need no order of day and month, either will do.
        self.options.time.as_ref().map(|_| self.time_format().unwrap_or("dmy"))
    }

    /// As it was given or found.
    #[must_use]
    pub fn time_format(&self) -> Option<&str> {
        self.options.time_format.as_ref().map(TimeFormat::name)
    }

    fn share_types(&mut self) -> Result<(), Error> {
        let mut tables: Vec<&mut Table> = self.files.iter_mut().filter_map(|file| file.table.as_mut()).collect();
        let exists = |wanted: &str| {
            tables
                .iter()
                .any(|table| table.columns().any(|(name, _)| name == wanted))
        };
        if let (Some(name), Some(first)) = (self.options.types.keys().find(|name| !exists(name)), tables.first()) {
            return Err(first.unknown_column("types", name));
        }

        Table::check_currencies(&tables)?;
        if tables.len() > 1 {
            for name in Table::unify(&mut tables).iter().take(WARNINGS_MAX) {
                self.files[0].warnings.push(format!(
                    "column {} is text, because its type differs between the files",
                    quoted(name)
                ));
            }
        }
        Ok(())
    }

    fn survey_times(&mut self) -> Result<(), PlanError> {
        let mut survey = TimeSurvey::default();
        for file in 0..self.files.len() {
            let surveyed = self.open(file).and_then(|reader| reader.survey_times(survey));
            survey = surveyed.map_err(|error| PlanError { file, error })?;
        }

        self.options.time_unit = survey.unit;
        self.options.time_format = survey.finish().map_err(|error| PlanError { file: 0, error })?;
        Ok(())
    }
}

impl FilePlan {
    #[must_use]
    pub fn encoding(&self) -> &'static str {
        self.encoding.encoding.name()
    }

    pub(crate) fn open(&self) -> Result<Input, Error> {
        Ok(self.encoding.open(&*self.source)?)
    }

    fn find(source: Arc<dyn Source>, declared: &Declared, options: &Options) -> Result<Self, Error> {
        let signature = head(source.open()?, SIGNATURE_BYTES)?;
        if let Some(name) = binary_format(&signature) {
            return Err(Error::Unsupported(name));
        }
        if signature.len() < SIGNATURE_BYTES && signature.trim_ascii().is_empty() {
            return Err(Error::Empty);
        }

        // Libraries declare UTF-8 or ISO-8859-1 by default, whatever they send.
        let charset = declared
            .charset
            .filter(|charset| ![UTF_8, WINDOWS_1252].contains(charset));
        let known = TextEncoding::of_head(&signature)?.or(options.encoding.or(charset).map(TextEncoding::unmarked));
        let mut file = FilePlan {
            source,
            encoding: known.unwrap_or(TextEncoding::unmarked(UTF_8)),
            format: Format::Lines,
            table: None,
            warnings: Vec::new(),
        };

        file.format = file.choose_format(declared, options)?;
        options.check_use_with(file.format)?;

        if known.is_none() && (file.format == Format::Csv || declared.charset == Some(WINDOWS_1252)) {
            file.encoding = TextEncoding::of_content(file.source.open()?)?;
            if file.encoding.encoding != UTF_8 && declared.charset != Some(WINDOWS_1252) {
                file.warnings.push(
                    "the text is not UTF-8, so it is read as Windows-1252; `encoding` names another encoding"
                        .to_owned(),
                );
            }
        }
        if file.format == Format::Csv {
            let hints = Hints {
                has_tabs: declared.has_tabs,
                has_marks: may_be_export(&signature),
            };
            file.survey_table(hints, options)?;
        }
        Ok(file)
    }

    fn choose_format(&mut self, declared: &Declared, options: &Options) -> Result<Format, Error> {
        let format = match options.format.or(declared.format()) {
            Some(format) => format,
            None => {
                let head = self.head()?;
                let format = declared.guess(&head, options)?;
                if format == Format::Lines && csv::looks_like_table(&head) {
                    self.warnings.push(
                        "the text looks like a table, but each line is stored as it is; `format=csv` reads its columns"
                            .to_owned(),
                    );
                }
                format
            }
        };

        // Each line can be a page of results.
        Ok(if format == Format::Ndjson && options.items.is_some() {
            Format::Json
        } else {
            format
        })
    }

    fn survey_table(&mut self, hints: Hints, options: &Options) -> Result<(), Error> {
        let head = self.head()?;
        let text = head.trim_ascii_start();
        if is_markup(text) {
            return Err(Error::Unsupported("XML or HTML"));
        }
        let inner = text.strip_prefix(b"[").unwrap_or(text).trim_ascii_start();
        if options.format.is_none()
            && inner
                .strip_prefix(b"{")
                .is_some_and(|rest| rest.trim_ascii_start().starts_with(b"\""))
        {
            return Err(Error::parameter(
                "format",
                "is needed, because the data is declared as CSV but looks like JSON",
            ));
        }

        let open = || Ok(self.encoding.open(&*self.source)?);
        self.table = Some(csv::survey(&open, &head, hints, options, &mut self.warnings)?);
        if self.warnings.len() > WARNINGS_MAX {
            let further = self.warnings.drain(WARNINGS_MAX..).count();
            self.warnings.push(format!("further warnings: {further}"));
        }
        Ok(())
    }

    fn head(&self) -> Result<Bytes, Error> {
        Ok(head(self.open()?, HEAD_BYTES)?.into())
    }
}
