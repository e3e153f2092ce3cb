//! What the headers of a request say about its data.

use axum::http::HeaderMap;
use axum::http::header::{CONTENT_TYPE, USER_AGENT};
use ingest::{Declared, Format};
use model::record_batch::RecordHeader;

use super::IngestParameters;
use crate::routes::produce::{event_attributes, record_headers};

pub(super) struct Sender {
    pub(super) declared: Declared,
    /// Present if the body is a multipart form.
    pub(super) boundary: Option<String>,
    /// Present if the request is one CloudEvent in binary mode.
    pub(super) event_attributes: Option<Vec<RecordHeader>>,
    /// For every record.
    pub(super) headers: Vec<RecordHeader>,
}

impl Sender {
    pub(super) fn of(headers: &HeaderMap, wanted: &IngestParameters) -> Self {
        let text = |name| headers.get(name).and_then(|value| value.to_str().ok());
        let mut declared = Declared::new(text(CONTENT_TYPE), wanted.filename.as_deref());

        // syslog-ng posts lines with libcurl's default type, and drops a message that is refused.
        let has_fields = wanted.key.is_some() || wanted.time.is_some();
        if text(USER_AGENT).is_some_and(|agent| agent.starts_with("syslog-ng")) && !has_fields {
            declared = declared.or(Format::Lines);
        }

        let mut sender = Sender {
            event_attributes: event_attributes(headers).filter(|_| declared.format() != Some(Format::CloudEvents)),
            boundary: text(CONTENT_TYPE).and_then(|content_type| multer::parse_boundary(content_type).ok()),
            declared,
            headers: record_headers(headers),
        };
        // The caller wants the event's data split into records. Each keeps the attributes.
        if wanted.format.is_some() || wanted.items.is_some() {
            sender
                .headers
                .extend(sender.event_attributes.take().unwrap_or_default());
        }
        sender
    }
}
