//! The limit on open files.

use broker::LogDirectories;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::warn;

/// An open file limit below this value causes a warning.
const FILES_MIN: u64 = 4096;
/// From this open file limit upwards, startup does not count the files that the logs need.
const FILES_PLENTY: u64 = 1 << 17;

/// Raises the open file limit to the hard limit. Each segment needs three descriptors and each connection one.
pub(super) fn raise() {
    let limit = getrlimit(Resource::Nofile);
    if limit.current < limit.maximum || limit.maximum.is_none() {
        let raised = Rlimit {
            current: limit.maximum,
            maximum: limit.maximum,
        };
        if let Err(error) = setrlimit(Resource::Nofile, raised) {
            warn!(%error, current = limit.current, maximum = limit.maximum, "cannot raise the open file limit");
        }
    }
}

/// Logs a warning with the number of descriptors needed if the open file limit is low.
pub(super) fn check(directories: &LogDirectories) {
    let Some(limit) = getrlimit(Resource::Nofile)
        .current
        .filter(|limit| *limit < FILES_PLENTY)
    else {
        return;
    };
    match directories.files_needed() {
        Ok(needed) if limit < needed.max(FILES_MIN) => warn!(
            limit,
            needed,
            "the open file limit is low (ulimit -n) and some logs may fail to open; each non-empty segment needs \
             three file descriptors, and each empty partition and each connection needs one"
        ),
        Ok(_) => {}
        Err(error) => warn!(%error, limit, "cannot determine how many open files the node needs"),
    }
}
