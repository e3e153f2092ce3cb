//! Checks signed JSON Web Tokens (RFC 7519) against an identity provider's keys (RFC 7517).
//!
//! The key decides the algorithm, RS256 or ES256. A token can neither choose a weaker one nor bring a key of its own.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use model::Timestamp;
use ring::signature::{ECDSA_P256_SHA256_FIXED, RSA_PKCS1_2048_8192_SHA256, RsaPublicKeyComponents, UnparsedPublicKey};
use serde_json::Value;

/// The first byte of a point that has both coordinates (SEC 1).
const UNCOMPRESSED_POINT: u8 = 4;

/// Why a token is refused.
#[derive(Clone, Copy, PartialEq, Eq, Debug, thiserror::Error)]
pub enum TokenError {
    #[error("the token is not a signed JWT")]
    Malformed,
    #[error("the token is not signed with RS256 or ES256")]
    Algorithm,
    #[error("the identity provider has no key with the token's key id")]
    UnknownKey,
    #[error("the token's signature is wrong")]
    Signature,
    #[error("the token has expired, or has no expiry time")]
    Expired,
    #[error("the token is not valid yet")]
    NotYetValid,
    #[error("the token's issuer is not sasl.oauthbearer.expected.issuer")]
    Issuer,
    #[error("the token names no audience of sasl.oauthbearer.expected.audience")]
    Audience,
    #[error("the token lacks the claim that sasl.oauthbearer.sub.claim.name names")]
    Subject,
    #[error("the identity provider has not verified the address or number that names the user")]
    Unverified,
}

/// What a token must say.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Expectations {
    pub issuer: String,
    pub audiences: Vec<String>,
    pub subject_claim: String,
    pub clock_skew_ms: i64,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Verified {
    pub user: String,
    /// It is accepted for the clock skew beyond this time.
    pub expires_at: Timestamp,
    /// It ties an ID token to the login that has asked for it.
    pub nonce: Option<String>,
}

/// The signing keys of an identity provider.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct KeySet(Vec<(Option<String>, Key)>);

#[derive(Clone, PartialEq, Eq, Debug)]
enum Key {
    Rsa { modulus: Vec<u8>, exponent: Vec<u8> },
    P256(Vec<u8>),
}

impl KeySet {
    /// Skips the keys of other kinds. `None` if the document has no usable key.
    #[must_use]
    pub fn parse(document: &[u8]) -> Option<Self> {
        let document: Value =
            serde_json::from_slice(document.strip_prefix(b"\xef\xbb\xbf").unwrap_or(document)).ok()?;
        let with_id = |key: &Value| Some((key["kid"].as_str().map(str::to_owned), Key::read(key)?));
        let keys = Vec::from_iter(document["keys"].as_array()?.iter().filter_map(with_id));
        (!keys.is_empty()).then_some(KeySet(keys))
    }

    /// # Errors
    /// The first check that fails. Claims are read only after the signature is found right.
    pub fn verify(&self, token: &str, expected: &Expectations, now: Timestamp) -> Result<Verified, TokenError> {
        let (signed, signature) = token.rsplit_once('.').ok_or(TokenError::Malformed)?;
        let (header, claims) = signed.split_once('.').ok_or(TokenError::Malformed)?;
        let (header, signature) = (json(header)?, decode(signature).ok_or(TokenError::Malformed)?);
        let algorithm = header["alg"].as_str().filter(|it| ["RS256", "ES256"].contains(it));
        let algorithm = algorithm
            .filter(|_| header["crit"].is_null())
            .ok_or(TokenError::Algorithm)?;
        let id = header["kid"].as_str();
        let named = self.0.iter().filter(|(it, _)| id.is_none() || it.as_deref() == id);
        let mut keys = named
            .map(|(_, key)| key)
            .filter(|key| key.algorithm() == algorithm)
            .peekable();
        keys.peek().ok_or(TokenError::UnknownKey)?;
        if !keys.any(|key| key.has_signed(signed.as_bytes(), &signature)) {
            return Err(TokenError::Signature);
        }
        expected.check(&json(claims)?, now)
    }
}

impl Key {
    fn read(key: &Value) -> Option<Self> {
        let bytes = |name: &str| decode(key[name].as_str()?);
        // Some providers write the sign byte of Java's big integers.
        let number = |name: &str| Some(Vec::from_iter(bytes(name)?.into_iter().skip_while(|byte| *byte == 0)));
        let found = match (key["kty"].as_str()?, key["crv"].as_str()) {
            ("RSA", _) => Key::Rsa {
                modulus: number("n")?,
                exponent: number("e")?,
            },
            ("EC", Some("P-256")) => Key::P256([vec![UNCOMPRESSED_POINT], bytes("x")?, bytes("y")?].concat()),
            _ => return None,
        };
        let allows = |field: &str, wanted: &str| key[field].as_str().is_none_or(|it| it == wanted);
        (allows("use", "sig") && allows("alg", found.algorithm())).then_some(found)
    }

    fn algorithm(&self) -> &'static str {
        match self {
            Key::Rsa { .. } => "RS256",
            Key::P256(_) => "ES256",
        }
    }

    fn has_signed(&self, message: &[u8], signature: &[u8]) -> bool {
        let verified = match self {
            Key::Rsa {
                modulus: n,
                exponent: e,
            } => RsaPublicKeyComponents { n, e }.verify(&RSA_PKCS1_2048_8192_SHA256, message, signature),
            Key::P256(point) => UnparsedPublicKey::new(&ECDSA_P256_SHA256_FIXED, point).verify(message, signature),
        };
        verified.is_ok()
    }
}

impl Expectations {
    fn check(&self, claims: &Value, now: Timestamp) -> Result<Verified, TokenError> {
        let millis = |name: &str| claims[name].as_f64().map(|seconds| (seconds * 1000.0) as i64);
        let expires_ms = millis("exp").filter(|it| it.saturating_add(self.clock_skew_ms) > now.millis());
        let expires_ms = expires_ms.ok_or(TokenError::Expired)?;
        let has_begun = |start_ms: i64| start_ms.saturating_sub(self.clock_skew_ms) <= now.millis();
        if !claims["nbf"].is_null() && !millis("nbf").is_some_and(has_begun) {
            return Err(TokenError::NotYetValid);
        }
        if claims["iss"] != self.issuer.as_str() {
            return Err(TokenError::Issuer);
        }
        let audiences = claims["aud"]
            .as_array()
            .map_or(std::slice::from_ref(&claims["aud"]), Vec::as_slice);
        if !self
            .audiences
            .iter()
            .any(|wanted| audiences.iter().any(|it| it == wanted.as_str()))
        {
            return Err(TokenError::Audience);
        }
        let user = claims[&self.subject_claim].as_str().filter(|it| !it.trim().is_empty());
        let user = user.ok_or(TokenError::Subject)?;

        // Anyone can enter another's `email` or `phone_number` (OpenID Connect Core, 5.1). Some providers send the mark as text.
        let mark = &claims[format!("{}_verified", self.subject_claim)];
        let is_true = *mark == true || mark.as_str().is_some_and(|text| text.eq_ignore_ascii_case("true"));
        if !mark.is_null() && !is_true {
            return Err(TokenError::Unverified);
        }

        Ok(Verified {
            user: user.to_owned(),
            expires_at: Timestamp::from_millis(expires_ms),
            nonce: claims["nonce"].as_str().map(str::to_owned),
        })
    }
}

fn decode(text: &str) -> Option<Vec<u8>> {
    URL_SAFE_NO_PAD.decode(text.trim_end_matches('=')).ok()
}

fn json(part: &str) -> Result<Value, TokenError> {
    let value = decode(part).and_then(|it| serde_json::from_slice::<Value>(&it).ok());
    value.filter(Value::is_object).ok_or(TokenError::Malformed)
}

#[cfg(test)]
mod tests {
    use ring::rand::SystemRandom;
    use ring::signature::{ECDSA_P256_SHA256_FIXED_SIGNING as SIGNING, EcdsaKeyPair, KeyPair};
    use serde_json::json;

    use super::*;

    fn new_key() -> EcdsaKeyPair {
        let document = EcdsaKeyPair::generate_pkcs8(&SIGNING, &SystemRandom::new()).unwrap();
        EcdsaKeyPair::from_pkcs8(&SIGNING, document.as_ref(), &SystemRandom::new()).unwrap()
    }

    fn token(key: &EcdsaKeyPair, header: &Value, claims: &Value) -> String {
        let signed = [header, claims]
            .map(|it| URL_SAFE_NO_PAD.encode(it.to_string()))
            .join(".");
        let signature = key.sign(&SystemRandom::new(), signed.as_bytes()).unwrap();
        format!("{signed}.{}", URL_SAFE_NO_PAD.encode(signature))
    }

    #[test]
    fn a_claim_that_is_marked_as_unverified_names_no_user() {
        for (subject_claim, mark, value, is_accepted) in [
            ("email", "email_verified", json!(true), true),
            ("email", "email_verified", json!("true"), true),
            ("email", "email_verified", json!(null), true),
            ("email", "email_verified", json!(false), false),
            ("email", "email_verified", json!("false"), false),
            ("email", "email_verified", json!(0), false),
            ("phone_number", "phone_number_verified", json!(false), false),
            ("sub", "email_verified", json!(false), true),
        ] {
            let expected = Expectations {
                issuer: "idp".to_owned(),
                audiences: vec!["kafka".to_owned()],
                subject_claim: subject_claim.to_owned(),
                clock_skew_ms: 0,
            };
            let claims = json!({"iss": "idp", "aud": "kafka", "exp": 1, subject_claim: "ada", mark: value});

            let error = expected.check(&claims, Timestamp::from_millis(0)).err();
            assert_eq!(error, (!is_accepted).then_some(TokenError::Unverified), "{claims}");
        }
    }

    #[test]
    fn a_token_passes_only_with_the_right_signature_and_claims() {
        let key = new_key();
        let [x, y] = [1..33, 33..65].map(|part| URL_SAFE_NO_PAD.encode(&key.public_key().as_ref()[part]));
        let document =
            json!({"keys": [{"kty": "oct", "k": "AA"}, {"kty": "EC", "crv": "P-256", "kid": "1", "x": x, "y": y}]});
        let keys = KeySet::parse(document.to_string().as_bytes()).unwrap();
        let expected = Expectations {
            issuer: "idp".to_owned(),
            audiences: vec!["kafka".to_owned()],
            subject_claim: "sub".to_owned(),
            clock_skew_ms: 30_000,
        };
        let verify = |token: &str| keys.verify(token, &expected, Timestamp::from_millis(1_000_000)).err();
        let header = json!({"alg": "ES256", "kid": "1"});
        let claims = json!({"iss": "idp", "aud": ["web", "kafka"], "sub": "ada", "exp": 971, "nbf": 1030});
        assert_eq!(verify(&token(&key, &header, &claims)), None);
        assert_eq!(
            verify(&token(&new_key(), &header, &claims)),
            Some(TokenError::Signature)
        );
        for (name, value, error) in [
            ("alg", json!("none"), TokenError::Algorithm),
            ("alg", json!("HS256"), TokenError::Algorithm),
            ("alg", json!("RS256"), TokenError::UnknownKey),
            ("crit", json!(["b64"]), TokenError::Algorithm),
            ("kid", json!("2"), TokenError::UnknownKey),
            ("exp", json!(970), TokenError::Expired),
            ("exp", json!(null), TokenError::Expired),
            ("nbf", json!(1031), TokenError::NotYetValid),
            ("iss", json!("other"), TokenError::Issuer),
            ("aud", json!("web"), TokenError::Audience),
            ("aud", json!(null), TokenError::Audience),
            ("sub", json!(""), TokenError::Subject),
        ] {
            let (mut header, mut claims) = (header.clone(), claims.clone());
            (header[name], claims[name]) = (value.clone(), value);
            assert_eq!(verify(&token(&key, &header, &claims)), Some(error), "{name}");
        }
    }
}
