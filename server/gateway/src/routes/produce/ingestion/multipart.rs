//! Unwraps a multipart form, as `curl -F`, `FormData` and the upload functions of HTTP libraries send it.
//!
//! One file is the data. Fields without a file are one record, like any other form.

use std::convert::Infallible;

use bytes::Bytes;
use client::http::percent_encoded;
use futures_util::stream;
use ingest::{Declared, Format, ITEM_BYTES_MAX};
use multer::Multipart;

use super::IngestParameters;
use crate::problem::Problem;

/// How much memory it needs besides the body, in sizes of the body.
pub(super) const COPIES_MAX: usize = 2;
const PARTS_MAX: usize = 1000;

struct FormPart {
    name: String,
    /// `None` for a field that is no file.
    file: Option<Declared>,
    bytes: Bytes,
}

/// Returns the data, and what the form says about it.
pub(super) async fn content(
    body: Bytes,
    boundary: String,
    wanted: &IngestParameters,
) -> Result<(Bytes, Declared), Problem> {
    let parts = split(body, boundary, wanted).await?;
    if let [only] = parts.as_slice()
        && let Some(declared) = &only.file
    {
        return Ok((only.bytes.clone(), declared.clone()));
    }

    let mut pairs = String::new();
    for FormPart { name, file, bytes } in parts {
        if file.is_some() {
            return Err(invalid(
                "has a file and other parts; send one file in each request, and put parameters into the URL",
            ));
        }
        if pairs.len() + name.len() + bytes.len() > ITEM_BYTES_MAX {
            return Err(invalid(
                "is too large for one record; if it carries a file, give that a name",
            ));
        }

        let text = std::str::from_utf8(&bytes).map_err(|_| invalid("has a field that is not UTF-8"))?;
        pairs += &format!("{}={}&", percent_encoded(&name), percent_encoded(text));
    }
    Ok((pairs.into(), Declared::default().or(Format::Form)))
}

async fn split(body: Bytes, boundary: String, wanted: &IngestParameters) -> Result<Vec<FormPart>, Problem> {
    let broken = |error: multer::Error| invalid(&format!("cannot be read: {error}"));
    let mut form = Multipart::new(stream::iter([Ok::<_, Infallible>(body)]), boundary);
    let mut parts = Vec::new();

    while let Some(field) = form.next_field().await.map_err(broken)? {
        if parts.len() == PARTS_MAX {
            return Err(invalid(&format!("has more than {PARTS_MAX} parts")));
        }

        let content_type = field.content_type().map(AsRef::as_ref);
        let file_name = wanted.filename.as_deref().or(field.file_name());
        let is_file = file_name.is_some() || wanted.format.as_ref().is_some_and(|name| name != Format::Form.name());
        parts.push(FormPart {
            name: field.name().unwrap_or_default().to_owned(),
            file: is_file.then(|| Declared::new(content_type, file_name)),
            bytes: field.bytes().await.map_err(broken)?,
        });
    }
    Ok(parts)
}

fn invalid(reason: &str) -> Problem {
    Problem::invalid(format!("the multipart form {reason}"))
}
