//! Threads of low priority, for the work that callers without a login cause in bulk. Clients that have logged in come first.

use std::sync::LazyLock;

use tokio::runtime::{Builder, Runtime};
use tokio::task::JoinSet;

/// Such a thread still gets a tenth of a busy core, so clients that all reconnect at once do get in.
#[cfg(target_os = "linux")]
const NICENESS: i32 = 10;

/// It has no timers and no sockets of its own. `None` if its threads cannot be started.
static RUNTIME: LazyLock<Option<Runtime>> = LazyLock::new(|| {
    let mut builder = Builder::new_multi_thread();
    // Only Linux has a priority for each thread.
    #[cfg(target_os = "linux")]
    builder.on_thread_start(|| _ = rustix::process::setpriority_process(None, NICENESS));
    builder.thread_name("spare-time").build().ok()
});

/// Runs `work` there until the result is dropped. It may block its thread. `None` if it panics.
pub async fn run<T: Send + 'static>(work: impl Future<Output = T> + Send + 'static) -> Option<T> {
    let Some(runtime) = &*RUNTIME else {
        return Some(work.await);
    };
    let mut task = JoinSet::new();
    task.spawn_on(work, runtime.handle());
    task.join_next().await?.ok()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use rustix::process::getpriority_process;

    use super::*;

    #[tokio::test]
    async fn only_the_work_has_a_low_priority() {
        let before = getpriority_process(None).unwrap();
        assert!(run(async { getpriority_process(None).unwrap() }).await >= Some(NICENESS));
        assert_eq!(getpriority_process(None).unwrap(), before);
    }
}
