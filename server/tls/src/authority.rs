//! The certificate authority that `millstream security init` creates. All texts are PEM, and all keys ECDSA with P-256.

use std::time::Duration;

use model::{Secret, Timestamp};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, PublicKeyData, date_time_ymd,
};

use crate::store::Contents;
use crate::trust::parse;
use crate::{Error, Validity, pem};

const DAY: Duration = Duration::from_secs(24 * 60 * 60);
const AUTHORITY_DAYS: u32 = 3650;
/// Apple's systems refuse a server certificate that is valid for longer than 825 days.
pub const CERTIFICATE_DAYS: u32 = 730;

pub struct Authority {
    key: KeyPair,
    name: String,
    certificate: String,
    end: Timestamp,
}

impl Authority {
    /// # Errors
    /// If no key can be generated.
    pub fn new(name: &str, now: Timestamp) -> Result<Self, Error> {
        let key = KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(failed)?;
        Authority::with_key(key, name, now)
    }

    fn with_key(key: KeyPair, name: &str, now: Timestamp) -> Result<Self, Error> {
        let certificate = authority_parameters(name, now).self_signed(&key).map_err(failed)?;
        Ok(Authority {
            key,
            name: name.to_owned(),
            certificate: pem::encode("CERTIFICATE", certificate.der()),
            end: days_after(now, AUTHORITY_DAYS),
        })
    }

    /// Opens an authority that [`Authority::new`] has made.
    ///
    /// # Errors
    /// If the texts are not its certificate and its key.
    pub fn open(certificate: &str, key: &Secret) -> Result<Self, Error> {
        let mut contents = Contents::default();
        pem::decode([certificate, key.expose()].concat().as_bytes(), Some(""), &mut contents).map_err(Error)?;
        let opened = || {
            let key = KeyPair::try_from(contents.keys.first()?.secret_der()).ok()?;
            let parsed = parse(contents.certificates.first()?).ok()?;
            let name = parsed.subject().iter_common_name().next()?.as_str().ok()?.to_owned();
            let is_own =
                parsed.public_key().raw == key.subject_public_key_info() && parsed.subject().iter().count() == 1;
            let certificate = certificate.to_owned();
            let end = Validity::of(&parsed).end;
            is_own.then_some(Authority {
                key,
                name,
                certificate,
                end,
            })
        };
        opened().ok_or_else(|| {
            Error("the certificate and the key are not those of an authority that this command has made".to_owned())
        })
    }

    /// Whether it would expire before a certificate that it issues now.
    #[must_use]
    pub fn needs_renewal(&self, now: Timestamp) -> bool {
        self.end < days_after(now, CERTIFICATE_DAYS)
    }

    /// Gives it a new certificate. Its key and its name stay, so the old and the new one accept the same certificates.
    ///
    /// # Errors
    /// If the key cannot sign.
    pub fn renewed(self, now: Timestamp) -> Result<Self, Error> {
        Authority::with_key(self.key, &self.name, now)
    }

    #[must_use]
    pub fn certificate(&self) -> &str {
        &self.certificate
    }

    #[must_use]
    pub fn key(&self) -> Secret {
        Secret::new(pem::encode("PRIVATE KEY", self.key.serialized_der()))
    }

    /// Returns a new key, followed by its certificate for both servers and clients. `hosts` are names or addresses.
    ///
    /// # Errors
    /// If a host is invalid.
    pub fn issue(&self, common_name: &str, hosts: &[String], now: Timestamp) -> Result<Secret, Error> {
        let purposes = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        self.issue_for(purposes, common_name, hosts, now)
    }

    pub(crate) fn issue_for(
        &self,
        purposes: Vec<ExtendedKeyUsagePurpose>,
        common_name: &str,
        hosts: &[String],
        now: Timestamp,
    ) -> Result<Secret, Error> {
        let mut wanted = parameters(common_name, now, CERTIFICATE_DAYS);
        wanted.subject_alt_names = CertificateParams::new(hosts).map_err(failed)?.subject_alt_names;
        wanted.is_ca = IsCa::ExplicitNoCa;
        wanted.use_authority_key_identifier_extension = true;
        wanted.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        wanted.extended_key_usages = purposes;
        let (key, issuer) = (
            KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).map_err(failed)?,
            Issuer::new(authority_parameters(&self.name, now), &self.key),
        );
        let certificate = wanted.signed_by(&key, &issuer).map_err(failed)?;
        Ok(Secret::new(
            pem::encode("PRIVATE KEY", key.serialized_der()) + &pem::encode("CERTIFICATE", certificate.der()),
        ))
    }
}

fn days_after(now: Timestamp, days: u32) -> Timestamp {
    Timestamp::from_millis(now.millis() + (DAY * days).as_secs().cast_signed() * 1000)
}

fn authority_parameters(name: &str, now: Timestamp) -> CertificateParams {
    let mut wanted = parameters(name, now, AUTHORITY_DAYS);
    wanted.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    wanted.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    wanted
}

/// The validity begins a day early, for machines whose clocks are behind.
fn parameters(common_name: &str, now: Timestamp, days: u32) -> CertificateParams {
    let now = date_time_ymd(1970, 1, 1) + Duration::from_secs(now.millis().unsigned_abs() / 1000);
    let mut wanted = CertificateParams::default();
    wanted.distinguished_name = DistinguishedName::new();
    wanted.distinguished_name.push(DnType::CommonName, common_name);
    (wanted.not_before, wanted.not_after) = (now - DAY, now + DAY * days);
    wanted
}

fn failed(error: rcgen::Error) -> Error {
    Error(format!("cannot make a certificate: {error}"))
}
