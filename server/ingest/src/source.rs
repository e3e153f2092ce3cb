//! Where the bytes of a file or a request body come from.

use std::io::{self, BufRead, Cursor, Read};

use bytes::Bytes;

pub type Input = Box<dyn BufRead + Send>;

/// Uncompressed bytes that can be read several times, with the same result.
pub trait Source: Send + Sync {
    /// Starts at the first byte.
    fn open(&self) -> io::Result<Input>;
}

impl Source for Bytes {
    fn open(&self) -> io::Result<Input> {
        Ok(Box::new(Cursor::new(self.clone())))
    }
}

/// The first bytes of the input.
pub(crate) fn head(mut input: Input, bytes_max: usize) -> io::Result<Vec<u8>> {
    let mut head = Vec::with_capacity(input.fill_buf()?.len().min(bytes_max));
    input.take(bytes_max as u64).read_to_end(&mut head)?;
    Ok(head)
}
