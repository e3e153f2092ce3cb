//! The TLS settings of a listener or a client, with their stores loaded. A reload affects only later connections.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use arc_swap::ArcSwap;
use config::security::{ClientAuth, TlsSettings};
use model::Timestamp;
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::sign::SingleCertAndKey;
use rustls::version::{TLS12, TLS13};
use rustls::{ClientConfig, ServerConfig};
use tokio::net::TcpStream;
use tokio_rustls::{TlsAcceptor, TlsConnector};
use x509_parser::prelude::X509Certificate;

use crate::read_ahead::ReadAhead;
use crate::renewal::{ClientCertificate, Identity, Usage};
use crate::subject::rfc_2253;
use crate::trust::{Trust, parse};
use crate::unsupported::explain;
use crate::{Error, Socket, own_key, store};

const DAY_MS: i64 = 24 * 3_600_000;

pub struct Tls(ArcSwap<Loaded>);

struct Loaded {
    settings: TlsSettings,
    /// What the key store and the trust store had.
    bytes: [Vec<Vec<u8>>; 2],
    client: Arc<ClientConfig>,
    /// `None` without a key store.
    server: Option<Arc<ServerConfig>>,
    validity: Option<Validity>,
    authority_validity: Option<Validity>,
    identity: Option<Identity>,
    /// Whether a server has asked for the certificate of these stores or of earlier ones.
    was_asked: Arc<AtomicBool>,
}

/// When a certificate is valid.
#[derive(Clone, Copy, Debug)]
pub struct Validity {
    pub start: Timestamp,
    pub end: Timestamp,
}

impl Validity {
    const NOTICE_MS_MAX: i64 = 14 * DAY_MS;
    /// Every client must get a new authority's certificate, which takes longer than a renewal.
    const AUTHORITY_NOTICE_MS_MAX: i64 = 90 * DAY_MS;

    pub(crate) fn of(certificate: &X509Certificate<'_>) -> Self {
        let times = [certificate.validity().not_before, certificate.validity().not_after];
        let [start, end] = times.map(|time| Timestamp::from_millis(time.timestamp().saturating_mul(1000)));
        Validity { start, end }
    }

    /// Whether its renewal is overdue. A certificate that lasts only days is renewed by a program, and late in its life.
    #[must_use]
    pub fn is_ending(self, now: Timestamp) -> bool {
        self.is_in_last_tenth(now, Self::NOTICE_MS_MAX)
    }

    /// Like [`Validity::is_ending`], for the certificate of an authority.
    #[must_use]
    pub fn is_ending_for_authority(self, now: Timestamp) -> bool {
        self.is_in_last_tenth(now, Self::AUTHORITY_NOTICE_MS_MAX)
    }

    fn is_in_last_tenth(self, now: Timestamp, notice_ms_max: i64) -> bool {
        let notice_ms = ((self.end.millis() - self.start.millis()) / 10).min(notice_ms_max);
        self.end.millis() - now.millis() < notice_ms
    }
}

impl Tls {
    /// Reads files.
    ///
    /// # Errors
    /// If a store cannot be read, or lacks what it is for.
    pub fn load(settings: &TlsSettings) -> Result<Self, Error> {
        let loaded = Loaded::new(settings, read(settings)?, Arc::default())?;
        Ok(Tls(ArcSwap::from_pointee(loaded)))
    }

    /// Reads the stores again, with new settings or the present ones. Returns whether anything has changed.
    ///
    /// # Errors
    /// See [`Tls::load`]. Also if a part of `usage` works now, and would not work with the new stores. Nothing changes then.
    pub fn reload(&self, settings: Option<&TlsSettings>, usage: &Usage<'_>) -> Result<bool, Error> {
        let Some(next) = self.renewed(settings, usage)? else {
            return Ok(false);
        };
        self.0.store(Arc::new(next));
        Ok(true)
    }

    /// Like [`Tls::reload`], but changes nothing.
    ///
    /// # Errors
    /// If the reload would fail.
    pub fn try_reload(&self, settings: Option<&TlsSettings>, usage: &Usage<'_>) -> Result<(), Error> {
        self.renewed(settings, usage).map(drop)
    }

    fn renewed(&self, settings: Option<&TlsSettings>, usage: &Usage<'_>) -> Result<Option<Loaded>, Error> {
        let current = self.0.load_full();
        let settings = settings.unwrap_or(&current.settings);
        let bytes = read(settings)?;
        if (settings, &bytes) == (&current.settings, &current.bytes) {
            return Ok(None);
        }
        let next = Loaded::new(settings, bytes, current.was_asked.clone())?;

        // A defect that the present stores have too evidently does no harm in this cluster.
        let now = UnixTime::now();
        let was_asked = current.was_asked.load(Ordering::Relaxed);
        let [known, found] = [&*current, &next].map(|loaded| {
            let identity = loaded.identity.as_ref();
            identity.map_or_else(Vec::new, |identity| identity.defects(usage, was_asked, now))
        });
        match found.iter().find(|defect| !known.contains(defect)) {
            Some(defect) => Err(Error(defect.to_string())),
            None => Ok(Some(next)),
        }
    }

    /// That of the own certificate which expires first.
    #[must_use]
    pub fn validity(&self) -> Option<Validity> {
        self.0.load().validity
    }

    /// That of the authority above the own certificate which expires first. `None` if neither store has such an authority.
    #[must_use]
    pub fn authority_validity(&self) -> Option<Validity> {
        self.0.load().authority_validity
    }

    /// The subject of the own certificate.
    #[must_use]
    pub fn subject(&self) -> Option<String> {
        let loaded = self.0.load();
        let leaf = loaded.identity.as_ref()?.own.cert.first()?;
        Some(rfc_2253(parse(leaf).ok()?.subject()))
    }

    /// # Errors
    /// If the handshake fails.
    pub async fn accept(&self, stream: TcpStream) -> io::Result<Socket> {
        let config = self.0.load().server.clone();
        let config = config.ok_or_else(|| io::Error::other("the listener has no key store"))?;
        let accepted = TlsAcceptor::from(config).accept(ReadAhead::new(stream)).await;
        let accepted = accepted.map_err(|error| io::Error::new(error.kind(), explain(&error)));
        Ok(Socket::secure(accepted?.into()))
    }

    /// `host` is the name or the address that the server's certificate must have.
    ///
    /// # Errors
    /// If the handshake fails.
    pub async fn connect(&self, stream: TcpStream, host: &str) -> io::Result<Socket> {
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned()).map_err(io::Error::other)?;
        let connector = TlsConnector::from(self.0.load().client.clone());
        let connected = connector.connect(name, ReadAhead::new(stream)).await;
        let connected = connected
            .map_err(|error| io::Error::new(error.kind(), format!("the TLS handshake failed: {}", explain(&error))));
        Ok(Socket::secure(connected?.into()))
    }
}

impl std::fmt::Debug for Tls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.load().settings.fmt(f)
    }
}

fn read(settings: &TlsSettings) -> Result<[Vec<Vec<u8>>; 2], Error> {
    let [keys, trusted] =
        [&settings.key_store, &settings.trust_store].map(|it| it.as_ref().map(store::read).transpose());
    Ok([keys?.unwrap_or_default(), trusted?.unwrap_or_default()])
}

impl Loaded {
    fn new(settings: &TlsSettings, bytes: [Vec<Vec<u8>>; 2], was_asked: Arc<AtomicBool>) -> Result<Self, Error> {
        let provider = Arc::new(provider(&settings.cipher_suites));
        let own = settings
            .key_store
            .as_ref()
            .map(|key_store| own_key::find(&provider, &store::decode(key_store, &bytes[0], true)?));
        let own = own.transpose()?.map(Arc::new);
        let trusted = match &settings.trust_store {
            Some(trust_store) => store::decode(trust_store, &bytes[1], false)?.certificates,
            None => rustls_native_certs::load_native_certs().certs,
        };
        let mut trust = Trust::new(provider.clone(), trusted);
        if settings.trust_store.is_some() && trust.is_empty() {
            return Err(Error("the trust store has no certificate".to_owned()));
        }
        trust.checks_host_name = settings.checks_host_name;
        trust.needs_client_certificate = settings.client_auth == ClientAuth::Required;
        let trust = Arc::new(trust);
        let versions = [(&TLS13, settings.has_tls_13), (&TLS12, settings.has_tls_12)];
        let has_suite = |version| provider.cipher_suites.iter().any(|suite| suite.version() == version);
        let versions = versions
            .into_iter()
            .filter(|(version, is_enabled)| *is_enabled && has_suite(*version));
        let versions = Vec::from_iter(versions.map(|(version, _)| version));
        let no_suite =
            |_| Error("ssl.cipher.suites has no suite with AES-GCM or ChaCha20 for ssl.enabled.protocols".to_owned());
        let client = ClientConfig::builder_with_provider(provider.clone()).with_protocol_versions(&versions);
        let client = client
            .map_err(no_suite)?
            .dangerous()
            .with_custom_certificate_verifier(trust.clone());
        let resolver = own.clone().map(|it| Arc::new(SingleCertAndKey::from(it)));
        let mut client = match own.clone() {
            Some(own) => client.with_client_cert_resolver(Arc::new(ClientCertificate {
                own,
                was_asked: was_asked.clone(),
            })),
            None => client.with_no_client_auth(),
        };
        // A resumed session would skip the check of a certificate that has expired or is no longer trusted.
        client.resumption = Resumption::disabled();
        let server = ServerConfig::builder_with_provider(provider).with_protocol_versions(&versions);
        let server = match settings.client_auth {
            ClientAuth::None => server.map_err(no_suite)?.with_no_client_auth(),
            _ => server.map_err(no_suite)?.with_client_cert_verifier(trust.clone()),
        };
        let server = resolver.map(|resolver| {
            let mut server = server.with_cert_resolver(resolver);
            (server.session_storage, server.send_tls13_tickets) = (Arc::new(NoServerSessionStorage {}), 0);
            Arc::new(server)
        });
        let chain = own.as_ref().map_or(&[][..], |own| &own.cert);
        let certificates = chain.iter().filter_map(|certificate| parse(certificate).ok());
        let validities = certificates.map(|certificate| Validity::of(&certificate));
        Ok(Loaded {
            validity: validities.min_by_key(|validity| validity.end),
            authority_validity: authority_validity(&trust, chain),
            identity: own.map(|own| Identity {
                own,
                trust,
                asks_for_certificates: settings.client_auth != ClientAuth::None,
            }),
            was_asked,
            settings: settings.clone(),
            bytes,
            client: Arc::new(client),
            server,
        })
    }
}

/// The validity of the authority above `chain` that expires first. Other trusted authorities do not count, because a bundle often has
/// expired ones that nothing uses.
fn authority_validity(trust: &Trust, chain: &[CertificateDer<'_>]) -> Option<Validity> {
    let (leaf, intermediates) = chain.split_first()?;
    let path = trust.path(leaf, intermediates);
    path.iter()
        .skip(1)
        .map(Validity::of)
        .min_by_key(|validity| validity.end)
}

/// `names` are those of Java. rustls writes `TLS13_` where Java writes `TLS_`.
fn provider(names: &[String]) -> CryptoProvider {
    #[expect(
        deprecated,
        reason = "ring has no post-quantum key exchange, but the other provider adds minutes to the build"
    )]
    let mut provider = rustls::crypto::ring::default_provider();
    provider.cipher_suites.retain(|suite| {
        let name = suite.suite().as_str().unwrap_or_default().replace("TLS13_", "TLS_");
        names.is_empty() || names.contains(&name)
    });
    provider
}
