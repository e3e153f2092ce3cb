//! Streaming produce with one JSON record on each line (NDJSON), and one report on each line of the response.

use axum::extract::Request;
use axum::http::header::CONTENT_TYPE;
use axum::response::{IntoResponse, Response};
use bytes::{Bytes, BytesMut};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::records::{Destination, NewRecord, ProducedRecord};
use crate::bodies::{NDJSON, StreamedBody};
use crate::problem::{Problem, RecordProblem};
use crate::streaming_produce::{self, Begin, Codec, Drafted, Settled};

/// Which records of a stream are reported.
#[derive(Clone, Copy, PartialEq, Eq, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Reports {
    All,
    Errors,
}

struct Lines {
    destination: Destination,
    reports: Reports,
    /// The number of leading input bytes that are known to hold no line break.
    searched: usize,
    written: u64,
    failed: u64,
}

#[derive(Serialize)]
struct Report {
    /// Counts records from 0. Blank lines do not count.
    index: u64,
    #[serde(flatten)]
    outcome: ProducedRecord,
}

#[derive(Serialize)]
struct Summary {
    done: bool,
    written: u64,
    failed: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Problem>,
}

pub(super) async fn respond(destination: Destination, reports: Reports, request: Request) -> Result<Response, Problem> {
    let gateway = destination.gateway.clone();
    let caller = destination.context.clone();
    let topic = destination.topic.clone();

    let begin = if StreamedBody::is_bounded(&request, &gateway) {
        Begin::AtEnd
    } else {
        Begin::OnceStored
    };
    let lines = Lines {
        destination,
        reports,
        searched: 0,
        written: 0,
        failed: 0,
    };

    let response = streaming_produce::respond(&gateway, &caller, topic, request, lines, begin).await?;
    Ok(([(CONTENT_TYPE, NDJSON)], response).into_response())
}

impl Codec for Lines {
    type Note = ();

    fn split(&mut self, input: &mut BytesMut, at_end: bool) -> Option<Bytes> {
        while !input.is_empty() {
            // `skip_until` searches a word at a time.
            self.searched += std::io::BufRead::skip_until(&mut &input[self.searched..], b'\n').ok()?;
            if !at_end && !input[..self.searched].ends_with(b"\n") {
                break;
            }
            let line = input.split_to(std::mem::take(&mut self.searched));
            if !line.trim_ascii().is_empty() {
                return Some(line.freeze());
            }
        }
        None
    }

    async fn prepare(&mut self, lines: Vec<Bytes>) -> Result<Vec<((), Drafted)>, Problem> {
        let mut drafts = self.destination.drafts(lines.len());
        for line in &lines {
            match parse(line) {
                Ok(record) => drafts.add(record, line).await?,
                Err(detail) => drafts.refuse(RecordProblem::invalid(detail)),
            }
        }
        Ok(drafts.finish().await?.into_iter().map(|draft| ((), draft)).collect())
    }

    fn report(&mut self, (): (), outcome: Settled, out: &mut Vec<u8>) {
        let index = self.written + self.failed;
        self.written += u64::from(outcome.is_ok());
        self.failed += u64::from(outcome.is_err());
        if outcome.is_err() || self.reports == Reports::All {
            let outcome = outcome.into();
            write_line(out, &Report { index, outcome });
        }
    }

    fn finish(&mut self, error: Option<Problem>, out: &mut Vec<u8>) {
        let (done, written, failed) = (error.is_none(), self.written, self.failed);
        write_line(
            out,
            &Summary {
                done,
                written,
                failed,
                error,
            },
        );
    }
}

fn parse(line: &[u8]) -> Result<NewRecord<'_>, String> {
    const FORM: &str =
        r#"each line must be an object such as {"key":"a","value":…}; the route `ingest` takes plain values"#;
    let text = std::str::from_utf8(line.trim_ascii()).map_err(|_| "the line is not UTF-8; convert the file first")?;
    // Files that were joined have a byte order mark in the middle.
    let text = text.trim_start_matches('\u{feff}');
    // Serde would accept an array and assign the fields by position.
    if !text.starts_with('{') {
        return Err(FORM.to_owned());
    }
    NewRecord::parse(text).map_err(|error| format!("{}; {FORM}", error.to_string().replace(" at line 1 ", " at ")))
}

fn write_line(out: &mut Vec<u8>, line: &impl Serialize) {
    serde_json::to_writer(&mut *out, line).expect("a report is plain data");
    out.push(b'\n');
}
