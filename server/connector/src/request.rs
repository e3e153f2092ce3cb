//! The request for one record, signed as <https://www.standardwebhooks.com> describes.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use bytes::Bytes;
use deployment::sink::Method;
use model::{LeaderEpoch, Offset, Timestamp, TopicId, TopicPartition};
use percent_encoding::percent_encode;
use ring::{digest, hmac};
use serde::de::IgnoredAny;

use crate::connection::Connection;
use crate::path::ENCODED;

/// Servers limit the size of the headers, so a longer key is left out.
const KEY_HEADER_BYTES_MAX: usize = 2_048;
const ID_BYTES: usize = 18;

/// What all attempts for one record have in common.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Message {
    pub id: String,
    pub method: Method,
    /// A filled [`PathTemplate`](crate::PathTemplate).
    pub path: String,
    pub source: TopicPartition,
    pub offset: Offset,
    pub timestamp: Timestamp,
    pub key: Option<Bytes>,
    pub value: Option<Bytes>,
}

/// All its texts are valid in HTTP.
pub struct Request<'a> {
    pub method: Method,
    pub target: String,
    pub headers: Vec<(&'a str, String)>,
    pub body: Bytes,
}

/// It stays the same for all attempts and after a crash. Another record that gets this offset after a loss has another epoch.
#[must_use]
pub fn message_id(topic_id: TopicId, source: &TopicPartition, epoch: Option<LeaderEpoch>, offset: Offset) -> String {
    // A cluster without topic ids has only the name to tell topics apart.
    let place = format!("{topic_id}/{source}/{}/{offset}", epoch.map_or(-1, LeaderEpoch::get));
    let hash = digest::digest(&digest::SHA256, place.as_bytes());
    format!("msg_{}", URL_SAFE_NO_PAD.encode(&hash.as_ref()[..ID_BYTES]))
}

impl Message {
    /// Each attempt has the time and the secrets of its moment.
    #[must_use]
    pub fn request<'a>(&self, connection: &'a Connection, now: Timestamp) -> Request<'a> {
        let body = self
            .value
            .clone()
            .filter(|_| self.method.has_body())
            .unwrap_or_default();
        let seconds = now.millis() / 1000;
        let mut headers = vec![
            ("host", connection.authority.clone()),
            ("webhook-id", self.id.clone()),
            ("webhook-timestamp", seconds.to_string()),
            ("millstream-topic", self.source.topic.to_string()),
            ("millstream-partition", self.source.partition.to_string()),
            ("millstream-offset", self.offset.to_string()),
            ("millstream-timestamp", self.timestamp.millis().to_string()),
        ];
        headers.extend(self.encoded_key().map(|key| ("millstream-key", key)));

        if self.value.is_none() {
            headers.push(("millstream-tombstone", "true".to_owned()));
        }
        if self.method.has_body() {
            headers.push(("content-length", body.len().to_string()));
        }
        if !connection.signing_keys.is_empty() {
            headers.push(("webhook-signature", signatures(connection, &self.id, seconds, &body)));
        }

        let has = |wanted: &str| connection.header_names().any(|name| name == wanted);
        if !body.is_empty() && !has("content-type") {
            headers.push(("content-type", content_type(&body).to_owned()));
        }
        // Without this header, a server may compress its response.
        if !has("accept-encoding") {
            headers.push(("accept-encoding", "identity".to_owned()));
        }
        if !has("user-agent") {
            headers.push(("user-agent", "Millstream".to_owned()));
        }
        headers.extend(
            connection
                .headers
                .iter()
                .map(|(name, value)| (name.as_str(), value.clone())),
        );

        Request {
            method: self.method,
            target: connection.target(&self.path),
            headers,
            body,
        }
    }

    fn encoded_key(&self) -> Option<String> {
        let key = self.key.as_ref().filter(|key| key.len() <= KEY_HEADER_BYTES_MAX)?;
        Some(percent_encode(key, ENCODED).to_string()).filter(|key| key.len() <= KEY_HEADER_BYTES_MAX)
    }
}

/// One for each secret, so that a receiver can change to a new one at any time.
fn signatures(connection: &Connection, id: &str, seconds: i64, body: &[u8]) -> String {
    let prefix = format!("{id}.{seconds}.");
    let signatures = connection.signing_keys.iter().map(|key| {
        let mut signing = hmac::Context::with_key(key);
        signing.update(prefix.as_bytes());
        signing.update(body);
        format!("v1,{}", STANDARD.encode(signing.sign()))
    });
    Vec::from_iter(signatures).join(" ")
}

fn content_type(body: &[u8]) -> &'static str {
    match std::str::from_utf8(body) {
        Ok(text) if serde_json::from_str::<IgnoredAny>(text).is_ok() => "application/json",
        Ok(_) => "text/plain; charset=utf-8",
        Err(_) => "application/octet-stream",
    }
}

#[cfg(test)]
mod tests {
    use model::{PartitionIndex, TopicName};

    use super::*;
    use crate::connection::tests::read;

    fn header(key: &[u8], value: Option<&'static [u8]>, name: &str) -> Option<String> {
        let message = Message {
            id: "msg_1".to_owned(),
            method: Method::Post,
            path: String::new(),
            source: TopicName::new("orders").unwrap().partition(PartitionIndex::new(0)),
            offset: Offset::ZERO,
            timestamp: Timestamp::from_millis(0),
            key: Some(Bytes::copy_from_slice(key)),
            value: value.map(Bytes::from_static),
        };
        let connection = read(&[("url", "http://h")]).unwrap();
        let mut headers = message
            .request(&connection, Timestamp::from_millis(0))
            .headers
            .into_iter();
        headers.find(|(known, _)| *known == name).map(|(_, value)| value)
    }

    #[test]
    fn a_key_cannot_add_a_header_or_exceed_their_size() {
        assert_eq!(
            header(b"a\r\nx: \xff", None, "millstream-key").unwrap(),
            "a%0D%0Ax%3A%20%FF"
        );
        assert_eq!(header(&[b' '; KEY_HEADER_BYTES_MAX / 2], None, "millstream-key"), None);
    }

    #[test]
    fn the_content_type_follows_the_value() {
        assert_eq!(
            header(b"", Some(b" {\"a\": 1}"), "content-type").unwrap(),
            "application/json"
        );
        assert_eq!(
            header(b"", Some(b"{a"), "content-type").unwrap(),
            "text/plain; charset=utf-8"
        );
        assert_eq!(
            header(b"", Some(b"\xff"), "content-type").unwrap(),
            "application/octet-stream"
        );
        assert_eq!(header(b"", None, "content-type"), None);
        assert_eq!(header(b"", None, "millstream-tombstone").unwrap(), "true");
        assert_eq!(header(b"", Some(b""), "millstream-tombstone"), None);
    }
}
