//! Remembers the rules of topics for a moment, because describing a configuration costs more than a small write.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use client::admin::ConfigResource;
use client::{CallContext, Client};
use ingest::Rules;
use model::TopicName;
use tokio::time::Instant;

const AGE_MAX: Duration = Duration::from_millis(100);
const TOPICS_MAX: usize = 1000;

#[derive(Default)]
pub(crate) struct TopicRules(Mutex<BTreeMap<TopicName, (Rules, Instant)>>);

impl TopicRules {
    /// The result may be outdated, so it can let a record pass but must not refuse one.
    pub(crate) fn recent(&self, topic: &TopicName) -> Option<Rules> {
        let known = self.lock();
        let (rules, since) = known.get(topic)?;
        (since.elapsed() < AGE_MAX).then(|| rules.clone())
    }

    /// Asks as the node, because a writer need not have DescribeConfigs.
    pub(crate) async fn current(&self, client: &Client, topic: &TopicName) -> Result<Rules, client::Error> {
        let since = Instant::now();
        let resource = ConfigResource::Topic(topic.clone());
        let entries = client.describe_configs(&CallContext::node(), &resource, None).await?;
        let rules = Rules::new(entries.into_iter().filter_map(|entry| Some((entry.name, entry.value?))));

        let mut known = self.lock();
        if known.len() >= TOPICS_MAX {
            known.clear();
        }
        known.insert(topic.clone(), (rules.clone(), since));
        Ok(rules)
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<TopicName, (Rules, Instant)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
