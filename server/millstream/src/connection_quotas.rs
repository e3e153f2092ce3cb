//! Derives the listeners' connection quotas from the broker configuration and applies dynamic changes.

use std::collections::BTreeMap;

use config::{BrokerSettings, ConnectionSettings};
use network::{Admission, ConnectionQuotas};
use tracing::warn;

use crate::dynamic_configs::DynamicConfigs;

/// Resolves the host names in `max.connections.per.ip.overrides`. A name that does not resolve is logged and skipped.
pub(crate) async fn resolve(settings: &ConnectionSettings) -> ConnectionQuotas {
    let mut per_address_overrides = BTreeMap::new();
    for (host, limit) in &settings.connections_per_ip_overrides {
        match tokio::net::lookup_host((host.trim_matches(['[', ']']), 0)).await {
            Ok(addresses) => {
                per_address_overrides.extend(addresses.map(|address| (address.ip().to_canonical(), *limit)))
            }
            Err(error) => warn!(host, %error, "cannot resolve a host in max.connections.per.ip.overrides; ignoring it"),
        }
    }
    ConnectionQuotas {
        total_max: settings.connections_max,
        per_address_max: settings.connections_per_ip_max,
        per_address_overrides,
        per_second_max: settings.creation_rate_max,
    }
}

/// Updates `listeners` whenever this broker's dynamic configuration changes. Returns when the controller stops.
pub(crate) async fn follow(mut changes: DynamicConfigs, listeners: Vec<Admission>) {
    while let Some(configs) = changes.next().await {
        // The broker logs invalid dynamic values.
        if let Ok(settings) = BrokerSettings::resolve(&configs.usable().0) {
            let quotas = resolve(&settings.connections).await;
            for listener in &listeners {
                listener.set_quotas(quotas.clone());
            }
        }
    }
}
