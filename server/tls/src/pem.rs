//! Reads and writes PEM. As in Kafka, line breaks do not matter, because a properties file turns them into spaces.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD as BASE64;
use rustls::pki_types::{PrivatePkcs1KeyDer, PrivatePkcs8KeyDer, PrivateSec1KeyDer};

use crate::store::{Contents, SEQUENCE, pkcs12};
use crate::subject::der;

const LINE_BYTES: usize = 64;
/// The encoded object identifiers of PKCS #7 data and of an encrypted key in PKCS #12.
const DATA: &[u8] = b"\x06\x09\x2a\x86\x48\x86\xf7\x0d\x01\x07\x01";
const SHROUDED_KEY: &[u8] = b"\x06\x0b\x2a\x86\x48\x86\xf7\x0d\x01\x0c\x0a\x01\x02";
const VERSION_3: &[u8] = b"\x02\x01\x03";
const OCTETS: u8 = 0x04;
const EXPLICIT: u8 = 0xa0;

/// Without a `key_password`, private keys are skipped.
pub(crate) fn decode(bytes: &[u8], key_password: Option<&str>, contents: &mut Contents) -> Result<(), String> {
    let text = config::decode_text(bytes).unwrap_or_default();
    let mut blocks = text.split("-----BEGIN ").skip(1).peekable();
    blocks.peek().ok_or("it is neither PEM, PKCS12 nor JKS")?;
    for block in blocks {
        let parts = block
            .split_once("-----")
            .and_then(|(label, rest)| Some((label, rest.split_once("-----END ")?.0)));
        let (label, body) = parts.ok_or("a PEM block has no END line")?;
        if key_password.is_none() && label.ends_with("PRIVATE KEY") {
            continue;
        }
        if body.contains("Proc-Type:") {
            return Err("its key has OpenSSL's old encryption; convert it with `openssl pkcs8 -topk8`".to_owned());
        }
        let body = String::from_iter(body.replace("\\n", "").split_whitespace());
        let body = BASE64.decode(body).map_err(|_| "a PEM block is not base64")?;
        match label {
            "CERTIFICATE" | "X509 CERTIFICATE" => contents.certificates.push(body.into()),
            "PRIVATE KEY" => contents.keys.push(PrivatePkcs8KeyDer::from(body).into()),
            "RSA PRIVATE KEY" => contents.keys.push(PrivatePkcs1KeyDer::from(body).into()),
            "EC PRIVATE KEY" => contents.keys.push(PrivateSec1KeyDer::from(body).into()),
            "ENCRYPTED PRIVATE KEY" => pkcs12(&as_pkcs12(&body), key_password.unwrap_or_default(), contents)
                .map_err(|_| "its key is encrypted, and ssl.key.password is wrong or missing")?,
            _ => {}
        }
    }
    Ok(())
}

/// A PKCS12 store holds an encrypted key as it is, and its library knows both PBES2 and the older schemes that Kafka users have.
fn as_pkcs12(encrypted_key: &[u8]) -> Vec<u8> {
    let typed = |kind: &[u8], content: &[u8]| der(SEQUENCE, &[kind, &der(EXPLICIT, content)].concat());
    let data = |only_entry: &[u8]| typed(DATA, &der(OCTETS, &der(SEQUENCE, only_entry)));
    der(
        SEQUENCE,
        &[VERSION_3, &data(&data(&typed(SHROUDED_KEY, encrypted_key)))].concat(),
    )
}

pub(crate) fn encode(label: &str, bytes: &[u8]) -> String {
    let text = BASE64.encode(bytes);
    let lines = Vec::from_iter(text.as_bytes().chunks(LINE_BYTES).map(String::from_utf8_lossy));
    format!("-----BEGIN {label}-----\n{}\n-----END {label}-----\n", lines.join("\n"))
}
