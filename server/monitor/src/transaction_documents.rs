//! Makes the documents about transactions and producers, for the HTTP API and the command line.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use api::transactions::{
    OpenTransaction, PartitionProducer, PartitionProducers, TransactionDetail, TransactionPartition, TransactionSummary,
};
use client::admin::{self, TransactionDescription, TransactionListing, TransactionStatus};
use client::{CallContext, Client};
use model::{Offset, ProducerId, Timestamp, TopicPartition};

/// Asks the coordinators for the ages of the open transactions.
pub async fn transaction_summaries(
    client: &Client,
    context: &CallContext,
    listed: Vec<TransactionListing>,
) -> Vec<TransactionSummary> {
    let open: Vec<TransactionListing> = listed.iter().filter(|listing| listing.is_open()).cloned().collect();
    let described = client.describe_listed_transactions(context, &open).await;
    let now = client::clock::now();
    let by_id: BTreeMap<&str, &TransactionDescription> = described
        .iter()
        .map(|found| (found.transactional_id.as_str(), found))
        .collect();
    let summaries = listed.into_iter().map(|listing| TransactionSummary {
        age_ms: by_id
            .get(listing.transactional_id.as_str())
            .and_then(|found| age_ms(found, now)),
        producer_id: listing.producer_id.get(),
        coordinator: listing.coordinator.get(),
        transactional_id: listing.transactional_id,
        state: listing.state,
        pipeline: None,
    });
    summaries.collect()
}

#[must_use]
pub fn transaction_detail(found: TransactionDescription, now: Timestamp) -> TransactionDetail {
    let partitions = found.partitions.iter().map(|partition| TransactionPartition {
        topic: partition.topic.to_string(),
        partition: partition.partition.get(),
    });
    TransactionDetail {
        partitions: partitions.collect(),
        age_ms: age_ms(&found, now),
        producer_id: found.producer_id.get(),
        producer_epoch: found.producer_epoch.get(),
        coordinator: found.coordinator.map(|id| id.get()),
        timeout_ms: millis(found.timeout),
        started_at: found.started_at.map(Timestamp::millis),
        transactional_id: found.transactional_id,
        state: found.state,
    }
}

fn unknown_transaction(start: Offset, producer: ProducerId) -> OpenTransaction {
    OpenTransaction {
        start_offset: start.get(),
        producer_id: producer.get(),
        status: "unknown",
        transactional_id: None,
        age_ms: None,
        timeout_ms: None,
    }
}

#[must_use]
pub fn open_transaction(found: &admin::OpenTransaction) -> OpenTransaction {
    let unknown = unknown_transaction(found.first_offset, found.producer.id);
    match &found.status {
        TransactionStatus::Coordinated {
            transactional_id,
            age,
            timeout,
        } => OpenTransaction {
            status: "coordinated",
            transactional_id: transactional_id.clone(),
            age_ms: Some(millis(*age)),
            timeout_ms: Some(millis(*timeout)),
            ..unknown
        },
        TransactionStatus::Hanging => OpenTransaction {
            status: "hanging",
            ..unknown
        },
        TransactionStatus::Unknown { .. } => unknown,
    }
}

/// Asks the leader, and the coordinators if a transaction is open.
///
/// # Errors
/// An error from [`Client::describe_producers`].
pub async fn read_producers(
    client: &Client,
    context: &CallContext,
    partition: &TopicPartition,
) -> Result<PartitionProducers, client::Error> {
    let active = client.describe_producers(context, partition).await?;
    let mut held = BTreeSet::new();
    if active.iter().any(|producer| producer.open_since.is_some()) {
        held.insert(partition.clone());
    }
    let open = client.open_transactions(context, &held).await.transactions;
    let by_start: BTreeMap<Offset, OpenTransaction> = open
        .iter()
        .map(|found| (found.first_offset, open_transaction(found)))
        .collect();
    let producers = active.iter().map(|producer| PartitionProducer {
        producer_id: producer.id.get(),
        producer_epoch: producer.epoch.get(),
        last_sequence: producer.last_sequence.map(|sequence| sequence.get()),
        last_timestamp: producer.last_timestamp.map(Timestamp::millis),
        open_transaction: producer.open_since.map(|start| {
            let known = by_start.get(&start).cloned();
            known.unwrap_or_else(|| unknown_transaction(start, producer.id))
        }),
    });
    Ok(PartitionProducers {
        producers: producers.collect(),
    })
}

fn age_ms(found: &TransactionDescription, now: Timestamp) -> Option<i64> {
    let started_at = found.started_at.filter(|_| found.is_open())?;
    Some(now.millis().saturating_sub(started_at.millis()).max(0))
}

fn millis(duration: Duration) -> i64 {
    i64::try_from(duration.as_millis()).unwrap_or(i64::MAX)
}
