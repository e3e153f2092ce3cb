//! The threads that sync logs. They do nothing else, so slow syncs delay neither reads nor metadata updates.
//!
//! Logs take turns in the order of their requests. A log has at most one place in the queue, which bounds its length.

use std::sync::LazyLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::runtime::{Builder, Runtime};

/// The most syncs that run at a time.
const THREADS_MAX: usize = 64;

/// Only the blocking pool of this runtime is used. It starts threads on demand and ends idle ones.
static POOL: LazyLock<Runtime> = LazyLock::new(|| {
    let mut builder = Builder::new_current_thread();
    builder.max_blocking_threads(THREADS_MAX).thread_name("sync");
    builder.build().expect("a runtime without drivers needs no resources")
});
static QUEUED: AtomicUsize = AtomicUsize::new(0);

/// Calls `sync` until it returns false. Between two calls, the logs that wait get their turn.
pub(super) fn take_turns(mut sync: impl FnMut() -> bool + Send + 'static) {
    QUEUED.fetch_add(1, Ordering::Relaxed);
    POOL.spawn_blocking(move || {
        QUEUED.fetch_sub(1, Ordering::Relaxed);
        while sync() {
            if QUEUED.load(Ordering::Relaxed) > 0 {
                return take_turns(sync);
            }
        }
    });
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::time::Duration;

    use model::record_batch::{BatchBuilder, BatchOptions};
    use storage::{LogOptions, Origin};

    use super::*;
    use crate::fixture::{broker, lead};

    const HANG: Duration = Duration::from_mins(1);

    #[test]
    fn every_log_gets_its_turn_although_more_are_busy_than_there_are_threads() {
        static STARTED: AtomicUsize = AtomicUsize::new(0);
        const LOGS: usize = THREADS_MAX + 16;
        let (done, finished) = mpsc::channel();
        for _ in 0..LOGS {
            let (done, mut is_first) = (done.clone(), true);
            take_turns(move || {
                let started = STARTED.fetch_add(std::mem::take(&mut is_first).into(), Ordering::Relaxed);
                std::thread::yield_now();
                started < LOGS || done.send(()).is_ok_and(|()| false)
            });
        }
        for _ in 0..LOGS {
            finished.recv_timeout(HANG).unwrap();
        }
    }

    #[test]
    fn a_sync_needs_no_thread_of_the_requests() {
        let runtime = Builder::new_current_thread()
            .max_blocking_threads(1)
            .enable_all()
            .build();
        runtime.unwrap().block_on(async {
            let (_release, released) = mpsc::channel::<()>();
            tokio::task::spawn_blocking(move || released.recv());
            let temporary = tempfile::tempdir().unwrap();
            let broker = broker(temporary.path());
            let partition = lead(&broker, "a", LogOptions::default(), |_| {});
            let (mut builder, now) = (BatchBuilder::new(BatchOptions::default()), broker.clock().now());
            builder.append(now, None, None, &[]).unwrap();
            let appended = partition.append(&builder.build().unwrap(), Origin::Client, now, true);
            let committed = tokio::time::timeout(HANG, appended.unwrap().1.unwrap()).await;
            assert_eq!(committed, Ok(Ok(Ok(()))));
        });
    }
}
