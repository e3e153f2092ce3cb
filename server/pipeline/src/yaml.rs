//! Reads YAML or JSON into a tree that knows the line and column of each value.
//!
//! Aliases and `<<` are resolved. Scalars stay text, and a mapping keeps its order and any repeated names. The depth of
//! the tree and the copies that aliases make are bounded.

mod encoding;

use std::collections::{BTreeMap, BTreeSet};
use std::str::Chars;

use yaml_rust2::parser::{Event, Parser};
use yaml_rust2::scanner::{Marker, Scanner, Token, TokenType};

pub use encoding::decode;
pub use yaml_rust2::scanner::TScalarStyle as Style;

/// The deepest nesting of lists and mappings.
const DEPTH_MAX: usize = 128;
/// What the copy of a value counts for, apart from its text.
const NODE_BYTES: usize = 16;

/// A place in a text. Both numbers start at 1, and a column counts characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub line: usize,
    pub column: usize,
}

#[derive(Clone, Debug)]
pub struct Node {
    /// An alias has the position of its anchor's value, and a missing value has that of its name.
    pub at: Position,
    pub value: Value,
}

#[derive(Clone, Debug)]
pub enum Value {
    Scalar(Scalar),
    List(Vec<Node>),
    Map(Vec<Entry>),
}

#[derive(Clone, Debug)]
pub struct Scalar {
    pub text: String,
    pub style: Style,
    /// Such as `str` for `!!str`.
    pub tag: Option<String>,
}

#[derive(Clone, Debug)]
pub struct Entry {
    pub name: String,
    pub is_quoted: bool,
    pub at: Position,
    pub value: Node,
}

/// The text cannot be read.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {}, column {}: {message}", .at.line, .at.column)]
pub struct Error {
    pub at: Position,
    pub message: String,
}

/// Reads all documents of a text. Anchors and aliases may copy `copied_bytes_max` in total.
///
/// # Errors
/// If the text is not YAML, or exceeds a limit.
pub fn load(text: &str, copied_bytes_max: usize) -> Result<Vec<Node>, Error> {
    let json = encoding::json_as_yaml(text);
    let mut loader = Loader {
        parser: Parser::new_from_str(json.as_deref().unwrap_or(text)),
        anchors: BTreeMap::new(),
        copied_bytes: 0,
        copied_bytes_max,
    };
    let mut documents = Vec::new();
    loop {
        match loader.event()? {
            (Event::StreamEnd, _) => return Ok(documents),
            (Event::StreamStart | Event::DocumentStart | Event::DocumentEnd, _) => {}
            (event, at) => documents.push(loader.node(event, at, 0)?),
        }
    }
}

/// The position of the first `!` that YAML reads as a tag. The parser's events do not have it.
pub(crate) fn first_tag(text: &str) -> Option<Position> {
    let tag = Scanner::new(text.chars()).find(|Token(_, token)| matches!(token, TokenType::Tag(..)));
    tag.map(|Token(marker, _)| Position::of(marker))
}

impl Position {
    pub const START: Position = Position { line: 1, column: 1 };

    fn of(marker: Marker) -> Self {
        Position {
            line: marker.line().max(1),
            column: marker.col() + 1,
        }
    }
}

impl Node {
    #[must_use]
    pub fn scalar(&self) -> Option<&Scalar> {
        match &self.value {
            Value::Scalar(scalar) => Some(scalar),
            _ => None,
        }
    }

    /// The entry with this name, if this is a mapping.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Entry> {
        match &self.value {
            Value::Map(entries) => entries.iter().find(|entry| entry.name == name),
            _ => None,
        }
    }

    /// Whether nothing is written here.
    #[must_use]
    pub fn is_missing(&self) -> bool {
        self.scalar().is_some_and(|it| it.is_plain() && it.text.is_empty())
    }

    #[must_use]
    pub fn is_null(&self) -> bool {
        self.scalar()
            .is_some_and(|it| it.is_plain() && matches!(it.text.as_str(), "" | "~" | "null"))
    }

    /// The bytes that a copy counts for, and the depth.
    fn extent(&self) -> (usize, usize) {
        let add = |(bytes, depth): (usize, usize), (name_bytes, child): (usize, &Node)| {
            let (child_bytes, child_depth) = child.extent();
            (bytes + name_bytes + child_bytes, depth.max(child_depth + 1))
        };
        match &self.value {
            Value::Scalar(scalar) => (NODE_BYTES + scalar.text.len(), 0),
            Value::List(items) => items.iter().map(|item| (0, item)).fold((NODE_BYTES, 0), add),
            Value::Map(entries) => {
                let children = entries.iter().map(|entry| (entry.name.len(), &entry.value));
                children.fold((NODE_BYTES, 0), add)
            }
        }
    }
}

impl Scalar {
    /// Whether it is written without quotes, and not as a block.
    #[must_use]
    pub fn is_plain(&self) -> bool {
        self.style == Style::Plain
    }
}

impl Error {
    pub(crate) fn new(at: Position, message: impl Into<String>) -> Self {
        let message = message.into();
        Error { at, message }
    }
}

struct Loader<'a> {
    parser: Parser<Chars<'a>>,
    anchors: BTreeMap<usize, Node>,
    copied_bytes: usize,
    copied_bytes_max: usize,
}

impl Loader<'_> {
    fn event(&mut self) -> Result<(Event, Position), Error> {
        match self.parser.next_token() {
            Ok((event, marker)) => Ok((event, Position::of(marker))),
            Err(error) => Err(Error::new(Position::of(*error.marker()), error.info())),
        }
    }

    fn node(&mut self, event: Event, mut at: Position, depth: usize) -> Result<Node, Error> {
        check_depth(depth, at)?;
        let (value, anchor) = match event {
            Event::Scalar(text, style, anchor, tag) => {
                let tag = tag.map(|tag| tag.suffix);
                (Value::Scalar(Scalar { text, style, tag }), anchor)
            }
            Event::SequenceStart(anchor, _) => (Value::List(self.items(depth + 1)?), anchor),
            Event::MappingStart(anchor, _) => {
                let entries = self.entries(depth + 1)?;
                // The parser puts the start of a block mapping at its first colon.
                at = entries.first().map_or(at, |first| first.at.min(at));
                (Value::Map(merged(entries)), anchor)
            }
            Event::Alias(anchor) => {
                let node = self.anchors.get(&anchor).cloned();
                let node = node.ok_or_else(|| Error::new(at, "an alias cannot be inside its own anchor"))?;
                self.count_copy(&node, at, depth)?;
                return Ok(node);
            }
            _ => return Err(Error::new(at, "expected a value")),
        };
        let node = Node { at, value };
        if anchor != 0 {
            self.count_copy(&node, at, depth)?;
            self.anchors.insert(anchor, node.clone());
        }
        Ok(node)
    }

    fn items(&mut self, depth: usize) -> Result<Vec<Node>, Error> {
        let mut items = Vec::new();
        loop {
            match self.event()? {
                (Event::SequenceEnd, _) => return Ok(items),
                (event, at) => items.push(self.node(event, at, depth)?),
            }
        }
    }

    fn entries(&mut self, depth: usize) -> Result<Vec<Entry>, Error> {
        let mut entries = Vec::new();
        loop {
            let (event, at) = self.event()?;
            if event == Event::MappingEnd {
                return Ok(entries);
            }
            let Value::Scalar(name) = self.node(event, at, depth)?.value else {
                return Err(Error::new(at, "expected a name, but found a list or a mapping"));
            };
            let (event, value_at) = self.event()?;
            let mut value = self.node(event, value_at, depth)?;
            if value.is_missing() {
                value.at = at;
            }
            entries.push(Entry {
                is_quoted: !name.is_plain(),
                name: name.text,
                at,
                value,
            });
        }
    }

    fn count_copy(&mut self, node: &Node, at: Position, depth: usize) -> Result<(), Error> {
        let (bytes, own_depth) = node.extent();
        self.copied_bytes += bytes;
        if self.copied_bytes > self.copied_bytes_max {
            let limit = self.copied_bytes_max >> 10;
            return Err(Error::new(at, format!("aliases repeat more than {limit} KiB")));
        }
        check_depth(depth + own_depth, at)
    }
}

fn check_depth(depth: usize, at: Position) -> Result<(), Error> {
    match depth <= DEPTH_MAX {
        true => Ok(()),
        false => Err(Error::new(at, format!("values are nested more than {DEPTH_MAX} deep"))),
    }
}

/// Replaces each `<<` with those entries of its mappings whose names are not there yet.
fn merged(entries: Vec<Entry>) -> Vec<Entry> {
    let is_map = |node: &Node| matches!(node.value, Value::Map(_));
    let is_merge = |entry: &Entry| {
        let has_maps = match &entry.value.value {
            Value::List(items) => items.iter().all(is_map),
            _ => is_map(&entry.value),
        };
        entry.name == "<<" && !entry.is_quoted && has_maps
    };
    if !entries.iter().any(is_merge) {
        return entries;
    }
    let mut names: BTreeSet<String> = entries.iter().map(|entry| entry.name.clone()).collect();
    let mut all = Vec::new();
    for entry in entries {
        if !is_merge(&entry) {
            all.push(entry);
            continue;
        }
        let sources = match entry.value.value {
            Value::List(items) => items.into_iter().map(|item| item.value).collect(),
            map => vec![map],
        };
        for source in sources {
            if let Value::Map(inherited) = source {
                all.extend(inherited.into_iter().filter(|it| names.insert(it.name.clone())));
            }
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn document(text: &str) -> Node {
        load(text, 1 << 10).unwrap().remove(0)
    }

    fn text_of<'a>(node: &'a Node, name: &str) -> &'a str {
        &node.get(name).unwrap().value.scalar().unwrap().text
    }

    #[test]
    fn values_know_their_line_and_column() {
        let root = document("# note\nä: 'x'\nempty:\nmap:\n  b: 1\n");
        let place = |name: &str| {
            let at = root.get(name).unwrap().value.at;
            (at.line, at.column)
        };
        assert_eq!([place("ä"), place("empty"), place("map")], [(2, 4), (3, 1), (5, 3)]);
    }

    #[test]
    fn a_merge_adds_only_the_missing_names() {
        let root = document("a: &a {x: 1, y: 2}\nb:\n  <<: [*a, {x: 3, z: 4}]\n  y: 5\n");
        let merged = &root.get("b").unwrap().value;
        assert_eq!(["x", "y", "z"].map(|name| text_of(merged, name)), ["1", "5", "4"]);
    }

    #[test]
    fn json_may_have_tabs_and_surrogate_pairs() {
        let root = document("{\"a\":\t\"\\ud83d\\ude00\\u00e4\\\\ud83d\",\"b\":\ttrue}");
        assert_eq!(text_of(&root, "a"), "\u{1f600}ä\\ud83d");
        assert_eq!(root.get("b").unwrap().at.column, 35);
    }

    #[test]
    fn aliases_and_depth_are_bounded() {
        let doubling = (1..40).map(|level| format!("a{level}: &a{level} [*a{0}, *a{0}]\n", level - 1));
        let deepening = (1..200).map(|level| format!("a{level}: &a{level} [*a{}]\n", level - 1));
        for (text, expected) in [
            (format!("a0: &a0 x\n{}", String::from_iter(doubling)), "aliases repeat"),
            (format!("a0: &a0 x\n{}", String::from_iter(deepening)), "nested"),
            ("- ".repeat(10_000), "nested"),
            ("a: &a [*a]".to_owned(), "inside its own anchor"),
        ] {
            let error = load(&text, 1 << 20).unwrap_err();
            assert!(error.message.contains(expected), "{error}");
        }
    }
}
