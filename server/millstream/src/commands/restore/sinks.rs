//! Pauses the sinks in the restored log of the deployments topic, so that a copy of a cluster calls no outside system by itself.
//!
//! Every replica appends the same bytes, so their logs stay equal.

use std::collections::BTreeMap;

use anyhow::Context;
use bytes::Bytes;
use deployment::records::{DeploymentsKey, decode_value, encode_value};
use deployment::{Deployment, ProcessorName};
use model::record_batch::{BatchBuilder, BatchOptions, Batches, DecompressionLimit, records};
use model::{LeaderEpoch, Timestamp, Uuid};
use storage::{Disk, PartitionLog, ReadRequest, Wait};

const READ_BYTES_MAX: usize = 4 << 20;

/// Also tells each sink of the restore. No leader has had or will have `epoch`. Returns the names of the sinks.
pub(super) fn pause<D: Disk>(
    log: &mut PartitionLog<D>,
    restore_id: Uuid,
    epoch: LeaderEpoch,
    time: Timestamp,
) -> anyhow::Result<Vec<ProcessorName>> {
    let sinks = stored_sinks(log)?;

    for (name, value) in &sinks {
        let mut deployment: Deployment = decode_value(value).with_context(|| format!("cannot read sink {name}"))?;
        deployment.paused = true;
        if let Some(sink) = &mut deployment.sink {
            sink.restore_id = Some(restore_id.to_string());
        }

        let mut batch = BatchBuilder::new(BatchOptions {
            base_offset: log.log_end_offset(),
            partition_leader_epoch: Some(epoch),
            ..BatchOptions::default()
        });
        let key = DeploymentsKey::Sink(name.clone()).encode();
        batch.append(time, Some(&key), Some(&encode_value(&deployment)), &[])?;
        log.append_as_follower(&batch.build()?, &[], time)?;
    }
    Ok(sinks.into_keys().collect())
}

fn stored_sinks<D: Disk>(log: &PartitionLog<D>) -> anyhow::Result<BTreeMap<ProcessorName, Bytes>> {
    let mut sinks = BTreeMap::new();
    let mut request = ReadRequest {
        from: log.log_start_offset(),
        max_bytes: READ_BYTES_MAX,
        up_to: log.log_end_offset(),
        min_one: true,
        wait: Wait::Allowed,
    };

    while request.from < request.up_to {
        let read = log.reader().read(request)?;
        for batch in Batches::new(&read.bytes) {
            for record in records(&read.bytes.slice_ref(batch?.bytes()), DecompressionLimit::DEFAULT)? {
                let record = record?;
                match (DeploymentsKey::decode(&record.key.unwrap_or_default()), record.value) {
                    (Ok(DeploymentsKey::Sink(name)), Some(value)) => sinks.insert(name, Bytes::copy_from_slice(&value)),
                    // A processor and a sink share their names.
                    (Ok(DeploymentsKey::Sink(name) | DeploymentsKey::Processor(name)), _) => sinks.remove(&name),
                    _ => None,
                };
            }
        }

        if read.next_offset <= request.from {
            break;
        }
        request.from = read.next_offset;
    }
    Ok(sinks)
}
