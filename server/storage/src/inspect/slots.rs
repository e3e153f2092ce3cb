//! Reads index file entries in large chunks. All-zero slots are preallocated space, not entries.

use std::io;
use std::path::Path;

use model::Offset;

use crate::disk::{Disk, File, OpenMode};
use crate::file_names::Kind;
use crate::scan::{Check, Window};
use crate::transactions::{ENTRY_BYTES as TRANSACTION_ENTRY_BYTES, TransactionIndexEntry};
use crate::{offset_index, time_index};

/// An entry of a `.index` file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct OffsetIndexEntry {
    pub offset: Offset,
    pub position: u32,
}

/// An entry of a `.timeindex` file.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TimeIndexEntry {
    /// Milliseconds, as stored in the file.
    pub timestamp: i64,
    pub offset: Offset,
}

/// The slots of `N` bytes of a file.
pub(super) struct Slots<'f, F, const N: usize> {
    window: Window<'f, F>,
    count: u64,
    next: u64,
}

impl<'f, F: File, const N: usize> Slots<'f, F, N> {
    pub(super) fn new(file: &'f F, size: u64) -> Self {
        Slots {
            window: Window::new(file, size, Check::Headers),
            count: size / N as u64,
            next: 0,
        }
    }

    /// Returns the next entry and its number, or `None` at the end. Skips an all-zero first slot, which is not a valid
    /// offset index entry and carries no information in a time index.
    pub(super) fn next(&mut self) -> io::Result<Option<(u64, [u8; N])>> {
        while self.next < self.count {
            let number = self.next;
            self.next += 1;
            let bytes = self.window.at(number * N as u64, N)?;
            let slot = *bytes.first_chunk::<N>().ok_or(io::ErrorKind::UnexpectedEof)?;
            if slot != [0; N] {
                return Ok(Some((number, slot)));
            }
            if number > 0 {
                self.next = self.count;
            }
        }
        Ok(None)
    }
}

fn visit<D: Disk, const N: usize>(
    disk: &D,
    path: &Path,
    mut each: impl FnMut(Offset, [u8; N]) -> io::Result<()>,
) -> io::Result<u64> {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    let base = Kind::parse(name).map_or(Offset::ZERO, |(_, base)| base);
    let file = disk.open(path, OpenMode::Read)?;
    let size = file.size_bytes()?;
    let mut slots = Slots::<_, N>::new(&file, size);
    while let Some((_, slot)) = slots.next()? {
        each(base, slot)?;
    }
    Ok(size % N as u64)
}

/// Visits the entries of a `.index` file, with absolute offsets. Returns the number of trailing bytes that do not form
/// an entry.
///
/// # Errors
/// Returns any I/O error or error from `each`.
pub fn visit_offset_index<D: Disk>(
    disk: &D,
    path: &Path,
    mut each: impl FnMut(OffsetIndexEntry) -> io::Result<()>,
) -> io::Result<u64> {
    visit::<D, { offset_index::ENTRY_BYTES }>(disk, path, |base, slot| {
        let entry = offset_index::Entry::from_bytes(slot);
        each(OffsetIndexEntry {
            offset: absolute(base, entry.relative_offset),
            position: entry.position,
        })
    })
}

/// Like [`visit_offset_index`], for a `.timeindex` file.
///
/// # Errors
/// Returns any I/O error or error from `each`.
pub fn visit_time_index<D: Disk>(
    disk: &D,
    path: &Path,
    mut each: impl FnMut(TimeIndexEntry) -> io::Result<()>,
) -> io::Result<u64> {
    visit::<D, { time_index::ENTRY_BYTES }>(disk, path, |base, slot| {
        let entry = time_index::Entry::from_bytes(slot);
        each(TimeIndexEntry {
            timestamp: entry.timestamp,
            offset: absolute(base, entry.relative_offset),
        })
    })
}

/// Like [`visit_offset_index`], for a `.txnindex` file.
///
/// # Errors
/// Returns any I/O error or error from `each`.
pub fn visit_transaction_index<D: Disk>(
    disk: &D,
    path: &Path,
    mut each: impl FnMut(TransactionIndexEntry) -> io::Result<()>,
) -> io::Result<u64> {
    visit::<D, TRANSACTION_ENTRY_BYTES>(disk, path, |_, slot| each(TransactionIndexEntry::from_bytes(&slot)))
}

/// Returns the absolute offset of an entry, saturating at the maximum offset.
pub(super) fn absolute(base: Offset, relative: u32) -> Offset {
    let offset = base.get().saturating_add(i64::from(relative));
    Offset::from_wire(offset).unwrap_or(Offset::MAX)
}
