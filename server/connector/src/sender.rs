//! Verifies that a webhook comes from the sender that knows a connection's secret.
//!
//! Invariants:
//! - Nothing of a body is parsed before its signature has been verified.
//! - Secrets are compared in constant time, and no refusal quotes a secret or a header.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use deployment::source::Scheme;
use model::Timestamp;
use ring::hmac;
use subtle::ConstantTimeEq;

use crate::connection::signing_key;

/// A shorter secret can be guessed.
const SECRET_BYTES_MIN: usize = 8;
/// An older signature may be a recording.
const SKEW_SECONDS_MAX: u64 = 300;

/// A connection without a URL. It has several secrets while the sender changes from one to the next.
pub struct Sender {
    secrets: Vec<String>,
}

/// The value of a request's header, by its name in lower case.
pub type Headers<'a> = &'a dyn Fn(&str) -> Option<&'a str>;

/// What the headers of a request claim about its body.
pub struct Claim {
    scheme: Scheme,
    /// What is signed before the body.
    prefix: String,
    /// With [`Scheme::Token`], the token.
    signatures: Vec<Vec<u8>>,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unverified {
    #[error("the header `{0}` is missing or malformed")]
    Header(&'static str),
    #[error("the time of the signature is more than five minutes from this node's clock")]
    Time,
    #[error("the request matches no secret of the source's connection")]
    Mismatch,
}

impl Sender {
    /// Commas and line ends separate the secrets.
    ///
    /// # Errors
    /// With what is wrong about the list.
    pub fn read(list: &str) -> Result<Self, &'static str> {
        let secrets = list
            .split([',', '\n'])
            .map(str::trim)
            .filter(|secret| !secret.is_empty());
        let secrets = Vec::from_iter(secrets.map(str::to_owned));

        if secrets.is_empty() || secrets.iter().any(|secret| secret.len() < SECRET_BYTES_MIN) {
            return Err("must be secrets of at least 8 characters, separated by commas");
        }
        Ok(Sender { secrets })
    }

    #[must_use]
    pub fn secret_count(&self) -> usize {
        self.secrets.len()
    }

    /// Standard Webhooks needs a secret in base64.
    #[must_use]
    pub fn suits(&self, scheme: Scheme) -> bool {
        scheme != Scheme::Standard || self.secrets.iter().any(|secret| signing_key(secret).is_some())
    }

    /// One signature by one of the secrets is enough.
    ///
    /// # Errors
    /// If there is none.
    pub fn verify(&self, claim: &Claim, body: &[u8]) -> Result<(), Unverified> {
        let is_claimed = |expected: &[u8]| claim.signatures.iter().any(|given| given.ct_eq(expected).into());
        let is_signed_by = |key: hmac::Key| {
            let mut signing = hmac::Context::with_key(&key);
            signing.update(claim.prefix.as_bytes());
            signing.update(body);
            is_claimed(signing.sign().as_ref())
        };

        let matches = |secret: &String| match claim.scheme {
            Scheme::Token => is_claimed(secret.as_bytes()),
            Scheme::Standard => signing_key(secret).is_some_and(is_signed_by),
            Scheme::Github | Scheme::Stripe => is_signed_by(hmac::Key::new(hmac::HMAC_SHA256, secret.as_bytes())),
        };
        self.secrets
            .iter()
            .any(matches)
            .then_some(())
            .ok_or(Unverified::Mismatch)
    }
}

impl Claim {
    /// It needs no body, so a request without a signature is refused before that is read.
    ///
    /// # Errors
    /// If a header is missing, or the time is wrong.
    pub fn read(scheme: Scheme, headers: Headers<'_>, now: Timestamp) -> Result<Self, Unverified> {
        let header = |name| headers(name).ok_or(Unverified::Header(name));
        let (name, prefix, signatures) = match scheme {
            Scheme::Github => {
                let name = "x-hub-signature-256";
                let signature = header(name)?.strip_prefix("sha256=").and_then(from_hex);
                (name, String::new(), Vec::from_iter(signature))
            }
            Scheme::Stripe => {
                let name = "stripe-signature";
                let list = header(name)?;
                let values = |prefix| list.split(',').filter_map(move |item| item.trim().strip_prefix(prefix));
                let time = recent(values("t=").next().unwrap_or_default(), name, now)?;
                (name, format!("{time}."), values("v1=").filter_map(from_hex).collect())
            }
            Scheme::Standard => {
                let [id, time, name] = standard_names(headers);
                let prefix = format!("{}.{}.", header(id)?, recent(header(time)?, time, now)?);
                let encoded = header(name)?.split(' ').filter_map(|item| item.strip_prefix("v1,"));
                (
                    name,
                    prefix,
                    encoded.filter_map(|text| STANDARD.decode(text).ok()).collect(),
                )
            }
            Scheme::Token => {
                let name = "authorization";
                let login = header(name)?
                    .split_once(' ')
                    .filter(|(kind, _)| kind.eq_ignore_ascii_case("bearer"));
                (
                    name,
                    String::new(),
                    Vec::from_iter(login.map(|(_, token)| token.trim().into())),
                )
            }
        };

        if signatures.is_empty() {
            return Err(Unverified::Header(name));
        }
        Ok(Claim {
            scheme,
            prefix,
            signatures,
        })
    }
}

/// The headers for the id, the time and the signatures. Senders that use Svix have the same scheme under its name.
pub(crate) fn standard_names(headers: Headers<'_>) -> [&'static str; 3] {
    if headers("webhook-id").is_none() && headers("svix-id").is_some() {
        ["svix-id", "svix-timestamp", "svix-signature"]
    } else {
        ["webhook-id", "webhook-timestamp", "webhook-signature"]
    }
}

/// Returns the text of the time, because that is what is signed.
fn recent<'a>(text: &'a str, header: &'static str, now: Timestamp) -> Result<&'a str, Unverified> {
    let seconds: i64 = text.parse().map_err(|_| Unverified::Header(header))?;
    if seconds.abs_diff(now.millis() / 1000) > SKEW_SECONDS_MAX {
        return Err(Unverified::Time);
    }
    Ok(text)
}

fn from_hex(text: &str) -> Option<Vec<u8>> {
    let byte = |pair: &[u8]| {
        let [high, low] = <[u8; 2]>::try_from(pair)
            .ok()?
            .map(|digit| char::from(digit).to_digit(16));
        u8::try_from(high? * 16 + low?).ok()
    };
    text.as_bytes().chunks(2).map(byte).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn verdict(scheme: Scheme, secrets: &str, headers: &[(&str, &str)], body: &str) -> Result<(), Unverified> {
        let header = |wanted: &str| {
            headers
                .iter()
                .find(|(name, _)| *name == wanted)
                .map(|(_, value)| *value)
        };
        let claim = Claim::read(scheme, &header, Timestamp::from_millis(1_000_000))?;
        Sender::read(secrets).unwrap().verify(&claim, body.as_bytes())
    }

    #[test]
    fn the_example_of_githubs_documentation_verifies() {
        let secrets = "an earlier secret, It's a Secret to Everybody\n";
        let signature = "sha256=757107ea0eb2509fc211221cce984b8a37570b6d7586c22c46f4379c8b043e17";
        let headers = [("x-hub-signature-256", signature)];

        assert_eq!(verdict(Scheme::Github, secrets, &headers, "Hello, World!"), Ok(()));
        assert_eq!(
            verdict(Scheme::Github, secrets, &headers, "Hello, World! "),
            Err(Unverified::Mismatch)
        );
    }

    #[test]
    fn an_empty_short_or_malformed_signature_never_verifies() {
        for (scheme, name, values) in [
            (
                Scheme::Github,
                "x-hub-signature-256",
                &["", "sha256=", "sha256=7", "sha256=ü7", "sha256=+7"][..],
            ),
            (
                Scheme::Stripe,
                "stripe-signature",
                &["", "t=1000", "v1=00", "t=1000,v1=", "t=-9223372036854775808,v1=00"],
            ),
            (
                Scheme::Token,
                "authorization",
                &["", "Bearer ", "Bearer password", "Basic password1"],
            ),
        ] {
            for value in values {
                assert!(verdict(scheme, "password1", &[(name, value)], "").is_err(), "{value}");
            }
        }
        assert_eq!(
            verdict(Scheme::Token, "password1", &[("authorization", "bearer password1")], ""),
            Ok(())
        );
    }

    #[test]
    fn a_time_may_differ_by_five_minutes() {
        for (seconds, refusal) in [
            (699, Unverified::Time),
            (700, Unverified::Mismatch),
            (1_301, Unverified::Time),
        ] {
            let header = format!("t={seconds},v1=00");
            assert_eq!(
                verdict(Scheme::Stripe, "password1", &[("stripe-signature", &header)], ""),
                Err(refusal)
            );
        }
    }

    #[test]
    fn no_piece_of_a_list_may_be_short() {
        for list in ["", " , ", "short", "long enough,x"] {
            assert!(Sender::read(list).is_err(), "{list}");
        }
    }
}
