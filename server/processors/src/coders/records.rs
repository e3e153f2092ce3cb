//! Applies a topic's serdes and partitioner to whole records, for tasks, lookup tables and previews.
//!
//! Values are JSON, and a draft has a [typed key](deployment::typed_keys). As over HTTP, nulls bypass the serdes, and the partitioner sees the
//! encoded record. Unlike a request, a task has nobody who would send a skipped record again, so each one gets its own answer.

use bytes::Bytes;
use client::{Fetched, ProduceRecord, Topic};
use deployment::typed_keys::{of_string, to_plain};
use model::{Offset, TopicName};
use plugin::Batch;
use plugin::schemas::{DECODED_BYTES_MAX, Readable};
use plugin::serde::{Datum, DatumError, json_of_key, key_of_json};

use super::{Bound, Coders, ItemError, NewRow, PluginUnavailable, Role};

/// The items that a plugin gets before the size of its answers is checked, or its skipped items are sent again.
const ROUND_ITEMS_MAX: usize = 256;
/// Decoding starts no further round after this many items have trapped.
const TRAPPED_MAX: usize = 64;
/// How much a serde may add to the results of one step. They are all in memory until they are sent.
const ENCODED_GROWTH_BYTES_MAX: usize = 256 << 20;

/// The serdes of a topic at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Serdes {
    pub(crate) key: Option<Bound>,
    pub(crate) value: Option<Bound>,
}

/// Why the plugins of a topic do not take one record.
#[derive(Debug, thiserror::Error)]
#[error("the {} of topic {topic} cannot take the record: {cause}", role.name())]
pub(crate) struct Misfit {
    topic: TopicName,
    pub(crate) role: Role,
    cause: Cause,
}

#[derive(Debug, thiserror::Error)]
enum Cause {
    #[error(transparent)]
    Plugin(ItemError),
    #[error("it is {0}")]
    Input(DatumError),
    #[error("the serde's output is {0}")]
    Output(DatumError),
}

/// A record on its way through the plugins. After a misfit, the remaining plugins leave it alone.
pub(crate) struct Draft {
    pub(crate) record: ProduceRecord,
    pub(crate) misfit: Option<Misfit>,
}

impl Serdes {
    pub(crate) fn is_empty(&self) -> bool {
        self.key.is_none() && self.value.is_none()
    }

    /// Converts the key of a decoded draft to the form that its reader has.
    fn read_key(&self, key: Option<Bytes>, has_typed_keys: bool) -> Option<Bytes> {
        convert_key(key, self.key.is_some(), has_typed_keys)
    }

    /// Converts a writer's key to the form that the key serde takes, or that a topic without one holds.
    pub(crate) fn written_key(&self, key: Option<Bytes>, has_typed_keys: bool) -> Option<Bytes> {
        convert_key(key, has_typed_keys, self.key.is_some())
    }

    fn all(&self) -> Vec<&Bound> {
        self.key.iter().chain(&self.value).collect()
    }
}

fn convert_key(key: Option<Bytes>, is_typed: bool, becomes_typed: bool) -> Option<Bytes> {
    match (is_typed, becomes_typed) {
        (true, false) => key.map(to_plain),
        (false, true) => key.map(of_string),
        _ => key,
    }
}

impl Coders {
    pub(crate) fn serdes(&self, topic: &TopicName) -> Serdes {
        Serdes {
            key: self.bound(topic, Role::KeySerde),
            value: self.bound(topic, Role::ValueSerde),
        }
    }

    /// The rows from `start` on. They end early if they get too large. `None` if there is nothing to decode.
    pub(crate) async fn decode_batch(
        &self,
        serdes: &Serdes,
        batch: &Batch,
        start: Offset,
        has_typed_keys: bool,
    ) -> Result<Option<Batch>, PluginUnavailable> {
        let first = batch.rows().take_while(|row| row.offset() < start).count();
        if (serdes.is_empty() && !has_typed_keys) || first == batch.len() {
            return Ok(None);
        }

        let mut drafts = Vec::new();
        for row in batch.rows().skip(first) {
            drafts.push(Draft::of_parts(row.shared_key(), row.shared_value()));
        }
        self.decode_drafts(serdes, &mut drafts).await?;

        let rows = drafts.into_iter().map(|draft| Readable {
            key: serdes.read_key(draft.record.key, has_typed_keys),
            value: draft.record.value,
            flaw: draft.misfit.as_ref().map(Misfit::to_string),
        });
        Ok(Some(batch.with_readable(first, rows)))
    }

    /// Decodes in place, and shortens a fetch that gets too large. Returns an entry for each record, or none if nothing changes.
    pub(crate) async fn decode_fetched(
        &self,
        serdes: &Serdes,
        fetched: &mut Fetched,
        has_typed_keys: bool,
    ) -> Result<Vec<Option<Misfit>>, PluginUnavailable> {
        if serdes.is_empty() && !has_typed_keys {
            return Ok(Vec::new());
        }

        let mut drafts = Vec::new();
        for record in &fetched.records {
            drafts.push(Draft::of_parts(record.key.clone(), record.value.clone()));
        }
        self.decode_drafts(serdes, &mut drafts).await?;

        if let Some(left_out) = fetched.records.get(drafts.len()) {
            fetched.next = left_out.offset;
        }
        fetched.records.truncate(drafts.len());

        let mut misfits = Vec::new();
        for (record, draft) in fetched.records.iter_mut().zip(drafts) {
            record.key = serdes.read_key(draft.record.key, has_typed_keys);
            record.value = draft.record.value;
            misfits.push(draft.misfit);
        }
        Ok(misfits)
    }

    pub(crate) async fn encode_drafts(&self, serdes: &Serdes, drafts: &mut [Draft]) -> Result<(), PluginUnavailable> {
        for bound in serdes.all() {
            self.encode_part(bound, drafts).await?;
        }
        Ok(())
    }

    async fn encode_part(&self, bound: &Bound, drafts: &mut [Draft]) -> Result<(), PluginUnavailable> {
        let mut round = Round::default();
        while let Some(items) = round.take(drafts, |draft| draft.datum(bound)) {
            let answers = self.encode(bound, items).await?;
            round.settle_encoded(bound, drafts, answers)?;
        }
        Ok(())
    }

    /// Chooses the partition of each record that names none.
    pub(crate) async fn place_drafts(
        &self,
        bound: &Bound,
        topic: &Topic,
        drafts: &mut [Draft],
    ) -> Result<(), PluginUnavailable> {
        let mut round = Round::default();
        while let Some(rows) = round.take(drafts, |draft| draft.unplaced_row()) {
            let answers = self.partition(bound, topic, rows).await?;
            round.settle(bound, drafts, answers, |draft, chosen| draft.record.partition = chosen);
        }
        Ok(())
    }

    /// Ends early after [`DECODED_BYTES_MAX`], or if the serde traps too often, so that a task can be paused. The first draft stays.
    async fn decode_drafts(&self, serdes: &Serdes, drafts: &mut Vec<Draft>) -> Result<(), PluginUnavailable> {
        for bound in serdes.all() {
            let mut round = Round::default();
            let mut size_bytes: usize = 0;

            while let Some(items) = round.take(drafts, |draft| draft.part(bound).clone()) {
                let answers = self.decode(bound, items).await?;
                round.settle(bound, drafts, answers, |draft, datum| {
                    size_bytes += super::datum_bytes(&datum);
                    draft.set_decoded(bound, datum);
                });

                if let Some(end) = round.early_end(size_bytes) {
                    drafts.truncate(end);
                    break;
                }
            }
        }
        Ok(())
    }
}

impl Draft {
    pub(crate) fn new(record: ProduceRecord) -> Self {
        Draft { record, misfit: None }
    }

    fn of_parts(key: Option<Bytes>, value: Option<Bytes>) -> Self {
        Draft::new(ProduceRecord {
            key,
            value,
            ..ProduceRecord::default()
        })
    }

    fn part(&mut self, bound: &Bound) -> &mut Option<Bytes> {
        if bound.role == Role::KeySerde {
            &mut self.record.key
        } else {
            &mut self.record.value
        }
    }

    fn datum(&mut self, bound: &Bound) -> Option<Datum> {
        let bytes = self.part(bound).clone()?;
        let datum = if bound.role == Role::KeySerde {
            json_of_key(&bytes).map(Datum::Json)
        } else {
            Datum::from_json(&bytes)
        };

        datum.inspect_err(|error| self.refuse(bound, Cause::Input(*error))).ok()
    }

    fn set_decoded(&mut self, bound: &Bound, datum: Datum) {
        match datum.into_json() {
            Ok(json) if bound.role == Role::KeySerde => self.record.key = Some(key_of_json(json).into()),
            Ok(json) => self.record.value = Some(json.into()),
            Err(error) => self.refuse(bound, Cause::Output(error)),
        }
    }

    fn unplaced_row(&self) -> Option<NewRow> {
        let record = &self.record;
        record.partition.is_none().then(|| NewRow {
            timestamp: record.timestamp.unwrap_or_else(client::clock::now),
            key: record.key.clone(),
            value: record.value.clone(),
            headers: record.headers.clone(),
        })
    }

    fn refuse(&mut self, bound: &Bound, cause: Cause) {
        self.misfit = Some(Misfit {
            topic: bound.topic.clone(),
            role: bound.role,
            cause,
        });
    }
}

/// Takes drafts through one plugin, a few at a time.
#[derive(Default)]
struct Round {
    /// The first draft that has not been looked at.
    next: usize,
    /// The drafts whose items the plugin has now.
    asked: Vec<usize>,
    /// The drafts that it has skipped after too many traps.
    skipped: Vec<usize>,
    trapped: usize,
    /// What encoding has added to the drafts.
    growth_bytes: usize,
}

impl Round {
    /// The next items for the plugin, or `None` at the end.
    fn take<T>(&mut self, drafts: &mut [Draft], item_of: impl Fn(&mut Draft) -> Option<T>) -> Option<Vec<T>> {
        let mut items = Vec::new();
        for index in std::mem::take(&mut self.skipped)
            .into_iter()
            .chain(self.next..drafts.len())
        {
            if items.len() == ROUND_ITEMS_MAX {
                break;
            }

            self.next = self.next.max(index + 1);
            if drafts[index].misfit.is_none()
                && let Some(item) = item_of(&mut drafts[index])
            {
                self.asked.push(index);
                items.push(item);
            }
        }
        (!items.is_empty()).then_some(items)
    }

    /// The first draft that decoding leaves to the next read.
    fn early_end(&self, decoded_bytes: usize) -> Option<usize> {
        let is_full = decoded_bytes > DECODED_BYTES_MAX || self.trapped >= TRAPPED_MAX;
        self.skipped.first().copied().or(is_full.then_some(self.next))
    }

    fn settle_encoded(
        &mut self,
        bound: &Bound,
        drafts: &mut [Draft],
        answers: Vec<Result<Bytes, ItemError>>,
    ) -> Result<(), PluginUnavailable> {
        let mut growth_bytes = self.growth_bytes;
        self.settle(bound, drafts, answers, |draft, bytes| {
            let part = draft.part(bound);
            growth_bytes += bytes.len().saturating_sub(part.as_ref().map_or(0, Bytes::len));
            *part = Some(bytes);
        });
        self.growth_bytes = growth_bytes;

        // No single result is to blame, and a redrive would not bring it back.
        if growth_bytes > ENCODED_GROWTH_BYTES_MAX {
            let mebibytes = ENCODED_GROWTH_BYTES_MAX >> 20;
            return Err(PluginUnavailable {
                topic: bound.topic.clone(),
                role: bound.role,
                reason: format!("it adds over {mebibytes} MiB to a batch; bind one that writes less"),
                is_temporary: false,
            });
        }
        Ok(())
    }

    fn settle<T>(
        &mut self,
        bound: &Bound,
        drafts: &mut [Draft],
        answers: Vec<Result<T, ItemError>>,
        mut accept: impl FnMut(&mut Draft, T),
    ) {
        // The answer to the first item always counts, so that the rounds end.
        let first = self.asked.first().copied();
        for (index, answer) in std::mem::take(&mut self.asked).into_iter().zip(answers) {
            self.trapped += usize::from(matches!(answer, Err(ItemError::Trapped(_))));
            match answer {
                Ok(answer) => accept(&mut drafts[index], answer),
                Err(ItemError::NotTried) if Some(index) != first => self.skipped.push(index),
                Err(error) => drafts[index].refuse(bound, Cause::Plugin(error)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use plugin::Digest;

    use super::*;
    use crate::coders::pool::Binding;

    fn key_serde() -> Bound {
        Bound {
            topic: TopicName::new("t").unwrap(),
            role: Role::KeySerde,
            binding: Binding {
                digest: Digest::new([0; 32]),
                config: Arc::default(),
            },
        }
    }

    #[test]
    fn decoding_ends_at_the_first_skipped_item_or_after_many_traps() {
        for (error, end) in [
            (ItemError::NotTried, Some(1)),
            (ItemError::Trapped(String::new()), Some(ROUND_ITEMS_MAX)),
            (ItemError::Refused(String::new()), None),
        ] {
            let mut drafts: Vec<Draft> = (0..1000).map(|_| Draft::of_parts(None, None)).collect();
            let mut round = Round::default();
            let items = round.take(&mut drafts, |_| Some(0)).unwrap();

            round.settle(&key_serde(), &mut drafts, vec![Err(error); items.len()], |_, ()| {});
            assert_eq!(round.early_end(0), end);
        }
    }

    #[test]
    fn a_serde_that_adds_over_256_mebibytes_fails_the_batch_and_no_record() {
        // All answers share this memory.
        let answer = Bytes::from(vec![0_u8; (1 << 20) + 1]);
        let mut drafts: Vec<Draft> = (0..257)
            .map(|_| Draft::of_parts(Some(Bytes::from("k")), None))
            .collect();
        let mut round = Round::default();

        let mut fits = Vec::new();
        while let Some(answers) = round.take(&mut drafts, |_| Some(Ok(answer.clone()))) {
            fits.push(round.settle_encoded(&key_serde(), &mut drafts, answers).is_ok());
        }

        assert_eq!(fits, [true, false]);
        assert!(drafts.iter().all(|draft| draft.misfit.is_none()));
    }
}
