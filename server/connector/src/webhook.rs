//! Turns a verified webhook into a record.

use bytes::Bytes;
use deployment::source::Scheme;
use expression::{Budget, CompileError, Expression, Header, Payload, Scope};
use model::Timestamp;
use model::record_batch::RecordHeader;
use percent_encoding::percent_decode;
use ring::digest::{SHA256, digest};
use serde::Deserialize;
use serde_json::Value;

use crate::sender::{Headers, standard_names};

const ID_HEADER: &str = "webhook.id";
const EVENT_HEADER: &str = "webhook.event";
const DIGEST_HEADER: &str = "webhook.digest";
const FORM: &str = "application/x-www-form-urlencoded";
/// A longer id or type is something else.
const LABEL_BYTES_MAX: usize = 256;

/// A record without its key.
pub struct Webhook {
    pub value: Bytes,
    pub headers: Vec<RecordHeader>,
}

/// Identifies the webhooks of a sender that signs neither an id nor a time. A replayed request can have any headers, but not another body.
pub struct BodyDigest(String);

/// The expression `key` of a source.
pub struct KeyRule(Expression);

/// Where most senders name an event.
#[derive(Default, Deserialize)]
struct Labels {
    id: Option<Value>,
    #[serde(rename = "type")]
    kind: Option<Value>,
}

impl Webhook {
    #[must_use]
    pub fn new(scheme: Scheme, headers: Headers<'_>, mut value: Bytes, digest: Option<BodyDigest>) -> Self {
        let header = |name| headers(name).map(str::to_owned);
        let (id, event) = match scheme {
            Scheme::Github => {
                value = form_payload(headers, &value).unwrap_or(value);
                (header("x-github-delivery"), header("x-github-event"))
            }
            Scheme::Stripe => labels_in(&value),
            Scheme::Standard => (header(standard_names(headers)[0]), labels_in(&value).1),
            Scheme::Token => (
                header("webhook-id").or_else(|| header("idempotency-key")),
                labels_in(&value).1,
            ),
        };

        let digest = digest.map(|BodyDigest(hex)| hex);
        let headers = [(ID_HEADER, id), (EVENT_HEADER, event), (DIGEST_HEADER, digest)]
            .into_iter()
            .filter_map(|(name, text)| {
                Some(RecordHeader {
                    key: Bytes::from_static(name.as_bytes()),
                    value: Some(text.filter(|text| text.len() <= LABEL_BYTES_MAX)?.into()),
                })
            });
        Webhook {
            value,
            headers: headers.collect(),
        }
    }
}

impl BodyDigest {
    /// `signed` is the body as it was sent. `None` for the other schemes, whose ids only the sender can choose.
    #[must_use]
    pub fn of(scheme: Scheme, signed: &[u8]) -> Option<Self> {
        (scheme == Scheme::Github).then(|| {
            let hash = digest(&SHA256, signed);
            BodyDigest(hash.as_ref().iter().map(|byte| format!("{byte:02x}")).collect())
        })
    }
}

impl KeyRule {
    /// # Errors
    /// If the expression is invalid.
    pub fn new(text: &str) -> Result<Self, CompileError> {
        Expression::compile(text, Scope::default()).map(KeyRule)
    }

    /// A key serde takes the key `as_json`.
    ///
    /// # Errors
    /// If the expression fails for this webhook.
    pub fn key_of(&self, webhook: &Webhook, now: Timestamp, as_json: bool) -> Result<Option<Bytes>, expression::Error> {
        let key = Payload::new(None);
        let value = Payload::new(Some(&webhook.value));
        let headers = webhook.headers.iter();
        let headers: Vec<Header<'_>> = headers
            .map(|header| (&header.key[..], header.value.as_deref()))
            .collect();
        let record = expression::Record {
            headers: &headers,
            timestamp: now,
            ..expression::Record::new(&key, &value)
        };

        let budget = Budget::for_bytes(webhook.value.len());
        let computed = self.0.evaluate(&record, &budget)?;
        if as_json {
            return Ok(computed.into_value(&budget)?.map(Bytes::from));
        }
        Ok(computed.into_key(&budget)?.map(|key| key.into_owned().into()))
    }
}

/// The id and the type of an event.
fn labels_in(body: &[u8]) -> (Option<String>, Option<String>) {
    // Serde would take the items of a list for the fields.
    let object = Some(body).filter(|body| body.trim_ascii_start().starts_with(b"{"));
    let labels: Labels = object
        .and_then(|body| serde_json::from_slice(body).ok())
        .unwrap_or_default();
    let text = |label: Option<Value>| Some(label?.as_str()?.to_owned());
    (text(labels.id), text(labels.kind))
}

/// By default, GitHub sends its JSON as the field `payload` of a form.
fn form_payload(headers: Headers<'_>, body: &[u8]) -> Option<Bytes> {
    let is_form = headers("content-type").is_some_and(|kind| kind.starts_with(FORM));
    let encoded = body.strip_prefix(b"payload=").filter(|_| is_form)?;
    let spaced = Vec::from_iter(encoded.iter().map(|byte| if *byte == b'+' { b' ' } else { *byte }));
    Some(percent_decode(&spaced).collect())
}
