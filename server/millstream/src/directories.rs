//! Prepares the log directories at startup: creates and formats new ones, locks them and checks that they are
//! consistent.
//!
//! A directory with a disk error is taken offline, unless it holds the metadata log or is the only one. A directory of
//! another node or cluster fails the startup.

use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use broker::LogDisk;
use config::BrokerSettings;
use model::{BrokerId, Uuid};
use storage::disk::is_out_of_files;
use storage::log_directory::{DirectoryError, META_PROPERTIES, MetaProperties, MetaPropertiesError};
use storage::transfer::unfinished_directory;
use storage::{CheckpointError, LogDirectory, RealDisk};
use tracing::error;

use crate::commands::restore::check_no_unfinished_restore;

/// The maximum attempts to generate a valid random id.
const DRAWS_MAX: usize = 100;
const METADATA_LOG: &str = "__cluster_metadata-0";

/// The open log directories. Each is locked against other processes while it is open.
pub(crate) struct Directories {
    pub(crate) cluster_id: String,
    pub(crate) opened: Vec<LogDirectory<LogDisk>>,
    /// The directories that are unusable because of disk errors.
    pub(crate) missing: Vec<PathBuf>,
    /// The directory of the metadata log and its id, which identifies the voter.
    pub(crate) metadata_directory: PathBuf,
    pub(crate) metadata_directory_id: Uuid,
    pub(crate) metadata_disk: LogDisk,
}

impl Directories {
    /// Opens the directories. If none is formatted yet, calls `format`.
    pub(crate) fn open(
        settings: &BrokerSettings,
        format: impl FnOnce(&[PathBuf], &Path) -> anyhow::Result<()>,
    ) -> anyhow::Result<Self> {
        let mut paths: Vec<PathBuf> = settings.log.directories.iter().map(PathBuf::from).collect();
        let metadata_directory = PathBuf::from(&settings.log.metadata_directory);
        if !paths.contains(&metadata_directory) {
            paths.push(metadata_directory.clone());
        }
        paths.iter().try_for_each(|path| check_no_unfinished_restore(path))?;
        check_not_zookeeper(&paths, &metadata_directory)?;
        check_metadata_location(&paths, &metadata_directory)?;
        let mut missing = Vec::new();
        let mut usable = Vec::new();
        for path in paths {
            let unfinished = unfinished_directory(&path);
            if unfinished.exists() {
                bail!(
                    "{} was left by an unfinished import: run the import again, or remove that directory",
                    unfinished.display()
                );
            }
            match std::fs::create_dir_all(&path).and_then(|()| std::fs::read_dir(&path)) {
                Ok(_) => usable.push(path),
                Err(error) => leave_out(path, &metadata_directory, error.into(), &mut missing)?,
            }
        }
        if usable.iter().all(|path| !path.join(META_PROPERTIES).exists()) {
            if let Some(path) = missing.first() {
                bail!(
                    "cannot use {}: all log directories must be available to format a new cluster",
                    path.display()
                );
            }
            for path in &usable {
                check_empty(path)?;
            }
            format(&usable, &metadata_directory)?;
        }
        let mut opened = Vec::new();
        for path in usable {
            let disk = LogDisk::new(RealDisk, &path);
            let directory = LogDirectory::open(disk.clone(), &path, draw()?);
            match directory {
                Ok(directory) => {
                    if let Err(error) = disk.set_reserve(settings.log.reserve_bytes) {
                        error!(directory = %path.display(), %error, "cannot allocate the disk space reserve");
                    }
                    opened.push(directory);
                }
                Err(error) if is_disk_error(&error) => {
                    leave_out(path, &metadata_directory, error.into(), &mut missing)?
                }
                Err(error) => return Err(error.into()),
            }
        }
        let cluster_id = check(&opened, settings.node_id)?;
        let holds_metadata = opened.iter().find(|directory| directory.path() == metadata_directory);
        let metadata_disk = holds_metadata.map(|directory| directory.disk().clone());
        let metadata_directory_id = holds_metadata
            .and_then(|directory| directory.properties().directory_id)
            .context("the metadata directory has no id")?;
        Ok(Directories {
            cluster_id,
            opened,
            missing,
            metadata_directory,
            metadata_directory_id,
            metadata_disk: metadata_disk.context("the metadata directory is not open")?,
        })
    }
}

/// Reads the cluster id of a formatted node. Unlike opening a directory, this changes nothing in it.
pub(crate) fn stored_cluster_id(settings: &BrokerSettings) -> Option<String> {
    MetaProperties::read(&RealDisk, Path::new(&settings.log.metadata_directory))
        .ok()?
        .cluster_id
}

/// Rejects the data of a ZooKeeper-mode broker before anything in it changes: opening would upgrade `meta.properties`.
fn check_not_zookeeper(paths: &[PathBuf], metadata_directory: &Path) -> anyhow::Result<()> {
    let is_zookeeper = |path: &&PathBuf| MetaProperties::read(&RealDisk, path).is_ok_and(|it| it.version == 0);
    if !metadata_directory.join(METADATA_LOG).exists()
        && let Some(path) = paths.iter().find(is_zookeeper)
    {
        bail!(
            "{} belongs to a Kafka broker that keeps its metadata in ZooKeeper. Use an empty directory, or migrate that broker \
             to KRaft and run `millstream log import`",
            path.display()
        );
    }
    Ok(())
}

/// Rejects a configuration that looks for the metadata log in the wrong directory, as after reordering `log.dirs`.
fn check_metadata_location(paths: &[PathBuf], metadata_directory: &Path) -> anyhow::Result<()> {
    if matches!(metadata_directory.join(METADATA_LOG).try_exists(), Ok(false))
        && let Some(path) = paths.iter().find(|path| path.join(METADATA_LOG).exists())
    {
        bail!(
            "the metadata log is in {0}, not in {1}: set metadata.log.dir={0} (the default is the first of log.dirs)",
            path.display(),
            metadata_directory.display()
        );
    }
    Ok(())
}

/// Checks that an unformatted directory holds no records.
fn check_empty(path: &Path) -> anyhow::Result<()> {
    if let Some(data) = first_log(path)? {
        bail!(
            "{} holds records, but {} has no {META_PROPERTIES}, so their cluster is unknown: restore the file, or \
             move the data elsewhere",
            data.display(),
            path.display()
        );
    }
    Ok(())
}

/// Takes a directory offline, or fails if the node cannot start without it.
fn leave_out(
    path: PathBuf,
    metadata_directory: &Path,
    error: anyhow::Error,
    missing: &mut Vec<PathBuf>,
) -> anyhow::Result<()> {
    let mut causes = error.chain().filter_map(|cause| cause.downcast_ref());
    if causes.any(is_out_of_files) {
        return Err(error).with_context(|| {
            format!(
                "cannot open {}: the open file limit is too low (ulimit -n)",
                path.display()
            )
        });
    }
    if path == metadata_directory {
        return Err(error).with_context(|| format!("cannot use {}, which holds the metadata log", path.display()));
    }
    error!(directory = %path.display(), error = format!("{error:#}"), "the log directory cannot be used and is offline");
    missing.push(path);
    Ok(())
}

/// Whether the error is an I/O error rather than invalid content.
fn is_disk_error(error: &DirectoryError) -> bool {
    matches!(
        error,
        DirectoryError::Io(_)
            | DirectoryError::MetaProperties(MetaPropertiesError::Io { .. })
            | DirectoryError::Checkpoint(CheckpointError::Io { .. })
    )
}

/// Returns the first non-empty log file, if any. A directory that has one is never formatted.
fn first_log(directory: &Path) -> anyhow::Result<Option<PathBuf>> {
    let list = |path: &Path| {
        let entries = std::fs::read_dir(path).with_context(|| format!("cannot list {}", path.display()))?;
        let paths: Result<Vec<_>, _> = entries.map(|entry| entry.map(|entry| entry.path())).collect();
        paths.with_context(|| format!("cannot list {}", path.display()))
    };
    for folder in list(directory)? {
        // lost+found belongs to root and is not a log.
        if !folder.is_dir() || folder.ends_with("lost+found") {
            continue;
        }
        for file in list(&folder)? {
            let is_log = file.extension().is_some_and(|ending| ending == "log");
            if is_log && std::fs::metadata(&file).is_ok_and(|metadata| metadata.len() > 0) {
                return Ok(Some(file));
            }
        }
    }
    Ok(None)
}

/// Checks that all directories belong to this node and one cluster, and have distinct ids. Returns the cluster id.
fn check(opened: &[LogDirectory<LogDisk>], node_id: BrokerId) -> anyhow::Result<String> {
    let mut cluster_id = None;
    let mut ids = Vec::new();
    for directory in opened {
        let MetaProperties {
            cluster_id: cluster,
            node_id: node,
            directory_id,
            ..
        } = directory.properties().clone();
        let path = directory.path().display();
        if let Some(node) = node.filter(|node| *node != node_id) {
            bail!("{path} belongs to node {node}, but the configuration has node.id={node_id}");
        }
        let cluster = cluster.with_context(|| format!("{path} has no cluster.id"))?;
        match &cluster_id {
            Some(known) if *known != cluster => {
                bail!("{path} belongs to cluster {cluster}, but other log directories belong to {known}")
            }
            _ => cluster_id = Some(cluster),
        }
        let id = directory_id.with_context(|| format!("{path} has no directory.id"))?;
        if id.is_reserved() || ids.contains(&id) {
            bail!("directory.id {id} of {path} is reserved or used by another directory");
        }
        ids.push(id);
    }
    cluster_id.context("there are no log directories")
}

/// Generates a random id.
pub(crate) fn draw() -> anyhow::Result<Uuid> {
    let draws = (0..DRAWS_MAX).map_while(|_| {
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).ok().map(|()| bytes)
    });
    Uuid::from_entropy(draws).context("cannot get random bytes from the operating system")
}

#[cfg(test)]
mod tests {
    use config::{ServerProperties, Setting};
    use storage::log_directory;

    use super::*;

    #[test]
    fn only_records_keep_a_directory_from_being_founded() {
        let temporary = tempfile::tempdir().unwrap();
        let path = temporary.path();
        assert_eq!(first_log(path).unwrap(), None);
        std::fs::create_dir_all(path.join("__cluster_metadata-0")).unwrap();
        std::fs::write(
            path.join("__cluster_metadata-0/00000000000000000000-0000000000.checkpoint"),
            "x",
        )
        .unwrap();
        std::fs::create_dir_all(path.join("lost+found")).unwrap();
        std::fs::create_dir_all(path.join("t-0")).unwrap();
        let log = path.join("t-0/00000000000000000000.log");
        std::fs::write(&log, "").unwrap();
        assert_eq!(first_log(path).unwrap(), None, "what a start that was cut short leaves");
        std::fs::write(&log, "batch").unwrap();
        assert_eq!(first_log(path).unwrap(), Some(log));
    }

    fn open(folders: &[&Path]) -> anyhow::Result<Directories> {
        let names: Vec<&str> = folders.iter().map(|folder| folder.to_str().unwrap()).collect();
        let setting = Setting {
            name: "log.dirs".to_owned(),
            value: names.join(","),
        };
        let configs = ServerProperties::single_node()
            .with_settings([setting])
            .load()
            .unwrap()
            .configs;
        let settings = BrokerSettings::resolve(&configs).unwrap();
        Directories::open(&settings, |paths, _| {
            for path in paths {
                let properties = MetaProperties {
                    version: 1,
                    cluster_id: Some("c".to_owned()),
                    node_id: Some(settings.node_id),
                    directory_id: Some(draw()?),
                };
                log_directory::format(&RealDisk, path, &properties)?;
            }
            Ok(())
        })
    }

    fn ids(found: &Directories) -> Vec<Option<Uuid>> {
        let opened = found.opened.iter();
        opened.map(|directory| directory.properties().directory_id).collect()
    }

    #[test]
    fn an_unusable_directory_is_skipped_unless_it_holds_the_metadata_log() {
        let temporary = tempfile::tempdir().unwrap();
        let (first, second) = (temporary.path().join("1"), temporary.path().join("2"));
        let known = ids(&open(&[&first, &second]).unwrap());
        std::fs::rename(&second, temporary.path().join("away")).unwrap();
        std::fs::write(&second, "no directory").unwrap();
        let found = open(&[&first, &second]).unwrap();
        assert_eq!(
            (ids(&found), found.missing.as_slice()),
            (known[..1].to_vec(), &[second.clone()][..])
        );
        drop(found);
        let refused = open(&[&second, &first]).err().unwrap();
        assert!(
            format!("{refused:#}").contains("which holds the metadata log"),
            "{refused:#}"
        );
        std::fs::remove_file(&second).unwrap();
        std::fs::rename(temporary.path().join("away"), &second).unwrap();
        let found = open(&[&first, &second]).unwrap();
        assert_eq!((ids(&found), found.missing.len()), (known, 0));
    }

    #[test]
    fn a_metadata_log_in_another_listed_directory_is_named() {
        let temporary = tempfile::tempdir().unwrap();
        let (first, second) = (temporary.path().join("1"), temporary.path().join("2"));
        open(&[&first, &second]).unwrap();
        std::fs::create_dir(first.join(METADATA_LOG)).unwrap();
        let refused = open(&[&second, &first]).err().unwrap().to_string();
        assert!(
            refused.contains(&format!("metadata.log.dir={}", first.display())),
            "{refused}"
        );
    }

    #[test]
    fn a_directory_is_not_left_out_for_a_want_of_open_files() {
        let mut missing = Vec::new();
        let mut leave = |errno: rustix::io::Errno| {
            let error = DirectoryError::from(std::io::Error::from(errno));
            leave_out("/2".into(), Path::new("/1"), error.into(), &mut missing)
        };
        leave(rustix::io::Errno::IO).unwrap();
        let refused = format!("{:#}", leave(rustix::io::Errno::MFILE).unwrap_err());
        assert!(refused.contains("Too many open files"), "{refused}");
        assert_eq!(missing, [Path::new("/2")]);
    }

    #[test]
    fn a_cluster_is_founded_with_all_directories_or_not_at_all() {
        let temporary = tempfile::tempdir().unwrap();
        let (first, second) = (temporary.path().join("1"), temporary.path().join("2"));
        std::fs::write(&second, "no directory").unwrap();
        let refused = open(&[&first, &second]).err().unwrap();
        assert!(
            refused.to_string().contains("all log directories must be available"),
            "{refused:#}"
        );
    }

    #[test]
    fn an_empty_directory_among_others_is_refused_since_its_disk_may_not_be_mounted() {
        let temporary = tempfile::tempdir().unwrap();
        let (first, second) = (temporary.path().join("1"), temporary.path().join("2"));
        open(&[&first]).unwrap();
        let refused = open(&[&first, &second]).err().unwrap();
        assert!(refused.to_string().contains("was not formatted"), "{refused:#}");
        assert!(!second.join(META_PROPERTIES).exists());
    }
}
