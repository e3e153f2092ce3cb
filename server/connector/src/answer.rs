//! What the answer to a request means: whether the record, the receiver or neither is at fault.

use std::borrow::Cow;
use std::time::Duration;

use bytes::Bytes;
use jiff::fmt::rfc2822::DateTimeParser;
use model::Timestamp;

/// The largest response that a sink reads.
pub const BODY_BYTES_MAX: usize = 1 << 20;
/// A mistake in `Retry-After` must not stop a sink for days.
const RETRY_AFTER_MAX: Duration = Duration::from_secs(3_600);

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Answer {
    Response {
        status: u16,
        retry_after: Option<String>,
        content_type: Option<String>,
        /// Without the connection's secrets.
        body: Body,
    },
    /// Nothing was sent, for this cause.
    NoConnection(String),
    /// The request may have arrived.
    NoResponse(String),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Body {
    Whole(Bytes),
    TooLarge,
    /// The connection has ended, or the time is over.
    Broken,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// With `reply`, it has the response unless that is empty.
    Delivered(Option<Bytes>),
    /// A repeat would fail too, so the record becomes a dead letter.
    Refused(String),
    /// Any record would have failed.
    ReceiverDown {
        cause: String,
        retry_after: Option<Duration>,
    },
    /// Either may be at fault.
    Failed(String),
    /// The receiver wants no more requests.
    Gone,
}

impl Answer {
    #[must_use]
    pub fn verdict(&self, has_reply: bool, now: Timestamp) -> Verdict {
        let (status, retry_after, content_type, body) = match self {
            Answer::Response {
                status,
                retry_after,
                content_type,
                body,
            } => (*status, retry_after, content_type, body),
            Answer::NoResponse(cause) => return Verdict::Failed(cause.clone()),
            Answer::NoConnection(cause) => {
                return Verdict::ReceiverDown {
                    cause: cause.clone(),
                    retry_after: None,
                };
            }
        };

        let cause = || match status {
            300..=399 => format!("the receiver answers {status}, and a sink follows no redirect"),
            _ => format!("the receiver answers {status}"),
        };
        match status {
            200..=299 if has_reply => body.verdict(content_type.as_deref().unwrap_or_default()),
            200..=299 => Verdict::Delivered(None),
            404 if has_reply => Verdict::Delivered(None),
            400 | 409 | 413 | 422 => Verdict::Refused(cause()),
            410 => Verdict::Gone,
            300..=399 | 401 | 403 | 429 | 502..=504 => Verdict::ReceiverDown {
                cause: cause(),
                retry_after: retry_after.as_deref().and_then(|text| wait_of(text, now)),
            },
            _ => Verdict::Failed(cause()),
        }
    }
}

impl Body {
    fn verdict(&self, content_type: &str) -> Verdict {
        match self {
            Body::Whole(bytes) if bytes.is_empty() => Verdict::Delivered(None),
            Body::Whole(bytes) => match reply_of(bytes, content_type) {
                Some(reply) => Verdict::Delivered(Some(reply)),
                None => Verdict::Refused("the response is neither JSON nor text in UTF-8 or ISO-8859-1".to_owned()),
            },
            Body::TooLarge => Verdict::Refused(format!("the response is larger than {} MiB", BODY_BYTES_MAX >> 20)),
            Body::Broken => Verdict::Failed("the response is incomplete".to_owned()),
        }
    }
}

/// The response in UTF-8. A declared text is quoted, so that the postcode `12345` has the same type as `01234`.
fn reply_of(body: &Bytes, content_type: &str) -> Option<Bytes> {
    let content_type = content_type.to_ascii_lowercase();
    let text = match std::str::from_utf8(body) {
        Ok(text) => Cow::Borrowed(text),
        Err(_) if content_type.contains("iso-8859-1") => body.iter().copied().map(char::from).collect(),
        Err(_) => return None,
    };

    // Many servers send objects and lists as `text/plain` or `text/html`.
    let is_structure = text.trim_start_matches('\u{feff}').trim_start().starts_with(['{', '[']);
    Some(match text {
        _ if content_type.starts_with("text/") && !is_structure => serde_json::Value::from(text).to_string().into(),
        Cow::Borrowed(_) => body.clone(),
        Cow::Owned(text) => text.into(),
    })
}

/// `Retry-After` has seconds or a date (RFC 9110, section 10.2.3).
fn wait_of(text: &str, now: Timestamp) -> Option<Duration> {
    let wait = match text.trim().parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => {
            let at = DateTimeParser::new().parse_timestamp(text.trim()).ok()?;
            Duration::from_millis(at.as_millisecond().checked_sub(now.millis())?.try_into().ok()?)
        }
    };
    Some(wait.min(RETRY_AFTER_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_has_seconds_or_a_date() {
        let now = Timestamp::from_millis(60_000);
        for (text, seconds) in [
            (" 7", Some(7)),
            ("Thu, 01 Jan 1970 00:01:30 GMT", Some(30)),
            ("Thu, 01 Jan 1970 00:00:30 GMT", None),
            ("99999999999", Some(3_600)),
            ("soon", None),
        ] {
            assert_eq!(wait_of(text, now), seconds.map(Duration::from_secs), "{text}");
        }
    }

    #[test]
    fn the_content_type_decides_whether_digits_are_a_number() {
        for (body, content_type, reply) in [
            (&b"12345"[..], "application/json", Some("12345")),
            (b"12345", "Text/Plain; charset=utf-8", Some(r#""12345""#)),
            (b" {}", "text/html", Some(" {}")),
            (b"Z\xfcrich", "text/plain; charset=ISO-8859-1", Some(r#""Zürich""#)),
            (b"Z\xfcrich", "text/plain", None),
        ] {
            assert_eq!(reply_of(&Bytes::from(body), content_type), reply.map(Bytes::from));
        }
    }

    #[test]
    fn only_a_reply_needs_the_body_and_takes_404_for_null() {
        let verdict = |status, body, has_reply| {
            let retry_after = None;
            let answer = Answer::Response {
                status,
                retry_after,
                content_type: None,
                body,
            };
            answer.verdict(has_reply, Timestamp::from_millis(0))
        };

        assert_eq!(verdict(200, Body::Broken, false), Verdict::Delivered(None));
        assert!(matches!(verdict(200, Body::Broken, true), Verdict::Failed(_)));
        assert!(matches!(verdict(200, Body::TooLarge, true), Verdict::Refused(_)));
        assert_eq!(verdict(404, Body::Whole("no".into()), true), Verdict::Delivered(None));
        assert!(matches!(
            verdict(404, Body::Whole("no".into()), false),
            Verdict::Failed(_)
        ));
    }
}
