//! Checks the open file limit. Some file descriptors are reserved for connections, so that logs cannot make the node
//! unreachable.

use std::io;

use storage::disk::{OpenFiles, is_out_of_files};
use storage::log_directory::FolderKind;
use storage::{Disk, OpenError};

use super::{LogDirectories, LogDirectoriesError};

/// The file descriptors reserved for connections when a log is opened.
const FILES_FOR_CONNECTIONS: u64 = 1024;
/// With a low limit, the reserve is at most the limit divided by this number.
const LIMIT_PER_KEPT_MIN: u64 = 4;
/// The files that a segment keeps open once it has been written to or sealed.
const OF_SEGMENT: [&str; 3] = [".log", ".index", ".timeindex"];

fn kept_for_connections(limit: u64) -> u64 {
    FILES_FOR_CONNECTIONS.min(limit / LIMIT_PER_KEPT_MIN)
}

/// # Errors
/// [`LogDirectoriesError::TooFewFiles`] if only the descriptors reserved for connections are left.
pub(super) fn check_for_log() -> Result<(), LogDirectoriesError> {
    let OpenFiles { count, limit } = OpenFiles::now()?;
    match count + kept_for_connections(limit) < limit {
        true => Ok(()),
        false => Err(too_few(limit)),
    }
}

/// Converts an open error, so that running out of file descriptors is not reported as a disk failure.
pub(super) fn classify_open_error(error: OpenError) -> LogDirectoriesError {
    match (&error, OpenFiles::now()) {
        (OpenError::Io(cause), Ok(OpenFiles { limit, .. })) if is_out_of_files(cause) => too_few(limit),
        _ => error.into(),
    }
}

fn too_few(limit: u64) -> LogDirectoriesError {
    let kept = kept_for_connections(limit);
    LogDirectoriesError::TooFewFiles { limit, kept }
}

impl LogDirectories {
    /// Returns the number of file descriptors that the node needs: those already open, those for all local logs, and
    /// the reserve for connections. Assumes that no log is open yet.
    ///
    /// # Errors
    /// If a directory cannot be listed.
    pub fn files_needed(&self) -> io::Result<u64> {
        let OpenFiles { count, limit } = OpenFiles::now()?;
        let mut needed = count + kept_for_connections(limit);
        let mut folders = Vec::new();
        for directory in self.lock().directories.iter().filter(|it| it.is_readable()) {
            let directory = &directory.log_directory;
            let partitions = directory.folders()?.into_iter();
            let partitions = partitions.filter(|it| it.kind == FolderKind::Partition);
            folders.extend(partitions.map(|it| (directory.disk().clone(), directory.path().join(it.name))));
        }
        for (disk, folder) in folders {
            let entries = match disk.list(&folder) {
                // The directory was renamed in the meantime.
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                listed => listed?,
            };
            let is_open = |name: &str| OF_SEGMENT.iter().any(|ending| name.ends_with(ending));
            needed += entries.iter().filter(|entry| is_open(&entry.name)).count() as u64;
        }
        Ok(needed)
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use model::{PartitionIndex, Timestamp, TopicName, Uuid};
    use rustix::process::{Resource, Rlimit, setrlimit};
    use storage::LogOptions;

    use super::super::Placement;
    use super::super::tests::directories;

    const LIMIT: u64 = 100;
    /// Set in the child process that runs with a low file limit.
    const IS_LIMITED: &str = "FEW_FILES";

    #[test]
    fn logs_leave_files_for_connections_and_say_how_many_there_are() {
        if std::env::var_os(IS_LIMITED).is_none() {
            // The limit applies to the whole process, and other tests run in this one.
            let name =
                "partitions::loading::open_files::tests::logs_leave_files_for_connections_and_say_how_many_there_are";
            let mut limited = Command::new(std::env::current_exe().unwrap());
            let output = limited.args([name, "--exact"]).env(IS_LIMITED, "").output().unwrap();
            let text = String::from_utf8_lossy(&output.stdout);
            assert!(output.status.success() && text.contains("1 passed"), "{text}");
            return;
        }
        let limit = Rlimit {
            current: Some(LIMIT),
            maximum: Some(LIMIT),
        };
        setrlimit(Resource::Nofile, limit).unwrap();
        let temporary = tempfile::tempdir().unwrap();
        let directories = directories(temporary.path());
        let (topic, id) = (TopicName::new("t").unwrap(), Uuid::from_bytes([1; 16]));
        let mut logs = Vec::new();
        let refused = loop {
            let index = PartitionIndex::new(i32::try_from(logs.len()).unwrap());
            let (options, now) = (LogOptions::default(), Timestamp::default());
            match directories.open(&topic, id, index, Placement::Anywhere, options, now) {
                Ok(log) => logs.push(log),
                Err(error) => break error.to_string(),
            }
        };
        assert!(refused.contains("100") && refused.contains("ulimit -n"), "{refused}");
        let connections: Vec<_> = (0..LIMIT)
            .map_while(|_| std::net::UdpSocket::bind("127.0.0.1:0").ok())
            .collect();
        assert!((20..=25).contains(&connections.len()), "{}", connections.len());
        assert_eq!(directories.figures().offline, 0);
        drop(connections);
        assert!(directories.files_needed().unwrap() > LIMIT);
    }
}
