//! Finds the streams groups in the offsets topic from the keys of their group records.

use std::collections::BTreeSet;
use std::io;
use std::path::Path;

use model::record_batch::{Batches, DecompressionLimit, RecordReader};
use protocol::internal_records::group_coordinator::Key;
use storage::Disk;
use storage::inspect::{BatchFile, Step};
use storage::transfer::PartitionFolder;

/// The topic that holds the group records.
pub(super) const OFFSETS_TOPIC: &str = "__consumer_offsets";
const LOG_SUFFIX: &str = ".log";
/// The maximum number of names kept. At this limit the count is a lower bound.
const NAMES_MAX: usize = 100_000;

/// The groups whose protocol is not supported.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct OtherGroups {
    pub streams: BTreeSet<String>,
}

/// Adds the groups in one partition of the offsets topic. Unreadable records are skipped. The coordinator reports them
/// when it loads the partition.
///
/// # Errors
/// If the disk fails.
pub(super) fn gather<D: Disk>(
    disk: &D,
    directory: &Path,
    partition: &PartitionFolder,
    groups: &mut OtherGroups,
) -> io::Result<()> {
    let logs = partition.files.iter().filter(|file| file.name.ends_with(LOG_SUFFIX));
    for log in logs {
        let file = BatchFile::open(disk, &directory.join(&partition.folder.name).join(&log.name))?;
        file.walk(0, |step| {
            let Step::Batch(batch) = step else { return Ok(true) };
            if !batch.is_sound || batch.header.attributes.is_control() {
                return Ok(true);
            }
            if let Ok(bytes) = file.read(&batch) {
                Batches::new(&bytes).flatten().for_each(|batch| groups.see(batch));
            }
            Ok::<bool, io::Error>(true)
        })?;
    }
    Ok(())
}

impl OtherGroups {
    fn see(&mut self, batch: model::record_batch::Batch<'_>) {
        let Ok(mut records) = RecordReader::new(batch, DecompressionLimit::DEFAULT) else {
            return;
        };
        while let Ok(Some(record)) = records.next_record() {
            let Some(key) = record.key else { continue };
            let Ok(Key::StreamsGroupMetadata(key)) = Key::from_bytes(bytes::Bytes::copy_from_slice(key)) else {
                continue;
            };
            let (names, id) = (&mut self.streams, key.group_id);
            if record.value.is_none() {
                names.remove(&*id);
            } else if names.len() < NAMES_MAX {
                names.insert(id.to_string());
            }
        }
    }
}
