//! The file operations that work on any Unix. macOS always uses them, and Linux does where it has no better call.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use rustix::fs::FlockOperation;

/// The block of zeroes that is written to allocate space.
static FILLING: [u8; 64 << 10] = [0; 64 << 10];

/// Any read may wait for the device. The caller decides where to do the blocking read.
pub(super) fn read_at_nowait(_file: &File, _buffer: &mut [u8], _position: u64) -> io::Result<usize> {
    Err(io::ErrorKind::WouldBlock.into())
}

/// Appends zeroes until the file has `size_bytes`.
pub(super) fn allocate(file: &File, size_bytes: u64) -> io::Result<()> {
    let end = file.metadata()?.len();

    for position in (end..size_bytes).step_by(FILLING.len()) {
        let missing = usize::try_from(size_bytes - position).unwrap_or(usize::MAX);
        file.write_all_at(&FILLING[..missing.min(FILLING.len())], position)?;
    }
    Ok(())
}

pub(super) fn lock(file: &File) -> io::Result<()> {
    Ok(rustix::fs::flock(file, FlockOperation::NonBlockingLockExclusive)?)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn allocation_extends_a_file_and_keeps_its_contents() {
        let temporary = tempfile::NamedTempFile::new().unwrap();
        fs::write(&temporary, b"kept").unwrap();
        let mut expected = b"kept".to_vec();
        expected.resize(2 * FILLING.len() + 7, 0);

        for size_bytes in [expected.len() as u64, 2] {
            allocate(temporary.as_file(), size_bytes).unwrap();
            assert!(fs::read(&temporary).unwrap() == expected, "{size_bytes}");
        }
    }

    #[test]
    fn a_lock_excludes_a_second_handle() {
        let temporary = tempfile::NamedTempFile::new().unwrap();
        lock(temporary.as_file()).unwrap();

        let refused = lock(&temporary.reopen().unwrap()).unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::WouldBlock);
    }
}
