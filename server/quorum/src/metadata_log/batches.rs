//! Applies stored records. Control records take effect when they are appended, data records when they are committed.

use bytes::Bytes;
use metadata::Replay;
use model::record_batch::{Batch, DecompressionLimit, records};
use model::{ControllerEpoch, Offset, Timestamp};
use protocol::internal_records::control::ControlRecord;
use protocol::internal_records::metadata::MetadataRecord;
use raft::{SnapshotId, VoterHistory};

use super::error::MetadataLogError;
use crate::snapshot_file::Contents;

/// The maximum batch size, as in Kafka.
pub(crate) const BATCH_BYTES_MAX: usize = 8 << 20;

pub(crate) fn replay_snapshot(id: SnapshotId, contents: &Contents) -> Result<Replay, MetadataLogError> {
    let mut replay = Replay::default();
    // The bootstrap records take effect when the first leader appends them to the log.
    if id != SnapshotId::BOOTSTRAP {
        for record in &contents.records {
            replay
                .record(record)
                .map_err(|error| MetadataLogError::SnapshotReplay { id, error })?;
        }
        replay.batch_ended(id.end_offset, id.epoch, contents.last_timestamp);
    }
    Ok(replay)
}

/// Applies the data records of `batch` that `replay` has not seen. The batch is a part of `bytes`.
pub(crate) fn replay_batch(bytes: &Bytes, batch: &Batch<'_>, replay: &mut Replay) -> Result<(), MetadataLogError> {
    let (header, from) = (batch.header, replay.image().end_offset);
    if !header.attributes.is_control() {
        each_record(bytes, batch, |offset, _, value| {
            if offset < from {
                return Ok(());
            }
            let (record, _) =
                MetadataRecord::from_bytes(value).map_err(|error| MetadataLogError::Decode { offset, error })?;
            replay
                .record(&record)
                .map_err(|error| MetadataLogError::Replay { offset, error })
        })?;
    }
    let epoch = ControllerEpoch::new(header.partition_leader_epoch.max(0));
    replay.batch_ended(
        header.next_offset(),
        epoch,
        Timestamp::from_millis(header.max_timestamp),
    );
    Ok(())
}

/// Applies the control records of `batch`, which is a part of `bytes`.
pub(crate) fn note_voters(
    bytes: &Bytes,
    batch: &Batch<'_>,
    history: &mut VoterHistory,
) -> Result<(), MetadataLogError> {
    if !batch.header.attributes.is_control() {
        return Ok(());
    }
    each_record(bytes, batch, |offset, key, value| {
        let record =
            ControlRecord::from_bytes(key, value).map_err(|error| MetadataLogError::Decode { offset, error })?;
        history
            .see(offset, &record)
            .map_err(|error| MetadataLogError::Control { offset, error })
    })
}

fn each_record(
    bytes: &Bytes,
    batch: &Batch<'_>,
    mut apply: impl FnMut(Offset, Bytes, Bytes) -> Result<(), MetadataLogError>,
) -> Result<(), MetadataLogError> {
    let damaged = |error| MetadataLogError::Batch {
        offset: batch.header.first_offset(),
        error,
    };
    batch.check_crc().map_err(damaged)?;
    let bytes = bytes.slice_ref(batch.bytes());
    for record in records(&bytes, DecompressionLimit::bytes(BATCH_BYTES_MAX)).map_err(damaged)? {
        let record = record.map_err(damaged)?;
        apply(
            record.offset,
            record.key.unwrap_or_default(),
            record.value.unwrap_or_default(),
        )?;
    }
    Ok(())
}
