//! Cuts a JSON document of any size into items, and holds only one at a time.
//!
//! An array at the top gives its items, and any other value is one. With a path, the items are those of an array inside each object.
//! This file checks the punctuation between the items. The caller validates each item.

use memchr::memchr_iter;

use super::{Nesting, plain_text, utf8};
use crate::error::{BadItem, Error, Flaw, Position, quoted};
use crate::limits::ITEM_BYTES_MAX;
use crate::source::Input;

pub(crate) struct Items {
    input: Input,
    path: Option<String>,
    line: u64,
    count: u64,
    /// The arrays and objects around the next token. There is at most one for each part of the path, and one more.
    open: Vec<Container>,
    is_at_first_entry: bool,
    has_found_path: bool,
}

#[derive(Clone, Copy)]
enum Container {
    Array,
    /// The names that lead here are this many bytes of the path.
    Object {
        path_bytes: usize,
    },
}

impl Items {
    pub(crate) fn new(input: Input, path: Option<String>) -> Self {
        Items {
            input,
            path,
            line: 1,
            count: 0,
            open: Vec::new(),
            is_at_first_entry: false,
            has_found_path: false,
        }
    }

    /// Replaces `item` by the next one. Returns `None` after the last.
    pub(crate) fn read(&mut self, item: &mut Vec<u8>) -> Result<Option<Position>, Error> {
        loop {
            match self.open.last().copied() {
                None => match (self.peek()?, self.path.is_some()) {
                    (None, _) => return Ok(None),
                    (Some(b'['), false) => self.enter(Container::Array),
                    (Some(_), false) => return self.read_value(None, Some(item)).map(Some),
                    (Some(b'{'), true) => self.enter(Container::Object { path_bytes: 0 }),
                    (Some(_), true) => return Err(self.missing_path()),
                },
                Some(Container::Array) => {
                    if self.has_entry(b']')? {
                        self.count += 1;
                        return self.read_value(Some(self.count), Some(item)).map(Some);
                    }
                }
                Some(Container::Object { path_bytes }) => {
                    if self.has_entry(b'}')? {
                        self.enter_or_skip_field(path_bytes, item)?;
                    } else if self.open.is_empty() && !std::mem::take(&mut self.has_found_path) {
                        return Err(self.missing_path());
                    }
                }
            }
        }
    }

    fn enter(&mut self, container: Container) {
        self.input.consume(1);
        self.open.push(container);
        self.is_at_first_entry = true;
    }

    /// Passes the comma before the next entry, or leaves the container.
    fn has_entry(&mut self, closing: u8) -> Result<bool, Error> {
        let is_first = std::mem::take(&mut self.is_at_first_entry);
        if self.peek()? == Some(closing) {
            self.input.consume(1);
            self.open.pop();
            return Ok(false);
        }

        if !is_first {
            self.expect(b',', "a comma or a closing bracket")?;
        }
        Ok(true)
    }

    fn enter_or_skip_field(&mut self, path_bytes: usize, buffer: &mut Vec<u8>) -> Result<(), Error> {
        if self.peek()? != Some(b'"') {
            return Err(self.unexpected("the name of a field"));
        }
        self.read_value(None, Some(buffer))?;
        self.expect(b':', "a colon")?;

        let name = utf8(buffer)
            .and_then(plain_text)
            .map_err(|flaw| flaw.at_line(self.line))?;
        let first = self.peek()?;
        let path = &self.path.as_deref().unwrap_or_default()[path_bytes..];

        match (path.strip_prefix(&*name), first) {
            (Some(""), Some(b'[')) => {
                self.has_found_path = true;
                self.enter(Container::Array);
            }
            (Some(rest), Some(b'{')) if rest.starts_with('.') => self.enter(Container::Object {
                path_bytes: path_bytes + name.len() + 1,
            }),
            _ => drop(self.read_value(None, None)?),
        }
        Ok(())
    }

    /// Without `out`, the value is skipped and can have any size.
    fn read_value(&mut self, item: Option<u64>, mut out: Option<&mut Vec<u8>>) -> Result<Position, Error> {
        let is_word = match self.peek()? {
            None | Some(b',' | b']' | b'}') => return Err(self.unexpected("a value")),
            Some(first) => !matches!(first, b'{' | b'[' | b'"'),
        };
        let position = Position { line: self.line, item };
        let bad = |flaw| BadItem { position, flaw };
        let ends_word = |byte: &u8| is_space(*byte) || matches!(byte, b',' | b']' | b'}');

        let mut nesting = Nesting::default();
        if let Some(out) = &mut out {
            out.clear();
        }
        loop {
            let buffer = self.input.fill_buf()?;
            let end = if is_word {
                buffer.iter().position(ends_word)
            } else {
                nesting.find_end(buffer).map_err(bad)?
            };
            let piece = &buffer[..end.unwrap_or(buffer.len())];

            if let Some(out) = &mut out {
                if out.len() + piece.len() > ITEM_BYTES_MAX {
                    return Err(bad(Flaw::LongValue).into());
                }
                out.extend_from_slice(piece);
            }

            let length = piece.len();
            self.line += memchr_iter(b'\n', piece).count() as u64;
            self.input.consume(length);
            // If the input ends inside of an item, its validation gives the better error.
            if end.is_some() || length == 0 {
                return Ok(position);
            }
        }
    }

    /// Skips spaces, and returns the byte after them.
    fn peek(&mut self) -> Result<Option<u8>, Error> {
        loop {
            let buffer = self.input.fill_buf()?;
            let spaces = buffer.iter().take_while(|byte| is_space(**byte)).count();
            if spaces == 0 {
                return Ok(buffer.first().copied());
            }

            self.line += memchr_iter(b'\n', &buffer[..spaces]).count() as u64;
            self.input.consume(spaces);
        }
    }

    fn expect(&mut self, byte: u8, description: &str) -> Result<(), Error> {
        if self.peek()? != Some(byte) {
            return Err(self.unexpected(description));
        }
        self.input.consume(1);
        Ok(())
    }

    fn unexpected(&mut self, expected: &str) -> Error {
        let found = match self.peek() {
            Ok(Some(byte)) => quoted([byte]),
            Ok(None) => "the end of the data".to_owned(),
            Err(error) => return error,
        };
        Flaw::InvalidJson(format!("expected {expected}, but found {found}"))
            .at_line(self.line)
            .into()
    }

    fn missing_path(&self) -> Error {
        Flaw::NoItems(quoted(self.path.as_deref().unwrap_or_default()))
            .at_line(self.line)
            .into()
    }
}

fn is_space(byte: u8) -> bool {
    matches!(byte, b' ' | b'\t' | b'\r' | b'\n')
}
