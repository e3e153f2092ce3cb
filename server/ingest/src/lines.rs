//! Splits a text into lines of a bounded length, and counts them.

use memchr::{memchr, memchr2};

use crate::error::{Error, Flaw};
use crate::limits::ITEM_BYTES_MAX;
use crate::source::Input;

/// Files from Windows that were concatenated have it at the start of a line.
pub(crate) const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

pub(crate) struct Lines {
    input: Input,
    ends_at_cr: bool,
    /// The number of the last line that was read.
    pub(crate) number: u64,
}

impl Lines {
    /// LF, CR LF and CR each end a line.
    pub(crate) fn new(input: Input) -> Self {
        Lines {
            input,
            ends_at_cr: true,
            number: 0,
        }
    }

    /// A CR alone belongs to its line, as in the log of a progress bar.
    pub(crate) fn keeping_cr(input: Input) -> Self {
        Lines {
            ends_at_cr: false,
            ..Lines::new(input)
        }
    }

    /// Replaces `line` by the next one, and returns what has ended it. Returns `None` after the last line.
    pub(crate) fn read(&mut self, line: &mut Vec<u8>) -> Result<Option<&'static [u8]>, Error> {
        line.clear();

        let last_byte = loop {
            let buffer = self.input.fill_buf()?;
            let end = if self.ends_at_cr {
                memchr2(b'\n', b'\r', buffer)
            } else {
                memchr(b'\n', buffer)
            };
            let length = end.unwrap_or(buffer.len());
            if line.len() + length > ITEM_BYTES_MAX {
                return Err(Flaw::LongLine.at_line(self.number + 1).into());
            }

            line.extend_from_slice(&buffer[..length]);
            let last_byte = buffer.get(length).copied();
            self.input.consume(length + usize::from(end.is_some()));
            if end.is_some() || length == 0 {
                break last_byte;
            }
        };

        let ending: &[u8] = match last_byte {
            None if line.is_empty() => return Ok(None),
            Some(b'\r') if self.input.fill_buf()?.starts_with(b"\n") => {
                self.input.consume(1);
                b"\r\n"
            }
            Some(b'\r') => b"\r",
            _ if line.pop_if(|byte| *byte == b'\r').is_some() => b"\r\n",
            _ => b"\n",
        };
        self.number += 1;
        Ok(Some(ending))
    }

    /// Like `read`, but passes over blank lines.
    pub(crate) fn read_filled(&mut self, line: &mut Vec<u8>) -> Result<bool, Error> {
        while self.read(line)?.is_some() {
            if line.starts_with(BYTE_ORDER_MARK) {
                line.drain(..BYTE_ORDER_MARK.len());
            }
            if !line.trim_ascii_start().is_empty() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
