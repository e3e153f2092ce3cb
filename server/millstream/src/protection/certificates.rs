//! The metrics and the fault that tell an operator to replace a certificate.

use std::sync::PoisonError;

use gateway::Figure;
use model::Timestamp;
use tls::{Tls, Validity};

use super::Protection;

const HOUR_MS: i64 = 3_600_000;
/// From here on, a time is given in days.
const HOURS_MAX: i64 = 72;

impl Protection {
    pub(super) fn certificate_figures(&self) -> Vec<Figure> {
        let failures = self.reload_failures.lock().unwrap_or_else(PoisonError::into_inner);
        let seconds = |validity: Validity| (validity.end.millis() / 1000) as f64;

        let own = self.stores().filter_map(|(name, tls)| {
            let help = "When the first certificate of a listener's chain expires.";
            let metric = "millstream_certificate_expiry_timestamp_seconds";
            Some(Figure::gauge(metric, help, seconds(tls.validity()?)).with("listener", name))
        });
        let authorities = self.stores().filter_map(|(name, tls)| {
            let help = "When the first authority above a listener's certificate expires.";
            let metric = "millstream_certificate_authority_expiry_timestamp_seconds";
            Some(Figure::gauge(metric, help, seconds(tls.authority_validity()?)).with("listener", name))
        });
        let reloads = self.stores().map(|(name, _)| {
            let help = "1 while a listener keeps its earlier stores, because the present ones cannot be used.";
            let has_failed = f64::from(u8::from(failures.contains_key(name)));
            Figure::gauge("millstream_certificate_reload_failed", help, has_failed).with("listener", name)
        });
        own.chain(authorities).chain(reloads).collect()
    }

    /// What is wrong with the certificates, or soon will be.
    pub(super) fn certificate_troubles(&self, now: Timestamp) -> Vec<String> {
        let failures = self.reload_failures.lock().unwrap_or_else(PoisonError::into_inner);
        let mut troubles = Vec::from_iter(failures.values().cloned());

        for (name, tls) in self.stores() {
            let authority = tls
                .authority_validity()
                .filter(|validity| validity.is_ending_for_authority(now));
            // The chain in a key store can include its authority.
            let is_other = |own: &Validity| authority.is_none_or(|authority| authority.end != own.end);
            let own = tls.validity().filter(|own| own.is_ending(now) && is_other(own));

            for (what, validity) in [("certificate", own), ("certificate authority", authority)] {
                troubles.extend(
                    validity.map(|validity| format!("the {what} of listener {name} {}", expiry(validity, now))),
                );
            }
        }
        troubles
    }

    fn stores(&self) -> impl Iterator<Item = (&String, &Tls)> {
        self.gates
            .iter()
            .filter_map(|(name, gate)| Some((name, gate.tls.as_deref()?)))
    }
}

fn expiry(validity: Validity, now: Timestamp) -> String {
    match (validity.end.millis() - now.millis()) / HOUR_MS {
        _ if now >= validity.end => "has expired".to_owned(),
        hours @ ..HOURS_MAX => format!("expires in less than {} hours", hours + 1),
        hours => format!("expires in less than {} days", hours / 24 + 1),
    }
}
