//! Finds what would fail with a store, before it replaces one that works. Open connections hide such a failure until the next restart.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use rustls::SignatureScheme;
use rustls::client::ResolvesClientCert;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::CertifiedKey;

use crate::subject::rfc_2253;
use crate::trust::{Trust, check_validity, parse};
use crate::unsupported::Unsupported;

/// What a node uses the stores of a listener for.
pub struct Usage<'a> {
    /// False if the node only connects with them.
    pub is_served: bool,
    /// Whether the nodes connect to each other on this listener.
    pub is_between_nodes: bool,
    /// The names and addresses at which others reach the listener.
    pub hosts: Vec<String>,
    /// Whether a certificate with this subject has the rights of a node.
    pub has_node_rights: &'a dyn Fn(&str) -> bool,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub(crate) enum Defect {
    #[error("the new certificate has expired or is not valid yet")]
    NotValidNow,
    #[error("the new certificate lacks the extended key usage serverAuth")]
    NotForServers,
    #[error(
        "the new certificate lacks the extended key usage clientAuth, which this node needs to log in to the others"
    )]
    NotForClients,
    #[error(
        "the trust store would not accept this node's own certificate, so the nodes could not connect to each other"
    )]
    Untrusted,
    #[error("the nodes could not connect to each other: {0}")]
    Unverifiable(Unsupported),
    #[error("the new certificate does not name the advertised host {0}")]
    MissingHost(String),
    #[error("the user of the new certificate lacks ClusterAction; add it to super.users on all nodes first")]
    NoNodeRights,
}

/// A node's certificate, and what it trusts. The other nodes are assumed to trust the same.
pub(crate) struct Identity {
    pub(crate) own: Arc<CertifiedKey>,
    pub(crate) trust: Arc<Trust>,
    pub(crate) asks_for_certificates: bool,
}

impl Identity {
    /// `was_asked` tells whether a server has ever asked this node for its certificate.
    pub(crate) fn defects(&self, usage: &Usage<'_>, was_asked: bool, now: UnixTime) -> Vec<Defect> {
        let Some((leaf, intermediates)) = self.own.cert.split_first() else {
            return Vec::new();
        };
        let Ok(parsed) = parse(leaf) else {
            return Vec::new();
        };
        let mut defects = Vec::new();

        if check_validity(&parsed, now).is_err() {
            defects.push(Defect::NotValidNow);
        }

        let logs_in = was_asked || (usage.is_between_nodes && self.asks_for_certificates);
        if let Ok(Some(purposes)) = parsed.extended_key_usage() {
            if usage.is_served && !purposes.value.server_auth && !purposes.value.any {
                defects.push(Defect::NotForServers);
            }
            if logs_in && !purposes.value.client_auth {
                defects.push(Defect::NotForClients);
            }
        }

        // An expired certificate must still show what has worked with it.
        let end = parsed.validity().not_after.timestamp().max(0).unsigned_abs();
        let valid_at = UnixTime::since_unix_epoch(Duration::from_secs(now.as_secs().min(end)));
        if usage.is_served
            && usage.is_between_nodes
            && let Err(error) = self.check_trusted(leaf, intermediates, valid_at)
        {
            let unsupported = Unsupported::of(&error).cloned();
            defects.push(unsupported.map_or(Defect::Untrusted, Defect::Unverifiable));
        }

        for host in &usage.hosts {
            let name = ServerName::try_from(host.trim_matches(['[', ']']));
            if name.is_ok_and(|name| self.trust.check_host(leaf, &name).is_err()) {
                defects.push(Defect::MissingHost(host.clone()));
            }
        }

        if logs_in && usage.is_between_nodes && !(usage.has_node_rights)(&rfc_2253(parsed.subject())) {
            defects.push(Defect::NoNodeRights);
        }
        defects
    }

    fn check_trusted(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        time: UnixTime,
    ) -> Result<(), rustls::Error> {
        self.trust.check_server_chain(leaf, intermediates, time)?;
        if self.asks_for_certificates {
            self.trust.verify_client_cert(leaf, intermediates, time)?;
        }
        Ok(())
    }
}

/// Presents a client's certificate, and notes that it was needed. A broker has no setting that tells whether controllers ask for it.
#[derive(Debug)]
pub(crate) struct ClientCertificate {
    pub(crate) own: Arc<CertifiedKey>,
    pub(crate) was_asked: Arc<AtomicBool>,
}

impl ResolvesClientCert for ClientCertificate {
    fn resolve(&self, _issuers: &[&[u8]], _schemes: &[SignatureScheme]) -> Option<Arc<CertifiedKey>> {
        self.was_asked.store(true, Ordering::Relaxed);
        Some(self.own.clone())
    }

    fn has_certs(&self) -> bool {
        true
    }
}
