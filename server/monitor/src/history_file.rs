//! Keeps the history in one file: a line that names the format, then JSON, all compressed with gzip.
//!
//! The file is replaced by a rename, so a crash leaves the previous version. The checksum of gzip detects damage. No
//! failure here costs anything but history.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use model::BrokerId;
use tokio::sync::RwLock;
use tokio::task::{JoinHandle, spawn_blocking};
use tokio::time::{Instant, timeout};
use tracing::warn;

use crate::stats::Stats;

const HEADER: &[u8] = b"{\"format\":1}\n";
const JSON_BYTES_MAX: u64 = 512 << 20;
/// The pause between saves doubles from this up to a minute.
const FIRST_PAUSE: Duration = Duration::from_secs(2);
/// So many topics and groups add another minute to the pause.
const ENTRIES_PER_MINUTE: usize = 2000;
/// Below this, the logs need the space.
const FREE_BYTES_MIN: u64 = 256 << 20;
const CLOSE_WAIT_MAX: Duration = Duration::from_secs(5);

pub(crate) struct HistoryFile {
    path: Option<PathBuf>,
    stats: Arc<RwLock<Stats>>,
    broker: Option<BrokerId>,
    saved_at: Instant,
    pause: Duration,
    is_dirty: bool,
    /// The latest save. It returns whether it failed.
    saving: Option<JoinHandle<bool>>,
}

impl HistoryFile {
    pub(crate) fn new(path: Option<PathBuf>, stats: Arc<RwLock<Stats>>, broker: Option<BrokerId>) -> Self {
        HistoryFile {
            path,
            stats,
            broker,
            saved_at: Instant::now(),
            pause: FIRST_PAUSE,
            is_dirty: false,
            saving: None,
        }
    }

    /// The first sample after it is saved at once, so that a node that keeps crashing shows each of its restarts.
    pub(crate) async fn load(&mut self) {
        let (Some(path), stats) = (self.path.clone(), self.stats.clone()) else {
            return;
        };
        let loading = spawn_blocking(move || {
            match File::open(&path).and_then(decode) {
                Ok(loaded) => *stats.blocking_write() = loaded,
                Err(error) if error.kind() == io::ErrorKind::NotFound => return false,
                Err(error) => warn!(path = %path.display(), %error, "cannot read the history; starting a new one"),
            }
            true
        });
        // It fails only at shutdown.
        if loading.await.unwrap_or(false) {
            self.pause = Duration::ZERO;
        }
    }

    /// Starts a save if one is due. A slow disk does not delay the samples.
    pub(crate) async fn changed(&mut self) {
        self.is_dirty = true;
        if self.saved_at.elapsed() >= self.pause && self.saving.as_ref().is_none_or(JoinHandle::is_finished) {
            self.start_saving().await;
        }
    }

    pub(crate) async fn close(mut self) {
        let closing = async {
            if self.is_dirty {
                self.start_saving().await;
            }
            self.has_failed().await
        };
        if timeout(CLOSE_WAIT_MAX, closing).await.is_err() {
            warn!("saving the history takes too long; its latest part may be lost");
        }
    }

    /// Waits for the latest save.
    async fn has_failed(&mut self) -> bool {
        match self.saving.take() {
            Some(saving) => saving.await.unwrap_or(true),
            None => false,
        }
    }

    async fn start_saving(&mut self) {
        let Some(path) = self.path.clone() else { return };
        let stats = self.stats.read().await;
        let own = self.broker.and_then(|id| stats.brokers.by_id.get(&id.get()));
        if own.is_some_and(|it| {
            it.disks
                .values()
                .filter_map(|disk| disk.current.usable_bytes)
                .any(|free| free < FREE_BYTES_MIN)
        }) {
            return;
        }
        // Encoding a large history takes a second, and requests must not wait that long for the lock.
        let copy = stats.clone();
        drop(stats);
        let has_warned = self.has_failed().await;
        let minutes = 1 + (copy.topics.by_name.len() + copy.groups.by_name.len()) / ENTRIES_PER_MINUTE;
        let pause_max = Duration::from_mins(minutes as u64);
        self.pause = if minutes == 1 {
            (self.pause * 2).clamp(FIRST_PAUSE, pause_max)
        } else {
            pause_max
        };
        (self.saved_at, self.is_dirty) = (Instant::now(), false);
        self.saving = Some(spawn_blocking(move || {
            let Err(error) = replace(&path, &copy) else {
                return false;
            };
            if !has_warned {
                warn!(path = %path.display(), %error, "cannot save the history; keeping it in memory");
            }
            true
        }));
    }
}

fn replace(path: &Path, stats: &Stats) -> io::Result<()> {
    let temporary = path.with_extension("tmp");
    let write = || {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        encode(stats, File::create(&temporary)?)?.sync_all()?;
        fs::rename(&temporary, path)
    };
    write().inspect_err(|_| drop(fs::remove_file(&temporary)))
}

fn encode<W: Write>(stats: &Stats, file: W) -> io::Result<W> {
    let mut json = BufWriter::new(GzEncoder::new(file, Compression::fast()));
    json.write_all(HEADER)?;
    serde_json::to_writer(&mut json, stats)?;
    json.into_inner()?.finish()
}

fn decode(file: impl Read) -> io::Result<Stats> {
    let mut json = BufReader::new(GzDecoder::new(file).take(JSON_BYTES_MAX));
    let mut header = [0; HEADER.len()];
    json.read_exact(&mut header)?;
    if header != HEADER {
        return Err(io::Error::other("unknown format"));
    }
    // The parser reads to the end, where the checksum is verified.
    Ok(serde_json::from_reader(json)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_file_never_yields_other_contents() {
        let mut stats = Stats::default();
        stats.cluster_id = "the cluster".to_owned();
        let bytes = encode(&stats, Vec::new()).unwrap();
        let again = |bytes: &[u8]| decode(bytes).and_then(|stats| encode(&stats, Vec::new())).ok();
        assert_eq!(again(&bytes).as_ref(), Some(&bytes));
        for index in 0..bytes.len() {
            assert_eq!(again(&bytes[..index]), None, "cut at {index}");
            let mut damaged = bytes.clone();
            damaged[index] ^= 0x10;
            assert!(again(&damaged).is_none_or(|found| found == bytes), "damaged at {index}");
        }
    }
}
