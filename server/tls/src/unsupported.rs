//! Names the keys and signatures that Java has and ring lacks. rustls reports them as bad signatures or failed handshakes.

use std::io;
use std::ops::RangeInclusive;
use std::sync::Arc;

use rustls::{AlertDescription, CertificateError, OtherError, PeerIncompatible};
use x509_parser::prelude::{SubjectPublicKeyInfo, X509Certificate};
use x509_parser::public_key::PublicKey;

/// The sizes of RSA keys with which ring signs, and those with which it verifies.
pub(crate) const OWN_RSA_BITS: RangeInclusive<usize> = 2048..=4096;
const PEER_RSA_BITS: RangeInclusive<usize> = 2048..=8192;

const EC_KEY: &str = "1.2.840.10045.2.1";
const P_256: &str = "1.2.840.10045.3.1.7";
const P_384: &str = "1.3.132.0.34";
const P_521: &str = "1.3.132.0.35";
const KEYS: [(&str, &str); 3] = [
    ("1.2.840.10040.4.1", "DSA"),
    ("1.2.840.113549.1.1.10", "RSASSA-PSS"),
    ("1.3.101.113", "Ed448"),
];
const SIGNATURES: [(&str, &str); 6] = [
    ("1.2.840.10045.4.1", "ECDSA with SHA-1"),
    ("1.2.840.10045.4.3.1", "ECDSA with SHA-224"),
    ("1.2.840.10045.4.3.4", "ECDSA with SHA-512"),
    ("1.2.840.113549.1.1.4", "RSA with MD5"),
    ("1.2.840.113549.1.1.5", "RSA with SHA-1"),
    ("1.2.840.113549.1.1.14", "RSA with SHA-224"),
];

/// A signature in a chain that cannot be verified.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Unsupported {
    #[error("a certificate is signed with {0}, which is not supported; sign it with SHA-256 or SHA-384")]
    Signature(&'static str),
    #[error("the key of a certificate's authority is {0}, which is not supported; use RSA, P-256, P-384 or Ed25519")]
    IssuerKey(String),
}

impl Unsupported {
    pub(crate) fn between(issuer: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> Option<Self> {
        let algorithm = certificate.signature_algorithm.algorithm.to_id_string();
        let issuer_key = key(issuer.public_key(), PEER_RSA_BITS).map(Unsupported::IssuerKey);
        issuer_key.or_else(|| name_in(&SIGNATURES, &algorithm).map(Unsupported::Signature))
    }

    pub(crate) fn of(error: &rustls::Error) -> Option<&Self> {
        match error {
            rustls::Error::InvalidCertificate(CertificateError::Other(OtherError(cause))) => cause.downcast_ref(),
            _ => None,
        }
    }
}

impl From<Unsupported> for rustls::Error {
    fn from(cause: Unsupported) -> Self {
        CertificateError::Other(OtherError(Arc::new(cause))).into()
    }
}

/// The name of a key's kind, if it is known not to work.
pub(crate) fn key(public: &SubjectPublicKeyInfo<'_>, rsa_bits: RangeInclusive<usize>) -> Option<String> {
    let algorithm = public.algorithm.algorithm.to_id_string();
    if let Some(name) = name_in(&KEYS, &algorithm) {
        return Some(name.to_owned());
    }

    if algorithm == EC_KEY {
        let parameters = public.algorithm.parameters.as_ref();
        let curve = parameters.and_then(|value| value.as_oid().ok());
        return match curve.map(|curve| curve.to_id_string()).as_deref() {
            Some(P_256 | P_384) => None,
            Some(P_521) => Some("ECDSA with P-521".to_owned()),
            Some(other) => Some(format!("ECDSA with the curve {other}")),
            None => Some("ECDSA with a curve that has no name".to_owned()),
        };
    }

    let Ok(PublicKey::RSA(rsa)) = public.parsed() else {
        return None;
    };
    let bits = 8 * rsa.modulus.iter().skip_while(|byte| **byte == 0).count();
    (!rsa_bits.contains(&bits)).then(|| format!("RSA with {bits} bits"))
}

/// Says why a handshake has failed. A peer with an unsupported key never shows it, so that can only be a hint.
pub(crate) fn explain(error: &io::Error) -> String {
    let Some(cause) = error.get_ref().and_then(|inner| inner.downcast_ref()) else {
        return error.to_string();
    };
    if let Some(unsupported) = Unsupported::of(cause) {
        return unsupported.to_string();
    }

    match cause {
        rustls::Error::NoCertificatesPresented
        | rustls::Error::AlertReceived(AlertDescription::HandshakeFailure)
        | rustls::Error::PeerIncompatible(PeerIncompatible::NoKxGroupsInCommon) => {
            format!("{error} (if the peer uses P-521, Ed448 or DSA: these are not supported)")
        }
        _ => error.to_string(),
    }
}

fn name_in(names: &[(&str, &'static str)], identifier: &str) -> Option<&'static str> {
    names
        .iter()
        .find(|(known, _)| *known == identifier)
        .map(|(_, name)| *name)
}
