//! Reads Java's own key store format.
//!
//! ```text
//!   magic, version, count, entries, SHA-1(store password, "Mighty Aphrodite", all before)
//!   entry: 1, alias, date, protected key, count, certificates  |  2, alias, date, certificate
//!   protected key: salt, key XOR a chain of SHA-1(key password, previous), SHA-1(key password, key)
//! ```

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use rustls::pki_types::PrivatePkcs8KeyDer;
use x509_parser::asn1_rs::{Any, FromDer};

use crate::store::Contents;

pub(crate) const MAGIC: [u8; 4] = [0xfe, 0xed, 0xfe, 0xed];
const DIGEST_BYTES: usize = 20;
const DATE_BYTES: usize = 8;
const KEY_ENTRY: usize = 1;
const DAMAGED: &str = "the JKS store is damaged";

/// As in Java, the store's checksum is checked only if its password is given. Without a `key_password`, keys are skipped.
pub(crate) fn decode(
    bytes: &[u8],
    password: Option<&str>,
    key_password: Option<&str>,
    contents: &mut Contents,
) -> Result<(), String> {
    let (body, checksum) = bytes.split_last_chunk::<DIGEST_BYTES>().ok_or(DAMAGED)?;
    if password.is_some_and(|it| sha1(it, &[b"Mighty Aphrodite", body].concat()) != checksum) {
        return Err("its password is wrong, or it is damaged".to_owned());
    }
    let protected = entries(&mut Cursor(body), contents).ok_or(DAMAGED)?;
    if let Some(password) = key_password {
        let keys = Vec::from_iter(protected.iter().filter_map(|it| recover(it, password)));
        if keys.is_empty() && !protected.is_empty() {
            return Err("ssl.key.password is wrong or missing".to_owned());
        }
        contents
            .keys
            .extend(keys.into_iter().map(|key| PrivatePkcs8KeyDer::from(key).into()));
    }
    Ok(())
}

/// Adds the certificates to `contents`, and returns the protected keys.
fn entries<'a>(cursor: &mut Cursor<'a>, contents: &mut Contents) -> Option<Vec<&'a [u8]>> {
    cursor.take(MAGIC.len())?;
    let (has_types, mut keys) = (cursor.number(4)? > 1, Vec::new());
    for _ in 0..cursor.number(4)? {
        let kind = cursor.number(4)?;
        cursor.sized(2)?;
        cursor.take(DATE_BYTES)?;
        let mut certificates = 1;
        if kind == KEY_ENTRY {
            keys.push(cursor.sized(4)?);
            certificates = cursor.number(4)?;
        }
        for _ in 0..certificates {
            if has_types {
                cursor.sized(2)?;
            }
            contents.certificates.push(cursor.sized(4)?.to_vec().into());
        }
    }
    Some(keys)
}

fn recover(protected: &[u8], password: &str) -> Option<Vec<u8>> {
    let (_, sequence) = Any::from_der(protected).ok()?;
    let (after_algorithm, _) = Any::from_der(sequence.data).ok()?;
    let (_, octets) = Any::from_der(after_algorithm).ok()?;
    let (salt, rest) = octets.data.split_first_chunk::<DIGEST_BYTES>()?;
    let (masked, checksum) = rest.split_last_chunk::<DIGEST_BYTES>()?;
    let masks = std::iter::successors(Some(sha1(password, salt)), |previous| Some(sha1(password, previous)));
    let key = Vec::from_iter(masked.iter().zip(masks.flatten()).map(|(byte, mask)| byte ^ mask));
    (sha1(password, &key) == checksum).then_some(key)
}

fn sha1(password: &str, rest: &[u8]) -> Vec<u8> {
    let password = Vec::from_iter(password.encode_utf16().flat_map(u16::to_be_bytes));
    digest(&SHA1_FOR_LEGACY_USE_ONLY, &[&password, rest].concat())
        .as_ref()
        .to_vec()
}

struct Cursor<'a>(&'a [u8]);

impl<'a> Cursor<'a> {
    fn take(&mut self, bytes: usize) -> Option<&'a [u8]> {
        self.0.split_off(..bytes)
    }

    fn number(&mut self, bytes: usize) -> Option<usize> {
        Some(
            self.take(bytes)?
                .iter()
                .fold(0, |number, byte| number << 8 | usize::from(*byte)),
        )
    }

    /// Bytes that follow their length.
    fn sized(&mut self, length_bytes: usize) -> Option<&'a [u8]> {
        let length = self.number(length_bytes)?;
        self.take(length)
    }
}
