//! Decides which records match a search: by time, by text and by a CEL filter.
//!
//! A search sees what the reader sees. If a serde or a schema decodes the keys or values, the conditions apply to the result.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use client::CallContext;
use expression::{Filter, FilterError, Subject};
use model::record_batch::Record;
use model::{PartitionIndex, Timestamp, TopicName, TopicPartition};
use plugin::serde::Part;
use processors::coders::Coders;
use regex::bytes::{Regex, RegexBuilder};
use registry::Registry;

use super::Searches;
use crate::decoded::{serde_for, show_part};
use crate::format::{ReadFormat, plain_text};
use crate::gateway::Shared;
use crate::read::Error;
use crate::schema_access::SchemaUser;
use crate::schema_reading::Decoders;

const TEXT_BYTES_MAX: usize = 1024;
/// How long one search keeps a thread before others get their turn.
const TURN_MAX: Duration = Duration::from_millis(50);
/// The clock is read once for this many records.
const RECORDS_PER_CLOCK_READ: usize = 8;

/// Whether a record matches, or why the filter cannot tell.
pub(crate) type Verdict = Result<bool, FilterError>;

/// What a record must satisfy. An empty text or filter is no condition.
#[derive(Default)]
pub(crate) struct Conditions {
    pub(crate) text: Option<String>,
    pub(crate) filter: Option<String>,
    pub(crate) since: Option<Timestamp>,
    pub(crate) until: Option<Timestamp>,
    pub(crate) key_format: Option<ReadFormat>,
    pub(crate) value_format: Option<ReadFormat>,
    /// Whether a serde that refuses to start fails the search. Otherwise that counts as an error of each record.
    pub(crate) needs_serdes: bool,
}

pub(crate) struct Matcher {
    pub(super) searches: Arc<Searches>,
    conditions: Conditions,
    text: Option<Regex>,
    filter: Option<Filter>,
    /// The fields of a value that the conditions read. `None` for all.
    value_fields: Option<Vec<String>>,
    registry: Arc<Registry>,
    user: SchemaUser,
}

impl Matcher {
    pub(crate) async fn new(
        gateway: &Shared,
        caller: &CallContext,
        conditions: Conditions,
    ) -> Result<Arc<Self>, Error> {
        let (searches, registry) = (gateway.searches.clone(), gateway.plugins.registry.clone());
        let user = SchemaUser::new(&gateway.client, caller);
        let compile = move || {
            let text = conditions.text.as_deref().filter(|it| !it.is_empty());
            let filter = conditions.filter.as_deref().filter(|it| !it.trim().is_empty());
            let filter = filter.map(Filter::compile).transpose().map_err(Error::InvalidFilter)?;
            Ok(Arc::new(Matcher {
                searches,
                value_fields: filter
                    .as_ref()
                    .filter(|_| text.is_none())
                    .and_then(Filter::value_fields),
                text: text.map(text_pattern).transpose()?,
                filter,
                conditions,
                registry,
                user,
            }))
        };
        tokio::task::spawn_blocking(compile).await.map_err(interpreter_failed)?
    }

    /// A matcher for the same period, without the text and the filter.
    pub(crate) async fn by_time_only(&self, gateway: &Shared, caller: &CallContext) -> Result<Arc<Self>, Error> {
        let conditions = Conditions {
            since: self.conditions.since,
            until: self.conditions.until,
            ..Conditions::default()
        };
        Matcher::new(gateway, caller, conditions).await
    }

    pub(super) fn since(&self) -> Option<Timestamp> {
        self.conditions.since
    }

    /// Returns the records, and a verdict for at least the first. It stops after `matches_max` matches or when its turn
    /// is over.
    pub(crate) async fn judge(
        self: &Arc<Self>,
        of: &TopicPartition,
        records: Vec<Record>,
        matches_max: usize,
    ) -> Result<(Vec<Record>, Vec<Verdict>), Error> {
        let (topic, partition) = (&of.topic, of.partition);
        if self.text.is_none() && self.filter.is_none() {
            // A fetch from this node need not wait for anything, so a long search would never yield.
            tokio::task::yield_now().await;
            let verdicts = self.verdicts(partition, &records, [&[], &[]], [None, None], matches_max);
            return Ok((records, verdicts));
        }
        let (coders, wanted) = (&self.searches.coders, &self.conditions);
        let keys = decoded(coders, topic, Part::Key, wanted, &records).await?;
        let values = decoded(coders, topic, Part::Value, wanted, &records).await?;
        let mut decoders = [None, None];
        for (at, (part, format, has_serde)) in [
            (schemas::Part::Key, wanted.key_format, !keys.is_empty()),
            (schemas::Part::Value, wanted.value_format, !values.is_empty()),
        ]
        .into_iter()
        .enumerate()
        {
            if format == Some(ReadFormat::Schema) {
                let found = Box::pin(Decoders::find(
                    &self.registry,
                    &self.user,
                    topic,
                    part,
                    has_serde,
                    &records,
                ))
                .await;
                decoders[at] = Some(found.map_err(Error::Registry)?);
            }
        }
        let (matcher, thread) = (self.clone(), self.searches.threads.clone().acquire_owned().await);
        let judging = tokio::task::spawn_blocking(move || {
            let decoded_counts = [keys.len(), values.len()].into_iter().filter(|count| *count > 0);
            let known = &records[..decoded_counts.fold(records.len(), usize::min)];
            let verdicts = matcher.verdicts(partition, known, [&keys, &values], decoders, matches_max);
            drop(thread);
            (records, verdicts)
        });
        judging.await.map_err(interpreter_failed)
    }

    fn verdicts(
        &self,
        partition: PartitionIndex,
        records: &[Record],
        [keys, values]: [&[Decoded]; 2],
        decoders: [Option<Decoders>; 2],
        mut matches_left: usize,
    ) -> Vec<Verdict> {
        let (start, mut verdicts) = (Instant::now(), Vec::with_capacity(records.len()));
        let (mut key_json, mut value_json) = (Vec::new(), Vec::new());
        for (at, record) in records.iter().enumerate() {
            let by_schema = decoders[0]
                .as_ref()
                .and_then(|it| it.decode(record, None, &mut key_json));
            let (key, key_failure) = seen(&record.key, keys.get(at), by_schema, &mut key_json);
            let by_schema = decoders[1]
                .as_ref()
                .and_then(|it| it.decode(record, self.value_fields.as_deref(), &mut value_json));
            let (value, value_failure) = seen(&record.value, values.get(at), by_schema, &mut value_json);
            let verdict = match (
                self.verdict(Subject {
                    partition,
                    record,
                    key,
                    value,
                }),
                key_failure.or(value_failure),
            ) {
                (Ok(false) | Err(_), Some(failure)) => Err(failure.into()),
                (verdict, _) => verdict,
            };
            matches_left -= usize::from(verdict == Ok(true));
            verdicts.push(verdict);
            if matches_left == 0 || (at % RECORDS_PER_CLOCK_READ == 0 && start.elapsed() > TURN_MAX) {
                break;
            }
        }
        verdicts
    }

    fn verdict(&self, subject: Subject<'_>) -> Verdict {
        let (Conditions { since, until, .. }, time) = (&self.conditions, subject.record.timestamp);
        let headers = subject.record.headers.iter();
        let headers = headers.flat_map(|header| [Some(&header.key[..]), header.value.as_deref()]);
        let mut texts = [subject.value, subject.key].into_iter().chain(headers).flatten();
        Ok(since.is_none_or(|since| since <= time)
            && until.is_none_or(|until| time < until)
            && self.text.as_ref().is_none_or(|text| texts.any(|it| text.is_match(it)))
            && self.filter.as_ref().map_or(Ok(true), |it| it.matches(subject))?)
    }
}

/// A serde's output, or why it has none.
type Decoded = Result<Option<Bytes>, String>;

/// A key or value as the reader sees it, and why it could not be decoded. `json` holds what its schema has made of it.
#[inline]
fn seen<'a>(
    stored: &'a Option<Bytes>,
    by_serde: Option<&'a Decoded>,
    by_schema: Option<Result<(), String>>,
    json: &'a mut Vec<u8>,
) -> (Option<&'a [u8]>, Option<String>) {
    match (by_schema, by_serde) {
        (Some(Ok(())), _) => {
            if let Some(Ok(text)) = json.starts_with(b"\"").then(|| serde_json::from_slice::<String>(json)) {
                *json = text.into_bytes();
            }
            (Some(json), None)
        }
        (Some(Err(failure)), _) => (stored.as_deref(), Some(failure)),
        (None, Some(Ok(decoded))) => (decoded.as_deref(), None),
        (None, by_serde) => (stored.as_deref(), by_serde.and_then(|it| it.as_ref().err().cloned())),
    }
}

/// Returns nothing if no serde applies. If the serde gives up after many traps, the records that it has not tried are left out.
async fn decoded(
    coders: &Coders,
    topic: &TopicName,
    part: Part,
    wanted: &Conditions,
    records: &[Record],
) -> Result<Vec<Decoded>, Error> {
    let format = if part == Part::Key {
        wanted.key_format
    } else {
        wanted.value_format
    };
    if serde_for(coders, topic, part, format).is_none() {
        return Ok(Vec::new());
    }
    let stored = records
        .iter()
        .map(|it| if part == Part::Key { &it.key } else { &it.value });
    let shown = show_part(coders, topic, part, None, stored.cloned().collect()).await;
    let mut shown = shown.map_err(|error| Error::SerdeUnavailable(error.to_string()))?;

    match shown.iter().position(|part| part.is_unchecked) {
        Some(0) if wanted.needs_serdes => {
            return Err(Error::SerdeUnavailable(shown[0].error.take().unwrap_or_default()));
        }
        Some(0) | None => {}
        Some(tried) => shown.truncate(tried),
    }

    let decoded = shown.into_iter().map(|part| match part.error {
        Some(error) => Err(error),
        None => Ok(part.value.map(|json| plain_text(&json).into_owned().into())),
    });
    Ok(decoded.collect())
}

/// Matches the text in any case, also as JSON writers escape it: Python stores `é` as `\u00e9`, and PHP `/` as `\/`.
fn text_pattern(text: &str) -> Result<Regex, Error> {
    if text.len() > TEXT_BYTES_MAX {
        return Err(Error::Invalid(format!("`text` must be at most {TEXT_BYTES_MAX} bytes")));
    }
    let escaped = |text: String| {
        text.encode_utf16()
            .map(|unit| format!(r"\\u{unit:04x}"))
            .collect::<String>()
    };
    let spellings = |letter: char| {
        let plain = regex::escape(&letter.to_string());
        match "\"/\\\x08\t\n\x0c\r".find(letter) {
            _ if letter.is_ascii_alphanumeric() || letter == ' ' => plain,
            Some(at) => {
                let short = regex::escape(&r#""/\btnfr"#[at..=at]);
                format!(r"(?:{plain}|\\{short}|{})", escaped(letter.to_string()))
            }
            None => {
                let (lower, upper) = (letter.to_lowercase().collect(), letter.to_uppercase().collect());
                format!("(?:{plain}|{}|{})", escaped(lower), escaped(upper))
            }
        }
    };
    let pattern: String = text.chars().map(spellings).collect();
    let built = RegexBuilder::new(&pattern).case_insensitive(true).build();
    built.map_err(|error| Error::Invalid(format!("`text`: {error}")))
}

fn interpreter_failed(_: tokio::task::JoinError) -> Error {
    Error::InvalidFilter("the CEL interpreter cannot evaluate this filter".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_found_in_any_case_and_json_spelling() {
        let finds = |text: &str, stored: &str| text_pattern(text).unwrap().is_match(stored.as_bytes());
        assert!(finds("café", "CAFÉ") && finds("café", r"Caf\u00C9") && finds("😀", r"\ud83d\ude00"));
        assert!(finds("a/b&", r"a\/b\u0026") && finds(r"C:\x", r"C:\\x") && finds("(a.*", "(a.*"));
        assert!(finds("a=b", r"a\u003db") && finds("\"a\"", r"\u0022a\u0022") && finds("a\tb\nc", r"a\tb\nc"));
        assert!(!finds("a.c", "abc") && !finds("café", "cafe"));
    }
}
