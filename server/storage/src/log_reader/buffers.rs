//! A pool of read buffers, which avoids freeing, zeroing and faulting in memory for every read.
//!
//! A consumer that is catching up fetches 1 MiB at a time, the client default. A buffer is handed out as [`Bytes`] and
//! returns to the pool when its last slice is dropped, on any thread. Old contents are never exposed, because only the
//! bytes that a read has written are handed out.

use std::io;
use std::sync::{Mutex, PoisonError};

use bytes::Bytes;

/// The size of the largest pooled buffer: the default of `max.partition.fetch.bytes` and similar settings.
const KEPT_BUFFER_BYTES: usize = 1 << 20;
/// Smaller reads allocate their exact size. No read holds more than four times its size until the response is sent.
const KEPT_READ_BYTES_MIN: usize = KEPT_BUFFER_BYTES / 16;
/// The maximum number of idle buffers of each size.
const KEPT_BUFFERS_MAX: usize = 8;

static POOLS: [Pool; 2] = [Pool::of(KEPT_BUFFER_BYTES / 4), Pool::of(KEPT_BUFFER_BYTES)];

struct Pool {
    buffer_bytes: usize,
    idle: Mutex<Vec<Vec<u8>>>,
}

impl Pool {
    const fn of(buffer_bytes: usize) -> Self {
        let idle = Mutex::new(Vec::new());
        Pool { buffer_bytes, idle }
    }
}

/// A buffer and the pool that it returns to.
struct PooledBuffer(Vec<u8>, &'static Pool);

impl AsRef<[u8]> for PooledBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for PooledBuffer {
    fn drop(&mut self) {
        let mut kept = self.1.idle.lock().unwrap_or_else(PoisonError::into_inner);
        if kept.len() < KEPT_BUFFERS_MAX {
            kept.push(std::mem::take(&mut self.0));
        }
    }
}

/// Up to `size` bytes. `fill` writes them and returns their number.
///
/// # Errors
/// As `fill`.
pub(super) fn filled(size: usize, fill: impl FnOnce(&mut [u8]) -> io::Result<usize>) -> io::Result<Bytes> {
    let Some(pool) = pool_for(size) else {
        let mut buffer = vec![0; size];
        let written = fill(&mut buffer)?;
        buffer.truncate(written);
        return Ok(buffer.into());
    };
    let kept = pool.idle.lock().unwrap_or_else(PoisonError::into_inner).pop();
    let mut buffer = PooledBuffer(kept.unwrap_or_else(|| vec![0; pool.buffer_bytes]), pool);
    let written = fill(&mut buffer.0[..size])?;
    Ok(Bytes::from_owner(buffer).slice(..written))
}

/// The memory that [`filled`] takes for `size` bytes.
pub(super) fn allocated_bytes(size: usize) -> usize {
    pool_for(size).map_or(size, |pool| pool.buffer_bytes)
}

fn pool_for(size: usize) -> Option<&'static Pool> {
    POOLS
        .iter()
        .find(|pool| (KEPT_READ_BYTES_MIN..=pool.buffer_bytes).contains(&size))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(size: usize, byte: u8) -> Bytes {
        filled(size, |buffer| {
            buffer.fill(byte);
            Ok(size)
        })
        .unwrap()
    }

    #[test]
    fn bytes_that_are_still_held_are_not_written_over() {
        let sizes = [
            0,
            1,
            KEPT_READ_BYTES_MIN,
            KEPT_BUFFER_BYTES - 1,
            KEPT_BUFFER_BYTES,
            KEPT_BUFFER_BYTES + 1,
        ];
        let held: Vec<Bytes> = (0..4 * KEPT_BUFFERS_MAX)
            .map(|turn| read(sizes[turn % sizes.len()], turn as u8).slice(..))
            .collect();
        for (turn, bytes) in held.iter().enumerate() {
            assert_eq!(bytes.len(), sizes[turn % sizes.len()]);
            assert!(bytes.iter().all(|byte| *byte == turn as u8));
        }
        drop(held);
        assert!(POOLS.iter().all(|it| it.idle.lock().unwrap().len() <= KEPT_BUFFERS_MAX));
    }

    #[test]
    fn a_read_that_failed_gives_its_error() {
        let error = filled(KEPT_BUFFER_BYTES, |_| Err(io::ErrorKind::WouldBlock.into())).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
    }
}
