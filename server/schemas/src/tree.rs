//! JSON that keeps the order of members and the digits of numbers, because a schema's identity depends on both.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::fmt::{self, Write};

use serde::de::{DeserializeSeed, Error, MapAccess, SeqAccess, Visitor};

use crate::limits::{ITEMS_MAX, NESTING_MAX};

/// With `arbitrary_precision`, serde_json presents a number that is no small integer as an object with this member.
const NUMBER_MARK: &str = "$serde_json::private::Number";

#[derive(Clone, PartialEq, Debug)]
pub(crate) enum Tree {
    Null,
    Bool(bool),
    Integer(i64),
    /// Any other number, as it was written.
    Number(String),
    Text(String),
    List(Vec<Tree>),
    /// A repeated name has its first place and its last value.
    Object(Members),
}

pub(crate) type Members = Vec<(String, Tree)>;

impl Tree {
    pub(crate) fn parse(text: &str) -> Result<Tree, serde_json::Error> {
        let (mut reader, items) = (serde_json::Deserializer::from_str(text), &Cell::new(0));
        let tree = Reader { depth: 0, items }.deserialize(&mut reader)?;
        reader.end().map(|()| tree)
    }

    pub(crate) fn get(&self, name: &str) -> Option<&Tree> {
        self.members().iter().find(|it| it.0 == name).map(|it| &it.1)
    }

    pub(crate) fn members(&self) -> &[(String, Tree)] {
        match self {
            Tree::Object(members) => members,
            _ => &[],
        }
    }

    pub(crate) fn text(&self) -> Option<&str> {
        match self {
            Tree::Text(text) => Some(text),
            _ => None,
        }
    }

    /// For a message. It quotes nothing, because a value may be secret or large.
    pub(crate) fn kind(&self) -> &'static str {
        match self {
            Tree::Null => "null",
            Tree::Bool(_) => "a boolean",
            Tree::Integer(_) | Tree::Number(_) => "a number",
            Tree::Text(_) => "a string",
            Tree::List(_) => "an array",
            Tree::Object(_) => "an object",
        }
    }

    /// Calls `change` for each value, the innermost first.
    pub(crate) fn rewrite(&mut self, change: &impl Fn(&mut Tree)) {
        match self {
            Tree::List(items) => items.iter_mut().for_each(|it| it.rewrite(change)),
            Tree::Object(members) => members.iter_mut().for_each(|it| it.1.rewrite(change)),
            _ => {}
        }
        change(self);
    }

    pub(crate) fn sort_members(&mut self) {
        self.rewrite(&|tree| {
            if let Tree::Object(members) = tree {
                members.sort_by(|a, b| a.0.cmp(&b.0));
            }
        });
    }
}

impl From<&str> for Tree {
    fn from(text: &str) -> Self {
        Tree::Text(text.to_owned())
    }
}

/// Without spaces, and escaped as Jackson does it.
impl fmt::Display for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |index| if index == 0 { "" } else { "," };
        match self {
            Tree::Null => f.write_str("null"),
            Tree::Bool(value) => write!(f, "{value}"),
            Tree::Integer(value) => write!(f, "{value}"),
            Tree::Number(digits) => f.write_str(digits),
            Tree::Text(text) => quote(text, f),
            Tree::List(items) => {
                f.write_char('[')?;
                for (index, item) in items.iter().enumerate() {
                    write!(f, "{}{item}", comma(index))?;
                }
                f.write_char(']')
            }
            Tree::Object(members) => {
                f.write_char('{')?;
                for (index, (name, value)) in members.iter().enumerate() {
                    f.write_str(comma(index))?;
                    quote(name, f)?;
                    write!(f, ":{value}")?;
                }
                f.write_char('}')
            }
        }
    }
}

fn quote(text: &str, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    f.write_char('"')?;
    for letter in text.chars() {
        match "\"\\\x08\t\n\x0c\r".find(letter) {
            Some(at) => write!(f, "\\{}", &"\"\\btnfr"[at..=at])?,
            None if letter < ' ' => write!(f, "\\u{:04X}", u32::from(letter))?,
            None => f.write_char(letter)?,
        }
    }
    f.write_char('"')
}

#[derive(Clone, Copy)]
struct Reader<'a> {
    depth: usize,
    items: &'a Cell<usize>,
}

impl Reader<'_> {
    fn inside<E: Error>(self) -> Result<Self, E> {
        let depth = self.depth + 1;
        if depth > NESTING_MAX {
            return Err(E::custom(format!("it is nested more than {NESTING_MAX} levels deep")));
        }
        Ok(Reader { depth, ..self })
    }
}

impl<'de> DeserializeSeed<'de> for Reader<'_> {
    type Value = Tree;

    fn deserialize<D: serde::Deserializer<'de>>(self, source: D) -> Result<Tree, D::Error> {
        if self.items.replace(self.items.get() + 1) >= ITEMS_MAX {
            return Err(Error::custom(format!("it has more than {ITEMS_MAX} items")));
        }
        source.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Reader<'_> {
    type Value = Tree;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<Tree, E> {
        Ok(Tree::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Tree, E> {
        Ok(Tree::Bool(value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<Tree, E> {
        Ok(Tree::Integer(value))
    }

    fn visit_u64<E>(self, value: u64) -> Result<Tree, E> {
        Ok(i64::try_from(value).map_or_else(|_| Tree::Number(value.to_string()), Tree::Integer))
    }

    fn visit_str<E>(self, text: &str) -> Result<Tree, E> {
        Ok(text.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut source: A) -> Result<Tree, A::Error> {
        let (inside, mut items) = (self.inside()?, Vec::new());
        while let Some(item) = source.next_element_seed(inside)? {
            items.push(item);
        }
        Ok(Tree::List(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut source: A) -> Result<Tree, A::Error> {
        let mut members = Members::new();
        while let Some(name) = source.next_key::<String>()? {
            if members.is_empty() && name == NUMBER_MARK {
                let digits: String = source.next_value()?;
                digits.parse::<serde_json::Number>().map_err(Error::custom)?;
                return Ok(Tree::Number(digits));
            }
            members.push((name, source.next_value_seed(self.inside()?)?));
        }
        Ok(Tree::Object(without_repeats(members)))
    }
}

fn without_repeats(members: Members) -> Members {
    let mut names = Vec::from_iter(members.iter().map(|it| &it.0));
    names.sort_unstable();
    if names.windows(2).all(|pair| pair[0] != pair[1]) {
        return members;
    }
    let (mut places, mut kept) = (BTreeMap::new(), Members::new());
    for member in members {
        match *places.entry(member.0.clone()).or_insert(kept.len()) {
            place if place < kept.len() => kept[place] = member,
            _ => kept.push(member),
        }
    }
    kept
}
