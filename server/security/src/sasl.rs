//! The client messages of PLAIN (RFC 4616) and OAUTHBEARER (RFC 7628), and the reasons for which any login fails.

use std::collections::BTreeMap;

use model::Secret;

use crate::jwt::TokenError;
use crate::scram::{Algorithm, is_equal};

/// Why a login has failed. No text quotes what the client has sent.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Failure {
    #[error("invalid user name or password")]
    Credentials,
    #[error("the SASL message is malformed")]
    Malformed,
    #[error("the authorization id differs from the user who logs in")]
    OtherUser,
    #[error(transparent)]
    Token(#[from] TokenError),
}

#[must_use]
pub fn plain_message(user: &str, password: &Secret) -> Vec<u8> {
    format!("\0{user}\0{}", password.expose()).into_bytes()
}

#[must_use]
pub fn bearer_message(token: &Secret, extensions: &BTreeMap<String, String>) -> Vec<u8> {
    let mut pairs = vec![format!("auth=Bearer {}", token.expose())];
    pairs.extend(extensions.iter().map(|(name, value)| format!("{name}={value}")));
    format!("n,,\x01{}\x01\x01", pairs.join("\x01")).into_bytes()
}

/// Returns the user.
///
/// # Errors
/// Unless the message has the password of one of `users`.
pub fn check_plain(users: &BTreeMap<String, Secret>, message: &[u8]) -> Result<String, Failure> {
    let text = std::str::from_utf8(message).map_err(|_| Failure::Malformed)?;
    let [authorization_id, user, password] = Vec::from_iter(text.splitn(4, '\0'))[..] else {
        return Err(Failure::Malformed);
    };
    // Digests have one length, so the time of the comparison does not show that of the password.
    let digest = |text: &str| Algorithm::Sha256.sign(&[], text.as_bytes());
    let known = users.get(user).map_or("", Secret::expose);
    if !is_equal(&digest(known), &digest(password)) || password.is_empty() {
        return Err(Failure::Credentials);
    }
    check_authorization_id(authorization_id, user)?;
    Ok(user.to_owned())
}

/// Returns the authorization id, which may be empty, and the token.
///
/// # Errors
/// If the message is malformed.
pub fn read_bearer(message: &[u8]) -> Result<(&str, &str), Failure> {
    let text = std::str::from_utf8(message).map_err(|_| Failure::Malformed)?;
    let (authorization_id, pairs) = split_gs2_header(text)?;
    let value = pairs.split('\x01').find_map(|pair| pair.strip_prefix("auth="));
    match value.and_then(|it| it.split_once(' ')) {
        Some((scheme, token)) if scheme.eq_ignore_ascii_case("bearer") => Ok((authorization_id, token.trim())),
        _ => Err(Failure::Malformed),
    }
}

/// Nobody may log in as one user and act as another (CVE-2017-12610).
///
/// # Errors
/// If the id is neither empty nor `user`.
pub fn check_authorization_id(authorization_id: &str, user: &str) -> Result<(), Failure> {
    match authorization_id.is_empty() || authorization_id == user {
        true => Ok(()),
        false => Err(Failure::OtherUser),
    }
}

/// Returns the authorization id and the rest of a first message (RFC 5801).
pub(crate) fn split_gs2_header(text: &str) -> Result<(&str, &str), Failure> {
    match Vec::from_iter(text.splitn(3, ','))[..] {
        ["n" | "y", "", rest] => Ok(("", rest)),
        ["n" | "y", id, rest] => Ok((id.strip_prefix("a=").ok_or(Failure::Malformed)?, rest)),
        _ => Err(Failure::Malformed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn plain_needs_the_password_of_the_user_that_the_client_acts_as() {
        let users = [("ada", "pw"), ("empty", "")].map(|(name, it)| (name.to_owned(), Secret::new(it)));
        for (message, expected) in [
            ("\0ada\0pw", Ok("ada")),
            ("ada\0ada\0pw", Ok("ada")),
            ("admin\0ada\0pw", Err(Failure::OtherUser)),
            ("\0ada\0p", Err(Failure::Credentials)),
            ("\0nobody\0", Err(Failure::Credentials)),
            ("\0empty\0", Err(Failure::Credentials)),
            ("\0ada\0pw\0", Err(Failure::Malformed)),
        ] {
            let found = check_plain(&users.clone().into(), message.as_bytes());
            assert_eq!(found, expected.map(str::to_owned), "{message:?}");
        }
    }

    #[test]
    fn a_bearer_message_may_have_extensions() {
        assert_eq!(
            read_bearer(b"n,a=ada,\x01auth=Bearer a.b.c\x01trace=1\x01\x01"),
            Ok(("ada", "a.b.c"))
        );
        assert_eq!(read_bearer(b"n,,\x01auth=Basic a\x01\x01"), Err(Failure::Malformed));
    }
}
