//! The keys with which other nodes sign the HTTP requests that they forward to a broker.
//!
//! A broker derives them from a secret of its process and from its own clock, so the nodes' clocks need not agree.

use std::time::Duration;

use crate::scram::Algorithm;

const KEY_BYTES: usize = 32;

/// The keys that a broker accepts now: the current one, and the one before.
#[derive(Clone, PartialEq, Eq)]
pub struct ForwardingKeys([[u8; KEY_BYTES]; 2]);

impl ForwardingKeys {
    /// The current key stays valid for at least this long, and for less than twice as long.
    pub const PERIOD: Duration = Duration::from_secs(60);

    #[must_use]
    pub fn derive(secret: &[u8], uptime: Duration) -> Self {
        let period = uptime.as_secs() / Self::PERIOD.as_secs();
        ForwardingKeys([period + 1, period].map(|number| {
            let key = Algorithm::Sha256.sign(secret, &number.to_be_bytes());
            key.try_into().expect("SHA-256 has 32 bytes")
        }))
    }

    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let (current, previous) = bytes.split_first_chunk()?;
        Some(ForwardingKeys([*current, previous.try_into().ok()?]))
    }

    #[must_use]
    pub fn encode(&self) -> Vec<u8> {
        self.0.concat()
    }

    #[must_use]
    pub fn current(&self) -> &[u8] {
        &self.0[0]
    }

    pub fn accepted(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().map(|key| key.as_slice())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_is_accepted_for_one_to_two_minutes() {
        let at = |seconds| {
            let keys = ForwardingKeys::derive(b"secret", Duration::from_secs(seconds));
            ForwardingKeys::decode(&keys.encode()).unwrap()
        };
        let is_accepted = |given, used| at(used).accepted().any(|key| key == at(given).current());
        assert!(is_accepted(0, 0) && is_accepted(59, 119));
        assert!(!is_accepted(0, 120));
    }
}
