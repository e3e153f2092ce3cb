//! Tests of the whole reader, from bytes to records.

mod formats;
mod properties;
mod rules;
mod tables;
mod times;

use std::sync::Arc;

use bytes::Bytes;

use crate::{Declared, Error, Options, Parameters, Plan, Record, Source};

const CSV: &str = "text/csv";
const JSON: &str = "application/json";
const NDJSON: &str = "application/x-ndjson";
const FORM: &str = "application/x-www-form-urlencoded";

#[derive(PartialEq, Debug, Default)]
struct Outcome {
    records: Vec<Record>,
    bad_items: Vec<String>,
    warnings: Vec<String>,
    error: Option<String>,
}

fn options(query: &str) -> Result<Options, Error> {
    let given = |name: &str| {
        query
            .split('&')
            .find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))
    };
    Options::parse(&Parameters {
        format: given("format"),
        items: given("items"),
        key: given("key"),
        time: given("time"),
        time_format: given("time_format"),
        time_zone: given("time_zone"),
        types: given("types"),
        decimal: given("decimal"),
        separator: given("separator"),
        encoding: given("encoding"),
        header: given("header"),
    })
}

fn source(data: impl AsRef<[u8]>) -> Arc<dyn Source> {
    Arc::new(Bytes::copy_from_slice(data.as_ref()))
}

fn read(content_type: &str, query: &str, data: impl AsRef<[u8]>) -> Outcome {
    read_all(content_type, options(query), vec![source(data)])
}

fn read_all(content_type: &str, options: Result<Options, Error>, sources: Vec<Arc<dyn Source>>) -> Outcome {
    let mut outcome = Outcome::default();
    let files = sources
        .into_iter()
        .map(|source| (source, Declared::new(Some(content_type), None)));

    let ended = options.and_then(|options| {
        let plan = Plan::find(files.collect(), options).map_err(|failure| failure.error)?;
        for (index, file) in plan.files.iter().enumerate() {
            outcome.warnings.extend(file.warnings.clone());
            let mut reader = plan.open(index)?;
            while let Some(item) = reader.read()? {
                match item {
                    Ok(record) => outcome.records.push(record),
                    Err(bad) => outcome.bad_items.push(bad.to_string()),
                }
            }
        }
        Ok(())
    });
    outcome.error = ended.err().map(|error| error.to_string());
    outcome
}

fn text(bytes: &Option<Bytes>) -> String {
    bytes
        .as_ref()
        .map_or("-".to_owned(), |bytes| String::from_utf8_lossy(bytes).into_owned())
}

impl Outcome {
    #[track_caller]
    fn all(&self) -> impl Iterator<Item = &Record> {
        assert!(self.error.is_none() && self.bad_items.is_empty(), "{self:?}");
        self.records.iter()
    }

    #[track_caller]
    fn values(&self) -> String {
        self.all()
            .map(|record| text(&record.value))
            .collect::<Vec<_>>()
            .join(" ")
    }

    #[track_caller]
    fn keys(&self) -> Vec<String> {
        self.all().map(|record| text(&record.key)).collect()
    }

    #[track_caller]
    fn fails_with(&self, words: &str) {
        assert!(
            self.error.as_ref().is_some_and(|error| error.contains(words)),
            "{self:?}"
        );
    }

    #[track_caller]
    fn has_bad_item(&self, words: &str) -> &Self {
        assert!(
            self.error.is_none() && self.bad_items.len() == 1 && self.bad_items[0].contains(words),
            "{self:?}"
        );
        self
    }

    #[track_caller]
    fn warns(&self, words: &str) -> &Self {
        assert!(self.warnings.iter().any(|warning| warning.contains(words)), "{self:?}");
        self
    }
}
