//! Finds the private key of a key store, and its chain of certificates.

use std::sync::Arc;

use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivateSec1KeyDer};
use rustls::sign::{CertifiedKey, SigningKey};
use x509_parser::asn1_rs::{Any, FromDer, Tag};
use x509_parser::prelude::X509Certificate;

use crate::store::{Contents, SEQUENCE};
use crate::subject::der;
use crate::trust::parse;
use crate::{Error, unsupported};

const CHAIN_LENGTH_MAX: usize = 8;
const NO_CERTIFICATE: &str = "the key store has no certificate for its private key";
const USABLE_KEYS: &str = "RSA with 2048 to 4096 bits, ECDSA with P-256 or P-384, or Ed25519";
const VERSION_1: &[u8] = b"\x02\x01\x01";
const BITS: u8 = 0x03;
const OCTETS: u8 = 0x04;
const PUBLIC_KEY_FIELD: u8 = 0xa1;

/// The first key that has a certificate, with the chain of that certificate. A store may have them in any order.
pub(crate) fn find(provider: &CryptoProvider, contents: &Contents) -> Result<CertifiedKey, Error> {
    let mut cause = "the key store has no private key".to_owned();
    let certificates = &contents.certificates;
    let parsed = Vec::from_iter(certificates.iter().filter_map(|certificate| parse(certificate).ok()));

    for key in &contents.keys {
        let Some(signer) = load(provider, key, &parsed) else {
            cause = why_unusable(key, &parsed);
            continue;
        };
        let public = signer.public_key();
        let is_own = |certificate: &&CertificateDer<'_>| {
            parse(certificate).is_ok_and(|parsed| public.as_deref() == Some(parsed.public_key().raw))
        };
        match certificates.iter().find(is_own) {
            Some(leaf) => return Ok(CertifiedKey::new(chain(leaf, certificates), signer.clone())),
            None => NO_CERTIFICATE.clone_into(&mut cause),
        }
    }
    Err(Error(cause))
}

/// Java leaves the optional public key out of an EC private key, and ring needs it. ring also checks that the two belong together, so
/// that of each certificate is tried.
fn load(
    provider: &CryptoProvider,
    key: &PrivateKeyDer<'_>,
    certificates: &[X509Certificate<'_>],
) -> Option<Arc<dyn SigningKey>> {
    let load = |key| provider.key_provider.load_private_key(key).ok();
    load(key.clone_key()).or_else(|| {
        let scalar = ec_scalar(key)?;
        let mut public_keys = certificates.iter().map(|certificate| certificate.public_key());
        public_keys.find_map(|public| load(ec_key(scalar, &public.subject_public_key.data)?))
    })
}

/// The secret number of an EC key (RFC 5915), which PKCS #8 wraps in its third field.
fn ec_scalar<'a>(key: &'a PrivateKeyDer<'_>) -> Option<&'a [u8]> {
    let inner = match key {
        PrivateKeyDer::Pkcs8(_) => octets_in(key.secret_der(), 2)?,
        _ => key.secret_der(),
    };
    octets_in(inner, 1)
}

/// The field of a sequence at this index, if it is an octet string.
fn octets_in(sequence: &[u8], index: usize) -> Option<&[u8]> {
    let mut rest = Any::from_der(sequence).ok()?.1.data;
    for _ in 0..index {
        rest = Any::from_der(rest).ok()?.0;
    }
    let (_, field) = Any::from_der(rest).ok()?;
    (field.tag() == Tag::OctetString).then_some(field.data)
}

/// `point` is a format byte and two coordinates. Some programs write the scalar with more or fewer leading zeros than a coordinate has.
fn ec_key(scalar: &[u8], point: &[u8]) -> Option<PrivateKeyDer<'static>> {
    let digits = &scalar[scalar.iter().position(|byte| *byte != 0)?..];
    let mut padded = vec![0; (point.len() / 2).checked_sub(digits.len())?];
    padded.extend(digits);

    let public = der(PUBLIC_KEY_FIELD, &der(BITS, &[&[0], point].concat()));
    let fields = [VERSION_1, &der(OCTETS, &padded), &public].concat();
    Some(PrivateSec1KeyDer::from(der(SEQUENCE, &fields)).into())
}

fn why_unusable(key: &PrivateKeyDer<'_>, certificates: &[X509Certificate<'_>]) -> String {
    let is_leaf = |candidate: &&X509Certificate<'_>| {
        let mut others = certificates
            .iter()
            .filter(|other| other.subject() != candidate.subject());
        others.all(|other| other.issuer() != candidate.subject())
    };
    let mut leaves = certificates.iter().filter(is_leaf);

    match leaves.find_map(|leaf| unsupported::key(leaf.public_key(), unsupported::OWN_RSA_BITS)) {
        Some(name) => format!("the key store's key is {name}, which is not supported; use {USABLE_KEYS}"),
        None if ec_scalar(key).is_some() => NO_CERTIFICATE.to_owned(),
        None => format!("the private key must be {USABLE_KEYS}"),
    }
}

/// `leaf`, and its issuers as far as `all` has them.
fn chain(leaf: &CertificateDer<'static>, all: &[CertificateDer<'static>]) -> Vec<CertificateDer<'static>> {
    let mut chain = vec![leaf.clone()];
    while chain.len() < CHAIN_LENGTH_MAX {
        let last = parse(&chain[chain.len() - 1]).ok();
        let issuer = last.map(|last| last.issuer().as_raw().to_vec());
        let is_next = |candidate: &&CertificateDer<'_>| {
            !chain.contains(candidate)
                && parse(candidate).is_ok_and(|parsed| Some(parsed.subject().as_raw()) == issuer.as_deref())
        };
        let Some(next) = all.iter().find(is_next) else { break };
        chain.push(next.clone());
    }
    chain
}
