//! The limit on open files.

use broker::LogDirectories;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tracing::warn;

/// An open file limit below this value causes a warning.
const FILES_MIN: u64 = 4096;
/// From this open file limit upwards, startup does not count the files that the logs need.
const FILES_PLENTY: u64 = 1 << 17;
/// The limit to ask for if there is no hard limit. That is the default on macOS, which accepts at least this `OPEN_MAX`.
const FILES_WITHOUT_HARD_LIMIT: u64 = 10_240;

/// Raises the open file limit to the hard limit. Each segment needs three descriptors and each connection one.
pub(super) fn raise() {
    let limit = getrlimit(Resource::Nofile);
    if let Some(raised) = raised(limit)
        && let Err(error) = setrlimit(Resource::Nofile, raised)
    {
        warn!(%error, current = limit.current, maximum = limit.maximum, "cannot raise the open file limit");
    }
}

/// Returns `None` if the limit is already high enough.
fn raised(limit: Rlimit) -> Option<Rlimit> {
    let wanted = limit.maximum.unwrap_or(FILES_WITHOUT_HARD_LIMIT);

    (limit.current? < wanted).then_some(Rlimit {
        current: Some(wanted),
        maximum: limit.maximum,
    })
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_raised_to_a_finite_value_and_never_lowered() {
        for (current, maximum, expected) in [
            (Some(1024), Some(524_288), Some(524_288)),
            (Some(1024), Some(1024), None),
            (Some(256), None, Some(10_240)),
            (Some(65_536), None, None),
            (None, None, None),
        ] {
            let expected = expected.map(|files| Rlimit {
                current: Some(files),
                maximum,
            });
            assert_eq!(
                raised(Rlimit { current, maximum }),
                expected,
                "{current:?} of {maximum:?}"
            );
        }
    }
}
