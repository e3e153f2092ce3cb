//! Builds the batches and logs for the benchmarks. Read-only logs are built once and reused.
//!
//! The record at offset n has the timestamp [`EPOCH_MS`] + n, so the result of a timestamp lookup is known.

use std::error::Error;
use std::io::IoSlice;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use model::record_batch::{BatchBuilder, BatchOptions};
use model::{LeaderEpoch, Offset, Timestamp};
use storage::disk::OpenMode;
use storage::{AppendAs, Disk, File, GuardedDisk, LogOptions, Origin, PartitionLog, RealDisk, Start};

/// The log type that the broker uses.
pub(crate) type Log = PartitionLog<GuardedDisk<RealDisk>>;
pub(crate) type Outcome<T> = Result<T, Box<dyn Error>>;

pub(crate) const EPOCH_MS: i64 = 1_700_000_000_000;
pub(crate) const ROLE: AppendAs = AppendAs::Leader {
    epoch: LeaderEpoch::new(0),
    origin: Origin::Client,
};
const VALUE: [u8; 100] = [b'.'; 100];
/// How many logs are opened at once.
pub(crate) const OPENED_LOGS: u64 = 1000;
const KEYS: u64 = 100_000;
/// The number of segments in the log to compact.
const COMPACTED_SEGMENTS: u64 = 4;
/// The extension of the marker file for a completed log. It holds the target size and the end offset.
const MADE: &str = "made";

/// The layout of a batch: a single 100-byte record, or as many as fit in a size limit.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct Shape {
    pub(crate) name: &'static str,
    batch_bytes: usize,
}

pub(crate) const ONE: Shape = Shape {
    name: "one",
    batch_bytes: 1,
};
pub(crate) const KIB_16: Shape = Shape {
    name: "16k",
    batch_bytes: 16 << 10,
};
pub(crate) const MIB_1: Shape = Shape {
    name: "1m",
    batch_bytes: 1 << 20,
};
/// A record's own bytes besides its key and value, at most.
const RECORD_OVERHEAD_BYTES: usize = 20;

impl Shape {
    /// A batch whose first record is to get this offset; `key` gives each record's.
    pub(crate) fn batch(self, first_offset: i64, mut key: impl FnMut() -> Option<[u8; 8]>) -> Outcome<Bytes> {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        loop {
            let at = Timestamp::from_millis(EPOCH_MS + first_offset + i64::from(builder.record_count()));
            let key = key();
            builder.append(at, key.as_ref().map(<[u8; 8]>::as_slice), Some(&VALUE), &[])?;
            if builder.uncompressed_bytes() + VALUE.len() + RECORD_OVERHEAD_BYTES > self.batch_bytes {
                return Ok(builder.build()?);
            }
        }
    }
}

/// A cleanly closed log.
pub(crate) struct PreparedLog {
    path: PathBuf,
    end: Offset,
}

impl PreparedLog {
    fn clean(&self) -> Start {
        Start {
            clean: true,
            recovery_point: self.end,
            ..Start::default()
        }
    }
}

/// A deterministic pseudorandom sequence.
pub(crate) struct Numbers(u64);

impl Numbers {
    pub(crate) fn new() -> Self {
        Numbers(1)
    }

    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        self.0 = self
            .0
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % bound
    }
}

/// The directory and size of the benchmark logs.
pub(crate) struct LogFixtures {
    directory: PathBuf,
    pub(crate) log_bytes: u64,
    /// Whether to pre-fault page cache before writing. Disabled when profiling.
    provides: bool,
    disk: GuardedDisk<RealDisk>,
}

impl LogFixtures {
    pub(crate) fn new(directory: PathBuf, log_bytes: u64, provides: bool) -> Self {
        let disk = GuardedDisk::new(RealDisk, &directory);
        LogFixtures {
            directory,
            log_bytes,
            provides,
            disk,
        }
    }

    pub(crate) fn now() -> Timestamp {
        Timestamp::from_millis(EPOCH_MS)
    }

    /// An empty log in a directory of its own.
    pub(crate) fn empty(&self, bytes: u64) -> Outcome<Log> {
        remove(&self.work())?;
        if self.provides {
            self.provide(bytes)?;
        }
        self.open(&self.work(), LogOptions::default(), Start::default())
    }

    /// Pre-faults `bytes` of page cache. Otherwise, faulting in pages that were returned to the hypervisor would
    /// dominate the cost of a write.
    fn provide(&self, bytes: u64) -> Outcome<()> {
        let path = self.directory.join("ballast");
        let file = self.disk.open(&path, OpenMode::Replace)?;
        let block = vec![1; 1 << 20];
        for position in (0..bytes).step_by(block.len()) {
            file.write_all_at(&[IoSlice::new(&block)], position)?;
        }
        Ok(self.disk.remove_file(&path)?)
    }

    pub(crate) fn remove_work(&self) -> Outcome<()> {
        remove(&self.work())
    }

    fn work(&self) -> PathBuf {
        self.directory.join("work-0")
    }

    fn open(&self, path: &Path, options: LogOptions, start: Start) -> Outcome<Log> {
        let (log, recovery) = PartitionLog::open(self.disk.clone(), path, options, start, Self::now())?;
        if recovery.bytes_cut > 0 || !recovery.damage.is_empty() || start.clean && recovery.bytes_read > 0 {
            return Err(format!("{} is not as it was left: {recovery:?}", path.display()).into());
        }
        Ok(log)
    }

    /// Opens a cleanly closed log.
    pub(crate) fn open_clean(&self, made: &PreparedLog) -> Outcome<Log> {
        self.open(&made.path, LogOptions::default(), made.clean())
    }

    /// Opens a log with full recovery. The caller must close it cleanly.
    pub(crate) fn recover(&self, made: &PreparedLog) -> Outcome<Log> {
        self.open(&made.path, LogOptions::default(), Start::default())
    }

    /// A log of `log_bytes` in such batches.
    pub(crate) fn filled(&self, shape: Shape) -> Outcome<PreparedLog> {
        self.made(&format!("{}-0", shape.name), |path| {
            let mut log = self.open(path, LogOptions::default(), Start::default())?;
            fill(&mut log, shape, self.log_bytes, || None)?;
            Ok(log.close()?)
        })
    }

    /// Like [`LogFixtures::filled`], with all batches in sealed segments, whose indexes are not in memory.
    pub(crate) fn sealed(&self, shape: Shape) -> Outcome<PreparedLog> {
        self.made(&format!("sealed-{}-0", shape.name), |path| {
            let mut log = self.open(path, LogOptions::default(), Start::default())?;
            fill(&mut log, shape, self.log_bytes, || None)?;
            log.roll(Self::now())?;
            Ok(log.close()?)
        })
    }

    /// A log of `log_bytes` that has most of its keys many times, all of it in segments that may be compacted.
    fn keyed(&self) -> Outcome<PreparedLog> {
        self.made("keyed-0", |path| {
            let mut log = self.open(path, self.compacted(), Start::default())?;
            let mut numbers = Numbers::new();
            fill(&mut log, KIB_16, self.log_bytes, || {
                Some(numbers.below(KEYS).to_be_bytes())
            })?;
            log.roll(Self::now())?;
            Ok(log.close()?)
        })
    }

    /// Opens a copy of the keyed log. Segment files are hard-linked, because compaction never modifies them.
    pub(crate) fn to_compact(&self) -> Outcome<Log> {
        let (from, to) = (self.keyed()?, self.work());
        remove(&to)?;
        std::fs::create_dir(&to)?;
        for entry in std::fs::read_dir(&from.path)? {
            let entry = entry?;
            let target = to.join(entry.file_name());
            if entry.path().extension().is_some_and(|extension| extension == "log") && entry.metadata()?.len() > 0 {
                std::fs::hard_link(entry.path(), target)?;
            } else {
                std::fs::copy(entry.path(), target)?;
            }
        }
        self.open(&to, self.compacted(), from.clean())
    }

    fn compacted(&self) -> LogOptions {
        LogOptions {
            compact: true,
            delete: false,
            segment_size_bytes: u32::try_from(self.log_bytes / COMPACTED_SEGMENTS).unwrap_or(u32::MAX),
            ..LogOptions::default()
        }
    }

    /// Builds logs with one batch each.
    pub(crate) fn many(&self) -> Outcome<Vec<PreparedLog>> {
        let paths: Vec<PathBuf> = (0..OPENED_LOGS)
            .map(|number| self.directory.join(format!("many-{number}")))
            .collect();
        let made = self.made("many", |_| {
            let mut end = Offset::ZERO;
            for path in &paths {
                let mut log = self.open(path, LogOptions::default(), Start::default())?;
                fill(&mut log, KIB_16, 1, || None)?;
                end = log.close()?;
            }
            Ok(end)
        })?;
        Ok(paths
            .into_iter()
            .map(|path| PreparedLog { path, end: made.end })
            .collect())
    }

    /// Builds a log unless it exists. `make` returns its end offset.
    fn made(&self, name: &str, make: impl FnOnce(&Path) -> Outcome<Offset>) -> Outcome<PreparedLog> {
        let path = self.directory.join(name);
        let sign = self.directory.join(format!("{name}.{MADE}"));
        if let Some(end) = std::fs::read_to_string(&sign).ok().and_then(|text| self.end_in(&text)) {
            return Ok(PreparedLog { path, end });
        }
        remove(&path)?;
        let end = make(&path)?;
        std::fs::write(sign, format!("{} {end}", self.log_bytes))?;
        Ok(PreparedLog { path, end })
    }

    /// Reads the end offset from a marker. Returns `None` if the log has another size.
    fn end_in(&self, sign: &str) -> Option<Offset> {
        let (bytes, end) = sign.split_once(' ')?;
        (bytes == self.log_bytes.to_string()).then_some(Offset::new(end.parse().ok()?))
    }
}

fn fill(log: &mut Log, shape: Shape, bytes: u64, mut key: impl FnMut() -> Option<[u8; 8]>) -> Outcome<()> {
    let mut written = 0;
    while written < bytes {
        let batch = shape.batch(log.log_end_offset().get(), &mut key)?;
        // The clock advances with the record timestamps, as it does for a producer.
        let now = Timestamp::from_millis(EPOCH_MS + log.log_end_offset().get());
        written += log.append(&batch, ROLE, now)?.size_bytes as u64;
    }
    Ok(())
}

fn remove(path: &Path) -> Outcome<()> {
    match std::fs::remove_dir_all(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
        _ => Ok(()),
    }
}
