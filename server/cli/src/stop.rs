//! Stop requests for long-running commands: SIGINT, SIGTERM, SIGHUP, or a closed standard output.
//!
//! The first signal lets the command finish its work, such as committing offsets. A later one exits at once.

use std::io::{self, Write};
use std::os::fd::AsFd;
use std::process::Command;
use std::time::Duration;

use anyhow::Context;
use tokio::io::Interest;
use tokio::net::unix::pipe;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;

use crate::output::tell;

/// How long a write to standard output may continue after a stop request.
const WRITE_WAIT_MAX: Duration = Duration::from_secs(2);
/// Signals this close together count as one: `timeout` signals both the process and its group.
const SAME_SIGNAL_WINDOW: Duration = Duration::from_secs(1);

/// Remembers a stop request, including one that arrives while the command is busy.
pub struct Stop(watch::Sender<bool>);

impl Stop {
    pub fn on_signal() -> anyhow::Result<Self> {
        let requested = watch::Sender::new(false);
        let mut kinds = vec![SignalKind::interrupt(), SignalKind::terminate()];
        // A handler would undo `nohup`.
        if !runs_under_nohup() {
            kinds.push(SignalKind::hangup());
        }
        for kind in kinds {
            let mut signals = signal(kind).context("installing a signal handler")?;
            let requested = requested.clone();
            tokio::spawn(async move {
                if signals.recv().await.is_none() {
                    return;
                }
                requested.send_replace(true);
                let first = tokio::time::Instant::now();
                while signals.recv().await.is_some() {
                    if first.elapsed() > SAME_SIGNAL_WINDOW {
                        tell("error: interrupted again, exiting without cleanup");
                        std::process::exit(1);
                    }
                }
            });
        }
        Ok(Stop(requested))
    }

    /// Also stops when the reader of standard output exits, even if there is nothing to write.
    pub fn on_signal_or_closed_output() -> anyhow::Result<Self> {
        let stop = Stop::on_signal()?;
        let requested = stop.0.clone();
        // Registering a regular file fails on Linux, and a file has no reader that could exit.
        let out = io::stdout().as_fd().try_clone_to_owned();
        if let Ok(out) = out.and_then(pipe::Sender::from_owned_fd_unchecked) {
            tokio::spawn(async move {
                while let Ok(ready) = out.ready(Interest::WRITABLE).await {
                    if ready.is_write_closed() {
                        requested.send_replace(true);
                        return;
                    }
                    // Clears the readiness without writing, so that the loop waits for the next event.
                    let _ = out.try_io(|| Err::<(), _>(io::ErrorKind::WouldBlock.into()));
                }
            });
        }
        Ok(stop)
    }

    #[must_use]
    pub fn is_requested(&self) -> bool {
        *self.0.borrow()
    }

    /// Waits for a stop request. Cancel safe.
    pub async fn requested(&self) {
        let mut receiver = self.0.subscribe();
        // This cannot fail: `self` keeps the channel open.
        let _ = receiver.wait_for(|requested| *requested).await;
    }

    /// Writes to standard output. After a stop request, a stalled reader counts as a closed pipe.
    pub async fn print(&self, bytes: Vec<u8>) -> io::Result<()> {
        let write = tokio::task::spawn_blocking(move || {
            let mut out = io::stdout().lock();
            out.write_all(&bytes)?;
            out.flush()
        });
        let stalled = async {
            self.requested().await;
            tokio::time::sleep(WRITE_WAIT_MAX).await;
        };
        tokio::select! {
            biased;
            written = write => written.map_err(io::Error::other)?,
            () = stalled => Err(io::ErrorKind::BrokenPipe.into()),
        }
    }
}

fn runs_under_nohup() -> bool {
    if cfg!(target_os = "linux") {
        ignores_hangup(&std::fs::read_to_string("/proc/self/status").unwrap_or_default())
    } else {
        survives_hangup(&mut Command::new("/bin/sh"))
    }
}

/// A child inherits the ignored signals. So a shell that sends itself SIGHUP shows whether this process ignores it.
fn survives_hangup(shell: &mut Command) -> bool {
    let ended = shell.args(["-c", "kill -HUP $$"]).output();
    ended.is_ok_and(|output| output.status.success())
}

/// Reads the mask of ignored signals in `/proc/self/status`. SIGHUP is its lowest bit.
fn ignores_hangup(status: &str) -> bool {
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u128::from_str_radix(mask.trim(), 16).ok())
        .is_some_and(|mask| mask & 1 == 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nohup_is_detected() {
        assert!(ignores_hangup("SigBlk:\t0000\nSigIgn:\t0000000000001001\n"));
        assert!(!ignores_hangup("SigBlk:\t0001\nSigIgn:\t0000000000001000\n"));
        assert!(!ignores_hangup(""));
    }

    #[test]
    fn nohup_is_detected_without_proc() {
        let mut ignoring = Command::new("/bin/sh");
        ignoring.args(["-c", r#"trap '' HUP; exec "$@""#, "nohup", "/bin/sh"]);
        assert!(survives_hangup(&mut ignoring));

        // The tests themselves may run under `nohup`.
        assert_eq!(survives_hangup(&mut Command::new("/bin/sh")), runs_under_nohup());
    }
}
