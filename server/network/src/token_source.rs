//! Where a login with OAUTHBEARER gets its tokens.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::pin::Pin;

use model::Secret;

/// All connections of a client share one source.
pub trait TokenSource: Debug + Send + Sync {
    /// A token that has not expired.
    fn token(&self) -> Pin<Box<dyn Future<Output = Result<Secret, TokenError>> + Send + '_>>;

    /// A broker has refused the current token, so a later login should get another.
    fn note_refusal(&self);

    /// The SASL extensions that go with each token (KIP-342).
    fn extensions(&self) -> &BTreeMap<String, String>;
}

/// Why there is no token. No text has a secret.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum TokenError {
    /// A later attempt may succeed.
    #[error("cannot get a token from {url}: {reason}")]
    Unavailable { url: String, reason: String },
    #[error("{url} refuses to issue a token: {reason}")]
    Refused { url: String, reason: String },
}
