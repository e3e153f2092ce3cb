//! Reads the committed records with a key in a range of an output, each with its producer.

use std::ops::Range;
use std::time::Duration;

use client::{BatchProducers, FetchLimits, Isolation, Start};
use model::record_batch::Record;
use model::{Offset, ProducerId, TopicPartition};
use tokio::time::Instant;

use crate::error::{Error, Refusal};
use crate::plugins::Plugins;

/// It outlasts the longest transaction that a broker allows by default.
const STANDSTILL_MAX: Duration = Duration::from_secs(16 * 60);
const FETCH_WAIT: Duration = Duration::from_secs(1);

pub(super) struct Scan<'a> {
    plugins: &'a Plugins,
    partition: &'a TopicPartition,
    isolation: Isolation,
    unfetched: Range<Offset>,
    fetched: std::vec::IntoIter<Record>,
    producers: BatchProducers,
}

impl<'a> Scan<'a> {
    pub(super) fn new(plugins: &'a Plugins, partition: &'a TopicPartition, offsets: Range<Offset>) -> Self {
        Scan {
            plugins,
            partition,
            isolation: Isolation::ReadCommitted,
            unfetched: offsets,
            fetched: Vec::new().into_iter(),
            producers: BatchProducers::default(),
        }
    }

    /// Also returns the records of open and aborted transactions.
    pub(super) fn uncommitted(self) -> Self {
        let isolation = Isolation::ReadUncommitted;
        Scan { isolation, ..self }
    }

    pub(super) async fn next(&mut self) -> Result<Option<(Record, Option<ProducerId>)>, Error> {
        loop {
            let end = self.unfetched.end;
            if let Some(record) = self.fetched.find(|record| record.key.is_some() && record.offset < end) {
                let producer = self.producers.at(record.offset);
                return Ok(Some((record, producer)));
            }

            if self.unfetched.is_empty() {
                return Ok(None);
            }
            self.fetch().await?;
        }
    }

    /// Returns once the position has advanced.
    async fn fetch(&mut self) -> Result<(), Error> {
        let Plugins { client, context, .. } = self.plugins;
        let partition = self.partition;
        let position = self.unfetched.start;
        let limits = FetchLimits {
            wait: FETCH_WAIT,
            isolation: self.isolation,
            wants_producers: true,
            ..FetchLimits::default()
        };
        tokio::task::yield_now().await;

        let deadline = Instant::now() + STANDSTILL_MAX;
        while Instant::now() < deadline {
            match client
                .fetch_step(context, partition, Start::Offset(position), &limits)
                .await
            {
                Ok(fetched) if fetched.next <= position => {}
                Ok(fetched) => {
                    self.unfetched.start = fetched.next;
                    self.fetched = fetched.records.into_iter();
                    self.producers = fetched.producers;
                    return Ok(());
                }
                // Retention has deleted these rows meanwhile.
                Err(client::Error::OutOfRange { log_start, .. }) if log_start > position => {
                    self.unfetched.start = log_start;
                    return Ok(());
                }
                Err(error) => return Err(error.into()),
            }
        }

        let detail = format!(
            "cannot read the earlier rows in {partition}, because offset {position} is not committed after {} s; repeat the request \
             when the open transaction there has ended",
            STANDSTILL_MAX.as_secs()
        );
        Err(Error::new(Refusal::NoProgress, detail))
    }
}
