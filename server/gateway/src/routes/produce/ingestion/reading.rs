//! Runs the reader over a body, and passes each chunk to the intake.

use std::sync::Arc;

use ingest::{Chunk, Options, Plan, Reader, cloud_event};

use super::intake::Intake;
use super::sender::Sender;
use crate::bodies::DataBody;
use crate::problem::Problem;

/// For a smaller body, changing to a blocking thread would cost more than reading it.
const INLINE_BYTES_MAX: usize = 16 << 10;

/// Returns how the body was read. A CloudEvent in binary mode needs no plan.
pub(super) async fn read(
    body: &mut DataBody,
    sender: Sender,
    options: Options,
    intake: &mut Intake<'_>,
) -> Result<Option<Plan>, Problem> {
    let bytes = body.bytes.clone();
    let is_small = bytes.len() <= INLINE_BYTES_MAX;

    if let Some(attributes) = sender.event_attributes {
        body.charge_records(2 * bytes.len()).await?;
        let event = run(is_small, move || Ok(cloud_event::binary(attributes, &bytes, &options))).await?;
        intake.add(vec![event], body).await?;
        return Ok(None);
    }

    let begin = move || {
        let plan = Plan::find(vec![(Arc::new(bytes), sender.declared)], options).map_err(|failure| failure.error)?;
        let first = next_chunk(plan.open(0)?)?;
        Ok((plan, first))
    };
    let (plan, (mut reader, mut chunk)) = run(is_small, begin).await?;

    loop {
        intake.add(chunk.items, body).await?;
        if chunk.is_last {
            return Ok(Some(plan));
        }
        (reader, chunk) = run(false, move || next_chunk(reader)).await?;
    }
}

fn next_chunk(mut reader: Reader) -> Result<(Reader, Chunk), ingest::Error> {
    let chunk = reader.read_chunk()?;
    Ok((reader, chunk))
}

async fn run<T: Send + 'static>(
    is_quick: bool,
    work: impl FnOnce() -> Result<T, ingest::Error> + Send + 'static,
) -> Result<T, Problem> {
    if is_quick {
        return Ok(work()?);
    }
    Ok(tokio::task::spawn_blocking(work).await??)
}
