//! Writes checked records, with or without a transaction.

use axum::http::Uri;
use axum::response::{IntoResponse, Response};
use model::checksum::crc32c;

use super::intake::Checked;
use super::sender::Sender;
use crate::bodies::DataBody;
use crate::idempotency::TransactionalKey;
use crate::problem::{Problem, RecordProblem};
use crate::routes::produce::atomic::transaction::{self, Write};
use crate::routes::produce::records::Destination;

const CHECKSUM_BLOCK_BYTES: usize = 4096;

/// The body counts against the memory limit until its records are written.
pub(super) async fn write(
    to: Destination,
    checked: Checked,
    _body: DataBody,
    skips_errors: bool,
) -> Result<Response, Problem> {
    let Checked {
        records,
        positions,
        mut report,
    } = checked;
    let outcomes = to
        .gateway
        .producer
        .for_caller(&to.context)
        .send(&to.topic, records)
        .await?;
    report.written = outcomes.iter().filter(|outcome| outcome.is_ok()).count();

    let mut rejection = None;
    for (position, outcome) in positions.into_iter().zip(outcomes) {
        match outcome {
            Ok(_) => {}
            Err(error) if !error.is_rejection() => {
                let advice = "some records may be stored; with an Idempotency-Key, a request writes all or nothing";
                return Err(Problem::of_record(error.into()).with_advice(advice));
            }
            // The topic's rules have changed since the check, or its validator has changed its mind.
            Err(error) if skips_errors => report.skip(position, error.into()),
            Err(error) => drop(rejection.get_or_insert_with(|| Problem::of_item(position, RecordProblem::from(error)))),
        }
    }

    report.check_any_left(report.written)?;
    match (rejection, report.written) {
        (None, _) => Ok(report.answer().into_response()),
        (Some(problem), 0) => Err(problem),
        (Some(problem), written) => Err(problem.with_advice(&format!("{written} of the other records were written"))),
    }
}

/// An error of the check counts only if the key has no response. The topic's rules may have changed since the first request.
pub(super) async fn write_once(
    to: Destination,
    checked: Result<Checked, Problem>,
    body: DataBody,
    key: TransactionalKey,
) -> Result<Response, Problem> {
    let write = checked.map(|mut checked| {
        checked.report.written = checked.records.len();
        Write {
            caller: to.context,
            records: vec![(to.topic, checked.records.into_iter().map(Ok).collect())],
            offsets: None,
            consumer: None,
            summary: Some(checked.report.answer()),
        }
    });

    // A client that disconnects cancels the handler, which must not leave the transaction open.
    let gateway = to.gateway;
    let performed = tokio::spawn(async move {
        let _body = body;
        transaction::perform(&gateway, write, Some(key)).await
    });
    performed.await?
}

pub(super) async fn transactional_key(
    to: &Destination,
    key: &str,
    target: &Uri,
    sender: &Sender,
    body: &DataBody,
) -> Result<TransactionalKey, Problem> {
    // They only show a caller that it has reused its own key. SHA-256 of the whole body would cost more than reading it.
    let checksums: Vec<u8> = body
        .bytes
        .chunks(CHECKSUM_BLOCK_BYTES)
        .flat_map(|block| crc32c(block).to_be_bytes())
        .collect();

    let mut content = vec![target.query().unwrap_or_default().as_bytes(), &checksums];
    for header in sender.headers.iter().chain(sender.event_attributes.iter().flatten()) {
        content.extend([&header.key[..], header.value.as_deref().unwrap_or_default()]);
    }

    // As for `records`, a key belongs to its topic, and not to a later one of that name. No header can contain the line end.
    let topic_id = to.gateway.client.describe_topic(&to.context, &to.topic).await?.id;
    let key = format!("{topic_id}\n{key}");
    Ok(TransactionalKey::new(
        &to.gateway.idempotency_keys,
        &to.context,
        &key,
        &content,
    ))
}
