//! Hands libFuzzer's inputs to the parsers that run before a login, and to those of files, schemas and values. None may panic, and no
//! input may log in. See `tests/fuzz/run`.

mod data;
#[allow(dead_code, reason = "the fuzzer calls only the parsers")]
#[path = "../../../server/tls/src/subject.rs"]
mod subject;
#[allow(dead_code, reason = "the fuzzer calls only the parsers")]
#[path = "../../../server/tls/src/trust.rs"]
mod trust;
#[allow(dead_code, reason = "the fuzzer calls only the parsers")]
#[path = "../../../server/tls/src/unsupported.rs"]
mod unsupported;
mod values;

// `unsupported` derives its error with it.
extern crate thiserror as _;

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use model::{Secret, Timestamp};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use schemas::Format;
use security::jwt::{Expectations, KeySet};
use security::scram::{Algorithm, Server};
use security::{Users, sasl};
use x509_parser::asn1_rs::{Any, FromDer};

use crate::trust::Trust;

/// The generator of P-256 is a valid key.
const KEYS: &[u8] = br#"{"keys": [{"kty": "EC", "crv": "P-256", "kid": "a",
    "x": "axfR8uEsQkf4vOblY6RA8ncDfYEt6zOg9KE5RdiYwpY", "y": "T-NC4v4af5uO5-tKfA-eFivOM1drMV7Oy7ZAaDe_UfU"}]}"#;

static TARGET: LazyLock<fn(&[u8])> = LazyLock::new(|| match std::env::var("FUZZ_TARGET").as_deref() {
    Ok("requests") => request,
    Ok("logins") => login,
    Ok("certificates") => certificates,
    Ok("avro") => |input| values::decode(Format::Avro, input),
    Ok("protobuf") => |input| values::decode(Format::Protobuf, input),
    Ok("json") => |input| values::decode(Format::Json, input),
    Ok("data") => data::read,
    other => panic!("FUZZ_TARGET is {other:?}"),
});

/// An authority with the name of the seeds' issuer, but another key.
#[expect(deprecated, reason = "the nodes use this provider")]
static TRUST: LazyLock<Trust> = LazyLock::new(|| {
    let mut wanted = rcgen::CertificateParams::default();
    wanted.is_ca = rcgen::IsCa::Ca(rcgen::BasicConstraints::Unconstrained);
    wanted.distinguished_name.push(rcgen::DnType::CommonName, "authority");
    let made = rcgen::KeyPair::generate().and_then(|key| wanted.self_signed(&key));
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    Trust::new(provider, vec![made.expect("the parameters are valid").into()])
});

/// # Safety
/// `data` must point to `size` bytes.
#[allow(unsafe_code, reason = "libFuzzer calls this function by its name")]
#[unsafe(no_mangle)]
pub unsafe extern "C" fn LLVMFuzzerTestOneInput(data: *const u8, size: usize) -> i32 {
    // SAFETY: the caller guarantees it.
    TARGET(unsafe { std::slice::from_raw_parts(data, size) });
    0
}

fn request(input: &[u8]) {
    protocol::decode_anything(&[&[0], input].concat());
}

/// A line break separates the two messages of SCRAM.
fn login(input: &[u8]) {
    let users = BTreeMap::from([("ada".to_owned(), Secret::new("a password that is in no seed"))]);
    assert!(sasl::check_plain(&users, input).is_err());
    if let Ok((_, token)) = sasl::read_bearer(input) {
        let expected = Expectations {
            issuer: "issuer".to_owned(),
            audiences: vec!["audience".to_owned()],
            subject_claim: "sub".to_owned(),
            clock_skew_ms: 0,
        };
        let keys = KeySet::parse(KEYS).expect("the document has a key");
        assert!(keys.verify(token, &expected, Timestamp::from_millis(0)).is_err());
    }
    let mut messages = input.splitn(2, |byte| *byte == b'\n');
    let first = messages.next().unwrap_or_default();
    if let Ok((server, _)) = Server::start(Algorithm::Sha256, &Users::default(), first, &[0; 32]) {
        assert!(server.finish(messages.next().unwrap_or_default()).is_err());
    }
}

/// The input is a client's certificate, followed by its intermediates.
fn certificates(mut input: &[u8]) {
    let mut chain = Vec::new();
    while !input.is_empty() {
        let rest = Any::from_der(input).map_or(&[][..], |(rest, _)| rest);
        chain.push(CertificateDer::from(&input[..input.len() - rest.len()]));
        input = rest;
    }
    let [leaf, intermediates @ ..] = &chain[..] else { return };
    assert!(TRUST.verify_client_cert(leaf, intermediates, UnixTime::now()).is_err());
    if let Ok(parsed) = trust::parse(leaf) {
        subject::rfc_2253(parsed.subject());
    }
}
