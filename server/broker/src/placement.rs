//! Places each task of a processor on the leader of its input partition.

use std::sync::Arc;

use config::RESTORED_IDS_KEY;
use deployment::placement::{Layout, NextChange, NodeLayout, PartitionLayout, Placement, TopicLayout, TopicLimits};
use metadata::Image;
use metadata::image::ConfigResource;
use model::{BrokerId, PartitionIndex, TopicId, TopicName};

use crate::node::Broker;

pub struct LeaderPlacement(pub Arc<Broker>);

struct Snapshot {
    broker: Arc<Broker>,
    image: Arc<Image>,
}

impl Placement for LeaderPlacement {
    fn node(&self) -> BrokerId {
        self.0.id()
    }

    fn layout(&self) -> Box<dyn Layout> {
        let (broker, image) = (self.0.clone(), self.0.view().image);
        Box::new(Snapshot { broker, image })
    }

    fn next_change(&self) -> NextChange {
        let mut views = self.0.views();
        let earlier = views.borrow().image.clone();
        Box::pin(async move {
            if views
                .wait_for(|view| view.image.may_differ_from(&earlier))
                .await
                .is_err()
            {
                std::future::pending::<()>().await;
            }
        })
    }
}

impl Layout for Snapshot {
    fn nodes(&self) -> Vec<NodeLayout> {
        let nodes = self.image.cluster.brokers.iter().map(|(&id, broker)| NodeLayout {
            id,
            is_live: !broker.fenced,
            runs_plugins: !broker.is_kafka(),
        });
        nodes.collect()
    }

    fn has_several_nodes(&self) -> bool {
        self.image.cluster.brokers.len() > 1
    }

    fn topic(&self, name: &str) -> Option<TopicLayout> {
        self.image.topics.by_name(name).map(|it| TopicLayout {
            id: it.id,
            partitions: it.partitions.len(),
        })
    }

    fn partition(&self, topic: &str, index: PartitionIndex) -> Option<PartitionLayout> {
        self.image.topics.partition(topic, index).map(|it| PartitionLayout {
            leader: it.leader,
            leader_epoch: it.leader_epoch,
            replicas: it.replicas.clone(),
            is_moving: it.is_reassigning(),
        })
    }

    fn limits(&self, topic: &str) -> TopicLimits {
        let settings = self.broker.topic_settings(&self.image, topic);
        TopicLimits {
            max_message_bytes: settings.max_message_bytes,
            segment_bytes: settings.segment_bytes,
        }
    }

    fn restored_ids(&self, topic: &str) -> Vec<TopicId> {
        restored_ids(&self.image, topic)
    }

    fn topics_with_schema_validation(&self) -> Vec<TopicName> {
        let validates = |name: &&TopicName| {
            self.broker
                .topic_settings(&self.image, name.as_str())
                .schema_validation
                .iter()
                .any(Option::is_some)
        };
        self.image
            .topics
            .iter()
            .map(|it| &it.name)
            .filter(validates)
            .cloned()
            .collect()
    }

    fn check_releases(&self) -> Result<(), String> {
        self.image.check_transactions().map_err(|reason| reason.to_string())
    }

    fn outdated_nodes(&self) -> Vec<BrokerId> {
        let brokers = self.image.cluster.brokers.values();
        let outdated = brokers.filter(|broker| broker.has_outdated_plugin_host());
        outdated.map(|broker| broker.id).collect()
    }
}

/// See [`Layout::restored_ids`].
pub(crate) fn restored_ids(image: &Image, topic: &str) -> Vec<TopicId> {
    let Some(ids) = image.configs.get(&ConfigResource::topic(topic), RESTORED_IDS_KEY) else {
        return Vec::new();
    };
    ids.split(',').filter_map(|id| id.trim().parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use crate::fixture::broker;
    use crate::view::View;

    #[tokio::test]
    async fn a_record_without_effect_is_no_change_of_the_layout() {
        let temporary = tempfile::tempdir().unwrap();
        let placement = LeaderPlacement(broker(temporary.path()));
        let mut image = Image::clone(&placement.0.view().image);
        let mut change = placement.next_change();

        image.end_offset = image.end_offset.plus(1);
        placement.0.set_view(View {
            image: Arc::new(image.clone()),
        });
        assert!((&mut change).now_or_never().is_none());

        image.security = Arc::default();
        placement.0.set_view(View { image: Arc::new(image) });
        assert!(change.now_or_never().is_some());
    }
}
