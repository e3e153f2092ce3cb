//! The file operations of macOS.
//!
//! macOS keeps flock and record locks in one list. So flock alone also excludes a JVM, and a record lock on top of it
//! would conflict with it.

use std::fs::File;
use std::process::Command;

pub(super) use super::portable::{allocate, lock, read_at_nowait};

/// Runs `sysctl`, because the system call would need unsafe code.
pub(super) fn boot_id() -> Option<String> {
    let arguments = ["-n", "kern.bootsessionuuid"];
    let output = Command::new("/usr/sbin/sysctl").args(arguments).output().ok()?;
    let id = str::from_utf8(&output.stdout).ok()?.trim();

    (output.status.success() && !id.is_empty()).then(|| id.to_owned())
}

/// Does nothing: preallocation is only an optimisation, and its gain was measured on Linux.
pub(super) fn preallocate(_file: &File, _position: u64, _bytes: u64) {}
