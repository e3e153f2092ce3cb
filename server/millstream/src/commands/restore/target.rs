//! The log directories that a restore fills.
//!
//! Each has a marker file from before the first write until all of them are complete and durable. A node does not start on a marked
//! directory, and the next restore empties it. The directories are filled in place, because one can be the root of a volume.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use config::BrokerSettings;
use model::DirectoryId;
use storage::log_directory::{self, MetaProperties};
use storage::{Disk, LogDirectory, RealDisk};

use crate::directories::draw;

const MARKER: &str = ".millstream_restoring";
const LOST_AND_FOUND: &str = "lost+found";

pub(super) struct Target {
    /// Those of `log.dirs` in their order, and then `metadata.log.dir` if it is not among them.
    directories: Vec<LogDirectory<RealDisk>>,
    log_directory_count: usize,
    metadata_directory: (PathBuf, DirectoryId),
    /// Their locks keep a second restore out.
    _markers: Vec<File>,
}

impl Target {
    /// Formats the directories. The first gets the id `first_id`.
    pub(super) fn claim(settings: &BrokerSettings, cluster_id: &str, first_id: DirectoryId) -> anyhow::Result<Self> {
        let mut paths = Vec::from_iter(settings.log.directories.iter().map(PathBuf::from));
        let log_directory_count = paths.len();
        let mut metadata_directory = (PathBuf::from(&settings.log.metadata_directory), first_id);
        if !paths.contains(&metadata_directory.0) {
            paths.push(metadata_directory.0.clone());
        }
        paths.iter().try_for_each(|path| check_unused(path))?;

        let mut markers = Vec::new();
        for path in &paths {
            markers.push(mark(path).with_context(|| format!("cannot prepare {}", path.display()))?);
        }

        let mut directories = Vec::new();
        for path in &paths {
            let id = if directories.is_empty() { first_id } else { draw()? };
            if *path == metadata_directory.0 {
                metadata_directory.1 = id;
            }
            let properties = MetaProperties {
                version: 1,
                cluster_id: Some(cluster_id.to_owned()),
                node_id: Some(settings.node_id),
                directory_id: Some(id),
            };
            let opened = log_directory::format(&RealDisk, path, &properties)
                .and_then(|()| LogDirectory::open(RealDisk, path, id));
            directories.push(opened.with_context(|| format!("cannot format {}", path.display()))?);
        }

        Ok(Target {
            directories,
            log_directory_count,
            metadata_directory,
            _markers: markers,
        })
    }

    /// Those that take partitions.
    pub(super) fn log_directories(&mut self) -> &mut [LogDirectory<RealDisk>] {
        &mut self.directories[..self.log_directory_count]
    }

    pub(super) fn metadata_directory(&self) -> (&Path, DirectoryId) {
        (&self.metadata_directory.0, self.metadata_directory.1)
    }

    /// Leaves the directories as a clean shutdown in `broker_epoch` does. The controller then trusts their logs.
    pub(super) fn finish(self, broker_epoch: Option<i64>) -> anyhow::Result<()> {
        let unfinished = |directory: &LogDirectory<RealDisk>| format!("cannot finish {}", directory.path().display());

        for directory in &self.directories {
            let close = || {
                directory.write_recovery_points()?;
                directory.write_log_starts()?;
                directory.write_high_watermarks()?;
                directory.mark_clean(broker_epoch)
            };
            close().with_context(|| unfinished(directory))?;
        }

        for directory in &self.directories {
            fs::remove_file(directory.path().join(MARKER)).with_context(|| unfinished(directory))?;
        }
        for directory in &self.directories {
            RealDisk
                .sync_directory(directory.path())
                .with_context(|| unfinished(directory))?;
        }
        Ok(())
    }
}

/// Fails if a restore has begun to fill the directory, and has not finished.
pub(crate) fn check_no_unfinished_restore(path: &Path) -> anyhow::Result<()> {
    ensure!(
        !path.join(MARKER).exists(),
        "{} was left by an unfinished restore: run `millstream backup restore` again",
        path.display()
    );
    Ok(())
}

fn check_unused(path: &Path) -> anyhow::Result<()> {
    if path.join(MARKER).exists() {
        return Ok(());
    }

    match contents(path) {
        Ok(entries) => match entries.first() {
            Some(entry) => bail!(
                "{} is not empty: it has {}; a restore needs empty log directories",
                path.display(),
                entry.file_name().display()
            ),
            None => Ok(()),
        },
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(error).with_context(|| format!("cannot list {}", path.display())),
    }
}

/// Also removes what an earlier attempt has left.
fn mark(path: &Path) -> anyhow::Result<File> {
    fs::create_dir_all(path)?;
    let marker = File::create(path.join(MARKER))?;
    match marker.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => bail!("another restore is filling it"),
        Err(TryLockError::Error(error)) => return Err(error.into()),
    }
    RealDisk.sync_directory(path)?;

    for entry in contents(path)? {
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(marker)
}

fn contents(path: &Path) -> io::Result<Vec<fs::DirEntry>> {
    let mut entries = fs::read_dir(path)?.collect::<io::Result<Vec<_>>>()?;
    entries.retain(|entry| entry.file_name() != MARKER && entry.file_name() != LOST_AND_FOUND);
    Ok(entries)
}

#[cfg(test)]
mod tests {
    use config::{ServerProperties, Setting};

    use super::*;

    fn claim(paths: &[&Path]) -> anyhow::Result<Target> {
        let setting = Setting {
            name: "log.dirs".to_owned(),
            value: cli::output::joined(paths.iter().map(|path| path.display()), ","),
        };
        let loaded = ServerProperties::single_node().with_settings([setting]).load().unwrap();
        Target::claim(
            &BrokerSettings::resolve(&loaded.configs).unwrap(),
            "cluster",
            draw().unwrap(),
        )
    }

    fn refusal(paths: &[&Path]) -> String {
        format!("{:#}", claim(paths).err().unwrap())
    }

    #[test]
    fn an_unfinished_restore_is_replaced_and_a_finished_one_is_kept() {
        let temporary = tempfile::tempdir().unwrap();
        let first = temporary.path().join("1");
        let second = temporary.path().join("2");
        let paths = [&*first, &*second];

        let unfinished = claim(&paths).unwrap();
        fs::create_dir(second.join("orders-0")).unwrap();
        assert!(refusal(&paths).contains("another restore is filling it"));
        drop(unfinished);
        assert!(paths.iter().all(|path| check_no_unfinished_restore(path).is_err()));

        claim(&paths).unwrap().finish(Some(7)).unwrap();
        assert!(!second.join("orders-0").exists());
        assert!(paths.iter().all(|path| check_no_unfinished_restore(path).is_ok()));
        assert!(refusal(&paths).contains("is not empty"));
    }

    #[test]
    fn one_directory_with_a_file_keeps_all_untouched() {
        let temporary = tempfile::tempdir().unwrap();
        let first = temporary.path().join("1");
        let second = temporary.path().join("2");
        fs::create_dir_all(second.join(LOST_AND_FOUND)).unwrap();
        fs::write(second.join("notes"), "keep").unwrap();

        assert!(refusal(&[&first, &second]).contains("it has notes"));
        assert!(!first.exists() && !second.join(MARKER).exists());

        fs::remove_file(second.join("notes")).unwrap();
        claim(&[&first, &second]).unwrap();
        assert!(second.join(LOST_AND_FOUND).exists());
    }
}
