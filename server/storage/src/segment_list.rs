//! Tells the gaps that compaction leaves in a log from those that lost files or corrupt offsets leave.
//!
//! ```text
//! 1f2e3d4c       CRC-32C of the following lines         `segment-checkpoint`
//! 120            the last segment with gaps that the cleaner has not listed, such as copied ones, or -1
//! 0              the base offset of each sealed segment that had records at the last roll
//! 120
//! ```
//! Only compacted and replicated logs have the file, and Kafka ignores it. The cleaner need not update it: a merged
//! segment keeps its last batch, which shows that it has taken the place of the listed ones.
//!
//! A log that can have gaps writes the file durably. If a compacted replica has had the file and now lacks it, another program
//! has deleted it, perhaps with a segment.

use std::io::{self, IoSlice};
use std::path::Path;

use model::Offset;

use crate::checkpoint::{with_checksum, without_checksum};
use crate::disk::{Disk, File, OpenMode, read_file_if_there, replace_file};
use crate::file_names::SEGMENT_LIST;

const FILE_BYTES_MAX: usize = 32 << 20;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct SegmentList {
    /// In this segment and earlier ones, a batch can follow a gap although no other batch confirms its offset.
    pub(crate) last_with_gaps: Option<Offset>,
    pub(crate) sealed: Vec<Offset>,
}

impl SegmentList {
    /// Returns `None` if the file is missing or corrupt.
    pub(crate) fn read<D: Disk>(disk: &D, directory: &Path) -> io::Result<Option<Self>> {
        let bytes = read_file_if_there(disk, &directory.join(SEGMENT_LIST), FILE_BYTES_MAX)?.unwrap_or_default();
        Ok(without_checksum(&bytes).map(|text| {
            let mut offsets = text.lines().map(|line| line.parse().ok().and_then(Offset::from_wire));
            SegmentList {
                last_with_gaps: offsets.next().flatten(),
                sealed: offsets.flatten().collect(),
            }
        }))
    }

    pub(crate) fn write<D: Disk>(&self, disk: &D, directory: &Path, has_gaps: bool) -> io::Result<()> {
        let first = self.last_with_gaps.map_or(-1, Offset::get);
        let offsets = std::iter::once(first).chain(self.sealed.iter().map(|base| base.get()));
        let text: String = offsets.map(|offset| format!("{offset}\n")).collect();
        let (path, bytes) = (directory.join(SEGMENT_LIST), with_checksum(&text).into_bytes());
        match has_gaps {
            true => replace_file(disk, &path, &bytes),
            // A crash that loses the list only leaves a lost segment for a read or the scrubber to find.
            false => disk
                .open(&path, OpenMode::Replace)?
                .write_all_at(&[IoSlice::new(&bytes)], 0),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SimDisk;

    #[test]
    fn a_list_is_read_back_and_one_with_a_flipped_bit_is_not() {
        let (disk, directory) = (SimDisk::new(1), Path::new("/t-0"));
        disk.create_directory(directory).unwrap();
        for last_with_gaps in [None, Some(Offset::new(120))] {
            let list = SegmentList {
                last_with_gaps,
                sealed: vec![Offset::ZERO, Offset::new(120)],
            };
            list.write(&disk, directory, last_with_gaps.is_some()).unwrap();
            assert_eq!(SegmentList::read(&disk, directory).unwrap(), Some(list));
            for (byte, bit) in (0..18).flat_map(|byte| (0..8).map(move |bit| (byte, bit))) {
                assert!(disk.flip_bit(&directory.join(SEGMENT_LIST), byte, bit));
                assert_eq!(SegmentList::read(&disk, directory).unwrap(), None);
                disk.flip_bit(&directory.join(SEGMENT_LIST), byte, bit);
            }
        }
    }
}
