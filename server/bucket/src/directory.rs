//! Objects as files below a directory, which several nodes may share.
//!
//! ```text
//! write .millstream-drafts/HASH-RANDOM.draft ──► sync it ──► link it to its name ──► sync the directories ──► remove the draft
//! ```
//! A link never replaces a file, also over NFS. A draft has neither the name nor the directory of its object, so no reader takes it for one.
//!
//! Other programs may write to the directory too. So no symbolic link below it is followed, and `create` removes only drafts.

mod listing;
mod versions;

use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{self, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rustix::fs::{AtFlags, Dir, FileType, Mode, OFlags, linkat, mkdirat, openat, statat, unlinkat};
use rustix::io::Errno;
use tokio::sync::Semaphore;

use crate::bucket::OBJECT_BYTES_MAX;
use crate::{Creation, Error, ObjectName};

pub(crate) const DRAFTS: &str = ".millstream-drafts";
/// The writer of an older draft is taken for dead. If it lives, its write fails and is repeated.
pub(crate) const DRAFT_AGE_MAX: Duration = Duration::from_secs(3600);
const DRAFT_SUFFIX: &str = ".draft";
/// A deletion removes the folders that it empties, also one that a writer has just made.
const LINK_ATTEMPTS_MAX: usize = 16;
const SWEPT_DRAFTS_MAX: usize = 1_000;
/// A call to a mount that hangs keeps its thread, even if its caller has given up.
const THREADS_MAX: usize = 8;
/// The modes of new files, before the umask. Other programs read the files of a sink, but an archive has password hashes and secrets.
const SHARED_MODE: Mode = Mode::from_raw_mode(0o666);
const ARCHIVE_MODE: Mode = Mode::from_raw_mode(0o660);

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
        self.on_thread(move || create(&root, &name, &content, SHARED_MODE))
            .await
    }

    pub(crate) async fn read(&self, name: &ObjectName) -> Result<Bytes, Error> {
        let root = self.root.clone();
        let name = name.clone();
        let reading =
            move || read(&root, &name).map_err(|error| Error::of_file("read", &root.join(name.as_str()), &error));
        self.on_thread(reading).await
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

fn create(root: &Path, name: &ObjectName, content: &[u8], mode: Mode) -> Result<Creation, Error> {
    let prefix = draft_prefix(name);
    let draft = Draft::write(root, name, &prefix, content, mode)?;

    let mut attempts = 1;
    let (creation, directories) = loop {
        match link(root, name, &draft) {
            Err(error) if error.kind() == ErrorKind::NotFound && attempts < LINK_ATTEMPTS_MAX => attempts += 1,
            linked => break linked.map_err(|error| Error::of_file("write", &root.join(name.as_str()), &error))?,
        }
    };

    // The writer of an existing file may have died before this step.
    let (folders, _) = split(name);
    sync_directories(root, &directories).map_err(|error| Error::of_file("sync", &root.join(folders), &error))?;
    sweep(&draft.folder, &prefix);
    Ok(creation)
}

/// Also returns the directories on the way to the object.
fn link(root: &Path, name: &ObjectName, draft: &Draft) -> io::Result<(Creation, Vec<File>)> {
    let (folders, file_name) = split(name);
    let directories = descend(root, folders, true)?;
    let directory = directories.last().expect("it has at least the root");

    match linkat(&draft.folder, &draft.name, directory, file_name, AtFlags::empty()) {
        Ok(()) => Ok((Creation::Created, directories)),
        // A rival that has won may also have swept the draft.
        Err(_) if open_file(directory, file_name).is_ok() => Ok((Creation::Exists, directories)),
        Err(errno) => Err(errno.into()),
    }
}

/// A synced file with the content of an object. It is removed when it is dropped.
struct Draft {
    folder: File,
    name: String,
}

impl Draft {
    fn write(root: &Path, object: &ObjectName, prefix: &str, content: &[u8], mode: Mode) -> Result<Self, Error> {
        let made = fs::create_dir_all(root).and_then(|()| open_folder(root, DRAFTS, true));
        let folder = made.map_err(|error| Error::of_file("create", &root.join(DRAFTS), &error))?;

        let unwritten = |error: io::Error| Error::of_file("write", &root.join(object.as_str()), &error);
        let random = getrandom::u64().map_err(|error| unwritten(io::Error::other(error.to_string())))?;
        let draft = Draft {
            folder,
            name: format!("{prefix}{random:016x}{DRAFT_SUFFIX}"),
        };
        write_synced(&draft.folder, &draft.name, content, mode).map_err(unwritten)?;
        Ok(draft)
    }
}

impl Drop for Draft {
    fn drop(&mut self) {
        // A draft that stays is swept later.
        let _ = unlinkat(&self.folder, &self.name, AtFlags::empty());
    }
}

fn split(name: &ObjectName) -> (&str, &str) {
    name.as_str().rsplit_once('/').unwrap_or(("", name.as_str()))
}

/// Opens the root and each of the folders below it, in that order.
fn descend(root: &Path, folders: &str, creates: bool) -> io::Result<Vec<File>> {
    let mut opened = vec![File::open(root)?];
    for folder in folders.split('/').filter(|folder| !folder.is_empty()) {
        let parent = opened.last().expect("it has the root");
        if creates
            && let Err(errno) = mkdirat(parent, folder, Mode::from_raw_mode(0o777))
            && errno != Errno::EXIST
        {
            return Err(errno.into());
        }
        opened.push(open_at(parent, folder, OFlags::DIRECTORY)?);
    }
    Ok(opened)
}

fn open_folder(root: &Path, folders: &str, creates: bool) -> io::Result<File> {
    Ok(descend(root, folders, creates)?
        .pop()
        .expect("it has at least the root"))
}

/// `None` if something below the root is missing. A missing root is an error, because its disk may not be mounted.
fn if_there<T>(root: &Path, outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Ok(found) => Ok(Some(found)),
        Err(error) if error.kind() == ErrorKind::NotFound && root.is_dir() => Ok(None),
        Err(error) if error.kind() == ErrorKind::NotFound => Err(io::Error::new(
            ErrorKind::NotFound,
            format!("the directory {} does not exist: create or mount it", root.display()),
        )),
        Err(error) => Err(error),
    }
}

fn open_at(directory: &File, name: &str, flags: OFlags) -> io::Result<File> {
    let is_link = || {
        let status = statat(directory, name, AtFlags::SYMLINK_NOFOLLOW);
        status.is_ok_and(|status| FileType::from_raw_mode(status.st_mode) == FileType::Symlink)
    };

    match openat(directory, name, flags | OFlags::NOFOLLOW | OFlags::CLOEXEC, SHARED_MODE) {
        Ok(opened) => Ok(opened.into()),
        Err(_) if is_link() => Err(io::Error::other(format!(
            "{name} is a symbolic link, which is not followed"
        ))),
        Err(errno) => Err(errno.into()),
    }
}

fn open_file(directory: &File, name: &str) -> io::Result<File> {
    // Opening a pipe would otherwise wait for a writer.
    let file = open_at(directory, name, OFlags::NONBLOCK)?;
    if !file.metadata()?.is_file() {
        return Err(io::Error::other("it is not a regular file"));
    }
    Ok(file)
}

/// All drafts of one object begin with it.
pub(crate) fn draft_prefix(name: &ObjectName) -> String {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    format!("{:016x}-", hasher.finish())
}

fn write_synced(directory: &File, name: &str, content: &[u8], mode: Mode) -> io::Result<()> {
    // An exclusive creation follows no symbolic link.
    let flags = OFlags::WRONLY | OFlags::CREATE | OFlags::EXCL | OFlags::CLOEXEC;
    let mut file = File::from(openat(directory, name, flags, mode)?);
    file.write_all(content)?;
    file.sync_all()
}

/// Any of the directories on the way may be new, also those above the root.
fn sync_directories(root: &Path, opened: &[File]) -> io::Result<()> {
    opened.iter().try_for_each(File::sync_all)?;

    // One that is closed to this user, or read-only, has not been written by it.
    let mut above = root.ancestors().filter(|ancestor| *ancestor != root);
    let _ = above.try_for_each(|ancestor| File::open(ancestor)?.sync_all());
    Ok(())
}

/// Removes what crashes have left: the drafts of an object that now exists, and all old ones. A failure loses only space.
fn sweep(drafts: &File, finished_prefix: &str) {
    let entries = Dir::read_from(drafts).into_iter().flatten().map_while(Result::ok);
    for entry in entries.take(SWEPT_DRAFTS_MAX) {
        let Some(name) = entry
            .file_name()
            .to_str()
            .ok()
            .filter(|name| name.ends_with(DRAFT_SUFFIX))
        else {
            continue;
        };
        let modified = open_file(drafts, name).and_then(|draft| draft.metadata()?.modified());
        let is_old = modified.is_ok_and(|time| time.elapsed().is_ok_and(|age| age > DRAFT_AGE_MAX));

        if is_old || name.starts_with(finished_prefix) {
            let _ = unlinkat(drafts, name, AtFlags::empty());
        }
    }
}

fn read(root: &Path, name: &ObjectName) -> io::Result<Bytes> {
    let (folders, file_name) = split(name);
    let directory = open_folder(root, folders, false)?;
    let file = open_file(&directory, file_name)?;
    let size = usize::try_from(file.metadata()?.len()).unwrap_or(usize::MAX);
    if size > OBJECT_BYTES_MAX {
        return Err(ErrorKind::FileTooLarge.into());
    }

    let mut content = Vec::with_capacity(size);
    file.take(size as u64).read_to_end(&mut content)?;
    Ok(content.into())
}
