//! API tokens and sessions, as the compacted topic [`TOKENS_TOPIC`] stores them.
//!
//! A record's key is the token's id, and its value is a [`Stored`] in JSON. A tombstone revokes the token. The secret is not stored.
//!
//! A token rests on the passwords that its user had when it was made, and ends with any change of them. It therefore does not come
//! back if another user gets the same name.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::Timestamp;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};

use crate::caller::Principal;
use crate::limit::{Limit, Right};
use crate::scram::{Credential, is_equal};
use crate::users::Users;

pub const TOKENS_TOPIC: &str = "__millstream_tokens";
/// For each user and kind.
pub const USER_TOKENS_MAX: usize = 100;
pub const TOKENS_MAX: usize = 100_000;
/// An expired token is listed for a week. That also keeps a node with a fast clock from deleting valid ones.
const KEPT_MS: i64 = 7 * 24 * 3_600_000;
/// The most expired tokens that one new token deletes.
const DELETIONS_MAX: usize = 100;
/// An id is the beginning of the hash.
const ID_CHARACTERS: usize = 16;

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    Api,
    Session,
}

/// A release that does not know a field refuses the token, because that field may limit it.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stored {
    pub kind: Kind,
    /// The SHA-256 of the secret, in hexadecimal.
    pub hash: String,
    pub user: String,
    pub name: String,
    pub created_at_ms: i64,
    pub expires_at_ms: i64,
    /// See [`password_marks`]. Empty for a user of an identity provider or of a certificate.
    pub passwords: Vec<u64>,
    /// `None` for all of the user's rights.
    pub rights: Option<Vec<Right>>,
}

#[derive(Debug)]
pub struct Token {
    pub stored: Stored,
    /// The id, as a caller carries it.
    pub number: Option<u64>,
    pub principal: Principal,
    pub limit: Option<Arc<Limit>>,
}

/// Why a token is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum Ended {
    #[error("the token is not known, or has been revoked")]
    Unknown,
    #[error("the token has expired")]
    Expired,
    #[error("the token has ended, because its user was deleted or has a new password")]
    Password,
}

impl Stored {
    #[must_use]
    pub fn id(&self) -> &str {
        id_of(&self.hash)
    }

    /// # Errors
    /// If the token is no longer valid.
    pub fn check(&self, users: &Users, now: Timestamp) -> Result<(), Ended> {
        let current = users.credentials(&self.user).map(|it| mark_of(it));
        if now.millis() >= self.expires_at_ms {
            Err(Ended::Expired)
        } else if current.eq(self.passwords.iter().copied()) {
            Ok(())
        } else {
            Err(Ended::Password)
        }
    }
}

/// The tokens by id.
#[derive(Default)]
pub struct Tokens(BTreeMap<String, Arc<Token>>);

impl Tokens {
    /// Applies a record. One that cannot be read counts as a tombstone.
    pub fn apply(&mut self, key: &[u8], value: Option<&[u8]>) {
        let id = String::from_utf8_lossy(key).into_owned();
        let Some(stored) = value.and_then(|it| serde_json::from_slice::<Stored>(it).ok()) else {
            self.0.remove(&id);
            return;
        };
        let token = Token {
            number: u64::from_str_radix(stored.id(), 16).ok(),
            principal: Principal::user(&stored.user),
            limit: stored.rights.clone().map(|rights| Arc::new(Limit::new(rights))),
            stored,
        };
        self.0.insert(id, Arc::new(token));
    }

    #[must_use]
    pub fn get(&self, id: &str) -> Option<&Arc<Token>> {
        self.0.get(id)
    }

    #[must_use]
    pub fn find(&self, kind: Kind, secret: &str) -> Option<&Arc<Token>> {
        let hash = hash_of(secret);
        let found = self.get(id_of(&hash));
        found.filter(|it| it.stored.kind == kind && is_equal(it.stored.hash.as_bytes(), hash.as_bytes()))
    }

    pub fn iter(&self) -> impl Iterator<Item = &Stored> {
        self.0.values().map(|it| &it.stored)
    }

    /// The ids to delete along with a new token. At a user's limit, that is a token which has ended, or else the oldest session.
    /// `None` if there is no room.
    #[must_use]
    pub fn make_room(&self, new: &Stored, users: &Users) -> Option<Vec<String>> {
        let now = Timestamp::from_millis(new.created_at_ms);
        let is_old = |it: &&Stored| it.expires_at_ms.saturating_add(KEPT_MS) <= now.millis();
        let mut deleted = Vec::from_iter(self.iter().filter(is_old).take(DELETIONS_MAX));
        let own = self.iter().filter(|it| it.kind == new.kind && it.user == new.user);
        let mut own = Vec::from_iter(own.map(|it| (it.check(users, now).is_ok(), it.created_at_ms, it)));
        own.sort_by_key(|(is_valid, created_at_ms, _)| (*is_valid, *created_at_ms));
        for (is_valid, _, token) in &own[..(own.len() + 1).saturating_sub(USER_TOKENS_MAX)] {
            deleted.push((!is_valid || new.kind == Kind::Session).then_some(*token)?);
        }
        let has_room = self.0.len() < TOKENS_MAX || !deleted.is_empty();
        has_room.then(|| deleted.iter().map(|it| it.id().to_owned()).collect())
    }
}

#[must_use]
pub fn hash_of(secret: &str) -> String {
    hexadecimal(digest(&SHA256, secret.as_bytes()).as_ref())
}

#[must_use]
pub fn hexadecimal(bytes: &[u8]) -> String {
    let digits = |byte: &u8| [byte >> 4, byte & 15].map(|digit| b"0123456789abcdef"[usize::from(digit)]);
    String::from_utf8(Vec::from_iter(bytes.iter().map(digits)).into_flattened()).expect("digits are ASCII")
}

/// Numbers that change with the user's passwords.
#[must_use]
pub fn password_marks(users: &Users, user: &str) -> Vec<u64> {
    users.credentials(user).map(|it| mark_of(it)).collect()
}

fn mark_of(credential: &Credential) -> u64 {
    credential
        .stored_key
        .first_chunk()
        .map_or(0, |it| u64::from_be_bytes(*it))
}

fn id_of(hash: &str) -> &str {
    hash.get(..ID_CHARACTERS).unwrap_or(hash)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scram::Algorithm;

    fn users(password: &[u8]) -> Users {
        let mut users = Users::default();
        users.insert("ada", Credential::new(Algorithm::Sha256, password, b"salt", 4096));
        users
    }

    fn token(kind: Kind, number: i64) -> Stored {
        Stored {
            kind,
            hash: hash_of(&number.to_string()),
            user: "ada".to_owned(),
            name: String::new(),
            created_at_ms: number,
            expires_at_ms: 1000 + number,
            passwords: password_marks(&users(b"first"), "ada"),
            rights: None,
        }
    }

    fn table(all: impl IntoIterator<Item = Stored>) -> Tokens {
        let mut tokens = Tokens::default();
        for stored in all {
            tokens.apply(stored.id().as_bytes(), Some(&serde_json::to_vec(&stored).unwrap()));
        }
        tokens
    }

    /// This format is persisted.
    #[test]
    fn a_stored_token_is_found_by_its_secret_and_its_kind() {
        let value = r#"{"kind":"api","hash":"ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad","user":"ada","name":"ci",
            "created_at_ms":1,"expires_at_ms":2,"passwords":[3],"rights":[{"resource_type":2,"name":"a","is_prefix":true,"operation":3}]}"#;
        let (mut tokens, id) = (Tokens::default(), b"ba7816bf8f01cfea");
        tokens.apply(id, Some(value.as_bytes()));
        assert!(tokens.find(Kind::Api, "abc").unwrap().limit.is_some());
        assert!(tokens.find(Kind::Session, "abc").is_none() && tokens.find(Kind::Api, "abd").is_none());
        tokens.apply(
            id,
            Some(
                value
                    .replace("\"name\":\"ci\"", "\"name\":\"ci\",\"hosts\":[]")
                    .as_bytes(),
            ),
        );
        assert!(tokens.find(Kind::Api, "abc").is_none());
    }

    #[test]
    fn a_token_ends_with_its_time_its_password_or_its_user() {
        let check = |users, now| token(Kind::Api, 0).check(&users, Timestamp::from_millis(now));
        assert_eq!(check(users(b"first"), 999), Ok(()));
        assert_eq!(check(users(b"first"), 1000), Err(Ended::Expired));
        assert_eq!(check(users(b"second"), 0), Err(Ended::Password));
        assert_eq!(check(Users::default(), 0), Err(Ended::Password));
    }

    /// The two mechanisms change one after the other, and the old password works in between.
    #[test]
    fn a_token_that_is_made_during_a_change_of_password_ends_with_that_change() {
        let with_second = |password: &[u8]| {
            let mut users = users(b"new");
            users.insert("ada", Credential::new(Algorithm::Sha512, password, b"salt", 4096));
            users
        };
        let made = Stored {
            passwords: password_marks(&with_second(b"old"), "ada"),
            ..token(Kind::Api, 0)
        };
        assert_eq!(
            made.check(&with_second(b"new"), Timestamp::from_millis(0)),
            Err(Ended::Password)
        );
    }

    #[test]
    fn a_new_session_ends_the_oldest_but_a_new_api_token_ends_no_valid_one() {
        let (users, count) = (users(b"first"), USER_TOKENS_MAX as i64);
        let full = |kind| table((0..count).map(|number| token(kind, number)));
        let first = Some(vec![token(Kind::Api, 0).id().to_owned()]);
        assert_eq!(
            full(Kind::Session).make_room(&token(Kind::Session, count), &users),
            first
        );
        assert_eq!(
            full(Kind::Session).make_room(&token(Kind::Api, count), &users),
            Some(Vec::new())
        );
        assert_eq!(full(Kind::Api).make_room(&token(Kind::Api, count), &users), None);
        assert_eq!(full(Kind::Api).make_room(&token(Kind::Api, 1000), &users), first);
        assert_eq!(
            full(Kind::Session).make_room(&token(Kind::Api, 1000 + KEPT_MS), &users),
            first
        );
    }
}
