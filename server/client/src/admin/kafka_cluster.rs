//! What a worker asks of the cluster beside which it runs.

use std::collections::BTreeMap;

use model::TopicName;

use super::ConfigResource;
use super::probe::{values_from, values_request};
use crate::{CallContext, Client, Error, Node};

const TOPICS_PER_REQUEST_MAX: usize = 1000;
/// Apache Kafka hides the value of a key that it does not know, even if its file sets one.
const OWN_KEYS: [&str; 2] = ["millstream.acks.durability", "millstream.http.listeners"];

impl Client {
    /// Whether a broker runs Millstream. `None` if it does not answer within two seconds.
    pub async fn runs_millstream(&self, context: &CallContext, broker: &Node) -> Option<bool> {
        let request = values_request([ConfigResource::Broker(broker.id)], &OWN_KEYS);
        let response = self.probe(context, &self.route_to(broker), request).await?;
        Some(values_from(response).values().any(|values| !values.is_empty()))
    }

    /// The values of some configuration keys, by topic and key. A topic that cannot be described is left out.
    ///
    /// # Errors
    /// If no broker answers.
    pub async fn topic_values(
        &self,
        context: &CallContext,
        topics: &[TopicName],
        keys: &[&str],
    ) -> Result<BTreeMap<String, BTreeMap<String, String>>, Error> {
        let mut found = BTreeMap::new();
        for chunk in topics.chunks(TOPICS_PER_REQUEST_MAX) {
            let request = values_request(chunk.iter().cloned().map(ConfigResource::Topic), keys);
            let response = self.ask_any(context, request).await?;
            found.extend(values_from(response));
        }
        Ok(found)
    }
}
