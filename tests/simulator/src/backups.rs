//! The surroundings of backups: the bucket, the messages between brokers, and the host on which the archive's procedures run.

pub(crate) mod bucket;
pub(crate) mod host;
pub(crate) mod messages;

use std::time::Duration;

use archive::Options;

use crate::random::Random;

/// These are short, so that every run expires points and deletes objects.
const SWEEP_INTERVAL: Duration = Duration::from_secs(3);
const RETENTION: Duration = Duration::from_secs(7);
/// One seed in this many has no backups, and so no held high watermarks.
const SEEDS_PER_RUN_WITHOUT: u64 = 3;

/// Returns `None` for a run without backups.
pub(crate) fn options(seed: u64, random: &mut Random) -> Option<Options> {
    (seed % SEEDS_PER_RUN_WITHOUT != 1).then(|| Options {
        piece_bytes: random.pick(&[500, 2000, 8000]),
        sweep_interval: SWEEP_INTERVAL,
        retention: RETENTION,
    })
}
