//! Reads the records of an export, as often as it needs them. All passes end at the same offsets.

use std::collections::BTreeSet;

use client::{CallContext, Isolation};
use model::record_batch::Record;
use model::{PartitionIndex, TopicName};

use super::last_records::LastRecords;
use super::{ExportFormat, FileOptions};
use crate::format::ReadFormat;
use crate::gateway::Gateway;
use crate::problem::Problem;
use crate::read::{Error, Reader};
use crate::routes::consume::{Formats, ReadRecord};
use crate::routes::search::{Selection, WAIT_DEFAULT};
use crate::search::{Order, Remaining, Search, Tally};
use crate::stream_permit::StreamPermit;

pub(super) const PAGE_RECORDS_MAX: usize = 10_000;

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
        let (search, offsets, formats) = selection.start(&gateway, &reader, Order::Oldest).await?;
        reader.check_none_offline(&offsets.offline)?;

        let purpose = match file.format() {
            _ if file.values => Purpose::Values,
            ExportFormat::Csv => Purpose::Records,
            ExportFormat::Ndjson | ExportFormat::Json => Purpose::Copy,
        };
        let mut matches = Matches {
            permit: StreamPermit::new(gateway)?,
            topic,
            context,
            isolation,
            search,
            offsets,
            formats,
            purpose,
            last_records: None,
            limit: file.limit.unwrap_or(usize::MAX),
            skips_errors: file.skip_errors,
        };

        if file.latest {
            matches.last_records = Some(matches.find_last_records().await?);
        }
        Ok(matches)
    }

    pub(super) fn held_back(&self) -> &BTreeSet<PartitionIndex> {
        &self.offsets.held_back
    }

    pub(super) fn begin_pass(&self) -> Pass {
        Pass {
            remaining: self.offsets.clone(),
            records_left: self.limit,
            has_verdict: false,
        }
    }

    /// Returns at most `limit` records. A page can be empty before the pass is over.
    pub(super) async fn next_page(&self, pass: &mut Pass, mut limit: usize) -> Result<Vec<ReadRecord>, Problem> {
        // Most matches may have been replaced, and small pages would pass them slowly.
        if self.last_records.is_none() {
            limit = limit.min(pass.records_left);
        }
        let reader = self.reader();
        let mut page = self
            .search
            .page(&reader, &mut pass.remaining, limit, WAIT_DEFAULT)
            .await?;

        page.records
            .retain(|(partition, record)| self.keeps(*partition, record));
        let mut records = self.render(&page.records).await?;
        records.truncate(pass.records_left);

        pass.records_left = page.next.map_or(0, |_| pass.records_left - records.len());
        self.check_filter(pass, page.tally)?;
        Ok(records)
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

    /// Ignores the text and the filter. Otherwise a search for open orders would also find those that were closed later.
    async fn find_last_records(&self) -> Result<LastRecords, Problem> {
        let gateway = &self.permit.gateway;
        let search = Search {
            matcher: self.search.matcher.by_time_only(gateway, &self.context).await?,
            ..self.search
        };
        let reader = self.reader();
        let mut remaining = self.offsets.clone();
        let mut found = LastRecords::new(gateway.searches.exported_keys.clone());

        loop {
            self.check_running()?;
            let page = search
                .page(&reader, &mut remaining, PAGE_RECORDS_MAX, WAIT_DEFAULT)
                .await?;
            found.observe(&page.records)?;

            if page.next.is_none() {
                return Ok(found);
            }
        }
    }

    fn keeps(&self, partition: PartitionIndex, record: &Record) -> bool {
        if self.purpose == Purpose::Values && record.value.is_none() {
            return false;
        }
        self.last_records
            .as_ref()
            .is_none_or(|last| last.contains(partition, record))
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
            shown.retain(|record| record.value_error.is_none());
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
        self.records_left == 0
    }
}

/// A file of plain values has no place for an error.
fn check_decoded(record: &ReadRecord) -> Result<(), Problem> {
    let Some(error) = &record.value_error else {
        return Ok(());
    };

    let detail = format!(
        "cannot decode the value at offset {} of partition {}: {error}; leave such records out with `skip_errors=true`",
        record.offset, record.partition
    );
    Err(Problem::unprocessable("undecodable_value", detail))
}
