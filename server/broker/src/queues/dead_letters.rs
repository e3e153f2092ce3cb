//! Writes a queue's rejected and exhausted records to its group's dead-letter topic (KIP-1191).
//!
//! A record is finished only when its dead letter is committed. After a crash in between, the letter is written again.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use coordinator::share::DeadLetters;
use model::record_batch::{BatchBuilder, BatchOptions, Compression, Record, records};
use model::{BrokerId, ErrorCode, Offset, PartitionIndex, Uuid};
use protocol::Response;
use protocol::messages::produce_request::{PartitionProduceData, ProduceRequest, TopicProduceData};
use storage::Wait;
use tokio::time::sleep;

use super::QueueParts;
use super::queue::{Duty, Queue};
use crate::topic_creation::create_dead_letter_topic;

const LETTERS_PER_BATCH_MAX: usize = 1000;
const BATCH_BYTES_MAX: usize = 1 << 20;
/// More than the headers of a letter take besides the names, and the header of its batch.
const OVERHEAD_BYTES: usize = 400;
const WRITE_WAIT_MAX: Duration = Duration::from_secs(10);
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// The partition that takes a queue's letters.
struct Destination {
    topic_id: Uuid,
    index: i32,
    leader: BrokerId,
    bytes_max: usize,
}

pub(super) async fn keep_writing(parts: &QueueParts, queue: &Arc<Queue>) -> Infallible {
    let mut saves = queue.saved.subscribe();
    loop {
        let due = queue
            .change(|it| Vec::from_iter(it.dead_letters().take(LETTERS_PER_BATCH_MAX)))
            .unwrap_or_default();
        if due.is_empty() {
            saves.changed().await.expect("the queue has the sender");
            continue;
        }
        let options = parts.broker.group_options(&queue.key.0);
        let written = match &options.dead_letter_topic {
            Some(topic) => Box::pin(write(parts, queue, topic, options.copies_dead_letters, due))
                .await
                .map_err(|reason| format!("cannot write dead letters to topic {topic}: {reason}")),
            None => Ok(due),
        };
        queue.note_trouble(Duty::DeadLetters, written.as_ref().err().cloned());
        match written {
            Ok(written) => drop(queue.change(|share| written.iter().for_each(|it| share.archive(it)))),
            Err(_) => sleep(RETRY_PAUSE).await,
        }
    }
}

/// Writes one batch. Returns the letters that are done.
async fn write(
    parts: &QueueParts,
    queue: &Arc<Queue>,
    topic: &str,
    copies: bool,
    due: Vec<DeadLetters>,
) -> Result<Vec<DeadLetters>, String> {
    let to = destination(parts, queue, topic).await?;
    let queue = queue.clone();
    let built = tokio::task::spawn_blocking(move || build(&queue, &due, copies, to.bytes_max)).await;
    let (records, done) = built.map_err(|error| error.to_string())??;
    let partition_data = vec![PartitionProduceData {
        index: to.index,
        records: Some(records),
        ..Default::default()
    }];
    let request = ProduceRequest {
        acks: -1,
        timeout_ms: WRITE_WAIT_MAX.as_millis() as i32,
        topic_data: vec![TopicProduceData {
            name: topic.into(),
            topic_id: to.topic_id,
            partition_data,
            ..Default::default()
        }],
        ..Default::default()
    };
    let Some(Response::Produce(response)) = parts
        .brokers
        .clone()
        .ask(to.leader, request.into(), WRITE_WAIT_MAX)
        .await
    else {
        return Err(format!("broker {} does not respond", to.leader));
    };
    // A validator's message could quote the record, and health shows this text to callers who may not read it.
    let mut rows = response.responses.iter().flat_map(|it| &it.partition_responses);
    match rows
        .next()
        .and_then(|it| ErrorCode::from_code(it.error_code))
        .unwrap_or(ErrorCode::UnknownServerError)
    {
        ErrorCode::None => Ok(done),
        ErrorCode::MessageTooLarge => Err("a record is larger than its max.message.bytes".to_owned()),
        ErrorCode::InvalidRecord => {
            Err("a letter has no key although the topic is compacted, or fails its validation".to_owned())
        }
        code => Err(code.name().to_owned()),
    }
}

async fn destination(parts: &QueueParts, queue: &Queue, name: &str) -> Result<Destination, String> {
    let broker = &parts.broker;
    let settings = broker.settings();
    let image = broker.view().image;
    let prefix = &settings.share_groups.dead_letter_prefix;
    if !name.starts_with(prefix) || name.starts_with("__") {
        return Err(format!(
            "its name must begin with `{prefix}` (errors.deadletterqueue.topic.name.prefix)"
        ));
    }
    if name == queue.partition.topic().as_str() {
        return Err("the group reads that topic, and would get them again".to_owned());
    }
    let Some(topic) = image.topics.by_name(name) else {
        if settings.share_groups.creates_dead_letter_topics {
            create_dead_letter_topic(broker, name).await;
        }
        return Err("it does not exist".to_owned());
    };
    let topic_settings = broker.topic_settings(&image, name);
    if !topic_settings.takes_dead_letters {
        return Err("it lacks the setting errors.deadletterqueue.group.enable=true".to_owned());
    }
    let index = queue
        .partition
        .index()
        .get()
        .checked_rem(topic.partitions.len() as i32)
        .unwrap_or(0);
    let leader = topic
        .partitions
        .get(&PartitionIndex::new(index))
        .and_then(|it| it.leader);
    Ok(Destination {
        topic_id: topic.id,
        index,
        leader: leader.ok_or_else(|| format!("its partition {index} has no leader"))?,
        bytes_max: BATCH_BYTES_MAX.min(topic_settings.max_message_bytes as usize),
    })
}

/// Blocks on the disk. A record that retention or compaction has deleted gets a letter with only the headers.
fn build(
    queue: &Queue,
    due: &[DeadLetters],
    copies: bool,
    bytes_max: usize,
) -> Result<(Bytes, Vec<DeadLetters>), String> {
    let (mut builder, mut done) = (BatchBuilder::new(BatchOptions::default()), Vec::new());
    let (mut batch, mut batch_end) = (Vec::new(), 0);
    let overhead = OVERHEAD_BYTES + queue.key.0.len() + queue.partition.topic().as_str().len();
    for (offset, letters) in due
        .iter()
        .flat_map(|it| it.offsets.clone().map(move |offset| (offset, it)))
        .take(LETTERS_PER_BATCH_MAX)
    {
        let is_copied = copies && offset >= queue.partition.ends().log_start_offset.get();
        if is_copied && offset >= batch_end {
            (batch, batch_end) =
                read_batch(queue, offset).map_err(|reason| format!("offset {offset} cannot be read: {reason}"))?;
        }
        let record = batch
            .binary_search_by_key(&offset, |it| it.offset.get())
            .ok()
            .map(|at| &batch[at]);
        let bytes = record.map_or(0, |it| it.size_bytes() + size_of_val(&it.headers[..]));
        if !builder.is_empty() && builder.uncompressed_bytes() + overhead + bytes > bytes_max {
            break;
        }
        let letter = DeadLetters {
            offsets: offset..offset + 1,
            ..*letters
        };
        if overhead + bytes > bytes_max {
            // The record may have fitted into its own topic only because it was compressed. Every client can read gzip.
            builder = BatchBuilder::new(BatchOptions {
                compression: Compression::Gzip,
                ..Default::default()
            });
        }
        append(&mut builder, queue, &letter, record)?;
        done.push(letter);
    }
    Ok((builder.build().map_err(|error| error.to_string())?, done))
}

/// Also returns the offset after the batch.
fn read_batch(queue: &Queue, offset: i64) -> Result<(Vec<Record>, i64), String> {
    let slice = queue
        .partition
        .read(Offset::new(offset), 0, true, Wait::Allowed)
        .map_err(|it| it.code.name())?;
    let all = records(&slice.records, queue.partition.options().decompression_limit).and_then(Iterator::collect);
    Ok((all.map_err(|error| error.to_string())?, slice.offsets.end.get()))
}

/// The names and values of the headers are Kafka's. The record's own come first, because one of them can name its schema.
fn append(
    builder: &mut BatchBuilder,
    queue: &Queue,
    letter: &DeadLetters,
    record: Option<&Record>,
) -> Result<(), String> {
    let message = if letter.is_rejected {
        "Offset rejected by client."
    } else {
        "Offset delivery count exceeded the threshold."
    };
    let added = [
        ("__dlq.errors.topic", queue.partition.topic().to_string()),
        ("__dlq.errors.partition", queue.partition.index().to_string()),
        ("__dlq.errors.offset", letter.offsets.start.to_string()),
        ("__dlq.errors.group", queue.key.0.to_string()),
        ("__dlq.errors.delivery.count", letter.deliveries.to_string()),
        ("__dlq.errors.message", message.to_owned()),
    ];
    let own = record
        .iter()
        .flat_map(|it| &it.headers)
        .filter(|own| added.iter().all(|it| own.key != it.0));
    let own = own.map(|it| (&it.key[..], it.value.as_deref()));
    let headers = Vec::from_iter(own.chain(added.iter().map(|it| (it.0.as_bytes(), Some(it.1.as_bytes())))));
    let (key, value) = record.map_or((None, None), |it| (it.key.as_deref(), it.value.as_deref()));
    builder
        .append_at(
            builder.record_count(),
            queue.clock.now(),
            key,
            value,
            headers.into_iter(),
        )
        .map_err(|error| error.to_string())
}
