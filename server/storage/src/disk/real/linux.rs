//! The file operations that use calls of Linux. Where a file system or a sandbox lacks one, `portable` takes over.

use std::fs::{self, File};
use std::io::{self, IoSliceMut};

use rustix::fs::{FallocateFlags, FlockOperation};
use rustix::io::{Errno, ReadWriteFlags};

use super::portable;

/// The file in which Linux reports the boot id.
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";

pub(super) fn boot_id() -> Option<String> {
    Some(fs::read_to_string(BOOT_ID).ok()?.trim().to_owned())
}

pub(super) fn read_at_nowait(file: &File, buffer: &mut [u8], position: u64) -> io::Result<usize> {
    match rustix::io::preadv2(file, &mut [IoSliceMut::new(buffer)], position, ReadWriteFlags::NOWAIT) {
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => portable::read_at_nowait(file, buffer, position),
        result => Ok(result?),
    }
}

pub(super) fn allocate(file: &File, size_bytes: u64) -> io::Result<()> {
    match rustix::fs::fallocate(file, FallocateFlags::empty(), 0, size_bytes) {
        Err(Errno::OPNOTSUPP | Errno::NOSYS) => portable::allocate(file, size_bytes),
        result => Ok(result?),
    }
}

pub(super) fn preallocate(file: &File, position: u64, bytes: u64) {
    let _ = rustix::fs::fallocate(file, FallocateFlags::KEEP_SIZE, position, bytes);
}

/// Linux keeps the two kinds of lock apart. flock excludes other Millstream nodes, and the record lock excludes a JVM.
pub(super) fn lock(file: &File) -> io::Result<()> {
    portable::lock(file)?;
    Ok(rustix::fs::fcntl_lock(file, FlockOperation::NonBlockingLockExclusive)?)
}
