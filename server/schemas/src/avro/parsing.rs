//! Reads an Avro schema. It checks neither defaults nor the letters of names, so that every stored schema stays usable.

use std::collections::{BTreeMap, BTreeSet};

use super::{Avro, Enum, Field, Kind, Logical, Record, Type, split_name};
use crate::schema::Import;
use crate::tree::{Members, Tree};
use crate::value::write_json;

const TYPE_ATTRIBUTES: [&str; 10] = [
    "type",
    "name",
    "namespace",
    "doc",
    "aliases",
    "fields",
    "symbols",
    "items",
    "values",
    "size",
];
const FIELD_ATTRIBUTES: [&str; 6] = ["name", "type", "doc", "default", "order", "aliases"];

#[derive(Default)]
struct Parser {
    types: Vec<Type>,
    names: BTreeMap<String, usize>,
    /// The names that the current text has defined.
    defined: BTreeSet<String>,
}

impl Avro {
    pub(crate) fn parse(text: &str, imports: &[Import<'_>]) -> Result<Self, String> {
        let mut parser = Parser::default();
        for import in imports {
            parser
                .text(import.text)
                .map_err(|error| format!("reference {}: {error}", import.name))?;
        }
        let first_own = parser.types.len();
        let root = parser.text(text)?;
        let avro = Avro {
            types: parser.types,
            root,
            first_own,
        };
        avro.check_nesting().map(|()| avro)
    }
}

impl Parser {
    fn text(&mut self, text: &str) -> Result<usize, String> {
        let tree =
            Tree::parse(&without_comments(text)).map_err(|error| format!("it cannot be read as JSON: {error}"))?;
        let start = self.types.len();
        self.defined.clear();
        let root = self.schema(&tree, "")?;
        match self.types[start..].iter().find(|it| matches!(it.kind, Kind::Undefined)) {
            Some(it) => Err(format!(
                "type `{}` is not defined; define it, or add a reference to its subject",
                it.tag()
            )),
            None => Ok(root),
        }
    }

    fn schema(&mut self, tree: &Tree, space: &str) -> Result<usize, String> {
        let keyword = match tree {
            Tree::List(branches) => return self.union(branches, space),
            Tree::Text(name) => name,
            Tree::Object(_) => text_of(tree, "type")?,
            _ => {
                return Err(format!(
                    "a type is a string, an object or an array, and not {}",
                    tree.kind()
                ));
            }
        };
        let is_object = matches!(tree, Tree::Object(_));
        let kind = match (keyword, Kind::primitive(keyword)) {
            (_, Some(kind)) => kind,
            ("record" | "error" | "enum" | "fixed", _) if is_object => return self.named(tree, keyword, space),
            ("array", _) if is_object => Kind::Array(self.schema(member(tree, "items")?, space)?),
            ("map", _) if is_object => Kind::Map(self.schema(member(tree, "values")?, space)?),
            (name, _) => {
                let full = qualified(name, space);
                let known = self.names.get(&full).or_else(|| self.names.get(name)).copied();
                return Ok(known.unwrap_or_else(|| self.declare(full)));
            }
        };
        let (logical, extra) = (Logical::of(tree, &kind), extra(tree, &TYPE_ATTRIBUTES));
        Ok(self.add(Type {
            kind,
            logical,
            extra,
            ..Type::default()
        }))
    }

    fn union(&mut self, written: &[Tree], space: &str) -> Result<usize, String> {
        let (mut branches, mut tags) = (Vec::new(), BTreeSet::new());
        for branch in written {
            if matches!(branch, Tree::List(_)) {
                return Err("a union cannot contain another union".to_owned());
            }
            let at = self.schema(branch, space)?;
            if !tags.insert(self.types[at].tag().to_owned()) {
                return Err(format!("a union has `{}` twice", self.types[at].tag()));
            }
            branches.push(at);
        }
        Ok(self.add(Type {
            kind: Kind::Union(branches),
            ..Type::default()
        }))
    }

    fn named(&mut self, tree: &Tree, keyword: &str, outer: &str) -> Result<usize, String> {
        let name = qualified(
            text_of(tree, "name")?,
            tree.get("namespace").and_then(Tree::text).unwrap_or(outer),
        );
        let space = split_name(&name).0;
        if Kind::primitive(&name).is_some() || split_name(&name).1.is_empty() {
            return Err(format!("`{name}` cannot be the name of a type"));
        }
        if !self.defined.insert(name.clone()) {
            return Err(format!(
                "type `{name}` is defined twice; refer to it by its name the second time"
            ));
        }
        // Two referenced schemas may each contain a copy of the same type.
        let declared = self
            .names
            .get(&name)
            .copied()
            .filter(|it| matches!(self.types[*it].kind, Kind::Undefined));
        let at = declared.unwrap_or_else(|| self.declare(name.clone()));
        let mut extra = extra(tree, &TYPE_ATTRIBUTES);
        let kind = match keyword {
            "enum" => {
                extra.retain(|it| it.0 != "default");
                enumeration(tree)
            }
            "fixed" => match tree.get("size") {
                Some(Tree::Integer(size @ 0..=0x7fff_ffff)) => Ok(Kind::Fixed(*size as usize)),
                _ => Err("`size` must be a number of bytes".to_owned()),
            },
            _ => self.record(tree, space, keyword == "error"),
        };
        let kind = kind.map_err(|error| format!("{keyword} `{name}`: {error}"))?;
        let aliases = strings(tree, "aliases")?
            .iter()
            .map(|it| qualified(it, space))
            .collect();
        let (logical, doc) = (Logical::of(tree, &kind), optional_text(tree, "doc"));
        self.types[at] = Type {
            kind,
            logical,
            name: Some(name),
            doc,
            aliases,
            extra,
        };
        Ok(at)
    }

    fn record(&mut self, tree: &Tree, space: &str, is_error: bool) -> Result<Kind, String> {
        let Some(Tree::List(written)) = tree.get("fields") else {
            return Err("`fields` must be an array".to_owned());
        };
        let mut fields = Vec::new();
        for field in written {
            let name = text_of(field, "name")?;
            fields.push(
                self.field(field, name, space)
                    .map_err(|error| format!("field `{name}`: {error}"))?,
            );
        }
        let places = places(fields.iter().map(|it| &it.name))?;
        Ok(Kind::Record(Record {
            fields,
            places,
            is_error,
        }))
    }

    fn field(&mut self, tree: &Tree, name: &str, space: &str) -> Result<Field, String> {
        let order = optional_text(tree, "order")
            .map(|it| it.to_lowercase())
            .filter(|it| it != "ascending");
        if order.as_ref().is_some_and(|it| it != "descending" && it != "ignore") {
            return Err("`order` must be ascending, descending or ignore".to_owned());
        }
        let mut label = Vec::new();
        write_json(&mut label, name);
        label.push(b':');
        Ok(Field {
            name: name.to_owned(),
            label,
            type_at: self.schema(member(tree, "type")?, space)?,
            doc: optional_text(tree, "doc"),
            default: tree.get("default").cloned(),
            order,
            aliases: strings(tree, "aliases")?,
            extra: extra(tree, &FIELD_ATTRIBUTES),
        })
    }

    fn declare(&mut self, name: String) -> usize {
        self.names.insert(name.clone(), self.types.len());
        self.add(Type {
            name: Some(name),
            ..Type::default()
        })
    }

    fn add(&mut self, new: Type) -> usize {
        self.types.push(new);
        self.types.len() - 1
    }
}

fn enumeration(tree: &Tree) -> Result<Kind, String> {
    member(tree, "symbols")?;
    let (symbols, default) = (strings(tree, "symbols")?, optional_text(tree, "default"));
    let places = places(symbols.iter())?;
    match default {
        Some(default) if !places.contains_key(&default) => {
            Err(format!("the default `{default}` is not one of its symbols"))
        }
        _ => Ok(Kind::Enum(Enum {
            symbols,
            places,
            default,
        })),
    }
}

fn places<'a>(names: impl Iterator<Item = &'a String>) -> Result<BTreeMap<String, usize>, String> {
    let mut places = BTreeMap::new();
    for (place, name) in names.enumerate() {
        if places.insert(name.clone(), place).is_some() {
            return Err(format!("it has `{name}` twice"));
        }
    }
    Ok(places)
}

fn qualified(name: &str, space: &str) -> String {
    match name.contains('.') || space.is_empty() {
        true => name.trim_start_matches('.').to_owned(),
        false => format!("{space}.{name}"),
    }
}

fn member<'a>(tree: &'a Tree, name: &str) -> Result<&'a Tree, String> {
    tree.get(name).ok_or_else(|| format!("`{name}` is missing"))
}

fn text_of<'a>(tree: &'a Tree, name: &str) -> Result<&'a str, String> {
    member(tree, name)?
        .text()
        .ok_or_else(|| format!("`{name}` must be a string"))
}

fn optional_text(tree: &Tree, name: &str) -> Option<String> {
    tree.get(name)?.text().map(str::to_owned)
}

fn strings(tree: &Tree, name: &str) -> Result<Vec<String>, String> {
    let read = match tree.get(name) {
        None => Some(Vec::new()),
        Some(Tree::List(items)) => items.iter().map(|it| it.text().map(str::to_owned)).collect(),
        Some(_) => None,
    };
    read.ok_or_else(|| format!("`{name}` must be an array of strings"))
}

fn extra(tree: &Tree, known: &[&str]) -> Members {
    tree.members()
        .iter()
        .filter(|it| !known.contains(&it.0.as_str()))
        .cloned()
        .collect()
}

/// Avro for Java allows comments, and many files begin with a license. Line breaks stay, so that errors name the right line.
fn without_comments(text: &str) -> String {
    let (mut kept, mut rest) = (String::with_capacity(text.len()), text);
    while let Some(at) = rest.find(['"', '/']) {
        kept += &rest[..at];
        rest = &rest[at..];
        let comment = match rest.as_bytes() {
            [b'/', b'/', ..] => Some(rest.find('\n').unwrap_or(rest.len())),
            [b'/', b'*', ..] => Some(rest[2..].find("*/").map_or(rest.len(), |end| end + 4)),
            _ => None,
        };
        let end = comment.unwrap_or_else(|| string_end(rest));
        kept.extend(rest[..end].chars().filter(|it| comment.is_none() || *it == '\n'));
        rest = &rest[end..];
    }
    kept + rest
}

/// The length of the string at the start of `text`, with its quotes.
fn string_end(text: &str) -> usize {
    let mut letters = text.char_indices().skip(1);
    while let Some((at, letter)) = letters.next() {
        match letter {
            '"' => return at + 1,
            '\\' => _ = letters.next(),
            _ => {}
        }
    }
    text.len()
}
