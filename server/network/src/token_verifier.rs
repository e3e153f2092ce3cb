//! Checks bearer tokens against the latest keys of an identity provider. The binary fetches the keys.

use std::sync::Arc;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use config::security::OAuthSettings;
use model::Timestamp;
use security::jwt::{Expectations, KeySet, TokenError};
use tokio::sync::{Notify, watch};
use tokio::time::timeout;

/// How long a token with an unknown key id waits for newer keys.
const KEYS_WAIT_MAX: Duration = Duration::from_secs(3);

pub struct TokenVerifier {
    expected: Expectations,
    keys: watch::Sender<Arc<KeySet>>,
    is_wanted: Notify,
}

/// The user of a valid token.
pub struct Bearer {
    pub user: String,
    /// When the user needs a new token, and when this one is no longer accepted.
    pub expires_in: Duration,
    pub refused_in: Duration,
    pub nonce: Option<String>,
}

impl TokenVerifier {
    /// It has no keys yet.
    #[must_use]
    pub fn new(settings: &OAuthSettings) -> Self {
        TokenVerifier {
            expected: Expectations {
                issuer: settings.issuer.clone(),
                audiences: settings.audiences.clone(),
                subject_claim: settings.subject_claim.clone(),
                clock_skew_ms: i64::try_from(settings.clock_skew.as_millis()).unwrap_or(0),
            },
            keys: watch::Sender::default(),
            is_wanted: Notify::new(),
        }
    }

    /// Replaces the keys, or with `None` only tells the waiting tokens that no newer ones have come.
    pub fn set_keys(&self, keys: Option<KeySet>) {
        self.keys
            .send_modify(|current| *current = keys.map_or_else(|| current.clone(), Arc::new));
    }

    /// Resolves when a token has named a key that is not known.
    pub async fn wanted(&self) {
        self.is_wanted.notified().await;
    }

    /// # Errors
    /// If the token is not valid now.
    pub async fn verify(&self, token: &str) -> Result<Bearer, TokenError> {
        self.verify_as(token, &self.expected).await
    }

    /// Checks an ID token of OpenID Connect, whose audience is the client that has asked for it.
    ///
    /// # Errors
    /// If the token is not valid now.
    pub async fn verify_for(&self, token: &str, client_id: &str) -> Result<Bearer, TokenError> {
        let expected = Expectations {
            audiences: vec![client_id.to_owned()],
            ..self.expected.clone()
        };
        self.verify_as(token, &expected).await
    }

    async fn verify_as(&self, token: &str, expected: &Expectations) -> Result<Bearer, TokenError> {
        let mut keys = self.keys.subscribe();
        match self.verify_at_once(token, expected) {
            Err(TokenError::UnknownKey) => self.is_wanted.notify_one(),
            verdict => return verdict,
        }
        drop(timeout(KEYS_WAIT_MAX, keys.changed()).await);
        self.verify_at_once(token, expected)
    }

    fn verify_at_once(&self, token: &str, expected: &Expectations) -> Result<Bearer, TokenError> {
        let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let (keys, now_ms) = (
            self.keys.borrow().clone(),
            i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX),
        );
        let verified = keys.verify(token, expected, Timestamp::from_millis(now_ms))?;
        // The limit keeps the sum with any `Instant` in range.
        let left = |skew_ms: i64| {
            let left_ms = verified
                .expires_at
                .millis()
                .saturating_add(skew_ms)
                .saturating_sub(now_ms);
            Duration::from_millis(left_ms.clamp(1, i64::from(u32::MAX) * 1000).unsigned_abs())
        };
        Ok(Bearer {
            expires_in: left(0),
            refused_in: left(self.expected.clock_skew_ms),
            user: verified.user,
            nonce: verified.nonce,
        })
    }
}
