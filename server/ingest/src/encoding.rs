//! Finds the encoding of a text, and converts it to UTF-8.

use std::io::{self, BufRead, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8, UTF_16BE, UTF_16LE, WINDOWS_1252};

use crate::error::Error;
use crate::source::{Input, Source};

const BUFFER_BYTES: usize = 64 << 10;
/// UTF-8 never has this byte. It stands for bytes that cannot be decoded, so that the error has their line.
const DAMAGE_MARK: u8 = 0xff;
/// Western words do not have this many accented letters in a row. Russian, Greek and Chinese ones look as if they did.
const FOREIGN_RUN_BYTES: usize = 4;
/// Windows-1252 can have valid UTF-8 by accident: `ß“` is a letter of the N'Ko script.
const ACCIDENTS_MAX: usize = 10_000;
const INVALID_PER_ACCIDENT_MIN: usize = 5;

#[derive(Clone, Copy, Debug)]
pub(crate) struct TextEncoding {
    pub(crate) encoding: &'static Encoding,
    /// The length of the byte order mark.
    mark_bytes: usize,
}

impl TextEncoding {
    pub(crate) fn unmarked(encoding: &'static Encoding) -> Self {
        TextEncoding {
            encoding,
            mark_bytes: 0,
        }
    }

    /// The encoding, if the first bytes show it.
    pub(crate) fn of_head(head: &[u8]) -> Result<Option<Self>, Error> {
        match head {
            [0xff, 0xfe, 0, 0, ..] | [0, 0, 0xfe, 0xff, ..] => Err(Error::Unsupported("UTF-32 text")),
            [b'\t'..=b'~', 0, b'\t'..=0xff, 0, ..] => Ok(Some(TextEncoding::unmarked(UTF_16LE))),
            [0, b'\t'..=b'~', 0, b'\t'..=0xff, ..] => Ok(Some(TextEncoding::unmarked(UTF_16BE))),
            _ => Ok(Encoding::for_bom(head).map(|(encoding, mark_bytes)| TextEncoding { encoding, mark_bytes })),
        }
    }

    /// Chooses between UTF-8 and Windows-1252. A text with a Western character in UTF-8 is UTF-8, however damaged.
    pub(crate) fn of_content(mut input: Input) -> Result<Self, Error> {
        let mut block = Vec::new();
        let mut valid = 0;
        let mut invalid = 0;
        let mut is_foreign = false;

        while input.by_ref().take(BUFFER_BYTES as u64).read_to_end(&mut block)? > 0 {
            if !block.is_ascii() {
                for chunk in block.utf8_chunks() {
                    invalid += chunk.invalid().len();
                    for character in chunk.valid().chars().filter(|character| !character.is_ascii()) {
                        valid += 1;
                        if valid > ACCIDENTS_MAX || matches!(character, '\u{a0}'..='\u{17f}' | '\u{2010}'..='\u{20ac}')
                        {
                            return Ok(TextEncoding::unmarked(UTF_8));
                        }
                    }
                }
                is_foreign |= block
                    .split(|byte| *byte < 0xc0)
                    .any(|run| run.len() >= FOREIGN_RUN_BYTES);
            }
            // A sequence can continue in the next block.
            block.drain(..block.len().saturating_sub(3));
        }

        if invalid <= INVALID_PER_ACCIDENT_MIN * valid {
            return Ok(TextEncoding::unmarked(UTF_8));
        }
        if is_foreign {
            return Err(Error::UnknownEncoding);
        }
        Ok(TextEncoding::unmarked(WINDOWS_1252))
    }

    /// Reads the source as UTF-8, without its byte order mark. The result is not validated.
    pub(crate) fn open(self, source: &dyn Source) -> io::Result<Input> {
        let mut input = source.open()?;
        input.read_exact(&mut [0; 3][..self.mark_bytes])?;
        if self.encoding == UTF_8 {
            return Ok(input);
        }

        Ok(Box::new(Transcoder {
            input,
            decoder: self.encoding.new_decoder_without_bom_handling(),
            output: vec![0; BUFFER_BYTES + 1],
            unread: 0..0,
            has_ended: false,
        }))
    }
}

struct Transcoder {
    input: Input,
    decoder: Decoder,
    /// Has one spare byte for the damage mark.
    output: Vec<u8>,
    unread: std::ops::Range<usize>,
    has_ended: bool,
}

impl BufRead for Transcoder {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        while self.unread.is_empty() && !self.has_ended {
            let input = self.input.fill_buf()?;
            self.has_ended = input.is_empty();

            let output = &mut self.output[..BUFFER_BYTES];
            let (result, read, written) =
                self.decoder
                    .decode_to_utf8_without_replacement(input, output, self.has_ended);
            self.input.consume(read);
            self.unread = 0..written;

            if matches!(result, DecoderResult::Malformed(..)) {
                self.output[written] = DAMAGE_MARK;
                self.unread.end += 1;
            }
        }
        Ok(&self.output[self.unread.clone()])
    }

    fn consume(&mut self, count: usize) {
        self.unread.start += count;
    }
}

impl Read for Transcoder {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let count = self.fill_buf()?.read(out)?;
        self.consume(count);
        Ok(count)
    }
}
