//! Wakes the waiters of a finished sync from inside the async runtime.
//!
//! A task that another thread wakes costs tokio two of its threads: one runs the task, and wakes a second to look for more. A byte in
//! a pipe wakes only the thread that waits for I/O, which then runs the woken tasks itself. Syncs that end together share one byte.
//!
//! No wake-up is lost. While the relay's task does not run, the sync thread wakes the waiters.

use std::io::{self, PipeReader, PipeWriter, Write};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::io::AsyncReadExt;
use tokio::net::unix::pipe::Receiver;
use tracing::warn;

type Wake = Box<dyn FnOnce() + Send>;

#[derive(Default)]
pub(crate) struct WakeRelay(Mutex<Option<Running>>);

struct Running {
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
        *self.lock() = Some(Running { pipe, pending });
        loop {
            // After a read that leaves room in its buffer, tokio waits without trying another.
            let _count = receiver.read(&mut [0; 2]).await?;
            let pending = self.lock().as_mut().map(|it| std::mem::take(&mut it.pending));
            pending.into_iter().flatten().for_each(|wake| wake());
        }
    }

    pub(super) fn pass(&self, wake: impl FnOnce() + Send + 'static) {
        let mut state = self.lock();
        let Some(running) = &mut *state else {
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

#[cfg(test)]
mod tests {
    use std::thread;
    use std::time::Duration;

    use futures_util::FutureExt;
    use tokio::sync::oneshot;

    use super::*;

    /// The receiver gets the thread that has woken it.
    fn pass(relay: &WakeRelay) -> oneshot::Receiver<thread::ThreadId> {
        let (sender, woken) = oneshot::channel();
        relay.pass(|| sender.send(thread::current().id()).unwrap());
        woken
    }

    #[tokio::test]
    async fn the_runtime_wakes_every_waiter_of_many_threads() {
        let (relay, runtime_thread) = (Arc::new(WakeRelay::default()), thread::current().id());
        let mut running = Box::pin(relay.run());
        assert!(running.as_mut().now_or_never().is_none());
        let threads = (0..8).map(|_| {
            let relay = relay.clone();
            tokio::task::spawn_blocking(move || (0..500).all(|_| pass(&relay).blocking_recv() == Ok(runtime_thread)))
        });
        let all = futures_util::future::try_join_all(threads);
        tokio::select! {
            () = running => panic!("the relay has ended"),
            woken = tokio::time::timeout(Duration::from_mins(1), all) => assert_eq!(woken.unwrap().unwrap(), [true; 8]),
        }
    }

    #[tokio::test]
    async fn no_waiter_is_forgotten_before_or_after_the_task() {
        let relay = WakeRelay::default();
        assert!(pass(&relay).try_recv().is_ok());
        let mut running = Box::pin(relay.run());
        assert!(running.as_mut().now_or_never().is_none());
        let mut waiting = [pass(&relay), pass(&relay)];
        assert!(waiting.iter_mut().all(|it| it.try_recv().is_err()));
        drop(running);
        assert!(waiting.iter_mut().all(|it| it.try_recv().is_ok()));
        assert!(pass(&relay).try_recv().is_ok());
    }
}
