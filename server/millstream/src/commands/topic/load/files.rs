//! The files of a load. Each is read several times, and only up to the length that it had at the start, because a log may grow.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::{Context, anyhow, ensure};
use ingest::{BadItem, Compression, Declared, Format, Input, Options, Plan, Position, Record, Source};
use model::causes::describe;

use super::arguments::with_flags;
use super::progress::Progress;

const BUFFER_BYTES: usize = 64 << 10;

pub(super) struct Files {
    pub(super) names: Vec<String>,
    pub(super) plan: Plan,
    progress: SharedProgress,
    total_bytes: u64,
}

/// Where a record comes from.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) struct Origin {
    pub(super) file: usize,
    pub(super) position: Position,
}

type SharedProgress = Arc<Mutex<Option<Progress>>>;

#[derive(Clone)]
struct FileSource {
    content: Content,
    length: u64,
    /// The length of all files before this one.
    bytes_before: u64,
    progress: SharedProgress,
}

#[derive(Clone)]
enum Content {
    /// It is not kept open, because a load can have thousands.
    Path(PathBuf),
    /// A pipe can be read only once.
    Copy(Arc<File>),
}

struct FileReader {
    source: FileSource,
    file: Arc<File>,
    position: u64,
}

impl Files {
    pub(super) fn survey(paths: &[PathBuf], options: Options) -> anyhow::Result<Self> {
        let progress = SharedProgress::default();
        let mut names = Vec::new();
        let mut sources: Vec<(Arc<dyn Source>, Declared)> = Vec::new();
        let mut total_bytes = 0;

        for path in paths {
            let name = if path == "-" {
                "standard input".to_owned()
            } else {
                path.display().to_string()
            };
            let (content, length) = Content::of(path).with_context(|| format!("cannot read {name}"))?;
            let source = FileSource {
                content,
                length,
                bytes_before: total_bytes,
                progress: progress.clone(),
            };

            let file_name = path.file_name().map(|name| name.to_string_lossy());
            sources.push((Arc::new(source), Declared::new(None, file_name.as_deref())));
            names.push(name);
            total_bytes += length;
        }

        let plan = showing(&progress, Progress::new("reading", total_bytes), || {
            Plan::find(sources, options)
        });
        let plan = plan.map_err(|failure| file_error(&names[failure.file], &failure.error))?;

        let has_lines = |wanted| {
            plan.files
                .iter()
                .position(|file| (file.format == Format::Lines) == wanted)
        };
        if let (Some(lines), Some(other)) = (has_lines(true), has_lines(false)) {
            anyhow::bail!(
                "{} has plain lines, but {} does not; load them separately, or set --format",
                names[lines],
                names[other]
            );
        }
        Ok(Files {
            names,
            plan,
            progress,
            total_bytes,
        })
    }

    /// Calls `visit` with the index of the file and each of its items.
    pub(super) fn for_each(
        &self,
        mut visit: impl FnMut(usize, Result<Record, BadItem>) -> anyhow::Result<()>,
    ) -> anyhow::Result<()> {
        for (file, name) in self.names.iter().enumerate() {
            let mut reader = self.plan.open(file).map_err(|error| file_error(name, &error))?;
            while let Some(item) = reader.read().map_err(|error| file_error(name, &error))? {
                visit(file, item)?;
            }
        }
        Ok(())
    }

    /// Shows how far `work` has read.
    pub(super) fn with_progress<T>(&self, activity: &'static str, work: impl FnOnce() -> T) -> T {
        showing(&self.progress, Progress::new(activity, self.total_bytes), work)
    }

    /// A message about one record.
    pub(super) fn about(&self, origin: Origin, message: &str) -> String {
        format!(
            "{}: {}: {}",
            self.names[origin.file],
            origin.position,
            with_flags(message)
        )
    }
}

impl Content {
    fn of(path: &Path) -> anyhow::Result<(Self, u64)> {
        if path == "-" {
            return Content::copy_of(io::stdin().lock());
        }

        let file = File::open(path)?;
        let metadata = file.metadata()?;
        ensure!(!metadata.is_dir(), "it is a directory");
        if metadata.is_file() {
            return Ok((Content::Path(path.to_owned()), metadata.len()));
        }
        Content::copy_of(file)
    }

    fn copy_of(mut input: impl Read) -> anyhow::Result<(Self, u64)> {
        let mut copy = tempfile::tempfile().context("cannot create a file in TMPDIR")?;
        let length = io::copy(&mut input, &mut copy).context("cannot copy it to TMPDIR")?;
        Ok((Content::Copy(Arc::new(copy)), length))
    }
}

impl Source for FileSource {
    fn open(&self) -> io::Result<Input> {
        let file = match &self.content {
            Content::Path(path) => Arc::new(File::open(path)?),
            Content::Copy(file) => file.clone(),
        };

        let mut input = BufReader::with_capacity(
            BUFFER_BYTES,
            FileReader {
                source: self.clone(),
                file,
                position: 0,
            },
        );
        match Compression::of(input.fill_buf()?) {
            Some(compression) => Ok(Box::new(BufReader::with_capacity(
                BUFFER_BYTES,
                compression.decoder(input)?,
            ))),
            None => Ok(Box::new(input)),
        }
    }
}

impl Read for FileReader {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let left = usize::try_from(self.source.length - self.position).unwrap_or(usize::MAX);
        let wanted = out.len().min(left);
        let count = self.file.read_at(&mut out[..wanted], self.position)?;
        if count == 0 && wanted > 0 {
            return Err(io::Error::other("the file has become shorter"));
        }

        self.position += count as u64;
        if let Some(progress) = &mut *self.source.progress.lock().unwrap_or_else(PoisonError::into_inner) {
            progress.show(self.source.bytes_before + self.position);
        }
        Ok(count)
    }
}

fn showing<T>(shared: &SharedProgress, progress: Progress, work: impl FnOnce() -> T) -> T {
    *shared.lock().unwrap_or_else(PoisonError::into_inner) = Some(progress);
    let result = work();
    *shared.lock().unwrap_or_else(PoisonError::into_inner) = None;
    result
}

fn file_error(name: &str, error: &ingest::Error) -> anyhow::Error {
    anyhow!("{name}: {}", with_flags(&describe(error)))
}
