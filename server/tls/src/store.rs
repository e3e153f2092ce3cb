//! Reads the keys and certificates of a store. The content tells the format, because files called JKS often hold PKCS12.

use std::fs::File;
use std::io::Read;

use config::security::{Source, Store};
use model::Secret;
use p12_keystore::Pkcs12Archive;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, PrivatePkcs8KeyDer};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::{Error, jks, pem};

const FILE_BYTES_MAX: u64 = 16 << 20;
const JCEKS_MAGIC: [u8; 4] = [0xce; 4];
pub(crate) const SEQUENCE: u8 = 0x30;

#[derive(Default)]
pub(crate) struct Contents {
    pub(crate) keys: Vec<PrivateKeyDer<'static>>,
    pub(crate) certificates: Vec<CertificateDer<'static>>,
}

/// The bytes of each source. A reload compares them before it decodes anything.
pub(crate) fn read(store: &Store) -> Result<Vec<Vec<u8>>, Error> {
    let bytes = |(key, source): &(&str, Source)| match source {
        Source::Text(text) => Ok(text.expose().as_bytes().to_vec()),
        Source::File(path) => {
            let mut bytes = Vec::new();
            let read = File::open(path).and_then(|file| file.take(FILE_BYTES_MAX).read_to_end(&mut bytes));
            read.map(|_| bytes)
                .map_err(|error| Error(format!("cannot read {}: {error}", describe(key, source))))
        }
    };
    store.sources.iter().map(bytes).collect()
}

/// A trust store's private keys are skipped, so it needs no password for them.
pub(crate) fn decode(store: &Store, bytes: &[Vec<u8>], wants_keys: bool) -> Result<Contents, Error> {
    let mut contents = Contents::default();
    let password = store.password.as_ref().map(Secret::expose);
    let key_password = store
        .key_password
        .as_ref()
        .map(Secret::expose)
        .or(password)
        .unwrap_or_default();
    let key_password = wants_keys.then_some(key_password);
    for ((key, source), bytes) in store.sources.iter().zip(bytes) {
        let decoded = match &bytes[..] {
            [] => Err("it is empty".to_owned()),
            _ if bytes.starts_with(&jks::MAGIC) => jks::decode(bytes, password, key_password, &mut contents),
            _ if bytes.starts_with(&JCEKS_MAGIC) => {
                Err("it is a JCEKS store; convert it with `keytool -importkeystore -deststoretype pkcs12`".to_owned())
            }
            [SEQUENCE, ..] if X509Certificate::from_der(bytes).is_ok() => {
                contents.certificates.push(bytes.clone().into());
                Ok(())
            }
            [SEQUENCE, 0x80..=0xff, ..] => pkcs12(bytes, password.unwrap_or_default(), &mut contents),
            _ => pem::decode(bytes, key_password, &mut contents),
        };
        decoded.map_err(|cause| Error(format!("cannot use {}: {cause}", describe(key, source))))?;
    }
    Ok(contents)
}

fn describe(key: &str, source: &Source) -> String {
    match source {
        // People paste a key into the setting for its file.
        Source::File(path) if !path.to_string_lossy().contains("-----") => format!("{key} {}", path.display()),
        _ => key.to_owned(),
    }
}

pub(crate) fn pkcs12(bytes: &[u8], password: &str, contents: &mut Contents) -> Result<(), String> {
    let archive = Pkcs12Archive::from_pkcs12(bytes, password)
        .map_err(|error| format!("its password is wrong or missing, or it is damaged ({error})"))?;
    let keys = archive
        .keys
        .iter()
        .map(|it| PrivatePkcs8KeyDer::from(it.key.as_der().to_vec()).into());
    contents.keys.extend(keys);
    let certificates = archive.certs.iter().map(|it| it.cert.as_der().to_vec().into());
    contents.certificates.extend(certificates);
    Ok(())
}
