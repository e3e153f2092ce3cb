//! Splits concatenated JSON into its objects without parsing them. Each byte is scanned once, however it arrives.
//!
//! Malformed input still yields pieces, so that it gets a report and the stream continues: text outside an object and
//! an unterminated string both end with their line.

use bytes::{Buf, Bytes, BytesMut};

/// The state at the end of the scanned part of an incomplete piece.
#[derive(Default)]
pub(super) struct Splitter {
    scanned: usize,
    depth: usize,
    is_in_string: bool,
    is_escaped: bool,
}

impl Splitter {
    /// Takes the next piece from `input`, if it is complete. With `at_end`, no more input follows.
    pub(super) fn split(&mut self, input: &mut BytesMut, at_end: bool) -> Option<Bytes> {
        input.advance(input.len() - input.trim_ascii_start().len());
        let is_json = matches!(input.first()?, b'{' | b'[');
        let mut rest = input.iter().skip(self.scanned);
        let length = match rest.position(|byte| if is_json { self.ends_with(*byte) } else { *byte == b'\n' }) {
            Some(place) => self.scanned + place + 1,
            None if at_end => input.len(),
            None => {
                self.scanned = input.len();
                return None;
            }
        };
        *self = Splitter::default();
        Some(input.split_to(length).freeze())
    }

    fn ends_with(&mut self, byte: u8) -> bool {
        match (self.is_in_string, byte) {
            (true, b'\n') => return true,
            (true, _) if self.is_escaped => self.is_escaped = false,
            (true, b'\\') => self.is_escaped = true,
            (_, b'"') => self.is_in_string = !self.is_in_string,
            (false, b'{' | b'[') => self.depth += 1,
            (false, b'}' | b']') => self.depth -= 1,
            _ => {}
        }
        self.depth == 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pieces_do_not_depend_on_how_the_input_arrives() {
        let pieces = [
            r#"{"a":"}\"{","b":"\\"}"#,
            "{\n\"a\": [{}]\n}",
            "} {}\n",
            "{\"open\n",
            "[1]",
            "{}",
            "{\"cut\":",
        ];
        for separator in ["", "\r\n "] {
            let text = pieces.join(separator);
            for size in 1..=text.len() {
                let (mut splitter, mut input, mut found) = (Splitter::default(), BytesMut::new(), Vec::new());
                for chunk in text.as_bytes().chunks(size) {
                    input.extend_from_slice(chunk);
                    found.extend(std::iter::from_fn(|| splitter.split(&mut input, false)));
                }
                found.extend(splitter.split(&mut input, true));
                assert_eq!(found, pieces, "chunks of {size}");
            }
        }
    }
}
