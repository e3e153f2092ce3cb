//! Derives the listeners' connection quotas from the broker configuration and applies dynamic changes.

use std::collections::BTreeMap;

use config::{BrokerConfigs, BrokerSettings, Configs, ConnectionSettings};
use metadata::image::ConfigResource;
use model::BrokerId;
use network::{Admission, ConnectionQuotas};
use quorum::ImageStream;
use tracing::warn;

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
///
/// A key in `command_line_keys` keeps its static value. That is the way back in after a dynamic limit has locked everyone out.
pub(crate) async fn follow(
    mut images: ImageStream,
    node_id: BrokerId,
    static_values: Configs,
    command_line_keys: Vec<String>,
    listeners: Vec<Admission>,
) {
    let own = ConfigResource::broker(node_id.to_string().into());
    let resources = [ConfigResource::all_brokers(), own];
    while let Some(published) = images.next().await {
        if !resources
            .iter()
            .any(|resource| published.delta.configs.contains(resource))
        {
            continue;
        }
        let [dynamic_default, dynamic_broker] = resources.each_ref().map(|resource| {
            let values = published.image.configs.of(resource).iter();
            values
                .map(|(name, value)| (name.to_string(), value.to_string()))
                .filter(|(name, _)| !command_line_keys.contains(name))
                .collect()
        });
        let configs = BrokerConfigs {
            static_values: static_values.clone(),
            dynamic_default,
            dynamic_broker,
        };
        // The broker logs invalid dynamic values.
        if let Ok(settings) = BrokerSettings::resolve(&configs.usable().0) {
            let quotas = resolve(&settings.connections).await;
            for listener in &listeners {
                listener.set_quotas(quotas.clone());
            }
        }
    }
}
