//! Avro's schema resolution, with the verdicts of Java's `SchemaCompatibility`. Namespaces and logical types do not count.

use std::mem::discriminant;

use super::encoding::DECIMAL_DEFAULT_HINT;
use super::{Avro, Enum, Field, Kind, Logical, Record, Type, split_name};
use crate::comparison::{Comparison, all};
use crate::tree::Tree;

const TRIED_DEFAULT_BYTES_MAX: usize = 256;

#[derive(Clone, Copy)]
struct Pair<'a> {
    reader: &'a Avro,
    writer: &'a Avro,
}

impl Avro {
    pub(crate) fn reads(&self, writer: &Avro, check: &mut Comparison<'_>) -> bool {
        Pair { reader: self, writer }.types(self.root, writer.root, check)
    }
}

impl Pair<'_> {
    fn types(self, read_at: usize, written_at: usize, check: &mut Comparison<'_>) -> bool {
        let (read, written) = (&self.reader.types[read_at], &self.writer.types[written_at]);
        check.pair(read_at, written_at, |check| match (&read.kind, &written.kind) {
            (_, Kind::Union(branches)) => all(branches.iter().map(|it| self.types(read_at, *it, check))),
            (Kind::Union(branches), _) => self.some_branch(branches, written_at, check),
            (Kind::Array(read), Kind::Array(written)) | (Kind::Map(read), Kind::Map(written)) => {
                check.at("[]", |check| self.types(*read, *written, check))
            }
            (Kind::Record(own), Kind::Record(other)) => names(read, written, check) & self.fields(own, other, check),
            (Kind::Enum(own), Kind::Enum(other)) => names(read, written, check) & symbols(own, other, check),
            (Kind::Fixed(own), Kind::Fixed(other)) if own != other => {
                check.refuse_type(&format!("{own} bytes"), &format!("{other} bytes"))
            }
            (Kind::Fixed(_), Kind::Fixed(_)) => names(read, written, check) && meanings(read, written, check),
            (own, other) if discriminant(own) == discriminant(other) || is_promotion(own, other) => {
                meanings(read, written, check)
            }
            (_, Kind::Null) => check.refuse_reading("null", "keep null in the union", "remove null from the union"),
            _ => check.refuse_type(read.tag(), written.tag()),
        })
    }

    fn some_branch(self, branches: &[usize], written_at: usize, check: &mut Comparison<'_>) -> bool {
        let written = &self.writer.types[written_at];
        let is_alike = |at: &&usize| {
            let read = &self.reader.types[**at];
            discriminant(&read.kind) == discriminant(&written.kind) && has_name_of(read, written)
        };
        let mut fitting = None;
        for at in branches {
            let is_candidate =
                check.step() && (is_alike(&at) || is_promotion(&self.reader.types[*at].kind, &written.kind));
            if is_candidate
                && check.quietly(|check| self.types(*at, written_at, check))
                && (fitting.is_none() || is_alike(&at))
            {
                fitting = Some(at);
            }
        }
        // A branch that only nearly fits has the more exact reason.
        match fitting.or_else(|| branches.iter().find(is_alike)) {
            Some(at) => self.types(*at, written_at, check),
            None => {
                let tag = written.tag();
                check.refuse_reading(
                    tag,
                    format_args!("add {tag} to the union"),
                    format_args!("remove {tag} from the union"),
                )
            }
        }
    }

    fn fields(self, read: &Record, written: &Record, check: &mut Comparison<'_>) -> bool {
        let mut unread = written.fields.iter().filter(|it| !read.places.contains_key(&it.name));
        let only_unread = unread.next().filter(|_| unread.next().is_none());
        let renamed = only_unread.filter(|old| read.fields.iter().all(|it| !it.aliases.contains(&old.name)));
        let or_alias =
            renamed.map(|it| format!("add \"{}\" to its aliases if that field was renamed, or else ", it.name));
        let or_alias = or_alias.as_deref().unwrap_or_default();
        all(read
            .fields
            .iter()
            .map(|field| check.at(&field.name, |check| self.field(field, written, or_alias, check))))
    }

    /// Any default makes a field compatible, as in Avro. Only short ones are tried, because that of a record can expand without limit.
    fn default(self, field: &Field, check: &mut Comparison<'_>) -> bool {
        let of = &self.reader.types[field.type_at];
        let is_cheap = match (&field.default, &of.kind) {
            (Some(Tree::List(_) | Tree::Object(_)), _) => false,
            (Some(Tree::Text(text)), _) if text.len() > TRIED_DEFAULT_BYTES_MAX => false,
            (_, Kind::Union(branches)) => branches.iter().all(|_| check.step()),
            _ => true,
        };
        let (reader, writer, tag) = (check.reader, check.writer, of.tag());
        !is_cheap
            || self.reader.encode_default(field).is_ok()
            || check.warn(format_args!(
                "its default is not a value of its type ({tag}), so {reader} cannot read the records of {writer}; a time needs a number, \
                 {DECIMAL_DEFAULT_HINT}, and null needs a union with \"null\""
            ))
    }

    fn field(self, field: &Field, written: &Record, or_alias: &str, check: &mut Comparison<'_>) -> bool {
        let (name, reader, writer) = (&field.name, check.reader, check.writer);
        let mut matching = std::iter::once(name)
            .chain(&field.aliases)
            .filter_map(|it| written.places.get(it));
        let first = matching.next();
        let hint = match self.reader.types[field.type_at].logical {
            Some(Logical::Decimal { .. }) => format!(" ({DECIMAL_DEFAULT_HINT})"),
            _ => String::new(),
        };
        match (first, matching.find(|it| Some(*it) != first)) {
            (Some(place), None) => self.types(field.type_at, written.fields[*place].type_at, check),
            (Some(_), Some(_)) => check.refuse(
                format_args!("its name and aliases in {reader} match several fields of {writer}"),
                "remove an alias",
                "remove one of these fields",
            ),
            (None, _) if field.default.is_some() => self.default(field, check),
            (None, _) => check.refuse(
                format_args!("{reader} needs this field, but {writer} does not write it"),
                format_args!("{or_alias}give `{name}` a default{hint}"),
                format_args!("keep `{name}`, or first register a version that gives it a default"),
            ),
        }
    }
}

pub(super) fn is_promotion(read: &Kind, written: &Kind) -> bool {
    matches!(
        (read, written),
        (Kind::Long, Kind::Int)
            | (Kind::Float, Kind::Int | Kind::Long)
            | (Kind::Double, Kind::Int | Kind::Long | Kind::Float)
            | (Kind::Bytes, Kind::String)
            | (Kind::String, Kind::Bytes)
    )
}

pub(super) fn has_name_of(read: &Type, written: &Type) -> bool {
    split_name(read.tag()).1 == split_name(written.tag()).1 || read.aliases.iter().any(|it| it == written.tag())
}

fn names(read: &Type, written: &Type, check: &mut Comparison<'_>) -> bool {
    let (reader, writer, own, other) = (check.reader, check.writer, read.tag(), written.tag());
    has_name_of(read, written)
        || check.refuse(
            format_args!("the type is named {own} in {reader}, but {other} in {writer}"),
            format_args!("add \"{other}\" to its aliases"),
            format_args!("keep the name {own}"),
        )
}

fn symbols(read: &Enum, written: &Enum, check: &mut Comparison<'_>) -> bool {
    let missing = written
        .symbols
        .iter()
        .filter(|it| read.default.is_none() && !read.places.contains_key(*it));
    all(missing.map(|symbol| {
        check.step()
            && check.refuse_reading(
                format_args!("the symbol {symbol}"),
                format_args!("keep {symbol}, or give the enum a default"),
                "first register a version that gives the enum a default",
            )
    }))
}

/// The bytes are read, but they may then stand for another number or time.
fn meanings(read: &Type, written: &Type, check: &mut Comparison<'_>) -> bool {
    let is_same = match (read.logical, written.logical) {
        (Some(Logical::Decimal { scale: own, .. }), Some(Logical::Decimal { scale: other, .. })) => own == other,
        (own, other) => own == other,
    };
    let (new, old) = if check.is_backward {
        (read, written)
    } else {
        (written, read)
    };
    let [new, old] = [new, old].map(|it| it.logical.map_or_else(|| it.tag().to_owned(), |it| it.to_string()));
    is_same
        || check.warn(format_args!(
            "the type changes from {old} to {new}; stored values are not converted, so they change their meaning"
        ))
}
