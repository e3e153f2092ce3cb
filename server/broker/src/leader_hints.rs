//! Names the current leader in responses that refuse a client for asking the wrong broker (KIP-951). The client can then
//! retry there without a metadata request or a delay.
//!
//! Hints come from the latest committed metadata. A replica learns its new role before the broker's view shows it.

use std::collections::BTreeMap;

use metadata::image::{BrokerRegistration, Endpoint, Image};
use model::{BrokerId, ErrorCode, PartitionIndex, Uuid};
use network::RequestContext;
use protocol::messages::fetch_response::{self, FetchResponse};
use protocol::messages::produce_response::{self, ProduceResponse};
use protocol::messages::share_fetch_response::{self, ShareFetchResponse};

use crate::node::Broker;

const FIRST_PRODUCE_VERSION: i16 = 10;
const FIRST_FETCH_VERSION: i16 = 16;

struct Hints<'a> {
    own: BrokerId,
    image: &'a Image,
    listener: &'a str,
    named: BTreeMap<BrokerId, (&'a BrokerRegistration, &'a Endpoint)>,
}

impl<'a> Hints<'a> {
    fn new(broker: &Broker, image: &'a Image, context: &'a RequestContext) -> Self {
        Hints {
            own: broker.id(),
            image,
            listener: &context.listener,
            named: BTreeMap::new(),
        }
    }

    /// Returns the id and epoch of the leader, if the error calls for it and another broker leads.
    fn leader(&mut self, code: i16, (name, id): (&str, Uuid), index: i32) -> Option<(i32, i32)> {
        if !matches!(
            ErrorCode::from_code(code)?,
            ErrorCode::NotLeaderOrFollower | ErrorCode::FencedLeaderEpoch
        ) {
            return None;
        }
        let topic = self
            .image
            .topics
            .by_id(id)
            .or_else(|| self.image.topics.by_name(name))?;
        let partition = topic.partitions.get(&PartitionIndex::from_wire(index)?)?;
        let leader = self
            .image
            .cluster
            .broker(partition.leader.filter(|it| *it != self.own)?)?;
        self.named.insert(leader.id, (leader, leader.endpoint(self.listener)?));
        Some((leader.id.get(), partition.leader_epoch.get()))
    }
}

/// The three responses have different types, with the same fields for hints.
macro_rules! add_hints {
    ($broker:ident, $context:ident, $response:ident, $module:ident, |$topic:ident| $name:expr, $partitions:ident, $index:ident) => {
        let image = $broker.controller().committed_image();
        let mut hints = Hints::new($broker, &image, $context);
        for $topic in &mut $response.responses {
            for it in &mut $topic.$partitions {
                if let Some(leader) = hints.leader(it.error_code, ($name, $topic.topic_id), it.$index) {
                    (it.current_leader.leader_id, it.current_leader.leader_epoch) = leader;
                }
            }
        }
        $response.node_endpoints.extend(
            hints
                .named
                .into_values()
                .map(|(leader, endpoint)| $module::NodeEndpoint {
                    node_id: leader.id.get(),
                    host: endpoint.host.clone(),
                    port: endpoint.port.into(),
                    rack: leader.rack.clone(),
                    ..Default::default()
                }),
        );
    };
}

pub(crate) fn add_to_produce(broker: &Broker, context: &RequestContext, response: &mut ProduceResponse) {
    if context.api_version >= FIRST_PRODUCE_VERSION {
        add_hints! { broker, context, response, produce_response, |topic| &topic.name, partition_responses, index }
    }
}

pub(crate) fn add_to_fetch(broker: &Broker, context: &RequestContext, response: &mut FetchResponse) {
    if context.api_version >= FIRST_FETCH_VERSION {
        add_hints! { broker, context, response, fetch_response, |topic| &topic.topic, partitions, partition_index }
    }
}

pub(crate) fn add_to_share_fetch(broker: &Broker, context: &RequestContext, response: &mut ShareFetchResponse) {
    add_hints! { broker, context, response, share_fetch_response, |topic| "", partitions, partition_index }
}
