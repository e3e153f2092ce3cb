//! Resolves configuration for the controller. Dynamic values from the metadata log override the node's static values.

use config::{BrokerConfigs, Configs};

use crate::image::{ConfigResource, TopicImage, texts};

use super::Controller;

const MIN_IN_SYNC_REPLICAS: &str = "min.insync.replicas";
const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";

/// A topic's leader election settings.
#[derive(Clone, Copy, Debug)]
pub(super) struct ElectionSettings {
    pub(super) min_in_sync_replicas: usize,
    pub(super) unclean_allowed: bool,
}

impl ElectionSettings {
    fn overridden(self, value: impl Fn(&str) -> Option<String>) -> Self {
        let minimum = value(MIN_IN_SYNC_REPLICAS).and_then(|text| text.trim().parse().ok());
        let unclean = value(UNCLEAN_ELECTION).map(|text| text.trim().eq_ignore_ascii_case("true"));
        ElectionSettings {
            min_in_sync_replicas: minimum.unwrap_or(self.min_in_sync_replicas),
            unclean_allowed: unclean.unwrap_or(self.unclean_allowed),
        }
    }
}

impl Controller {
    /// The values that are set for a resource.
    pub(super) fn configs_of(&self, resource: &ConfigResource) -> Configs {
        texts(self.image().configs.of(resource))
    }

    /// Returns a broker's configuration layers. As in Kafka, the controller's static values are assumed for all
    /// brokers.
    pub(super) fn broker_layers(&self, broker: &str) -> BrokerConfigs {
        self.image()
            .configs
            .broker_layers(broker.into(), &self.options.static_configs)
    }

    /// The layers that supply topic defaults.
    pub(super) fn own_layers(&self) -> BrokerConfigs {
        self.broker_layers(&self.options.node_id.to_string())
    }

    /// The settings of topics without overrides. Merging the layers is slow, so an operation calls this once.
    pub(super) fn election_defaults(&self) -> ElectionSettings {
        let merged = self.own_layers().merged();
        let built_in = ElectionSettings {
            min_in_sync_replicas: 1,
            unclean_allowed: false,
        };
        built_in.overridden(|key| merged.get(key).cloned())
    }

    pub(super) fn election_settings(&self, topic: &TopicImage, defaults: ElectionSettings) -> ElectionSettings {
        let overrides = self.image().configs.of(&ConfigResource::topic(topic.name.as_str()));
        defaults.overridden(|key| overrides.get(key).map(ToString::to_string))
    }
}
