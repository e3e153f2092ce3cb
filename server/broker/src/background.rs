//! A background thread that can be woken and stopped. Corruption scans, repairs and log moves each use one.
//!
//! The thread calls [`Background::pause`] between units of work. The node joins the thread before it closes the logs.

use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

use tracing::error;

/// A handle to the thread. It is valid before the thread starts and after it ends.
pub(crate) struct Background {
    /// The thread name that the operating system shows.
    name: &'static str,
    state: Mutex<State>,
    /// Notified when there is work or the thread must stop.
    changed: Condvar,
}

#[derive(Default)]
struct State {
    stopping: bool,
    woken: bool,
    thread: Option<JoinHandle<()>>,
}

impl Background {
    pub(crate) fn new(name: &'static str) -> Self {
        Background {
            name,
            state: Mutex::default(),
            changed: Condvar::new(),
        }
    }

    /// Starts the thread. A failure is logged, and the node runs without the thread.
    pub(crate) fn start(&self, run: impl FnOnce() + Send + 'static) {
        let thread = std::thread::Builder::new().name(self.name.to_owned()).spawn(run);
        match thread {
            Ok(thread) => self.lock().thread = Some(thread),
            Err(error) => error!(thread = self.name, %error, "cannot start a background thread"),
        }
    }

    /// Signals that there is work.
    pub(crate) fn wake(&self) {
        self.lock().woken = true;
        self.changed.notify_all();
    }

    /// Stops the thread after its current unit of work and joins it.
    pub(crate) fn stop(&self) {
        let thread = {
            let mut state = self.lock();
            state.stopping = true;
            state.thread.take()
        };
        self.changed.notify_all();
        if thread.is_some_and(|thread| thread.join().is_err()) {
            error!(thread = self.name, "a background thread panicked");
        }
    }

    pub(crate) fn is_stopping(&self) -> bool {
        self.lock().stopping
    }

    /// Sleeps for up to `wait`. Returns true if the thread must stop.
    pub(crate) fn pause(&self, wait: Duration) -> bool {
        let state = self.lock();
        let waited = self.changed.wait_timeout_while(state, wait, |state| !state.stopping);
        waited.unwrap_or_else(PoisonError::into_inner).0.stopping
    }

    /// Sleeps until woken, for up to `wait`. Returns true if the thread must stop.
    pub(crate) fn idle(&self, wait: Duration) -> bool {
        let state = self.lock();
        let is_idle = |state: &mut State| !state.stopping && !state.woken;
        let waited = self.changed.wait_timeout_while(state, wait, is_idle);
        let mut state = waited.unwrap_or_else(PoisonError::into_inner).0;
        state.woken = false;
        state.stopping
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
