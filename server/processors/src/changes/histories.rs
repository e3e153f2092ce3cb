//! Looks up the offsets that [`deployment::repeats`] needs, and stores its findings before the deployment that causes them.

use std::collections::BTreeMap;
use std::sync::Arc;

use client::admin::OffsetSpec;
use client::log_bounds::{offsets, partitions_of};
use deployment::records::{DeploymentsKey, From, encode_value};
use deployment::repeats::{Change, Histories, StoredHistory, TopicOffsets};
use deployment::running::Deployed;
use deployment::{Deployment, ProcessorName};
use model::TopicName;

use super::{ProcessorChange, Writer, topics};
use crate::error::Error;
use crate::written::written_bounds;

/// Each change removes this many histories of deleted topics at most.
const REMOVALS_MAX: usize = 256;

impl Writer<'_> {
    /// Deploys a processor, or deletes it if `next` is `None`. `is_fresh` says that it starts without a state.
    pub(crate) async fn change_processor(
        &mut self,
        name: &ProcessorName,
        next: Option<&Deployment>,
        is_fresh: bool,
    ) -> Result<(), Error> {
        let deployed = self.plugins.processors();
        self.note_change(name, next, is_fresh, &deployed).await?;
        self.write_processor(name, next).await
    }

    /// For changes that the caller then writes together. Each is judged as if the earlier ones were made.
    pub(super) async fn note_changes(&mut self, changes: &[ProcessorChange], is_fresh: bool) -> Result<(), Error> {
        let mut deployed = self.plugins.processors();
        for (name, next) in changes {
            self.note_change(name, next.as_ref(), is_fresh, &deployed).await?;
            deployed.retain(|it| it.name != *name);
            deployed.extend(next.clone().map(|next| Deployed {
                name: name.clone(),
                deployment: Arc::new(next),
                since: client::clock::now(),
            }));
        }
        Ok(())
    }

    async fn note_change(
        &mut self,
        name: &ProcessorName,
        next: Option<&Deployment>,
        is_fresh: bool,
        deployed: &[Deployed],
    ) -> Result<(), Error> {
        let (mut before, mut removals) = (Histories::new(), Vec::new());
        for (topic, history) in self.plugins.output_histories() {
            match history {
                Some(history) => drop(before.insert(topic, history)),
                None => removals.push((DeploymentsKey::Output(topic).encode(), None)),
            }
        }
        if !removals.is_empty() {
            removals.truncate(REMOVALS_MAX);
            self.write_deployments(removals).await?;
        }
        let fresh_start = match next.filter(|_| is_fresh) {
            Some(next) => Some(self.start_offsets(name, next, &before).await),
            None => None,
        };
        let mut after = before.clone();
        let mut has_results = self.plugins.status(name).is_some_and(|it| it.records().used > 0);
        // The status lacks what is not committed yet, and the tasks that are restoring.
        if let Some(next) = next.filter(|_| !has_results && !is_fresh) {
            let current = self.plugins.processor(name).map(|it| it.deployment);
            let output = self
                .offsets_of(&current.as_deref().unwrap_or(next).output, From::Earliest)
                .await;
            has_results = output.is_none_or(|it| it.ends.iter().any(|end| *end > 0));
        }
        let loses_times = match next.filter(|it| it.operation.rekey.is_some()) {
            Some(next) => topics::has_append_time(&self.plugins.client, self.context, &next.output).await?,
            None => false,
        };
        Change {
            has_results,
            loses_times,
            has_deleted_rows: is_fresh && next.is_some_and(Deployment::writes_table) && self.plugins.is_in_replay(name),
            name,
            next,
            fresh_start,
        }
        .apply(&mut after, deployed);
        after.retain(|topic, history| before.get(topic) != Some(history));
        for (topic, history) in after {
            if let Some(topic_id) = topics::find(self, &topic).await?.map(|it| it.id) {
                let value = encode_value(&StoredHistory { topic_id, history });
                self.write_deployments(vec![(DeploymentsKey::Output(topic).encode(), Some(value))])
                    .await?;
            }
        }
        Ok(())
    }

    /// Whether a deleted processor of this name has left its state. False if that is unknown.
    pub(crate) async fn has_kept_state(&self, name: &ProcessorName) -> bool {
        let found = self.offsets_of(&name.changelog_topic(), From::Earliest).await;
        found.is_some_and(|it| it.starts != it.ends)
    }

    async fn start_offsets(
        &self,
        name: &ProcessorName,
        next: &Deployment,
        histories: &Histories,
    ) -> BTreeMap<TopicName, TopicOffsets> {
        let mut wanted = vec![(name.dead_letter_topic(), From::Earliest)];
        wanted.extend(next.written_topics().map(|(_, topic)| (topic.clone(), From::Earliest)));
        for (input, from) in next.input_starts() {
            wanted.extend(histories.contains_key(input).then(|| (input.clone(), from)));
        }
        let mut found = BTreeMap::new();
        for (topic, from) in wanted {
            if let Some(offsets) = self.offsets_of(&topic, from).await {
                found.insert(topic, offsets);
            }
        }
        found
    }

    /// `None` if a leader does not answer. That must not prevent a deployment.
    async fn offsets_of(&self, topic: &TopicName, from: From) -> Option<TopicOffsets> {
        let (client, context) = (&self.plugins.client, self.context);
        let partitions = partitions_of(&topics::find(self, topic).await.ok()??);
        let bounds = written_bounds(client, context, &partitions).await.ok()?;
        let at_time = match from {
            From::Time(time) => offsets(client, context, &partitions, OffsetSpec::Time(time))
                .await
                .ok()?,
            _ => BTreeMap::new(),
        };
        let both = bounds.iter().map(|(partition, log)| match from {
            From::Earliest => (log.start, log.end),
            From::Offset(offset) => (offset.get().max(log.start), log.end),
            From::Latest | From::Time(_) => (at_time.get(partition).copied().unwrap_or(log.end), log.end),
        });
        let (starts, ends) = both.unzip();
        Some(TopicOffsets { starts, ends })
    }
}
