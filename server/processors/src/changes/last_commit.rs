//! Reads the last commit of a task from its changelog, without restoring its state.

use std::time::Duration;

use client::{CallContext, Client, FetchLimits, Isolation, Start};
use model::record_batch::Record;
use model::{Offset, TopicPartition};

const LIMITS: FetchLimits = FetchLimits {
    records_max: usize::MAX,
    bytes_max: 1 << 20,
    wait: Duration::ZERO,
    isolation: Isolation::ReadCommitted,
    wants_arrivals: false,
    wants_producers: false,
};
/// Each look back into a changelog goes this many times as far as the last.
const STRIDE: i64 = 16;

/// What `read` gives for the last record that it accepts. The progress record is the first of a commit, so it is near the end.
pub(super) async fn find_last<T>(
    client: &Client,
    context: &CallContext,
    changelog: &TopicPartition,
    read: impl Fn(&Record) -> Option<T>,
) -> Result<Option<T>, client::Error> {
    let bound = |start| client.position(context, changelog, start, LIMITS.isolation);
    let start = bound(Start::Earliest).await?;
    let mut until = bound(Start::Latest).await?;
    let mut distance = 1;
    let mut found = None;

    while found.is_none() && start < until {
        let from = Offset::new(until.get().saturating_sub(distance).max(start.get()));
        let mut position = from;
        while position < until {
            let fetched = client
                .fetch(context, changelog, Start::Offset(position), &LIMITS)
                .await?;
            found = fetched.records.iter().rev().find_map(&read).or(found);
            position = fetched.next.max(position.plus(1));
        }

        until = from;
        distance = distance.saturating_mul(STRIDE);
    }
    Ok(found)
}
