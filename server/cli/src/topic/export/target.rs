//! Where an export is written. A file gets its name only when it is complete.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

/// The mode of a new file, before the umask.
const NEW_FILE_MODE: u32 = 0o666;

pub(super) enum Target {
    /// Standard output, a pipe or a device, which must not be replaced.
    Stream(Box<dyn Write + Send>),
    /// The temporary file is beside `path`, and is deleted on drop.
    File { temporary: NamedTempFile, path: PathBuf },
}

impl Target {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        if is_standard_output(path) {
            return Ok(Target::Stream(Box::new(io::stdout())));
        }

        let existing = fs::metadata(path).ok();
        if existing.as_ref().is_some_and(|found| !found.is_file()) {
            return Ok(Target::Stream(Box::new(File::create(path)?)));
        }

        // A link keeps pointing to the file, and a private file stays private.
        let path = fs::canonicalize(path).or_else(|_| std::path::absolute(path))?;
        let permissions = existing.map_or(Permissions::from_mode(NEW_FILE_MODE), |found| found.permissions());
        let temporary = tempfile::Builder::new()
            .prefix(".millstream-export-")
            .permissions(permissions)
            .tempfile_in(path.parent().unwrap_or(&path))?;

        Ok(Target::File { temporary, path })
    }

    pub(super) fn needs_cleanup(&self) -> bool {
        matches!(self, Target::File { .. })
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        match self {
            Target::Stream(stream) => stream.write_all(bytes),
            Target::File { temporary, .. } => temporary.as_file().write_all(bytes),
        }
    }

    pub(super) fn finish(self) -> io::Result<()> {
        match self {
            Target::Stream(mut stream) => stream.flush(),
            Target::File { temporary, path } => {
                temporary.as_file().sync_all()?;
                temporary.persist(path)?;
                Ok(())
            }
        }
    }
}

pub(super) fn is_standard_output(path: &Path) -> bool {
    path == Path::new("-") || path == Path::new("/dev/stdout")
}
