//! `GET /api/v1/topics/{topic}/search`: returns a page of matching records.

use std::time::{Duration, Instant};

use axum::Json;
use axum::extract::State;
use client::Isolation;
use model::Timestamp;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use super::consume::{Formats, ReadRecord, page_bounds};
use super::parameters::{Caller, NamedTopic, ParameterPair};
use super::positions;
use crate::format::ReadFormat;
use crate::gateway::Gateway;
use crate::isolation::{IsolationLevel, isolation};
use crate::problem::Problem;
use crate::read::Reader;
use crate::search::{Conditions, Matcher, Order, Remaining, Search};

pub(super) const WAIT_DEFAULT: Duration = Duration::from_secs(1);

/// The parameters that a search and an export share.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Selection {
    /// Text that the key, the value or a header must contain, in any case.
    text: Option<String>,
    /// A CEL condition on `key`, `key_json`, `value`, `value_text`, `headers`, `partition`, `offset`, `timestamp`,
    /// `timestamp_ms` and `size`, such as `value.amount > 100`.
    filter: Option<String>,
    /// Which records come first. The default is `newest` for a search and `oldest` for an export.
    order: Option<Order>,
    /// The partition to search. By default, all partitions are searched and merged by timestamp.
    #[param(minimum = 0)]
    partition: Option<i32>,
    /// Only records at or after this time: milliseconds since 1970 or RFC 3339.
    since: Option<String>,
    /// Only records before this time. Later records are still read, because timestamps need not ascend.
    until: Option<String>,
    /// Where to start: `earliest`, `latest`, `offset:N` or `time:T`. `newest` reads the records before this position.
    from: Option<String>,
    /// Continue from the `next` value of a search. Cannot be combined with `from`.
    cursor: Option<String>,
    /// The format of returned keys (default `auto`).
    key_format: Option<ReadFormat>,
    /// The format of returned values (default `auto`).
    value_format: Option<ReadFormat>,
    /// Whether the records of open and aborted transactions are returned (default `read_committed`).
    isolation_level: Option<IsolationLevel>,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct PageSize {
    /// Maximum number of records to return.
    #[param(minimum = 1, maximum = 10_000, default = 100)]
    limit: Option<usize>,
    /// Milliseconds after which the search returns what it has found so far.
    #[param(minimum = 0, maximum = 30_000, default = 1000)]
    wait: Option<u64>,
    /// Count the matches instead of returning them. `limit` then has no effect.
    #[serde(default)]
    count: bool,
}

/// A page of matching records.
#[derive(Serialize, ToSchema)]
pub(crate) struct SearchPage {
    records: Vec<ReadRecord>,
    /// Only with `count`: the number of matches that this request has found. Add up those of all pages.
    #[serde(skip_serializing_if = "Option::is_none")]
    matches: Option<u64>,
    /// The cursor for the next request, or null if the search is complete. A page can be empty before that.
    #[schema(required)]
    next: Option<String>,
    progress: SearchProgress,
    /// The partitions that were left out because they have no leader. Once the others are searched, the request fails.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    offline_partitions: Vec<i32>,
    /// The partitions whose newest records are left out, because they are behind an open transaction. With `newest`, only
    /// the first page tells.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    held_back_partitions: Vec<i32>,
}

/// What one request has searched.
#[derive(Serialize, ToSchema)]
pub(crate) struct SearchProgress {
    records_read: u64,
    /// The size of their keys, values and headers.
    bytes_read: u64,
    elapsed_ms: u64,
    /// Records on which the filter or the topic's serde failed, for example on a missing field. They do not match.
    filter_errors: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    first_filter_error: Option<String>,
    /// The offsets that are left. Compaction and transactions leave fewer records than offsets.
    offsets_remaining: i64,
    /// The timestamp that the search has reached.
    #[serde(skip_serializing_if = "Option::is_none")]
    reached_timestamp: Option<i64>,
}

impl Selection {
    pub(super) fn isolation(&self) -> Isolation {
        isolation(self.isolation_level)
    }

    /// Sets the formats that the request has left open.
    pub(super) fn default_to(&mut self, format: ReadFormat) {
        self.key_format.get_or_insert(format);
        self.value_format.get_or_insert(format);
    }

    pub(super) async fn start(
        self,
        gateway: &Gateway,
        reader: &Reader<'_>,
        order: Order,
        needs_serdes: bool,
    ) -> Result<(Search, Remaining, Formats), Problem> {
        let [key_format, value_format] = [self.key_format, self.value_format].map(|it| it.or(Some(ReadFormat::Auto)));
        let from = positions::start(self.from.as_deref(), self.cursor.as_deref())?;
        let (since, until) = positions::period(self.since.as_deref(), self.until.as_deref())?;
        let conditions = Conditions {
            text: self.text,
            filter: self.filter,
            since,
            until,
            key_format,
            value_format,
            needs_serdes,
        };
        let search = Search {
            partition: positions::partition(self.partition)?,
            order: self.order.unwrap_or(order),
            matcher: Matcher::new(gateway, reader.context, conditions).await?,
        };
        let remaining = search.start(reader, from).await?;
        Ok((search, remaining, Formats::new(key_format, value_format)))
    }
}

/// Search records
///
/// Returns the matches that it finds within `wait`. To continue, repeat the request with `cursor` in place of `from`.
/// Without `text` and `filter`, this pages through all records.
#[utoipa::path(
    get,
    path = "/api/v1/topics/{topic}/search",
    tag = "records",
    operation_id = "search_records",
    params(Selection, PageSize),
    responses((status = 200, description = "Matching records and the progress of the search", body = SearchPage))
)]
pub(crate) async fn search(
    State(gateway): State<Gateway>,
    Caller(context): Caller,
    NamedTopic(topic): NamedTopic,
    ParameterPair(selection, size): ParameterPair<Selection, PageSize>,
) -> Result<Json<SearchPage>, Problem> {
    let start = Instant::now();
    let reader = Reader::new(&gateway.reads, &context, &topic).with_isolation(selection.isolation());
    let (limit, wait) = page_bounds(size.limit, size.wait.map_or(WAIT_DEFAULT, Duration::from_millis))?;
    let (search, mut remaining, formats) = selection.start(&gateway, &reader, Order::Newest, false).await?;
    let page = if size.count {
        search.count(&reader, &mut remaining, wait).await?
    } else {
        search.page(&reader, &mut remaining, limit, wait).await?
    };

    Ok(Json(SearchPage {
        matches: size.count.then_some(page.matches),
        records: formats.show(&gateway, &context, &topic, &page.records).await?,
        next: page
            .next
            .as_ref()
            .map(|cursor| cursor.text(gateway.monitor.all_read_full_cursors())),
        offline_partitions: remaining.offline.iter().map(|index| index.get()).collect(),
        held_back_partitions: remaining.held_back.iter().map(|index| index.get()).collect(),
        progress: SearchProgress {
            records_read: page.tally.records,
            bytes_read: page.tally.bytes,
            elapsed_ms: start.elapsed().as_millis() as u64,
            filter_errors: page.tally.errors,
            first_filter_error: page.tally.first_error,
            offsets_remaining: page.offsets_remaining,
            reached_timestamp: page.reached.map(Timestamp::millis),
        },
    }))
}
