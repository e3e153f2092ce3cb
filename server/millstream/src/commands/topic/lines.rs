//! Splits the input of `topic produce` into lines.
//!
//! LF or CR LF ends a line. A UTF-8 byte order mark is skipped, and input with a UTF-16 mark is converted to UTF-8.
//! All other bytes pass unchanged, so the input does not have to be text.

use std::io::{BufRead, Chain, Cursor, Read};

use anyhow::{Context, bail, ensure};
use clap::Args;

/// The longest line, including its line ending.
const LINE_BYTES_MAX: usize = 64 * 1024 * 1024;

#[derive(Args, Debug, Clone, Copy, Default)]
pub(super) struct LineArgs {
    /// Keep the carriage return at the end of a line.
    #[arg(long)]
    keep_cr: bool,
    /// Split at LF and change nothing else: keep carriage returns and byte order marks, do not convert UTF-16, and accept
    /// compressed files and indented JSON.
    #[arg(long)]
    pub(super) raw: bool,
}

impl LineArgs {
    pub(super) fn keeps_cr(self) -> bool {
        self.keep_cr || self.raw
    }
}

#[derive(Clone, Copy)]
enum Encoding {
    Bytes,
    Utf16Little,
    Utf16Big,
}

pub(super) struct Lines<R> {
    input: Chain<Cursor<Vec<u8>>, R>,
    encoding: Encoding,
    keep_cr: bool,
    /// A terminal reports the end of input only once.
    ended: bool,
}

impl<R: BufRead> Lines<R> {
    /// Reads up to the first LF to detect the encoding.
    pub(super) fn open(mut input: R, args: LineArgs) -> anyhow::Result<Self> {
        let mut head = byte_line(&mut input)?;
        let (encoding, mark_bytes) = match head.as_slice() {
            _ if args.raw => (Encoding::Bytes, 0),
            [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => {
                bail!("UTF-32 input is not supported: convert it to UTF-8, or use --raw for binary data")
            }
            [0xef, 0xbb, 0xbf, ..] => (Encoding::Bytes, 3),
            [0xff, 0xfe, ..] => (Encoding::Utf16Little, 2),
            [0xfe, 0xff, ..] => (Encoding::Utf16Big, 2),
            _ => (Encoding::Bytes, 0),
        };
        let ended = head.is_empty();
        Ok(Lines {
            input: Cursor::new(head.split_off(mark_bytes)).chain(input),
            encoding,
            keep_cr: args.keeps_cr(),
            ended,
        })
    }

    /// Returns the next line without its ending, or `None` at the end of the input.
    pub(super) fn next_line(&mut self) -> anyhow::Result<Option<Vec<u8>>> {
        if self.ended {
            return Ok(None);
        }
        let mut line = match self.encoding {
            Encoding::Bytes => byte_line(&mut self.input)?,
            Encoding::Utf16Little => utf16_line(&mut self.input, u16::from_le_bytes)?,
            Encoding::Utf16Big => utf16_line(&mut self.input, u16::from_be_bytes)?,
        };
        self.ended = line.pop_if(|byte| *byte == b'\n').is_none();
        if self.ended && line.is_empty() {
            return Ok(None);
        }
        if !self.keep_cr && line.ends_with(b"\r") {
            line.pop();
        }
        Ok(Some(line))
    }
}

fn byte_line(input: &mut impl BufRead) -> anyhow::Result<Vec<u8>> {
    let mut line = Vec::new();
    input
        .take(LINE_BYTES_MAX as u64 + 1)
        .read_until(b'\n', &mut line)
        .context("reading standard input")?;
    check_length(line.len())?;
    Ok(line)
}

fn utf16_line(input: &mut impl BufRead, decode: fn([u8; 2]) -> u16) -> anyhow::Result<Vec<u8>> {
    const INVALID: &str = "the input has a UTF-16 byte order mark but is not valid UTF-16 (use --raw for binary data)";
    let mut units: Vec<u16> = Vec::new();
    while units.last() != Some(&u16::from(b'\n')) && !input.fill_buf().context("reading standard input")?.is_empty() {
        let mut pair = [0; 2];
        input.read_exact(&mut pair).context(INVALID)?;
        units.push(decode(pair));
        check_length(2 * units.len())?;
    }
    Ok(String::from_utf16(&units).context(INVALID)?.into_bytes())
}

fn check_length(bytes: usize) -> anyhow::Result<()> {
    ensure!(
        bytes <= LINE_BYTES_MAX,
        "the line is longer than {LINE_BYTES_MAX} bytes, the fixed limit of `topic produce`"
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(input: &[u8], args: LineArgs) -> anyhow::Result<Vec<String>> {
        // One byte at a time, so that marks and code units are split across reads.
        let mut lines = Lines::open(std::io::BufReader::with_capacity(1, input), args)?;
        let mut found = Vec::new();
        while let Some(line) = lines.next_line()? {
            found.push(String::from_utf8(line)?);
        }
        Ok(found)
    }

    #[test]
    fn every_encoding_gives_the_same_lines() {
        let text = "\u{feff}a\u{10a}\r\n\nb\r😀\r\nlast";
        let little: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let big: Vec<u8> = text.encode_utf16().flat_map(u16::to_be_bytes).collect();
        for input in [text.as_bytes(), little.as_slice(), big.as_slice()] {
            assert_eq!(
                read(input, LineArgs::default()).unwrap(),
                ["a\u{10a}", "", "b\r😀", "last"]
            );
        }
    }

    #[test]
    fn carriage_returns_and_marks_can_be_kept() {
        let input = "\u{feff}a\r\n".as_bytes();
        assert_eq!(
            read(
                input,
                LineArgs {
                    keep_cr: true,
                    raw: false
                }
            )
            .unwrap(),
            ["a\r"]
        );
        assert_eq!(
            read(
                input,
                LineArgs {
                    keep_cr: false,
                    raw: true
                }
            )
            .unwrap(),
            ["\u{feff}a\r"]
        );
    }

    #[test]
    fn undecodable_input_suggests_raw() {
        for input in [&b"\xff\xfea"[..], &b"\xff\xfe\x00\xd8"[..], &b"\xff\xfe\0\0"[..]] {
            assert!(
                read(input, LineArgs::default())
                    .unwrap_err()
                    .to_string()
                    .contains("--raw")
            );
        }
    }
}
