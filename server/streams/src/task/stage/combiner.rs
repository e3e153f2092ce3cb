//! Combines the records of a delivery before they cross the repartition topic to an aggregate. Those with one key and the same windows
//! become one partial result, whose value is their accumulator.
//!
//! ```text
//! records    | a b a late a bad b |
//! sent       |       late A bad B |     A stands for the three of a, and is where the last of them was
//! ```
//! Invariants:
//! - A partial result has the carried time of its last record. All its windows are open at that time, so they were for the others too.
//! - A record is sent as it is if the aggregate could reject it or find it late, or if its partial result is too large.
//! - A delivery never spans a commit, so no record is held back.

use std::num::NonZeroU32;

use bytes::{Bytes, BytesMut};
use deployment::operation::EmitSpec;
use deployment::stage::Combining;
use hashbrown::HashTable;
use model::{Offset, PartitionIndex, Timestamp};
use plugin::window_aggregator::Member;
use plugin::{Accumulated, Batch, BatchBuilder, Pane, Window, WindowAggregator};
use siphasher::sip::SipHasher13;

use super::envelope::{Content, Envelope, PARTIAL_BYTES, PARTIAL_RECORDS_MAX, Partial};
use crate::definition::{Aligned, Definition, aggregation};
use crate::task::{ResultRow, TaskOptions};
use crate::watermark::Watermark;

/// The aggregate has its own limit, which is far higher.
const KEY_BYTES_MAX: usize = 1 << 10;
/// The size of a set's member in the changelog, apart from its key. That can take twice its length.
const MEMBER_OVERHEAD_BYTES: usize = 64;

pub(super) struct Combiner {
    rules: Aligned,
    aggregator: Box<dyn WindowAggregator>,
    bytes_max: usize,
    /// What the members of one partial result may take in the aggregate's changelog. `None` if it has no sets.
    member_bytes_max: Option<usize>,
    hasher: SipHasher13,
}

/// The records of a delivery that can be combined.
struct Candidates {
    rows: Batch,
    /// By row.
    origins: Vec<Origin>,
    groups: Vec<Group>,
}

struct Origin {
    /// Its index in the delivery.
    result: usize,
    behind_ms: u32,
}

struct Admitted<'a> {
    key: &'a [u8],
    timestamp: Timestamp,
    span: Span,
}

#[derive(Default)]
struct Grouping<'a> {
    groups: Vec<Group>,
    latest: HashTable<LatestGroup<'a>>,
}

/// The group that takes the next row of a key in some windows, unless it is full.
struct LatestGroup<'a> {
    hash: u64,
    key: &'a [u8],
    index: usize,
}

/// Rows with one key and the same windows.
struct Group {
    span: Span,
    rows: Vec<u32>,
}

/// The first window of a time, and the number of its windows.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Span {
    first: Window,
    count: usize,
}

impl Combiner {
    /// `None` if the windows are not aligned.
    pub(super) fn new(
        combining: &Combining,
        aggregator: Box<dyn WindowAggregator>,
        options: &TaskOptions,
    ) -> Option<Self> {
        let Ok(Definition::Aligned(rules)) = aggregation(&combining.window, EmitSpec::Final) else {
            return None;
        };

        let has_sets = !aggregator.sets().is_empty();
        Some(Combiner {
            rules,
            aggregator,
            bytes_max: combining.bytes_max,
            member_bytes_max: has_sets.then(|| options.limits.call_state_bytes()),
            hasher: SipHasher13::new_with_keys(options.hash_key[0], options.hash_key[1]),
        })
    }

    /// The results have their envelopes.
    pub(super) fn combine(&mut self, results: &mut Vec<ResultRow>) {
        let Some(Candidates { rows, origins, groups }) = self.candidates(results) else {
            return;
        };
        let Some(Accumulated {
            accumulators,
            rejections,
        }) = self.accumulate(&rows, &groups)
        else {
            return;
        };

        let mut is_rejected = vec![false; rows.len()];
        for rejection in rejections {
            is_rejected[rejection.row as usize] = true;
        }

        let mut is_replaced = vec![false; results.len()];
        let mut envelopes = BytesMut::with_capacity(groups.len() * PARTIAL_BYTES);
        for (mut group, accumulator) in groups.into_iter().zip(accumulators) {
            group.rows.retain(|row| !is_rejected[*row as usize]);
            let Some((&last, earlier)) = group.rows.split_last() else {
                continue;
            };
            let result = &mut results[origins[last as usize].result];
            if !self.fits(&accumulator, result, group.span) {
                continue;
            }

            let (timestamp, partial) = summary(&rows, &origins, &group.rows);
            make_partial(
                result,
                accumulator,
                Content::Partial { timestamp, partial },
                &mut envelopes,
            );
            for row in earlier {
                is_replaced[origins[*row as usize].result] = true;
            }
        }

        let mut is_replaced = is_replaced.into_iter();
        results.retain(|_| is_replaced.next() == Some(false));
    }

    /// `None` if a carried time falls. The reader would raise it, and could then find a record late that is not late here.
    fn candidates(&self, results: &[ResultRow]) -> Option<Candidates> {
        let mut builder = BatchBuilder::new(0, PartitionIndex::new(0), Offset::ZERO);
        let size_bytes = |part: &Option<Bytes>| part.as_ref().map_or(0, Bytes::len);
        let content_bytes = results
            .iter()
            .map(|result| size_bytes(&result.key) + size_bytes(&result.value));
        builder.reserve(results.len(), content_bytes.sum());

        let mut origins = Vec::with_capacity(results.len());
        let mut grouping = Grouping::default();
        let mut carried = None;

        for (index, result) in results.iter().enumerate() {
            let Some(envelope) = envelope_of(result) else {
                continue;
            };
            if std::mem::replace(&mut carried, envelope.time) > envelope.time {
                return None;
            }
            let Some(Admitted { key, timestamp, span }) = self.admit(result, &envelope) else {
                continue;
            };

            let row = builder.len() as u32;
            let offset = Offset::new(row.into());
            let value = result.value.as_deref();
            builder
                .push(offset, timestamp, Some(key), value, own_headers(result))
                .ok()?;
            grouping.add(row, key, span, self.hasher.hash(key) ^ spread(span));

            let behind_ms = carried.map_or(0, |time| time.millis() - timestamp.millis());
            origins.push(Origin {
                result: index,
                behind_ms: u32::try_from(behind_ms.max(0)).unwrap_or(u32::MAX),
            });
        }

        Some(Candidates {
            rows: builder.finish(),
            origins,
            groups: grouping.groups,
        })
    }

    /// `None` for a record that must stay whole.
    #[inline]
    fn admit<'a>(&self, result: &'a ResultRow, envelope: &Envelope) -> Option<Admitted<'a>> {
        let key = result.key.as_deref().filter(|key| key.len() <= KEY_BYTES_MAX)?;
        let Content::Record { timestamp, has_time } = envelope.content else {
            return None;
        };
        let has_windows = has_time && (0..=self.rules.windows.time_ms_max()).contains(&timestamp.millis());
        if !has_windows || result.value.is_none() || result.window.is_some() {
            return None;
        }

        let mut windows = self.rules.windows.of(timestamp);
        let first = windows.next()?;
        if Watermark::new(envelope.time, self.rules.grace_ms).has_closed(first) {
            return None;
        }

        let count = 1 + windows.count();
        let span = Span { first, count };
        Some(Admitted { key, timestamp, span })
    }

    /// One accumulator for each group. `None` if there is nothing to combine, or the records are too large for that.
    fn accumulate(&mut self, rows: &Batch, groups: &[Group]) -> Option<Accumulated> {
        if groups.is_empty() {
            return None;
        }

        let panes = groups.iter().map(|group| Pane {
            window: group.span.first,
            key: rows.row(group.rows[0] as usize).key().unwrap_or_default(),
            accumulator: None,
            rows: &group.rows,
            each: false,
        });
        let panes = Vec::from_iter(panes);
        let reply = self.aggregator.accumulate(rows, &panes).ok()?;
        reply.check(&panes, rows.len()).is_ok().then_some(reply)
    }

    fn fits(&self, accumulator: &[u8], result: &ResultRow, span: Span) -> bool {
        let key_bytes = result.key.as_ref().map_or(0, Bytes::len);
        let members = accumulator.len() / size_of::<Member>() * span.count;
        let member_bytes = members * (2 * key_bytes + MEMBER_OVERHEAD_BYTES);
        accumulator.len() <= self.bytes_max && self.member_bytes_max.is_none_or(|limit| member_bytes <= limit)
    }
}

impl<'a> Grouping<'a> {
    #[inline]
    fn add(&mut self, row: u32, key: &'a [u8], span: Span, hash: u64) {
        let groups = &mut self.groups;
        let index = groups.len();
        let is_same = |latest: &LatestGroup<'_>| latest.key == key && groups[latest.index].span == span;
        let entry = self.latest.entry(hash, is_same, |latest| latest.hash);
        let latest = entry.or_insert(LatestGroup { hash, key, index }).into_mut();

        match groups.get_mut(latest.index) {
            Some(group) if group.rows.len() < PARTIAL_RECORDS_MAX as usize => group.rows.push(row),
            _ => {
                latest.index = index;
                groups.push(Group { span, rows: vec![row] });
            }
        }
    }
}

/// The headers that the aggregate would see.
#[inline]
fn own_headers(result: &ResultRow) -> impl Iterator<Item = (&[u8], Option<&[u8]>)> + Clone {
    let before_envelope = &result.headers[..result.headers.len() - 1];
    let written = before_envelope.iter().filter(|header| ResultRow::is_written(header));
    written.map(|header| (header.name.as_bytes(), header.value.as_deref()))
}

/// The latest event time of some rows, and what else their partial result says about them.
fn summary(rows: &Batch, origins: &[Origin], indexes: &[u32]) -> (Timestamp, Partial) {
    let mut latest = Timestamp::from_millis(0);
    let mut behind_ms = 0;
    for index in indexes {
        latest = latest.max(rows.row(*index as usize).timestamp());
        behind_ms = behind_ms.max(origins[*index as usize].behind_ms);
    }

    let records = NonZeroU32::new(indexes.len() as u32).expect("a group has a row");
    (latest, Partial { records, behind_ms })
}

/// The result keeps its key and its carried time.
fn make_partial(result: &mut ResultRow, accumulator: Bytes, content: Content, envelopes: &mut BytesMut) {
    let envelope = envelope_of(result).expect("only a record with an envelope is combined");
    result.value = Some(accumulator);
    result.headers.clear();
    result.headers.push(Envelope { content, ..envelope }.header(envelopes));
}

/// `None` for a routed record.
#[inline]
fn envelope_of(result: &ResultRow) -> Option<Envelope> {
    let header = result.headers.last().filter(|_| result.output == 0)?;
    Envelope::decode(header.value.as_deref()?)
}

/// Makes the hashes of one key differ from window to window. The factor is 2^64 divided by the golden ratio.
fn spread(span: Span) -> u64 {
    let product = span
        .first
        .start
        .millis()
        .cast_unsigned()
        .wrapping_mul(0x9e37_79b9_7f4a_7c15);
    product ^ (product >> 32)
}
