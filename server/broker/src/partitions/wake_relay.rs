//! Wakes the waiters of a finished sync from inside the async runtime.
//!
//! A task that another thread wakes costs tokio two of its threads: one runs the task, and wakes a second to look for more. A byte in
//! a pipe wakes only the thread that waits for I/O, which then runs the woken tasks itself. Syncs that end together share one byte.
//!
//! The pipe is used only while all of tokio's threads sleep. Otherwise none may be waiting for I/O, and a thread that is stuck on a slow
//! disk would delay the waiters of the other disks. The sync thread then wakes them itself, as it does before the relay's task starts and
//! after it ends.

use std::io::{self, PipeReader, PipeWriter, Write};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::Receiver;
use tokio::runtime::{Handle, RuntimeMetrics};
use tracing::warn;

type Wake = Box<dyn FnOnce() + Send>;

#[derive(Default)]
pub(crate) struct WakeRelay(Mutex<Option<Running>>);

struct Running {
    runtime: RuntimeMetrics,
    /// The read end stays open, so that a write which races with the end of the task raises no SIGPIPE.
    pipe: Arc<(PipeReader, PipeWriter)>,
    /// Each entry is for a request or a session that waits, which bounds their number.
    pending: Vec<Wake>,
}

/// Ends the relay when its task ends or is aborted.
struct Stop<'a>(&'a WakeRelay);

impl WakeRelay {
    /// Runs until the task is aborted.
    pub(crate) async fn run(&self) {
        let _stop = Stop(self);
        let Err(error) = self.relay().await;
        warn!(%error, "cannot use a pipe for wake-ups; syncs take more CPU time");
    }

    async fn relay(&self) -> io::Result<std::convert::Infallible> {
        let (pipe, pending) = (Arc::new(io::pipe()?), Vec::new());
        let mut receiver = Receiver::from_owned_fd(pipe.0.try_clone()?.into())?;
        *self.lock() = Some(Running {
            runtime: Handle::current().metrics(),
            pipe,
            pending,
        });
        loop {
            // After a read that leaves room in its buffer, tokio waits without trying another.
            if receiver.read(&mut [0; 2]).await? == 0 {
                return Err(io::ErrorKind::BrokenPipe.into());
            }
            let pending = self.lock().as_mut().map(|it| std::mem::take(&mut it.pending));
            pending.into_iter().flatten().for_each(|wake| wake());
        }
    }

    pub(super) fn pass(&self, wake: impl FnOnce() + Send + 'static) {
        let mut state = self.lock();
        let Some(running) = state.as_mut().filter(|it| is_asleep(&it.runtime)) else {
            drop(state);
            return wake();
        };
        running.pending.push(Box::new(wake));
        let pipe = (running.pending.len() == 1).then(|| running.pipe.clone());
        drop(state);
        if pipe.is_some_and(|it| (&it.1).write_all(&[0]).is_err()) {
            drop(Stop(self));
        }
    }

    fn lock(&self) -> MutexGuard<'_, Option<Running>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        let running = self.0.lock().take();
        running.into_iter().flat_map(|it| it.pending).for_each(|wake| wake());
    }
}

/// An odd count means that the thread is parked.
fn is_asleep(runtime: &RuntimeMetrics) -> bool {
    (0..runtime.num_workers()).all(|worker| runtime.worker_park_unpark_count(worker) % 2 == 1)
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread::{self, ThreadId};
    use std::time::{Duration, Instant};

    use tokio::runtime::{Builder, Runtime};

    use super::*;

    const HANG: Duration = Duration::from_mins(1);

    fn started() -> (Runtime, Arc<WakeRelay>) {
        let runtime = Builder::new_multi_thread()
            .worker_threads(2)
            .enable_io()
            .build()
            .unwrap();
        let relay = Arc::new(WakeRelay::default());
        let running = relay.clone();
        runtime.spawn(async move { running.run().await });
        until(|| relay.lock().is_some());
        (runtime, relay)
    }

    fn until(mut holds: impl FnMut() -> bool) {
        let begun = Instant::now();
        while !holds() {
            assert!(begun.elapsed() < HANG);
            thread::yield_now();
        }
    }

    /// Returns the thread that has woken the waiter.
    fn wake(relay: &WakeRelay) -> ThreadId {
        let (sender, woken) = mpsc::channel();
        relay.pass(move || sender.send(thread::current().id()).unwrap());
        woken.recv_timeout(HANG).unwrap()
    }

    #[test]
    fn a_sleeping_runtime_wakes_the_waiters_of_many_threads() {
        let (_runtime, relay) = started();
        thread::scope(|scope| {
            for _ in 0..8 {
                scope.spawn(|| (0..20).for_each(|_| until(|| wake(&relay) != thread::current().id())));
            }
        });
    }

    #[test]
    fn a_stuck_thread_of_the_runtime_delays_no_waiter() {
        let (runtime, relay) = started();
        let ((_release, released), (stick, stuck)) = (mpsc::channel::<()>(), mpsc::channel());
        runtime.spawn(async move { stick.send(()).is_ok() && released.recv().is_ok() });
        stuck.recv_timeout(HANG).unwrap();
        assert_eq!(wake(&relay), thread::current().id());
    }

    #[test]
    fn no_waiter_is_forgotten_before_or_after_the_task() {
        assert_eq!(wake(&WakeRelay::default()), thread::current().id());
        let ((runtime, relay), (sender, woken)) = (started(), mpsc::channel());
        let unread: Wake = Box::new(move || sender.send(()).unwrap());
        relay.lock().as_mut().unwrap().pending.push(unread);
        drop(runtime);
        assert_eq!(woken.try_recv(), Ok(()));
        assert_eq!(wake(&relay), thread::current().id());
    }
}
