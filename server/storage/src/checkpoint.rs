//! Reads and writes Kafka's checkpoint files, which hold one offset per partition of a log directory.
//!
//! ```text
//! 0              version
//! 2              number of lines
//! first 0 1200   topic, partition, offset
//! first 1 900
//! ```
//! Files are replaced whole, so that a crash leaves the old or the new one. The log start and cleaner checkpoints also have a
//! `.copy` file: one line with a CRC-32C in hexadecimal, followed by the checkpoint text that it covers.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;

use model::{Offset, PartitionIndex, TopicName, TopicPartition};

use crate::disk::{Disk, read_file_if_there, read_small_file, replace_file};

/// Recovery points. All records below them have been synced.
pub const RECOVERY_POINT_CHECKPOINT: &str = "recovery-point-offset-checkpoint";
/// Log start offsets that differ from the base offset of the first segment.
pub const LOG_START_CHECKPOINT: &str = "log-start-offset-checkpoint";
/// The offsets up to which compacted logs have been cleaned.
pub const CLEANER_CHECKPOINT: &str = "cleaner-offset-checkpoint";
/// High watermarks.
pub const HIGH_WATERMARK_CHECKPOINT: &str = "replication-offset-checkpoint";
/// The last leader epoch in which each replica was in sync, in place of an offset. Kafka ignores this file.
pub const IN_SYNC_EPOCH_CHECKPOINT: &str = "in-sync-epoch-checkpoint";

/// The checkpoints that have a checksummed copy.
const COPIED: [&str; 2] = [LOG_START_CHECKPOINT, CLEANER_CHECKPOINT];
const COPY_SUFFIX: &str = ".copy";

const CHECKPOINT_BYTES_MAX: usize = 256 << 20;

/// Offsets by partition.
pub type Offsets = BTreeMap<TopicPartition, Offset>;

/// An error reading a checkpoint.
#[derive(Debug, thiserror::Error)]
pub enum CheckpointError {
    #[error("line {line} of the checkpoint {name} is malformed")]
    Malformed { name: String, line: usize },
    #[error("cannot read checkpoint {name}")]
    Io {
        name: String,
        #[source]
        error: io::Error,
    },
}

/// Reads the checkpoint `name` in `directory`. A missing file yields no offsets.
///
/// # Errors
/// Fails if the file exists but is unreadable or malformed.
pub fn read_checkpoint<D: Disk>(disk: &D, directory: &Path, name: &str) -> Result<Offsets, CheckpointError> {
    let bytes = match read_small_file(disk, &directory.join(name), CHECKPOINT_BYTES_MAX) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Offsets::new()),
        Err(error) => {
            return Err(CheckpointError::Io {
                name: name.to_owned(),
                error,
            });
        }
    };
    parse(&String::from_utf8_lossy(&bytes)).map_err(|line| CheckpointError::Malformed {
        name: name.to_owned(),
        line,
    })
}

/// Durably replaces the checkpoint `name` in `directory`.
///
/// # Errors
/// Returns any I/O error. The old checkpoint then remains.
pub fn write_checkpoint<D: Disk>(disk: &D, directory: &Path, name: &str, offsets: &Offsets) -> io::Result<()> {
    let text = to_text(offsets);
    if COPIED.contains(&name) {
        let (path, copy) = (directory.join([name, COPY_SUFFIX].concat()), with_checksum(&text));
        // These offsets rarely change, and a read costs less than two syncs.
        if read_file_if_there(disk, &path, CHECKPOINT_BYTES_MAX)?.as_deref() != Some(copy.as_bytes()) {
            replace_file(disk, &path, copy.as_bytes())?;
        }
    }
    replace_file(disk, &directory.join(name), text.as_bytes())
}

/// Reads the copy of the checkpoint `name`. Returns `None` if the copy is missing or corrupt.
pub(crate) fn read_copy<D: Disk>(disk: &D, directory: &Path, name: &str) -> io::Result<Option<Offsets>> {
    let bytes = read_file_if_there(
        disk,
        &directory.join([name, COPY_SUFFIX].concat()),
        CHECKPOINT_BYTES_MAX,
    )?;
    Ok(bytes.and_then(|bytes| parse(without_checksum(&bytes)?).ok()))
}

pub(crate) fn is_copy(file_name: &str) -> bool {
    file_name
        .strip_suffix(COPY_SUFFIX)
        .is_some_and(|name| COPIED.contains(&name))
}

pub(crate) fn with_checksum(text: &str) -> String {
    format!("{:08x}\n{text}", model::checksum::crc32c(text.as_bytes()))
}

/// Returns the text after the line that [`with_checksum`] adds, or `None` if the checksum is wrong.
pub(crate) fn without_checksum(bytes: &[u8]) -> Option<&str> {
    let whole = std::str::from_utf8(bytes).ok()?;
    let (_, text) = whole.split_once('\n')?;
    (with_checksum(text) == whole).then_some(text)
}

fn to_text(offsets: &Offsets) -> String {
    let mut text = format!("0\n{}\n", offsets.len());
    for (partition, offset) in offsets {
        text.push_str(&format!("{} {} {offset}\n", partition.topic, partition.partition));
    }
    text
}

/// Returns the offsets, or the number of the first malformed line.
fn parse(text: &str) -> Result<Offsets, usize> {
    // Kafka creates some of these files empty.
    if text.is_empty() {
        return Ok(Offsets::new());
    }
    let mut lines = text.lines();
    if lines.next() != Some("0") {
        return Err(1);
    }
    let count: usize = lines.next().and_then(|line| line.parse().ok()).ok_or(2usize)?;
    let mut offsets = Offsets::new();
    for (number, line) in (3usize..).zip(lines) {
        let (partition, offset) = parse_line(line).ok_or(number)?;
        offsets.insert(partition, offset);
    }
    if offsets.len() == count { Ok(offsets) } else { Err(2) }
}

fn parse_line(line: &str) -> Option<(TopicPartition, Offset)> {
    let mut fields = line.split_ascii_whitespace();
    let topic = TopicName::new(fields.next()?).ok()?;
    let partition = PartitionIndex::from_wire(fields.next()?.parse().ok()?)?;
    let offset = Offset::from_wire(fields.next()?.parse().ok()?)?;
    fields
        .next()
        .is_none()
        .then_some((TopicPartition { topic, partition }, offset))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::SimDisk;

    fn offsets() -> Offsets {
        let partition = |topic: &str, partition| TopicPartition {
            topic: TopicName::new(topic).unwrap(),
            partition: PartitionIndex::from_wire(partition).unwrap(),
        };
        [
            (partition("first", 0), Offset::new(1200)),
            (partition("first", 1), Offset::new(900)),
        ]
        .into()
    }

    #[test]
    fn the_text_is_kafkas() {
        assert_eq!(to_text(&offsets()), "0\n2\nfirst 0 1200\nfirst 1 900\n");
        assert_eq!(to_text(&Offsets::new()), "0\n0\n");
    }

    #[test]
    fn a_checkpoint_is_read_back_and_a_malformed_one_refused() {
        let disk = SimDisk::new(1);
        let directory = Path::new("/d");
        disk.create_directory(directory).unwrap();
        assert!(
            read_checkpoint(&disk, directory, LOG_START_CHECKPOINT)
                .unwrap()
                .is_empty()
        );
        write_checkpoint(&disk, directory, LOG_START_CHECKPOINT, &offsets()).unwrap();
        assert_eq!(
            read_checkpoint(&disk, directory, LOG_START_CHECKPOINT).unwrap(),
            offsets()
        );
        for (text, line) in [
            ("1\n0\n", 1),
            ("0\nx\n", 2),
            ("0\n2\na 0 1\n", 2),
            ("0\n1\na 0\n", 3),
            ("0\n1\na 0 -1\n", 3),
        ] {
            assert_eq!(parse(text), Err(line), "{text:?}");
        }
    }
}
