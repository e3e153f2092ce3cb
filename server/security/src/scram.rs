//! Both sides of SCRAM (RFC 5802, RFC 7677), without channel binding.
//!
//! ```text
//!   client ── n,,n=USER,r=NONCE ─────────────────► server
//!          ◄─ r=NONCE+MORE,s=SALT,i=ITERATIONS ───
//!          ── c=biws,r=NONCE+MORE,p=PROOF ───────►
//!          ◄─ v=SIGNATURE ────────────────────────
//! ```
//! As in Kafka, a password is used as its UTF-8 bytes, without SASLprep.

use std::fmt;
use std::num::NonZeroU32;
use std::ops::RangeInclusive;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use ring::{digest, hmac, pbkdf2};
use subtle::ConstantTimeEq as _;

use crate::sasl::{Failure, check_authorization_id, split_gs2_header};
use crate::users::Users;

/// Kafka's limits.
pub const ITERATIONS: RangeInclusive<u32> = 4096..=16384;
/// The length of the salts that Kafka's tools make.
const SALT_BYTES: usize = 25;
const SALT_DIGITS: &[u8; 36] = b"0123456789abcdefghijklmnopqrstuvwxyz";
/// The header of a client that names no other user, and its base64 form.
const CLIENT_HEADER: [&str; 2] = ["n,,", "biws"];

/// The numbers are Kafka's codes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Algorithm {
    Sha256 = 1,
    Sha512 = 2,
}

impl Algorithm {
    pub const ALL: [Algorithm; 2] = [Algorithm::Sha256, Algorithm::Sha512];

    #[must_use]
    pub fn from_code(code: i8) -> Option<Self> {
        Algorithm::ALL.into_iter().find(|it| it.code() == code)
    }

    #[must_use]
    pub fn from_mechanism(name: &str) -> Option<Self> {
        Algorithm::ALL.into_iter().find(|it| it.mechanism() == name)
    }

    #[must_use]
    pub const fn code(self) -> i8 {
        self as i8
    }

    #[must_use]
    pub const fn mechanism(self) -> &'static str {
        match self {
            Algorithm::Sha256 => "SCRAM-SHA-256",
            Algorithm::Sha512 => "SCRAM-SHA-512",
        }
    }

    fn hmac(self) -> hmac::Algorithm {
        match self {
            Algorithm::Sha256 => hmac::HMAC_SHA256,
            Algorithm::Sha512 => hmac::HMAC_SHA512,
        }
    }

    /// The length of a salted password and of each key.
    #[must_use]
    pub fn key_bytes(self) -> usize {
        self.hmac().digest_algorithm().output_len()
    }

    /// The HMAC of `message`.
    #[must_use]
    pub fn sign(self, key: &[u8], message: &[u8]) -> Vec<u8> {
        hmac::sign(&hmac::Key::new(self.hmac(), key), message).as_ref().to_vec()
    }

    #[must_use]
    pub fn hash(self, bytes: &[u8]) -> Vec<u8> {
        digest::digest(self.hmac().digest_algorithm(), bytes).as_ref().to_vec()
    }

    /// Takes milliseconds, on purpose.
    #[must_use]
    pub fn salt_password(self, password: &[u8], salt: &[u8], iterations: u32) -> Vec<u8> {
        let algorithm = match self {
            Algorithm::Sha256 => pbkdf2::PBKDF2_HMAC_SHA256,
            Algorithm::Sha512 => pbkdf2::PBKDF2_HMAC_SHA512,
        };
        let (iterations, mut salted) = (NonZeroU32::new(iterations), vec![0; self.key_bytes()]);
        pbkdf2::derive(
            algorithm,
            iterations.unwrap_or(NonZeroU32::MIN),
            salt,
            password,
            &mut salted,
        );
        salted
    }

    fn client_key(self, salted_password: &[u8]) -> Vec<u8> {
        self.sign(salted_password, b"Client Key")
    }
}

/// Compares in a time that does not depend on where the bytes differ.
#[must_use]
pub fn is_equal(left: &[u8], right: &[u8]) -> bool {
    left.ct_eq(right).into()
}

/// A salt in the form that Kafka's tools make, from at least 25 random bytes. It also serves as a nonce.
#[must_use]
pub fn salt_from(random: &[u8]) -> Vec<u8> {
    let digit = |byte: &u8| SALT_DIGITS[usize::from(*byte) % SALT_DIGITS.len()];
    random.iter().take(SALT_BYTES).map(digit).collect()
}

/// What a server stores of a password.
#[derive(Clone, PartialEq, Eq)]
pub struct Credential {
    pub algorithm: Algorithm,
    pub iterations: u32,
    pub salt: Vec<u8>,
    pub stored_key: Vec<u8>,
    pub server_key: Vec<u8>,
}

impl Credential {
    #[must_use]
    pub fn new(algorithm: Algorithm, salted_password: &[u8], salt: &[u8], iterations: u32) -> Self {
        Credential {
            algorithm,
            iterations,
            salt: salt.to_vec(),
            stored_key: algorithm.hash(&algorithm.client_key(salted_password)),
            server_key: algorithm.sign(salted_password, b"Server Key"),
        }
    }

    /// Takes milliseconds.
    #[must_use]
    pub fn matches(&self, password: &[u8]) -> bool {
        let salted = self.algorithm.salt_password(password, &self.salt, self.iterations);
        self.accepts(&self.algorithm.client_key(&salted))
    }

    fn accepts(&self, client_key: &[u8]) -> bool {
        is_equal(&self.algorithm.hash(client_key), &self.stored_key)
    }
}

impl fmt::Debug for Credential {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credential({})", self.algorithm.mechanism())
    }
}

/// A server that has answered the first message.
pub struct Server {
    user: String,
    credential: Arc<Credential>,
    /// The start of the client's final message, up to its nonce.
    binding: String,
    client_nonce: String,
    nonce: String,
    /// The first two messages, as the signatures cover them.
    history: String,
}

impl Server {
    /// The user that the client claims to be.
    #[must_use]
    pub fn user(&self) -> &str {
        &self.user
    }

    /// Returns the server's first message.
    ///
    /// # Errors
    /// If the client's message is malformed.
    pub fn start(
        algorithm: Algorithm,
        users: &Users,
        message: &[u8],
        random: &[u8; 32],
    ) -> Result<(Self, Vec<u8>), Failure> {
        let text = std::str::from_utf8(message).map_err(|_| Failure::Malformed)?;
        let (authorization_id, bare) = split_gs2_header(text)?;
        let mut fields = bare.split(',');
        let user = unescape(field(&mut fields, "n=")?)?;
        let client_nonce = field(&mut fields, "r=")?.to_owned();
        // Delegation tokens announce themselves in an extension.
        if fields.any(|it| it.eq_ignore_ascii_case("tokenauth=true")) {
            return Err(Failure::Credentials);
        }
        check_authorization_id(&unescape(authorization_id)?, &user)?;
        let credential = users.credential_or_decoy(&user, algorithm);
        let nonce = format!("{client_nonce}{}", String::from_utf8_lossy(&salt_from(random)));
        let reply = format!(
            "r={nonce},s={},i={}",
            BASE64.encode(&credential.salt),
            credential.iterations
        );
        let server = Server {
            binding: BASE64.encode(&text[..text.len() - bare.len()]),
            history: format!("{bare},{reply}"),
            user,
            credential,
            client_nonce,
            nonce,
        };
        Ok((server, reply.into_bytes()))
    }

    /// Returns the user and the server's final message.
    ///
    /// # Errors
    /// If the proof is wrong, or was made for another exchange.
    pub fn finish(self, message: &[u8]) -> Result<(String, Vec<u8>), Failure> {
        let text = std::str::from_utf8(message).map_err(|_| Failure::Malformed)?;
        let (signed, proof) = text.rsplit_once(",p=").ok_or(Failure::Malformed)?;
        let proof = BASE64.decode(proof).map_err(|_| Failure::Malformed)?;
        let mut fields = signed.split(',');
        let (binding, nonce) = (field(&mut fields, "c=")?, field(&mut fields, "r=")?);
        // librdkafka before 2.6.1 repeats its own nonce in front. Kafka accepts that too.
        let is_own_nonce = nonce == self.nonce || nonce.strip_prefix(&self.client_nonce) == Some(&self.nonce);
        let (credential, whole) = (&self.credential, format!("{},{signed}", self.history));
        let sign = |key: &[u8]| credential.algorithm.sign(key, whole.as_bytes());
        let signature = sign(&credential.stored_key);
        let is_proven = proof.len() == signature.len() && credential.accepts(&xor(&proof, &signature));
        if !(is_proven && is_own_nonce && binding == self.binding) {
            return Err(Failure::Credentials);
        }
        let reply = format!("v={}", BASE64.encode(sign(&credential.server_key)));
        Ok((self.user, reply.into_bytes()))
    }
}

/// A client that has sent its first message.
pub struct Client {
    algorithm: Algorithm,
    nonce: String,
    bare: String,
}

impl Client {
    /// Returns the client's first message.
    #[must_use]
    pub fn start(algorithm: Algorithm, user: &str, random: &[u8; 32]) -> (Self, Vec<u8>) {
        let nonce = String::from_utf8_lossy(&salt_from(random)).into_owned();
        let bare = format!("n={},r={nonce}", user.replace('=', "=3D").replace(',', "=2C"));
        let message = format!("{}{bare}", CLIENT_HEADER[0]).into_bytes();
        (Client { algorithm, nonce, bare }, message)
    }

    /// Returns the client's final message, and the reply that proves that the server knows the password too.
    ///
    /// # Errors
    /// If the server's message is malformed, or asks for a weak or a ruinous number of iterations.
    pub fn prove(self, password: &str, message: &[u8]) -> Result<(Vec<u8>, Vec<u8>), Failure> {
        let text = std::str::from_utf8(message).map_err(|_| Failure::Malformed)?;
        let mut fields = text.split(',');
        let nonce = field(&mut fields, "r=")?;
        let salt = BASE64
            .decode(field(&mut fields, "s=")?)
            .map_err(|_| Failure::Malformed)?;
        let iterations = field(&mut fields, "i=")?
            .parse()
            .ok()
            .filter(|it| ITERATIONS.contains(it));
        let iterations = iterations
            .filter(|_| nonce.starts_with(&self.nonce))
            .ok_or(Failure::Malformed)?;
        let algorithm = self.algorithm;
        let salted = algorithm.salt_password(password.as_bytes(), &salt, iterations);
        let credential = Credential::new(algorithm, &salted, &salt, iterations);
        let signed = format!("c={},r={nonce}", CLIENT_HEADER[1]);
        let sign = |key: &[u8]| algorithm.sign(key, format!("{},{text},{signed}", self.bare).as_bytes());
        let proof = BASE64.encode(xor(&algorithm.client_key(&salted), &sign(&credential.stored_key)));
        let expected = format!("v={}", BASE64.encode(sign(&credential.server_key)));
        Ok((format!("{signed},p={proof}").into_bytes(), expected.into_bytes()))
    }
}

fn field<'a>(fields: &mut impl Iterator<Item = &'a str>, name: &str) -> Result<&'a str, Failure> {
    let value = fields.next().and_then(|it| it.strip_prefix(name));
    value.filter(|it| !it.is_empty()).ok_or(Failure::Malformed)
}

fn unescape(name: &str) -> Result<String, Failure> {
    let with_commas = name.replace("=2C", ",");
    match with_commas.replace("=3D", "").contains('=') {
        true => Err(Failure::Malformed),
        false => Ok(with_commas.replace("=3D", "=")),
    }
}

fn xor(left: &[u8], right: &[u8]) -> Vec<u8> {
    left.iter().zip(right).map(|(left, right)| left ^ right).collect()
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const USER: &str = "a=b,c";

    fn users(algorithm: Algorithm) -> Users {
        let (mut users, salted) = (
            Users::default(),
            algorithm.salt_password("pässword".as_bytes(), b"salt", 4096),
        );
        users.insert(USER, Credential::new(algorithm, &salted, b"salt", 4096));
        users
    }

    fn log_in(algorithm: Algorithm, user: &str, password: &str) -> Result<String, Failure> {
        let (client, first) = Client::start(algorithm, user, &[1; 32]);
        let (server, reply) = Server::start(algorithm, &users(algorithm), &first, &[2; 32])?;
        let (last, expected) = client.prove(password, &reply)?;
        let (user, reply) = server.finish(&last)?;
        assert_eq!(reply, expected);
        Ok(user)
    }

    #[test]
    fn a_wrong_password_and_an_unknown_user_fail_alike() {
        for algorithm in Algorithm::ALL {
            assert_eq!(log_in(algorithm, USER, "pässword").as_deref(), Ok(USER));
            assert_eq!(log_in(algorithm, USER, "password"), Err(Failure::Credentials));
            assert_eq!(log_in(algorithm, "nobody", "pässword"), Err(Failure::Credentials));
        }
    }

    #[test]
    fn the_client_gives_the_proof_of_rfc_7677() {
        let client = Client {
            algorithm: Algorithm::Sha256,
            nonce: "rOprNGfwEbeRWgbNEkqO".to_owned(),
            bare: "n=user,r=rOprNGfwEbeRWgbNEkqO".to_owned(),
        };
        let reply = b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";
        let (last, expected) = client.prove("pencil", reply).unwrap();
        assert!(last.ends_with(b",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="));
        assert_eq!(expected, b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=");
    }

    #[test]
    fn a_recorded_login_cannot_be_replayed() {
        let (algorithm, users) = (Algorithm::Sha256, users(Algorithm::Sha256));
        let (client, first) = Client::start(algorithm, USER, &[1; 32]);
        let (_, reply) = Server::start(algorithm, &users, &first, &[2; 32]).unwrap();
        let (last, _) = client.prove("pässword", &reply).unwrap();
        let (later, _) = Server::start(algorithm, &users, &first, &[3; 32]).unwrap();
        assert_eq!(later.finish(&last), Err(Failure::Credentials));
    }

    #[test]
    fn a_client_cannot_ask_to_act_as_another_user() {
        let start = |first: &str| Server::start(Algorithm::Sha256, &Users::default(), first.as_bytes(), &[2; 32]).err();
        assert_eq!(start("n,a=admin,n=ada,r=x"), Some(Failure::OtherUser));
        assert_eq!(start("n,a=ada,n=ada,r=x"), None);
    }

    proptest! {
        #[test]
        fn no_message_logs_in_an_unknown_user(
            first in "[nyp],(a=a)?,n=[a=,23CD]{0,4},r=[x,]{0,3}|\\PC{0,12}",
            last in "c=(biws)?,r=x{0,2}2{0,25},p=[A=]{0,44}|\\PC{0,12}",
        ) {
            if let Ok((server, _)) = Server::start(Algorithm::Sha256, &Users::default(), first.as_bytes(), &[2; 32]) {
                prop_assert!(server.finish(last.as_bytes()).is_err());
            }
        }
    }
}
