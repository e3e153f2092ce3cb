//! Reads the records of an export, as often as it needs them.
//!
//! ```text
//!   | a=1 | b=1 | (c=1) | d=1 |   | c=2 | a=2 |
//!   └──────── round 1 ────────┘   └─ round 2 ─┘
//! ```
//! A pass ends where the logs ended at the start of the export. But compaction can remove `c=1` before it is read. So after a
//! gap, the pass that writes the file goes on to where the log has ended by then.

use std::collections::BTreeSet;

use client::{CallContext, Isolation};
use model::record_batch::Record;
use model::{PartitionIndex, TopicName};
use plugin::serde::Part;
use schemas::Style;

use super::last_records::{LastRecords, Version};
use super::{ExportFormat, FileOptions};
use crate::decoded::Renderer;
use crate::format::{ReadFormat, Rendered};
use crate::gateway::Gateway;
use crate::problem::Problem;
use crate::read::{Error, Reader};
use crate::routes::consume::{Formats, ReadRecord};
use crate::routes::search::{Selection, WAIT_DEFAULT};
use crate::schema_reading::Decoding;
use crate::search::{Order, Page, Remaining, Search, Tally};
use crate::stream_permit::StreamPermit;

pub(super) const PAGE_RECORDS_MAX: usize = 10_000;
/// Rounds get shorter, unless the client is slower than the topic's producers.
const ROUNDS_MAX: usize = 32;

pub(super) struct Matches {
    pub(super) topic: TopicName,
    permit: StreamPermit,
    context: CallContext,
    isolation: Isolation,
    search: Search,
    offsets: Remaining,
    formats: Formats,
    purpose: Purpose,
    last_records: Option<LastRecords>,
    limit: usize,
    skips_errors: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// Records that can be written again with the same bytes.
    Copy,
    Records,
    Values,
}

/// The progress of one pass over the matches.
pub(super) struct Pass {
    remaining: Remaining,
    round: usize,
    is_round_over: bool,
    records_left: usize,
    /// Whether the filter has returned true or false for any record.
    has_verdict: bool,
}

impl Matches {
    pub(super) async fn open(
        gateway: Gateway,
        context: CallContext,
        topic: TopicName,
        mut selection: Selection,
        file: &FileOptions,
    ) -> Result<Self, Problem> {
        if file.limit == Some(0) {
            return Err(Problem::invalid("`limit` must be at least 1"));
        }
        if file.values {
            selection.default_to(ReadFormat::Schema);
        }

        let isolation = selection.isolation();
        let reader = Reader::new(&gateway.reads, &context, &topic).with_isolation(isolation);
        let (search, offsets, formats) = selection
            .start(&gateway, &reader, Order::Oldest, file.skip_errors)
            .await?;
        reader.check_none_offline(&offsets.offline)?;

        let purpose = match file.format() {
            _ if file.values => Purpose::Values,
            ExportFormat::Csv => Purpose::Records,
            ExportFormat::Ndjson | ExportFormat::Json => Purpose::Copy,
        };
        let mut matches = Matches {
            last_records: file
                .latest
                .then(|| LastRecords::new(gateway.searches.exported_keys.clone())),
            permit: StreamPermit::new(gateway)?,
            topic,
            context,
            isolation,
            search,
            offsets,
            formats,
            purpose,
            limit: file.limit.unwrap_or(usize::MAX),
            skips_errors: file.skip_errors,
        };

        matches.find_last_records(matches.offsets.clone()).await?;
        Ok(matches)
    }

    pub(super) fn held_back(&self) -> &BTreeSet<PartitionIndex> {
        &self.offsets.held_back
    }

    pub(super) fn begin_pass(&self) -> Pass {
        Pass {
            remaining: self.offsets.clone(),
            round: 1,
            is_round_over: false,
            records_left: self.limit,
            has_verdict: false,
        }
    }

    /// Returns at most `limit` records. A page can be empty before the pass is over.
    pub(super) async fn next_page(&self, pass: &mut Pass, limit: usize) -> Result<Vec<ReadRecord>, Problem> {
        let (page, _) = self.read_page(pass, limit).await?;
        self.finish_page(pass, page).await
    }

    /// Like [`Matches::next_page`], for the pass that writes the file. No other pass can follow it.
    pub(super) async fn take_page(&mut self, pass: &mut Pass, limit: usize) -> Result<Vec<ReadRecord>, Problem> {
        let (page, versions) = self.read_page(pass, limit).await?;
        if let Some(index) = pass.remaining.overtaken() {
            let detail =
                format!("records of partition {index} were deleted before the export had read them; start it again");
            return Err(Problem::conflict("values_changed", detail));
        }
        if let Some(last_records) = &mut self.last_records {
            last_records.note_written(&versions);
        }

        // A history from the newest record has no place for newer ones at its end.
        let can_append = self.search.order == Order::Oldest || self.last_records.is_some();
        if pass.is_round_over
            && can_append
            && let Some(replacements) = pass.remaining.replacements()
        {
            pass.begin_round(replacements.clone())?;
            self.find_last_records(replacements).await?;
        }
        self.finish_page(pass, page).await
    }

    /// A pass that precedes the response must not delay a shutdown.
    pub(super) fn check_running(&self) -> Result<(), Problem> {
        if *self.permit.gateway.stop.borrow() {
            return Err(Problem::unavailable("not_ready", "the node is stopping"));
        }
        Ok(())
    }

    fn reader(&self) -> Reader<'_> {
        Reader::new(&self.permit.gateway.reads, &self.context, &self.topic).with_isolation(self.isolation)
    }

    fn drop_redriven_copies(&self, page: &mut Page) {
        let plugins = &self.permit.gateway.plugins;
        let copies = plugins.copies_in(&self.topic, self.offsets.topic_id);
        page.records.retain(|(_, record)| !copies.contains(record));
    }

    /// With `latest`, it also returns the versions that the records of the page are.
    async fn read_page(&self, pass: &mut Pass, mut limit: usize) -> Result<(Page, Vec<Version>), Problem> {
        // Most matches may have been replaced, and small pages would pass them slowly.
        if self.last_records.is_none() {
            limit = limit.min(pass.records_left);
        }
        let reader = self.reader();
        let mut page = self
            .search
            .page(&reader, &mut pass.remaining, limit, WAIT_DEFAULT)
            .await?;
        pass.is_round_over = page.next.is_none();

        if self.purpose == Purpose::Values {
            page.records.retain(|(_, record)| record.value.is_some());
        }
        let Some(last_records) = &self.last_records else {
            return Ok((page, Vec::new()));
        };

        self.drop_redriven_copies(&mut page);
        let versions = self.versions(&page.records).await?;
        let mut kept = Vec::new();
        for (record, version) in std::mem::take(&mut page.records).into_iter().zip(versions) {
            if version.is_none_or(|version| last_records.contains(&version)) {
                page.records.push(record);
                kept.extend(version);
            }
        }
        Ok((page, kept))
    }

    async fn finish_page(&self, pass: &mut Pass, page: Page) -> Result<Vec<ReadRecord>, Problem> {
        let mut records = self.render(&page.records).await?;
        records.truncate(pass.records_left);

        pass.records_left -= records.len();
        self.check_filter(pass, page.tally)?;
        Ok(records)
    }

    /// Ignores the text and the filter. Otherwise a search for open orders would also find those that were closed later.
    async fn find_last_records(&mut self, mut remaining: Remaining) -> Result<(), Problem> {
        let Some(mut found) = self.last_records.take() else {
            return Ok(());
        };
        let search = Search {
            matcher: self
                .search
                .matcher
                .by_time_only(&self.permit.gateway, &self.context)
                .await?,
            ..self.search
        };

        loop {
            self.check_running()?;
            let mut page = search
                .page(&self.reader(), &mut remaining, PAGE_RECORDS_MAX, WAIT_DEFAULT)
                .await?;
            self.drop_redriven_copies(&mut page);
            found.observe(self.versions(&page.records).await?.into_iter().flatten())?;

            if page.next.is_none() {
                self.last_records = Some(found);
                return Ok(());
            }
        }
    }

    /// A key has other bytes for each version of its schema, so the decoded key counts if the file shows that.
    async fn versions(&self, records: &[(PartitionIndex, Record)]) -> Result<Vec<Option<Version>>, Problem> {
        let mut decoded = Vec::new();
        if self.formats.key == Some(ReadFormat::Schema) {
            let renderer = Renderer {
                gateway: &self.permit.gateway,
                caller: &self.context,
                topic: &self.topic,
                decoding: Decoding {
                    style: Style::Plain,
                    is_exact: false,
                },
            };
            let records = records.iter().map(|(_, record)| record.clone()).collect();
            decoded = Box::pin(renderer.decode(Part::Key, records)).await?;
        }

        let mut decoded = decoded.into_iter();
        let versions = records.iter().map(|(partition, record)| {
            let json = decoded.next().flatten().and_then(typed_key);
            Version::of(*partition, record, json.as_deref().or(record.key.as_deref()))
        });
        Ok(versions.collect())
    }

    async fn render(&self, records: &[(PartitionIndex, Record)]) -> Result<Vec<ReadRecord>, Problem> {
        let gateway = &self.permit.gateway;
        if self.purpose == Purpose::Copy {
            return self
                .formats
                .show_exactly(gateway, &self.context, &self.topic, records)
                .await;
        }

        let mut shown = self.formats.show(gateway, &self.context, &self.topic, records).await?;
        if self.purpose == Purpose::Records {
            return Ok(shown);
        }

        // JSON's null is rendered as text, to tell it from a tombstone. There are no tombstones among plain values.
        for (shown, (_, stored)) in shown.iter_mut().zip(records) {
            if shown.value_format.is_some() && stored.value.as_deref() == Some(b"null") {
                shown.value = None;
            }
        }

        if self.skips_errors {
            shown.retain(|record| record.value_error.is_none() || record.is_value_unchecked);
        }
        shown.iter().try_for_each(check_decoded)?;
        Ok(shown)
    }

    fn check_filter(&self, pass: &mut Pass, tally: Tally) -> Result<(), Error> {
        pass.has_verdict |= tally.errors < tally.records;

        if let Some(error) = tally.first_error.filter(|_| pass.is_over() && !pass.has_verdict) {
            return Err(Error::InvalidFilter(format!(
                "the filter fails on every record: {error}"
            )));
        }
        if let Some(error) = tally.first_doubt.filter(|_| !self.skips_errors) {
            return Err(Error::InvalidFilter(format!(
                "the conditions cannot be checked on some records: {error}; correct them, or leave those records out with \
                 `skip_errors=true`"
            )));
        }
        Ok(())
    }
}

impl Pass {
    pub(super) fn is_over(&self) -> bool {
        self.is_round_over || self.records_left == 0
    }

    fn begin_round(&mut self, remaining: Remaining) -> Result<(), Problem> {
        if self.round == ROUNDS_MAX {
            let detail =
                "the topic is written and compacted faster than the export is read; raise min.compaction.lag.ms";
            return Err(Problem::conflict("values_changed", detail));
        }

        self.remaining = remaining;
        self.round += 1;
        self.is_round_over = false;
        Ok(())
    }
}

/// The keys of a customer and of an order can both decode to `{"id":7}`.
fn typed_key(decoded: Rendered) -> Option<Vec<u8>> {
    let schema = decoded.schema?;
    serde_json::to_vec(&(schema.subject, schema.message, decoded.value)).ok()
}

/// A file of plain values has no place for an error.
fn check_decoded(record: &ReadRecord) -> Result<(), Problem> {
    let Some(error) = &record.value_error else {
        return Ok(());
    };

    let detail = format!(
        "cannot decode the value at offset {} of partition {}: {error}",
        record.offset, record.partition
    );
    let problem = Problem::unprocessable("undecodable_value", detail);
    if record.is_value_unchecked {
        return Err(problem);
    }
    Err(problem.with_advice("leave such records out with `skip_errors=true`"))
}
