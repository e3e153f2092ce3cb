//! Chooses a loopback port for the controller when `listeners` has none, and reuses it after a restart.

use std::net::{Ipv4Addr, TcpListener};
use std::path::Path;

use anyhow::Context;
use storage::RealDisk;
use storage::disk::replace_file;
use tracing::warn;

/// In the data directory.
const FILE: &str = "controller.port";

/// Returns the saved port if it is free, otherwise a port that the system picks.
pub(super) fn choose(data_directory: &Path) -> anyhow::Result<u16> {
    let probe = |port: u16| TcpListener::bind((Ipv4Addr::LOCALHOST, port))?.local_addr();
    let address = probe(saved(data_directory).unwrap_or(0)).or_else(|_| probe(0));
    Ok(address
        .context("cannot find a free loopback port for the controller")?
        .port())
}

/// Call this only while the log directories are locked, so that a second process cannot replace a running node's port.
pub(crate) fn save(data_directory: &Path, port: u16) {
    if saved(data_directory) == Some(port) {
        return;
    }
    let path = Path::new(".").join(data_directory).join(FILE);
    let written = std::fs::create_dir_all(data_directory)
        .and_then(|()| replace_file(&RealDisk, &path, format!("{port}\n").as_bytes()));
    if let Err(error) = written {
        warn!(path = %path.display(), %error, "cannot save the controller port; the next start picks another one");
    }
}

fn saved(data_directory: &Path) -> Option<u16> {
    std::fs::read_to_string(data_directory.join(FILE))
        .ok()?
        .trim()
        .parse()
        .ok()
}
