//! A source as it is stored: a webhook whose deliveries become the records of a topic.

use model::TopicName;
use serde::{Deserialize, Serialize};

use crate::records::Owner;
use crate::string_encoded::text;

/// The path of a source is this and its name.
pub const HOOKS_PATH: &str = "/hooks/";
/// The largest webhook, before and after decompression.
pub const BODY_BYTES_MAX: usize = 8 << 20;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Source {
    pub version: u64,
    /// The one that has the secrets.
    pub connection: String,
    pub verify: Scheme,
    /// The expression for the key of each record.
    pub key: Option<String>,
    #[serde(with = "text")]
    pub to: TopicName,
    pub owner: Option<Owner>,
}

/// How a sender proves that it knows the secret.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scheme {
    Github,
    Stripe,
    /// That of <https://www.standardwebhooks.com>.
    Standard,
    /// The secret itself, as a bearer token.
    Token,
}

impl Scheme {
    pub const ALL: [Scheme; 4] = [Scheme::Github, Scheme::Stripe, Scheme::Standard, Scheme::Token];

    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Scheme::Github => "github",
            Scheme::Stripe => "stripe",
            Scheme::Standard => "standard",
            Scheme::Token => "token",
        }
    }
}
