//! The tables of `lookup` steps. A node holds each topic's table once, for as long as one of its tasks uses it.
//!
//! The last record of a key in a partition counts. If several partitions have the key, as after they were added or with different
//! partitioners, the one with the latest timestamp does. The order in which the partitions are read therefore makes no difference.
//!
//! A record that its topic has deleted leaves the table too, because a table that is read again would lack it.

mod decoding;

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex, PoisonError, RwLock, Weak};
use std::time::Duration;

use bytes::Bytes;
use client::{CallContext, Client, FetchLimits, Fetched, Start};
use deployment::dead_letter::SkippedCopies;
use deployment::placement::{Layout, Placement, TopicLayout};
use deployment::stage::{LookupTable, RowFormat};
use memory::{Charge, Purpose, Shortage, Turns};
use model::causes::describe;
use model::record_batch::Record;
use model::{Offset, PartitionIndex, Timestamp, TopicName, TopicPartition};
use pipeline::run::rows::{EventPlace, Truncations, compared_key};
use plugin::Host;
use schemas::debezium;
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::sleep;

use self::decoding::{Change, Content, Decoding};
use super::halt::Halt;
use super::parts::TaskParts;
use crate::coders::Coders;
use crate::coders::records::Serdes;
use crate::layout_watch::await_layout;
use crate::schema_use::TopicSchemas;

/// The memory for one table. A task that needs a larger one stops.
const TABLE_BYTES_MAX: usize = 256 << 20;
/// The memory of an entry, apart from its key and value.
const ENTRY_OVERHEAD_BYTES: usize = 160;
const FETCH_WAIT: Duration = Duration::from_secs(5);
const FETCH_BYTES_MAX: usize = 256 << 10;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct Tables(Mutex<Vec<Weak<Table>>>);

/// The table of one topic with one format, one number of partitions and one pair of serdes. It is read again if any of them changes.
pub(super) struct Table {
    pub(super) topic: TopicName,
    pub(super) format: Option<RowFormat>,
    layout: TopicLayout,
    pub(super) serdes: Serdes,
    contents: Arc<Contents>,
    follower: AbortHandle,
}

struct Contents {
    entries: RwLock<Entries>,
    memory: Mutex<Charge>,
    progress: watch::Sender<Progress>,
}

#[derive(Default)]
pub(super) struct Progress {
    /// The next offset of each partition that has been fetched.
    positions: BTreeMap<PartitionIndex, Offset>,
    /// Why partitions cannot be read at the moment.
    failures: BTreeMap<PartitionIndex, String>,
    /// Why the table is no longer followed.
    end: Option<End>,
}

enum End {
    Outdated(String),
    TooLarge,
}

#[derive(Default)]
struct Entries {
    /// The last record of the key in each partition that has it. Keys have the form of [`compared_key`].
    keys: HashMap<Box<[u8]>, Vec<Version>>,
    /// Why the key serde has refused these stored keys. A client without the serde has probably written them as plain text.
    undecodable_keys: HashMap<Box<[u8]>, UndecodableKey>,
    size_bytes: usize,
    /// The partitions that have not been read to their end yet. They may have an older value for a key that is deleted.
    loading: usize,
    /// See [`LookupTable::has_decoded_keys`].
    has_decoded_keys: bool,
    truncations: Truncations,
}

struct UndecodableKey {
    partition: PartitionIndex,
    offset: Offset,
    reason: Box<str>,
}

struct Version {
    timestamp: Timestamp,
    partition: PartitionIndex,
    offset: Offset,
    value: Option<Bytes>,
    /// Why the value could not be read. It is then `None`.
    flaw: Option<Box<str>>,
    /// Set for the row of a change event.
    place: Option<Box<EventPlace>>,
}

impl Tables {
    /// `None` if the topic does not exist.
    pub(super) fn get(
        &self,
        parts: &TaskParts,
        topic: &TopicName,
        format: Option<RowFormat>,
        serdes: Serdes,
    ) -> Option<Arc<Table>> {
        let layout = parts.placement.layout().topic(topic.as_str())?;
        let mut tables = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        tables.retain(|table| table.strong_count() > 0);
        let known = tables
            .iter()
            .filter_map(Weak::upgrade)
            .rfind(|table| table.topic == *topic && table.format == format && table.serdes == serdes);
        if let Some(table) = known.filter(|it| it.layout == layout && it.contents.progress.borrow().end.is_none()) {
            return Some(table);
        }
        let contents = Arc::new(Contents {
            entries: RwLock::new(Entries {
                loading: layout.partitions,
                ..Entries::default()
            }),
            memory: Mutex::new(Purpose::LookupTables.account().charge(0)),
            progress: watch::Sender::new(Progress::default()),
        });
        let reader = Reader {
            client: parts.client.clone(),
            context: parts.context.clone(),
            skipped_copies: SkippedCopies::all(&parts.placement, topic, layout.id),
            decoding: Decoding::new(
                TopicSchemas::new(&parts.registry, &parts.client, &parts.context, topic),
                format,
                &serdes,
            ),
            turns: parts.turns.clone(),
            host: parts.host.clone(),
            coders: parts.coders.clone(),
            serdes: serdes.clone(),
            contents: contents.clone(),
        };
        let follower = tokio::spawn(reader.follow(parts.placement.clone(), topic.clone(), layout));
        let table = Arc::new(Table {
            topic: topic.clone(),
            format,
            layout,
            serdes,
            contents,
            follower: follower.abort_handle(),
        });
        tables.push(Arc::downgrade(&table));
        Some(table)
    }
}

impl Table {
    pub(super) fn partitions(&self) -> Vec<TopicPartition> {
        partitions(&self.topic, self.layout)
    }

    /// Changes whenever the table has read more, or has failed.
    pub(super) fn progress(&self) -> watch::Receiver<Progress> {
        self.contents.progress.subscribe()
    }

    pub(super) fn has_reached(&self, partition: PartitionIndex, end: Offset) -> bool {
        let progress = self.contents.progress.borrow();
        progress.positions.get(&partition).is_some_and(|next| *next >= end)
    }

    pub(super) fn check(&self) -> Result<(), Halt> {
        let progress = self.contents.progress.borrow();
        match (&progress.end, progress.failures.values().next()) {
            (Some(End::TooLarge), _) if table_bytes_max() < TABLE_BYTES_MAX => Err(Halt::Stop(format!(
                "the lookup table of topic {} does not fit into the node's memory budget; raise millstream.memory.bytes, or use a \
                 join step, which keeps its table on disk",
                self.topic
            ))),
            (Some(End::TooLarge), _) => Err(Halt::Stop(format!(
                "the lookup table of topic {} needs more than {TABLE_BYTES_MAX} bytes of memory; make it smaller, or use a join \
                 step, which keeps its table on disk",
                self.topic
            ))),
            (Some(End::Outdated(cause)), _) | (None, Some(cause)) => Err(unreadable(&self.topic, cause)),
            (None, None) => Ok(()),
        }
    }
}

impl LookupTable for Table {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, String> {
        let entries = self.contents.entries.read().unwrap_or_else(PoisonError::into_inner);
        entries.row(key)
    }

    fn has_decoded_keys(&self) -> bool {
        let entries = self.contents.entries.read().unwrap_or_else(PoisonError::into_inner);
        entries.has_decoded_keys
    }
}

impl Drop for Table {
    fn drop(&mut self) {
        self.follower.abort();
    }
}

#[derive(Clone)]
struct Reader {
    client: Client,
    context: CallContext,
    skipped_copies: SkippedCopies,
    decoding: Decoding,
    turns: Arc<Turns>,
    host: Arc<dyn Host>,
    coders: Arc<Coders>,
    serdes: Serdes,
    contents: Arc<Contents>,
}

impl Reader {
    async fn follow(self, placement: Arc<dyn Placement>, topic: TopicName, layout: TopicLayout) {
        let mut readers = JoinSet::new();
        for partition in partitions(&topic, layout) {
            readers.spawn(self.clone().read(partition));
        }
        let has_changed = |it: &dyn Layout| (it.topic(topic.as_str()) != Some(layout)).then_some(());
        let end = tokio::select! {
            () = await_layout(&*placement, has_changed) => End::Outdated("it was deleted, or has new partitions".to_owned()),
            Some(ended) = readers.join_next() => ended.unwrap_or_else(|error| End::Outdated(error.to_string())),
        };
        self.contents.progress.send_modify(|progress| progress.end = Some(end));
    }

    async fn read(mut self, partition: TopicPartition) -> End {
        let (index, mut start, mut is_loading) = (partition.partition, Start::Earliest, true);
        let mut limits = FetchLimits {
            records_max: usize::MAX,
            bytes_max: FETCH_BYTES_MAX,
            ..FetchLimits::default()
        };
        let mut log_start = None;
        loop {
            if self.decoding.is_outdated().await {
                return End::Outdated("its keys have got a schema".to_owned());
            }

            // Without a backlog, the fetch waits and brings little.
            let mut turn = None;
            if limits.wait.is_zero() {
                turn = Some(self.turns.take(format!("table {}", partition.topic)).await);
            }

            let fetched = self.client.fetch_step(&self.context, &partition, start, &limits).await;
            let fetched = match fetched {
                Ok(mut fetched) => self.decode(&mut fetched).await.map(|changes| (fetched, changes)),
                Err(error @ client::Error::OutOfRange { .. }) => return End::Outdated(describe(&error)),
                Err(error) => Err(describe(&error)),
            };
            drop(turn);

            let (fetched, changes) = match fetched {
                Ok(decoded) => decoded,
                Err(cause) => {
                    self.contents
                        .progress
                        .send_modify(|progress| drop(progress.failures.insert(index, cause)));
                    limits.wait = Duration::ZERO;
                    sleep(RETRY_PAUSE).await;
                    continue;
                }
            };
            let is_loaded = is_loading && fetched.next >= fetched.high_watermark;
            is_loading &= !is_loaded;

            if let Some(moved) = fetched.log_start.filter(|found| Some(*found) > log_start)
                && log_start.replace(moved).is_some()
            {
                let mut entries = self.contents.entries.write().unwrap_or_else(PoisonError::into_inner);
                entries.forget_below(index, moved);
            }

            if self.apply(index, changes, is_loaded) > table_bytes_max() {
                return End::TooLarge;
            }
            self.await_memory(index).await;
            let next = Start::Resume(fetched.next, fetched.epoch);
            let has_backlog = next != start && fetched.next < fetched.end;
            limits.wait = if has_backlog { Duration::ZERO } else { FETCH_WAIT };
            start = next;
            self.contents.progress.send_modify(|progress| {
                progress.positions.insert(index, fetched.next);
                progress.failures.remove(&index);
            });
        }
    }

    /// Waits until the budget covers the table. Its tasks back off meanwhile, because they would miss its latest rows.
    async fn await_memory(&self, partition: PartitionIndex) {
        while let Err(shortage) = self.charge() {
            let progress = &self.contents.progress;
            progress.send_modify(|progress| drop(progress.failures.insert(partition, shortage.to_string())));
            sleep(RETRY_PAUSE).await;
        }
    }

    fn charge(&self) -> Result<(), Shortage> {
        let entries = self.contents.entries.read().unwrap_or_else(PoisonError::into_inner);
        let mut memory = self.contents.memory.lock().unwrap_or_else(PoisonError::into_inner);

        let added_bytes = entries.size_bytes.saturating_sub(memory.bytes());
        let account = memory.account();
        if account.used_bytes() + added_bytes <= account.bytes_max() {
            self.host.free_idle_instances(&|| account.room_bytes() >= added_bytes);
        }
        memory.try_set(entries.size_bytes)
    }

    /// Takes the records out of the fetch.
    async fn decode(&mut self, fetched: &mut Fetched) -> Result<Vec<Change>, String> {
        fetched.records.retain(|record| !self.skipped_copies.contains(record));

        let decoded = self.coders.decode_fetched(&self.serdes, fetched, false).await;
        let misfits = decoded.map_err(|error| error.to_string())?;
        self.decoding
            .changes(std::mem::take(&mut fetched.records), misfits)
            .await
    }

    /// Returns the size of the table.
    fn apply(&self, partition: PartitionIndex, changes: Vec<Change>, is_loaded: bool) -> usize {
        let mut entries = self.contents.entries.write().unwrap_or_else(PoisonError::into_inner);
        for change in changes {
            entries.apply(partition, change);
        }
        if is_loaded {
            entries.note_loaded();
        }
        entries.size_bytes
    }
}

impl Entries {
    fn get(&self, key: &[u8]) -> Option<Bytes> {
        self.latest(key)?.value.clone()
    }

    /// See [`LookupTable::get`].
    fn row(&self, key: &[u8]) -> Result<Option<Bytes>, String> {
        let latest = self.latest(key);
        if let Some(value) = latest.and_then(|latest| latest.value.clone()) {
            return Ok(Some(value));
        }

        let of_value = latest.and_then(|latest| latest.flaw.as_ref());
        let of_key = self.undecodable_keys.get(key).map(|undecodable| &undecodable.reason);
        of_value.or(of_key).map_or(Ok(None), |flaw| Err(flaw.to_string()))
    }

    fn latest(&self, key: &[u8]) -> Option<&Version> {
        let versions = self.keys.get(&*compared_key(key))?.iter();
        versions.max_by_key(|it| (it.timestamp, it.partition))
    }

    /// It copies the value, which may share its memory with a whole fetch.
    fn apply(&mut self, partition: PartitionIndex, change: Change) {
        let Change {
            record,
            content,
            has_decoded_key,
        } = change;
        self.has_decoded_keys |= has_decoded_key;

        let mut version = Version {
            timestamp: record.timestamp,
            partition,
            offset: record.offset,
            value: None,
            flaw: None,
            place: None,
        };
        match content {
            Content::Stored => version.value = record.value.as_deref().map(Bytes::copy_from_slice),
            Content::Event(event) => {
                let source = u64::from(partition.get().unsigned_abs());
                let place = EventPlace::new(&event, record.timestamp, source, record.offset.get());
                match event.change {
                    debezium::Change::Truncation => return self.truncate(place),
                    debezium::Change::Row(row) if !self.truncations.has_deleted(&place) => {
                        let previous = record.key.as_deref().and_then(|key| self.get(key));
                        version.value = Some(Bytes::copy_from_slice(&row.completed(previous.as_deref())));
                        version.place = Some(Box::new(place));
                    }
                    debezium::Change::Row(_) | debezium::Change::Deletion => {}
                }
            }
            Content::UnreadableValue(reason) => version.flaw = Some(reason.into_boxed_str()),
            Content::UnreadableKey(reason) => return self.put_undecodable_key(partition, &record, reason),
        }

        if let Some(key) = &record.key {
            self.put(key, version);
        }
    }

    fn truncate(&mut self, truncation: EventPlace) {
        self.truncations.note(truncation);
        self.edit_versions(|versions| {
            for version in versions {
                if version.place.take_if(|place| place.precedes(&truncation)).is_some() {
                    version.value = None;
                }
            }
        });
    }

    /// Edits the versions of every key, and removes the keys that are no longer needed.
    fn edit_versions(&mut self, edit: impl Fn(&mut Vec<Version>)) {
        self.keys.retain(|key, versions| {
            self.size_bytes -= size_bytes(key, versions);
            edit(versions);

            let is_needed = has_value(versions) || (self.loading > 0 && !versions.is_empty());
            if is_needed {
                self.size_bytes += size_bytes(key, versions);
            }
            is_needed
        });
    }

    fn put(&mut self, key: &[u8], version: Version) {
        let key = &*compared_key(key);
        let new = || (Box::from(key), Vec::with_capacity(1));
        let (key, mut versions) = self.keys.remove_entry(key).unwrap_or_else(new);
        self.size_bytes -= size_bytes(&key, &versions);
        versions.retain(|earlier| earlier.partition != version.partition);
        versions.push(version);
        if self.loading > 0 || has_value(&versions) {
            self.size_bytes += size_bytes(&key, &versions);
            self.keys.insert(key, versions);
        }
    }

    fn put_undecodable_key(&mut self, partition: PartitionIndex, record: &Record, reason: String) {
        let Some(key) = record.key.as_deref() else { return };

        if let Some(earlier) = self.undecodable_keys.remove(key) {
            self.size_bytes -= earlier.size_bytes(key);
        }
        if record.value.is_some() {
            let undecodable = UndecodableKey {
                partition,
                offset: record.offset,
                reason: reason.into(),
            };
            self.size_bytes += undecodable.size_bytes(key);
            self.undecodable_keys.insert(key.into(), undecodable);
        }
    }

    /// Removes the records that a partition no longer has.
    fn forget_below(&mut self, partition: PartitionIndex, log_start: Offset) {
        self.edit_versions(|versions| {
            versions.retain(|version| version.partition != partition || version.offset >= log_start);
        });

        let is_deleted = |found: &UndecodableKey| found.partition == partition && found.offset < log_start;
        for (key, undecodable) in self.undecodable_keys.extract_if(|_, found| is_deleted(found)) {
            self.size_bytes -= undecodable.size_bytes(&key);
        }
    }

    fn note_loaded(&mut self) {
        self.loading -= 1;
        if self.loading == 0 {
            for (key, versions) in self.keys.extract_if(|_, versions| !has_value(versions)) {
                self.size_bytes -= size_bytes(&key, &versions);
            }
        }
    }
}

impl UndecodableKey {
    fn size_bytes(&self, key: &[u8]) -> usize {
        ENTRY_OVERHEAD_BYTES + key.len() + self.reason.len()
    }
}

fn table_bytes_max() -> usize {
    TABLE_BYTES_MAX.min(Purpose::LookupTables.account().bytes_max())
}

fn has_value(versions: &[Version]) -> bool {
    versions
        .iter()
        .any(|version| version.value.is_some() || version.flaw.is_some())
}

fn size_bytes(key: &[u8], versions: &[Version]) -> usize {
    let size = |it: &Version| ENTRY_OVERHEAD_BYTES + key.len() + it.value.as_ref().map_or(0, Bytes::len);
    let flaws = versions.iter().filter_map(|version| version.flaw.as_deref());
    let places = versions.iter().filter_map(|version| version.place.as_deref());
    versions
        .iter()
        .map(size)
        .chain(flaws.map(str::len))
        .chain(places.map(size_of_val))
        .sum()
}

fn partitions(topic: &TopicName, layout: TopicLayout) -> Vec<TopicPartition> {
    let indexes = (0..).take(layout.partitions).map(PartitionIndex::new);
    indexes.map(|index| topic.partition(index)).collect()
}

pub(super) fn unreadable(topic: &TopicName, cause: &str) -> Halt {
    Halt::Again(format!("cannot read the lookup table of topic {topic}: {cause}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A partition, a key, a timestamp and a value.
    type Written = (i32, &'static str, i64, Option<&'static str>);

    fn put(entries: &mut Entries, (partition, key, time, value): Written) {
        let record = Record {
            offset: Offset::new(time),
            timestamp: Timestamp::from_millis(time),
            key: Some(key.into()),
            value: value.map(Bytes::from),
            headers: Vec::new(),
        };
        let content = match value {
            Some(event) if event.starts_with('{') => Content::Event(debezium::event(Some(event.as_bytes())).unwrap()),
            _ => Content::Stored,
        };
        let change = Change {
            record,
            content,
            has_decoded_key: false,
        };
        entries.apply(PartitionIndex::new(partition), change);
    }

    #[test]
    fn the_order_in_which_partitions_are_read_makes_no_difference() {
        let first: &[Written] = &[
            (0, "moved", 1, Some("old")),
            (0, "deleted", 1, Some("old")),
            (0, "corrected", 9, Some("wrong")),
            (0, "corrected", 2, Some("right")),
        ];
        let second: &[Written] = &[(1, "moved", 5, Some("new")), (1, "deleted", 5, None)];
        for partitions in [[first, second], [second, first]] {
            let mut entries = Entries {
                loading: 2,
                ..Entries::default()
            };
            for changes in partitions {
                changes.iter().for_each(|change| put(&mut entries, *change));
                entries.note_loaded();
            }
            let found = ["moved", "deleted", "corrected"].map(|key| entries.get(key.as_bytes()));
            assert_eq!(found, [Some(Bytes::from("new")), None, Some(Bytes::from("right"))]);
        }
    }

    #[test]
    fn a_truncate_deletes_the_earlier_rows_of_its_table_in_whichever_order_the_partitions_are_read() {
        let first: &[Written] = &[
            (0, "a", 1, Some(r#"{"op":"c","after":{},"ts_ns":99}"#)),
            (0, "", 2, Some(r#"{"op":"t","ts_ns":50}"#)),
            (0, "b", 3, Some(r#"{"op":"c","after":{},"ts_ns":1}"#)),
        ];
        let second: &[Written] = &[
            (1, "c", 2, Some(r#"{"op":"c","after":{},"ts_ns":49}"#)),
            (1, "d", 2, Some(r#"{"op":"c","after":{},"ts_ns":51}"#)),
            (
                1,
                "e",
                2,
                Some(r#"{"op":"c","after":{},"ts_ns":1,"source":{"table":"other"}}"#),
            ),
        ];

        for partitions in [[first, second], [second, first]] {
            let mut entries = Entries::default();
            for written in partitions.concat() {
                put(&mut entries, written);
            }

            let found = [b"a", b"b", b"c", b"d", b"e"].map(|key| entries.get(key).is_some());
            assert_eq!(found, [false, true, false, true, true]);
            assert_eq!(
                entries.size_bytes,
                3 * (ENTRY_OVERHEAD_BYTES + 3 + size_of::<EventPlace>())
            );
        }
    }

    #[test]
    fn an_object_is_one_key_however_it_is_written() {
        let mut entries = Entries::default();
        put(&mut entries, (0, r#"{"b": 2, "a": 1}"#, 1, Some("row")));
        assert_eq!(entries.get(br#"{"a":1,"b":2}"#), Some(Bytes::from("row")));
        assert_eq!(entries.get(br#"{"b":2,"a":1}"#), Some(Bytes::from("row")));

        put(&mut entries, (0, r#"{"a":1,"b":2}"#, 2, None));
        assert_eq!((entries.size_bytes, entries.keys.len()), (0, 0));
    }

    #[test]
    fn deleted_keys_take_no_memory_once_the_table_is_loaded() {
        let mut entries = Entries {
            loading: 1,
            ..Entries::default()
        };
        put(&mut entries, (0, "early", 1, None));
        entries.note_loaded();
        put(&mut entries, (0, "k", 2, Some("value")));
        assert_eq!(entries.size_bytes, ENTRY_OVERHEAD_BYTES + 6);
        put(&mut entries, (0, "k", 3, None));
        assert_eq!((entries.size_bytes, entries.keys.len()), (0, 0));
    }
}
