//! Avro schemas, as a table of types that refer to each other by index.
//!
//! docs/decisions/0037 says why no library holds them. Apache Avro for Java is the reference for texts and for compatibility.

mod compatibility;
mod connect;
mod decoding;
mod encoding;
mod evolution;
pub(crate) mod logical;
mod parsing;
mod printing;
mod resolution;
mod strictness;

use std::collections::BTreeMap;

use crate::outline::{FIELDS_MAX, Outline, has_room};
use crate::tree::{Members, Tree};
use crate::value::Style;
use logical::Logical;

pub(crate) struct Avro {
    types: Vec<Type>,
    root: usize,
    /// The types before this one come from referenced schemas.
    first_own: usize,
}

#[derive(Default)]
struct Type {
    kind: Kind,
    logical: Option<Logical>,
    /// The full name of a record, an enum or a fixed.
    name: Option<String>,
    doc: Option<String>,
    /// Full names.
    aliases: Vec<String>,
    /// The attributes that Avro itself does not define, with those of a logical type.
    extra: Members,
}

#[derive(Default)]
enum Kind {
    /// A name that is used before its definition. None is left after parsing.
    #[default]
    Undefined,
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    Bytes,
    String,
    Record(Record),
    Enum(Enum),
    Array(usize),
    Map(usize),
    Union(Vec<usize>),
    Fixed(usize),
}

struct Record {
    fields: Vec<Field>,
    places: BTreeMap<String, usize>,
    is_error: bool,
}

struct Enum {
    symbols: Vec<String>,
    places: BTreeMap<String, usize>,
    default: Option<String>,
}

struct Field {
    name: String,
    /// `"name":`, ready to be copied into JSON.
    label: Vec<u8>,
    type_at: usize,
    doc: Option<String>,
    default: Option<Tree>,
    order: Option<String>,
    aliases: Vec<String>,
    extra: Members,
}

impl Kind {
    fn keyword(&self) -> &'static str {
        match self {
            Kind::Undefined | Kind::Null => "null",
            Kind::Boolean => "boolean",
            Kind::Int => "int",
            Kind::Long => "long",
            Kind::Float => "float",
            Kind::Double => "double",
            Kind::Bytes => "bytes",
            Kind::String => "string",
            Kind::Record(Record { is_error: true, .. }) => "error",
            Kind::Record(_) => "record",
            Kind::Enum(_) => "enum",
            Kind::Array(_) => "array",
            Kind::Map(_) => "map",
            Kind::Union(_) => "union",
            Kind::Fixed(_) => "fixed",
        }
    }

    fn primitive(name: &str) -> Option<Kind> {
        use Kind::*;
        let mut all = [Null, Boolean, Int, Long, Float, Double, Bytes, String].into_iter();
        all.find(|it| it.keyword() == name)
    }
}

impl Type {
    /// What names it as the branch of a union.
    fn tag(&self) -> &str {
        self.name.as_deref().unwrap_or(self.kind.keyword())
    }

    fn is_null(&self) -> bool {
        matches!(self.kind, Kind::Null)
    }
}

impl Avro {
    pub(crate) fn record_name(&self) -> Option<String> {
        self.types[self.root].name.clone()
    }

    /// The branch of a union that needs no tag in the plain form, because it is the only one that is not null.
    fn sole_branch(&self, branches: &[usize]) -> Option<usize> {
        match *branches {
            [one] => Some(one),
            [null, one] | [one, null] if self.types[null].is_null() => Some(one),
            _ => None,
        }
    }

    /// The type of a union's value in the plain form, and the value without its tag.
    fn chosen_branch<'a>(&self, branches: &[usize], value: &'a mut Tree) -> Option<(usize, &'a mut Tree)> {
        if let Some(at) = self.sole_branch(branches) {
            return Some((at, value));
        }

        let Tree::Object(members) = value else { return None };
        let [(tag, inner)] = &mut members[..] else { return None };
        let at = branches.iter().find(|at| self.types[**at].tag() == tag)?;
        Some((*at, inner))
    }

    fn describe(&self, at: usize) -> String {
        match &self.types[at].kind {
            Kind::Union(branches) => Vec::from_iter(branches.iter().map(|it| self.types[*it].tag())).join(" or "),
            _ => self.types[at].tag().to_owned(),
        }
    }

    pub(crate) fn outline(&self) -> Outline {
        self.outline_of(self.root, 0, &mut { FIELDS_MAX })
    }

    fn outline_of(&self, at: usize, depth: usize, left: &mut usize) -> Outline {
        let of = &self.types[at];
        let leaf = |kind| Outline::of(kind, of.logical.map_or_else(|| self.describe(at), |it| it.to_string()));
        match &of.kind {
            _ if matches!(of.logical, Some(Logical::Decimal { .. } | Logical::BigDecimal)) => leaf("number"),
            _ if of.logical.is_some() => leaf("string"),
            Kind::Boolean => leaf("boolean"),
            Kind::Int | Kind::Long => leaf("integer"),
            Kind::Float | Kind::Double => leaf("number"),
            Kind::String | Kind::Bytes | Kind::Fixed(_) => leaf("string"),
            Kind::Enum(it) => Outline {
                symbols: it.symbols.clone(),
                ..leaf("enum")
            },
            Kind::Union(branches) => Outline {
                is_nullable: branches.iter().any(|it| self.types[*it].is_null()),
                ..self
                    .sole_branch(branches)
                    .map_or_else(|| leaf("json"), |it| self.outline_of(it, depth, left))
            },
            Kind::Record(record) if has_room(left, depth, record.fields.len()) => {
                let fields = record.fields.iter().map(|field| Outline {
                    name: field.name.clone(),
                    is_required: field.default.is_none(),
                    default: self.plain_default(field),
                    doc: field.doc.clone(),
                    ..self.outline_of(field.type_at, depth + 1, left)
                });
                Outline {
                    fields: fields.collect(),
                    doc: of.doc.clone(),
                    ..leaf("object")
                }
            }
            _ => leaf("json"),
        }
    }

    fn plain_default(&self, field: &Field) -> Option<String> {
        const DEFAULT_BYTES_MAX: usize = 1024;
        self.default_json(field).filter(|json| json.len() <= DEFAULT_BYTES_MAX)
    }

    fn default_json(&self, field: &Field) -> Option<String> {
        let (bytes, mut json) = (self.encode_default(field).ok()?, Vec::new());
        self.decode_type(field.type_at, &bytes, Style::Plain, None, Some(&mut json))
            .ok()?;
        String::from_utf8(json).ok()
    }
}

/// The namespace, which is empty for none, and the short name.
fn split_name(full: &str) -> (&str, &str) {
    full.rsplit_once('.').unwrap_or(("", full))
}
