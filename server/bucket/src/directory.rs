//! Objects as files below a directory, which several nodes may share.
//!
//! ```text
//! write .millstream-drafts/HASH-RANDOM.draft ──► sync it ──► link it to its name ──► sync the directories ──► remove the draft
//! ```
//! A link never replaces a file, also over NFS. A draft has neither the name nor the directory of its object, so no reader takes it for one.

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::sync::Semaphore;

use crate::bucket::OBJECT_BYTES_MAX;
use crate::{Creation, Error, ObjectName};

pub(crate) const DRAFTS: &str = ".millstream-drafts";
/// The writer of an older draft is taken for dead. If it lives, its write fails and is repeated.
pub(crate) const DRAFT_AGE_MAX: Duration = Duration::from_secs(3600);
const SWEPT_DRAFTS_MAX: usize = 1_000;
/// A call to a mount that hangs keeps its thread, even if its caller has given up.
const THREADS_MAX: usize = 8;

pub(crate) struct Directory {
    root: PathBuf,
    threads: Arc<Semaphore>,
}

impl Directory {
    pub(crate) fn new(root: PathBuf) -> Self {
        Directory {
            root,
            threads: Arc::new(Semaphore::new(THREADS_MAX)),
        }
    }

    pub(crate) async fn create(&self, name: &ObjectName, content: Bytes) -> Result<Creation, Error> {
        let root = self.root.clone();
        let name = name.clone();
        self.on_thread(move || create(&root, &name, &content)).await
    }

    pub(crate) async fn read(&self, name: &ObjectName) -> Result<Bytes, Error> {
        let path = self.root.join(name.as_str());
        self.on_thread(move || read(&path)).await
    }

    async fn on_thread<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let permit = self.threads.clone().acquire_owned().await;
        let worked = tokio::task::spawn_blocking(move || {
            let _permit = permit;
            work()
        });
        worked.await.map_err(|_| Error::Stopping)?
    }
}

fn create(root: &Path, name: &ObjectName, content: &[u8]) -> Result<Creation, Error> {
    let path = root.join(name.as_str());
    let directory = path.parent().expect("a name has a part");
    let drafts = root.join(DRAFTS);
    for needed in [&drafts, directory] {
        fs::create_dir_all(needed).map_err(|error| Error::of_file("create", needed, &error))?;
    }

    let prefix = draft_prefix(name);
    let random = getrandom::u64()
        .map_err(|error| Error::of_file("name a file in", &drafts, &io::Error::other(error.to_string())))?;
    let draft = drafts.join(format!("{prefix}{random:016x}.draft"));
    let linked = write_synced(&draft, content).and_then(|()| fs::hard_link(&draft, &path));
    // A draft that stays is swept later.
    let _ = fs::remove_file(&draft);

    let creation = match linked {
        Ok(()) => Creation::Created,
        // A rival that has won may also have swept the draft.
        Err(_) if path.is_file() => Creation::Exists,
        Err(error) => return Err(Error::of_file("write", &path, &error)),
    };

    // The writer of an existing file may have died before this step.
    sync_directories(root, directory)?;
    sweep(&drafts, &prefix);
    Ok(creation)
}

/// All drafts of one object begin with it.
pub(crate) fn draft_prefix(name: &ObjectName) -> String {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    format!("{:016x}-", hasher.finish())
}

fn write_synced(path: &Path, content: &[u8]) -> io::Result<()> {
    let mut file = File::create_new(path)?;
    file.write_all(content)?;
    file.sync_all()
}

/// Any of the directories on the way may be new, also the root.
fn sync_directories(root: &Path, innermost: &Path) -> Result<(), Error> {
    for directory in innermost.ancestors() {
        let synced = File::open(directory).and_then(|opened| opened.sync_all());
        match synced {
            Ok(()) => {}
            Err(error) if directory.starts_with(root) => return Err(Error::of_file("sync", directory, &error)),
            // One that is closed to this user, or read-only, has not been written by it.
            Err(_) => break,
        }
    }
    Ok(())
}

/// Removes what crashes have left: the drafts of an object that now exists, and all old ones. A failure loses only space.
fn sweep(drafts: &Path, finished_prefix: &str) {
    let entries = fs::read_dir(drafts).into_iter().flatten().flatten();
    for entry in entries.take(SWEPT_DRAFTS_MAX) {
        let modified = entry.metadata().and_then(|metadata| metadata.modified());
        let is_old = modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > DRAFT_AGE_MAX));

        if is_old || entry.file_name().to_string_lossy().starts_with(finished_prefix) {
            let _ = fs::remove_file(entry.path());
        }
    }
}

fn read(path: &Path) -> Result<Bytes, Error> {
    let read = File::open(path).and_then(|file| {
        let size = usize::try_from(file.metadata()?.len()).unwrap_or(usize::MAX);
        if size > OBJECT_BYTES_MAX {
            return Err(ErrorKind::FileTooLarge.into());
        }

        let mut content = Vec::with_capacity(size);
        file.take(size as u64).read_to_end(&mut content)?;
        Ok(content.into())
    });
    read.map_err(|error| Error::of_file("read", path, &error))
}
