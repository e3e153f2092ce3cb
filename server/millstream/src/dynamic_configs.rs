//! Follows this node's dynamic configuration, for the parts that live outside the broker.

use config::{BrokerConfigs, Configs};
use metadata::image::ConfigResource;
use quorum::{ControllerHandle, ImageStream};

use crate::config::NodeConfig;

pub(crate) struct DynamicConfigs {
    images: ImageStream,
    /// The defaults of all brokers, and this one.
    resources: [ConfigResource; 2],
    static_values: Configs,
    /// These keep their static values. That is the way back in after a dynamic value has locked everyone out.
    command_line_keys: Vec<String>,
}

impl DynamicConfigs {
    pub(crate) fn new(quorum: &ControllerHandle, config: &NodeConfig) -> Self {
        let own = ConfigResource::broker(config.settings.node_id.to_string().into());
        DynamicConfigs {
            images: quorum.subscribe(),
            resources: [ConfigResource::all_brokers(), own],
            static_values: config.static_configs.clone(),
            command_line_keys: config.command_line_keys.clone(),
        }
    }

    /// Waits for a change. Returns `None` when the controller stops.
    pub(crate) async fn next(&mut self) -> Option<BrokerConfigs> {
        let mut published = self.images.next().await?;
        while !self.resources.iter().any(|it| published.delta.configs.contains(it)) {
            published = self.images.next().await?;
        }
        let [dynamic_default, dynamic_broker] = self.resources.each_ref().map(|resource| {
            let values = published.image.configs.of(resource).iter();
            values
                .map(|(name, value)| (name.to_string(), value.to_string()))
                .filter(|(name, _)| !self.command_line_keys.contains(name))
                .collect()
        });
        Some(BrokerConfigs {
            static_values: self.static_values.clone(),
            dynamic_default,
            dynamic_broker,
        })
    }
}
