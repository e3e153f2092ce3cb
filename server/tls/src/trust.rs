//! Decides whether to trust the certificate of a client or a server.
//!
//! rustls checks chains. Three things work in Kafka and not in rustls, and are added here:
//! - A certificate that is itself in the trust store, even if it says that it is an authority (`openssl req -x509`).
//! - A version 1 certificate (`openssl x509 -req`), as a leaf. It has no extensions, so its chain needs few checks.
//! - A host name in the common name, if the certificate has no DNS names.

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::{verify_server_cert_signed_by_trust_anchor, verify_server_name};
use rustls::crypto::{CryptoProvider, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, ServerName, SignatureVerificationAlgorithm, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};
use x509_parser::asn1_rs::Any;
use x509_parser::prelude::{FromDer, GeneralName, ParsedExtension, SubjectPublicKeyInfo, X509Certificate, X509Version};

use crate::unsupported::Unsupported;

/// The most intermediate certificates that may come with a version 1 certificate.
const INTERMEDIATES_MAX: usize = 6;

#[derive(Debug)]
pub(crate) struct Trust {
    provider: Arc<CryptoProvider>,
    trusted: Vec<CertificateDer<'static>>,
    roots: Arc<RootCertStore>,
    /// `None` if nothing is trusted.
    of_clients: Option<Arc<dyn ClientCertVerifier>>,
    pub(crate) checks_host_name: bool,
    pub(crate) needs_client_certificate: bool,
}

impl Trust {
    pub(crate) fn new(provider: Arc<CryptoProvider>, trusted: Vec<CertificateDer<'static>>) -> Self {
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(
            trusted
                .iter()
                .filter(|it| parse(it).is_ok_and(|it| is_anchor(&it)))
                .cloned(),
        );
        let roots = Arc::new(roots);
        Trust {
            of_clients: WebPkiClientVerifier::builder_with_provider(roots.clone(), provider.clone())
                .build()
                .ok(),
            provider,
            trusted,
            roots,
            checks_host_name: true,
            needs_client_certificate: true,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        !self.trusted.iter().any(|it| parse(it).is_ok())
    }

    pub(crate) fn check_server_chain(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        self.check_chain(leaf, intermediates, now, || {
            let parsed = ParsedCertificate::try_from(leaf)?;
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, self.algorithms())
        })
    }

    pub(crate) fn check_host(&self, leaf: &CertificateDer<'_>, host: &ServerName<'_>) -> Result<(), Error> {
        if self.checks_host_name && !has_as_common_name(&parse(leaf)?, host) {
            let parsed = ParsedCertificate::try_from(leaf).map_err(|_| CertificateError::NotValidForName)?;
            verify_server_name(&parsed, host)?;
        }
        Ok(())
    }

    fn algorithms(&self) -> &'static [&'static dyn SignatureVerificationAlgorithm] {
        self.provider.signature_verification_algorithms.all
    }

    fn check_chain(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
        check_with_rustls: impl FnOnce() -> Result<(), Error>,
    ) -> Result<(), Error> {
        let checked = match self.accepts_beyond_rustls(leaf, intermediates, now) {
            Ok(false) => check_with_rustls(),
            decided => decided.map(drop),
        };

        checked.map_err(|error| {
            let path = self.path(leaf, intermediates);
            let mut pairs = path.iter().zip(path.iter().skip(1));
            let unsupported = pairs.find_map(|(certificate, issuer)| Unsupported::between(issuer, certificate));
            unsupported.map_or(error, Error::from)
        })
    }

    /// `leaf` and its likely issuers, by their names and key identifiers. It checks no signature, so it serves only for reports.
    ///
    /// While an authority is renewed, a store has both of its certificates. The one that lasts longer counts.
    pub(crate) fn path<'a>(
        &'a self,
        leaf: &'a CertificateDer<'_>,
        intermediates: &'a [CertificateDer<'_>],
    ) -> Vec<X509Certificate<'a>> {
        let known = intermediates.iter().take(INTERMEDIATES_MAX).chain(&self.trusted);
        let mut unused = Vec::from_iter(known.filter_map(|certificate| parse(certificate).ok()));
        unused.sort_by_key(|certificate| certificate.validity().not_after);
        let mut path = Vec::from_iter(parse(leaf));

        while let Some(last) = path.last()
            && last.subject() != last.issuer()
            && let Some(index) = unused.iter().rposition(|issuer| is_named_as_issuer(issuer, last))
        {
            path.push(unused.remove(index));
        }
        path
    }

    /// Returns false if the certificate is left to rustls.
    fn accepts_beyond_rustls(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<bool, Error> {
        let (parsed, is_trusted) = (parse(leaf)?, self.trusted.contains(leaf));
        if !is_trusted && parsed.version() != X509Version::V1 {
            return Ok(false);
        }
        check_validity(&parsed, now)?;
        if is_trusted {
            return Ok(true);
        }
        let anchors = Vec::from_iter(self.trusted.iter().filter_map(|it| parse(it).ok()));
        let mut unused = Vec::from_iter(
            intermediates
                .iter()
                .take(INTERMEDIATES_MAX)
                .filter_map(|it| parse(it).ok()),
        );
        let mut current = parsed;
        for depth in 0..=INTERMEDIATES_MAX as u32 {
            if anchors
                .iter()
                .any(|it| is_anchor(it) && is_unconstrained(it) && self.has_issued(it, &current))
            {
                return Ok(true);
            }
            let is_issuer = |it: &X509Certificate<'_>| may_issue(it, depth) && self.has_issued(it, &current);
            let Some(at) = unused.iter().position(is_issuer) else {
                break;
            };
            current = unused.swap_remove(at);
            check_validity(&current, now)?;
        }
        Err(CertificateError::UnknownIssuer.into())
    }

    fn has_issued(&self, issuer: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
        let (signed, signature) = (certificate.tbs_certificate.as_ref(), &certificate.signature_value.data);
        // The algorithm follows the signed part.
        let named = content(certificate.as_raw()).and_then(|all| content(all.get(signed.len()..)?));
        let mut algorithms = self
            .algorithms()
            .iter()
            .filter(|it| named == Some(it.signature_alg_id().as_ref()));
        issuer.subject().as_raw() == certificate.issuer().as_raw()
            && algorithms.any(|it| verifies(*it, issuer.public_key(), signed, signature))
    }

    fn verify_tls12(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let (parsed, mapping) = (parse(leaf)?, self.provider.signature_verification_algorithms.mapping);
        let mut algorithms = mapping
            .iter()
            .filter(|(scheme, _)| *scheme == signed.scheme)
            .flat_map(|(_, all)| *all);
        match algorithms.any(|it| verifies(*it, parsed.public_key(), message, signed.signature())) {
            true => Ok(HandshakeSignatureValid::assertion()),
            false => Err(CertificateError::BadSignature.into()),
        }
    }

    fn verify_tls13(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        let key = parse(leaf)?.tbs_certificate.subject_pki.raw;
        verify_tls13_signature_with_raw_key(
            message,
            &key.into(),
            signed,
            &self.provider.signature_verification_algorithms,
        )
    }
}

pub(crate) fn parse<'a>(certificate: &'a CertificateDer<'_>) -> Result<X509Certificate<'a>, Error> {
    match X509Certificate::from_der(certificate) {
        Ok(([], parsed)) => Ok(parsed),
        _ => Err(CertificateError::BadEncoding.into()),
    }
}

fn is_named_as_issuer(issuer: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
    if issuer.subject().as_raw() != certificate.issuer().as_raw() {
        return false;
    }

    let wanted_key = certificate
        .iter_extensions()
        .find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::AuthorityKeyIdentifier(authority) => authority.key_identifier.as_ref(),
            _ => None,
        });
    let own_key = issuer
        .iter_extensions()
        .find_map(|extension| match extension.parsed_extension() {
            ParsedExtension::SubjectKeyIdentifier(identifier) => Some(identifier),
            _ => None,
        });
    wanted_key.zip(own_key).is_none_or(|(wanted, own)| wanted == own)
}

/// What the first DER value contains.
fn content(bytes: &[u8]) -> Option<&[u8]> {
    Any::from_der(bytes).ok().map(|(_, value)| value.data)
}

fn verifies(
    algorithm: &dyn SignatureVerificationAlgorithm,
    key: &SubjectPublicKeyInfo<'_>,
    message: &[u8],
    signature: &[u8],
) -> bool {
    content(key.raw).and_then(content) == Some(algorithm.public_key_alg_id().as_ref())
        && algorithm
            .verify_signature(&key.subject_public_key.data, message, signature)
            .is_ok()
}

pub(crate) fn check_validity(certificate: &X509Certificate<'_>, now: UnixTime) -> Result<(), Error> {
    let (validity, now) = (certificate.validity(), now.as_secs().cast_signed());
    match (
        validity.not_before.timestamp() <= now,
        now <= validity.not_after.timestamp(),
    ) {
        (false, _) => Err(CertificateError::NotValidYet.into()),
        (_, false) => Err(CertificateError::Expired.into()),
        _ => Ok(()),
    }
}

/// Whether a trusted certificate may issue others. A client whose own certificate is trusted must not make one for another user.
/// Old authorities have version 1, which cannot say that they are one.
fn is_anchor(trusted: &X509Certificate<'_>) -> bool {
    trusted.is_ca() || trusted.version() == X509Version::V1 && trusted.subject().as_raw() == trusted.issuer().as_raw()
}

/// Name constraints are not evaluated for version 1 certificates, so an authority that has them issues none.
fn is_unconstrained(authority: &X509Certificate<'_>) -> bool {
    matches!(authority.name_constraints(), Ok(None))
}

/// `depth` is the number of intermediate certificates below this one.
fn may_issue(intermediate: &X509Certificate<'_>, depth: u32) -> bool {
    let constraints = intermediate.basic_constraints().ok().flatten();
    let is_authority =
        constraints.is_some_and(|it| it.value.ca && it.value.path_len_constraint.is_none_or(|most| depth <= most));
    let signs = intermediate
        .key_usage()
        .is_ok_and(|usage| usage.is_none_or(|it| it.value.key_cert_sign()));
    let has_any_purpose = matches!(intermediate.extended_key_usage(), Ok(None));
    is_authority && signs && has_any_purpose && is_unconstrained(intermediate)
}

fn has_as_common_name(certificate: &X509Certificate<'_>, host: &ServerName<'_>) -> bool {
    let has_dns_names = certificate.subject_alternative_name().map_or(true, |names| {
        names.is_some_and(|it| {
            it.value
                .general_names
                .iter()
                .any(|name| matches!(name, GeneralName::DNSName(_)))
        })
    });
    let name = certificate
        .subject()
        .iter_common_name()
        .last()
        .and_then(|it| it.as_str().ok());
    let (ServerName::DnsName(host), Some(name), false) = (host, name, has_dns_names) else {
        return false;
    };
    match (name.strip_prefix("*."), host.as_ref().split_once('.')) {
        (Some(domain), Some((_, parent))) => domain.eq_ignore_ascii_case(parent),
        _ => name.eq_ignore_ascii_case(host.as_ref()),
    }
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        host: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        self.check_server_chain(leaf, intermediates, now)?;
        self.check_host(leaf, host)?;
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_tls12(message, leaf, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_tls13(message, leaf, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

impl ClientCertVerifier for Trust {
    fn client_auth_mandatory(&self) -> bool {
        self.needs_client_certificate
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.of_clients.as_ref().map_or(&[], |it| it.root_hint_subjects())
    }

    fn verify_client_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        self.check_chain(leaf, intermediates, now, || {
            let verifier = self.of_clients.as_ref().ok_or(CertificateError::UnknownIssuer)?;
            verifier.verify_client_cert(leaf, intermediates, now).map(drop)
        })?;
        Ok(ClientCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_tls12(message, leaf, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.verify_tls13(message, leaf, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}
