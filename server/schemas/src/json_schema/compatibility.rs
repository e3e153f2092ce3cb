//! Compatibility of JSON Schemas, with the verdicts of Confluent's registry: keyword by keyword, the reader must allow at least what the
//! writer allows.

use std::collections::BTreeSet;

use super::JsonSchema;
use super::model::{Array, Combination, Kind, Model, Node, Object, Rest};
use crate::comparison::{Comparison, all};
use crate::decimal::Decimal;

#[derive(Clone, Copy)]
struct Pair<'a> {
    reader: &'a Model,
    writer: &'a Model,
    /// Optional properties may come and go.
    is_lenient: bool,
}

/// What applies to a property or an item that a schema does not list.
enum Unlisted {
    Allowed,
    Forbidden,
    Like(usize),
}

const LENIENT_FIX: &str = "set the subject's compatibilityPolicy to LENIENT";

impl JsonSchema {
    pub(crate) fn reads(&self, writer: &JsonSchema, is_lenient: bool, check: &mut Comparison<'_>) -> bool {
        Pair {
            reader: &self.model,
            writer: &writer.model,
            is_lenient,
        }
        .nodes(0, 0, check)
    }
}

impl Pair<'_> {
    fn nodes(self, read_at: usize, written_at: usize, check: &mut Comparison<'_>) -> bool {
        let (read_at, written_at) = (self.reader.target(read_at), self.writer.target(written_at));
        let (read, written) = (&self.reader.0[read_at], &self.writer.0[written_at]);
        check.pair(read_at, written_at, |check| match (&read.kind, &written.kind) {
            (Kind::Anything, _) | (_, Kind::Nothing) => true,
            (Kind::Combined(how, own), Kind::Combined(other_how, other)) => {
                self.combinations((*how, own), (*other_how, other), check)
            }
            (Kind::Combined(how, parts), _) if *how != Combination::All || parts.len() == 1 => {
                self.some_pair(parts.iter().map(|it| (*it, written_at)), check) || self.types(read, written, check)
            }
            (_, Kind::Combined(how, parts)) if *how == Combination::All || parts.len() == 1 => {
                self.some_pair(parts.iter().map(|it| (read_at, *it)), check) || self.types(read, written, check)
            }
            _ => self.types(read, written, check),
        })
    }

    fn types(self, read: &Node, written: &Node, check: &mut Comparison<'_>) -> bool {
        let is_compatible = match (&read.kind, &written.kind) {
            (Kind::Null, Kind::Null)
            | (Kind::Boolean, Kind::Boolean)
            | (Kind::Conditional(_), Kind::Conditional(_)) => true,
            (Kind::Number { is_integer: true }, Kind::Number { is_integer: false }) => {
                check.refuse_type("integer", "number")
            }
            (Kind::Number { .. }, Kind::Number { .. }) => true,
            (
                Kind::String { pattern, format },
                Kind::String {
                    pattern: other,
                    format: other_format,
                },
            ) => {
                if let Some(format) = format.as_ref().filter(|_| format != other_format) {
                    let (reader, writer) = (check.reader, check.writer);
                    check.warn(format_args!(
                        "{reader} expects the format {format}, but {writer} allows other text"
                    ));
                }
                pattern.is_none() || pattern == other || stricter("pattern", check)
            }
            (Kind::Const(own), Kind::Const(other)) => own == other || stricter("const", check),
            (Kind::Enum(own), Kind::Enum(other)) => {
                let own = BTreeSet::from_iter(own.iter().map(ToString::to_string));
                let missing = other.iter().map(ToString::to_string).filter(|it| !own.contains(it));
                all(missing.map(|it| {
                    check.refuse_reading(
                        &it,
                        format_args!("keep {it} in `enum`"),
                        format_args!("remove {it} from `enum`"),
                    )
                }))
            }
            (Kind::Not(own), Kind::Not(other)) => {
                let reversed = Pair {
                    reader: self.writer,
                    writer: self.reader,
                    ..self
                };
                check.reversed(|check| reversed.nodes(*other, *own, check)) || stricter("not", check)
            }
            (Kind::Object(own), Kind::Object(other)) => self.objects(own, other, check),
            (Kind::Array(own), Kind::Array(other)) => self.arrays(own, other, check),
            _ if read.is_connect_bytes && written.is_connect_bytes => return true,
            _ => {
                return check.refuse_type(
                    &describe(self.reader, read, true),
                    &describe(self.writer, written, true),
                );
            }
        };
        is_compatible & bounds(read, written, check)
    }

    /// The pair that fits is compared again, for its warnings.
    fn some_pair(self, mut pairs: impl Iterator<Item = (usize, usize)>, check: &mut Comparison<'_>) -> bool {
        let fitting = pairs.find(|(read, written)| check.quietly(|check| self.nodes(*read, *written, check)));
        fitting.is_some_and(|(read, written)| self.nodes(read, written, check))
    }

    fn combinations(
        self,
        (how, own): (Combination, &[usize]),
        (other_how, other): (Combination, &[usize]),
        check: &mut Comparison<'_>,
    ) -> bool {
        use Combination::{All, Any, One};
        let is_wider = match (how, own.len(), other_how, other.len()) {
            (Any, ..) | (_, 1, _, 1) | (One, _, _, 1) | (_, 1, All, _) => true,
            _ => how == other_how,
        };
        if !is_wider || (how == All && own.len() > other.len()) {
            return stricter(keyword(how), check);
        }
        // Each part of the shorter list needs a partner of its own.
        let mut fits = vec![Vec::new(); other.len()];
        for (fits, written) in fits.iter_mut().zip(other) {
            let reads = |place: &usize| check.quietly(|check| self.nodes(own[*place], *written, check));
            fits.extend((0..own.len()).filter(reads));
            if !check.step() {
                return false;
            }
        }
        let mut partners = vec![None; own.len()];
        let alone = Vec::from_iter(
            (0..other.len()).filter(|it| !find_partner(*it, &fits, &mut partners, &mut BTreeSet::new(), check)),
        );
        if alone.is_empty() || (other_how == All && partners.iter().all(Option::is_some)) {
            let pairs = own
                .iter()
                .zip(&partners)
                .filter_map(|(read, written)| Some((*read, other[(*written)?])));
            return all(pairs.map(|(read, written)| self.nodes(read, written, check)));
        }
        all(alone.iter().map(|place| {
            let written = describe(self.writer, &self.writer.0[self.writer.target(other[*place])], true);
            let mut free = own.iter().zip(&partners).filter(|it| it.1.is_none()).map(|it| *it.0);
            match free.find(|it| describe(self.reader, &self.reader.0[self.reader.target(*it)], true) == written) {
                Some(alike) => self.nodes(alike, other[*place], check),
                None => check.refuse_reading(&written, "keep that alternative", "remove that alternative"),
            }
        })) && stricter(keyword(how), check)
    }

    fn objects(self, read: &Object, written: &Object, check: &mut Comparison<'_>) -> bool {
        let names = BTreeSet::from_iter(read.properties.keys().chain(written.properties.keys()));
        let properties = all(names
            .into_iter()
            .map(|name| check.at(name, |check| self.property(name, read, written, check))));
        let needs_no_more = |(name, own): (&String, &BTreeSet<String>)| {
            written.needed_names.get(name).is_some_and(|it| own.is_subset(it))
        };
        let needed_schemas = read
            .needed_schemas
            .iter()
            .map(|(name, own)| match written.needed_schemas.get(name) {
                Some(other) => self.nodes(*own, *other, check),
                None => stricter("dependencies", check),
            });
        properties
            & all(needed_schemas)
            & (read.needed_names.iter().all(needs_no_more) || stricter("dependencies", check))
            & self.rests(read.rest, written.rest, "Properties", self.is_lenient, check)
    }

    fn property(self, name: &String, read: &Object, written: &Object, check: &mut Comparison<'_>) -> bool {
        let (reader, writer) = (check.reader, check.writer);
        let Some(own) = read.properties.get(name) else {
            let other = written.properties[name];
            return match unlisted(self.reader, read.rest, Some((read, name)), check) {
                Unlisted::Like(own) => self.nodes(own, other, check),
                Unlisted::Forbidden if !self.is_lenient && !matches!(self.writer.0[other].kind, Kind::Nothing) => check
                    .refuse(
                        format_args!("{reader} forbids this property, but {writer} can write it"),
                        format_args!("keep `{name}`, or {LENIENT_FIX}"),
                        format_args!("remove `{name}`, or {LENIENT_FIX}"),
                    ),
                _ => true,
            };
        };
        let is_newly_required =
            read.required.contains(name) && !(written.required.contains(name) && written.properties.contains_key(name));
        let is_present = match (is_newly_required, &self.reader.0[*own].default) {
            (false, _) => true,
            (true, Some(_)) => check.warn(format_args!(
                "{reader} requires this property, so a record of {writer} without it is not valid"
            )),
            (true, None) => check.refuse(
                format_args!("{reader} requires this property, but {writer} may leave it out"),
                format_args!("remove `{name}` from `required`, or give it a default"),
                format_args!("keep `{name}` in `required`"),
            ),
        };
        is_present
            & match written.properties.get(name).map_or_else(
                || unlisted(self.writer, written.rest, Some((written, name)), check),
                |it| Unlisted::Like(*it),
            ) {
                Unlisted::Like(other) => self.nodes(*own, other, check),
                Unlisted::Allowed if !self.is_lenient && !matches!(self.reader.0[*own].kind, Kind::Anything) => check
                    .refuse(
                        format_args!("{reader} restricts this property, but {writer} allows any value under its name"),
                        LENIENT_FIX,
                        format_args!("keep `{name}`, or {LENIENT_FIX}"),
                    ),
                _ => true,
            }
    }

    fn arrays(self, read: &Array, written: &Array, check: &mut Comparison<'_>) -> bool {
        let each = match (read.each, written.each) {
            (Some(own), Some(other)) => check.at("[]", |check| self.nodes(own, other, check)),
            (own, _) => own.is_none() || stricter("items", check),
        };
        let tuple = (0..read.tuple.len().max(written.tuple.len())).map(|index| {
            let own = read.tuple.get(index).map_or_else(
                || unlisted(self.reader, read.rest, None, check),
                |it| Unlisted::Like(*it),
            );
            let other = written.tuple.get(index).map_or_else(
                || unlisted(self.writer, written.rest, None, check),
                |it| Unlisted::Like(*it),
            );
            check.at(&format!("[{index}]"), |check| match (own, other) {
                (Unlisted::Like(own), Unlisted::Like(other)) => self.nodes(own, other, check),
                (Unlisted::Like(own), Unlisted::Allowed) => {
                    matches!(self.reader.0[own].kind, Kind::Anything) || stricter("items", check)
                }
                (Unlisted::Forbidden, Unlisted::Like(other)) => {
                    matches!(self.writer.0[other].kind, Kind::Nothing) || stricter("items", check)
                }
                _ => true,
            })
        });
        each & all(tuple)
            & (!read.is_unique || written.is_unique || stricter("uniqueItems", check))
            & self.rests(read.rest, written.rest, "Items", false, check)
    }

    fn rests(self, read: Rest, written: Rest, of: &str, is_lenient: bool, check: &mut Comparison<'_>) -> bool {
        let both = [
            ("additional", read.additional, written.additional),
            ("unevaluated", read.unevaluated, written.unevaluated),
        ];
        all(both.into_iter().map(|(prefix, own, other)| match (own, other) {
            (None, _) => true,
            (Some(own), Some(other)) if !is_lenient || !matches!(self.reader.0[own].kind, Kind::Nothing) => {
                check.at("[]", |check| self.nodes(own, other, check))
            }
            _ => is_lenient || stricter(&format!("{prefix}{of}"), check),
        }))
    }
}

fn unlisted(model: &Model, rest: Rest, property: Option<(&Object, &String)>, check: &mut Comparison<'_>) -> Unlisted {
    let patterns = property
        .iter()
        .flat_map(|(object, name)| object.patterns.iter().map(move |it| (it, name)));
    let matches = |((pattern, _), name): &((&String, &usize), &&String)| check.matches(pattern, name);
    let by_pattern = patterns.into_iter().find(matches).map(|((_, at), _)| *at);
    match by_pattern.or(rest.additional).or(rest.unevaluated) {
        Some(at) if by_pattern.is_some() || !matches!(model.0[at].kind, Kind::Nothing) => Unlisted::Like(at),
        None if property.is_none_or(|(object, _)| object.patterns.is_empty()) => Unlisted::Allowed,
        _ => Unlisted::Forbidden,
    }
}

/// Extends a matching by one pair, moving earlier ones if that helps.
fn find_partner(
    part: usize,
    fits: &[Vec<usize>],
    partners: &mut [Option<usize>],
    tried: &mut BTreeSet<usize>,
    check: &mut Comparison<'_>,
) -> bool {
    const MOVES_MAX: usize = 200;
    let free = fits[part].iter().find(|it| partners[**it].is_none());
    let found = free.or_else(|| {
        fits[part].iter().find(|it| {
            let is_new = check.step() && tried.len() < MOVES_MAX && tried.insert(**it);
            is_new && partners[**it].is_some_and(|other| find_partner(other, fits, partners, tried, check))
        })
    });
    found.inspect(|it| partners[**it] = Some(part)).is_some()
}

fn bounds(read: &Node, written: &Node, check: &mut Comparison<'_>) -> bool {
    all(read.bounds.iter().map(|(name, own)| {
        let allows = |other: &serde_json::Number| match *name {
            "multipleOf" => Decimal::parse(other.as_str())
                .zip(Decimal::parse(own.as_str()))
                .is_some_and(|(other, own)| other.is_multiple_of(&own)),
            _ if name.to_lowercase().contains("min") => own.as_f64() <= other.as_f64(),
            _ => own.as_f64() >= other.as_f64(),
        };
        written.bounds.get(name).is_some_and(allows) || stricter(name, check)
    }))
}

/// Returns false.
fn stricter(keyword: &str, check: &mut Comparison<'_>) -> bool {
    let (reader, writer) = (check.reader, check.writer);
    let fix = format_args!("keep `{keyword}` as it was");
    check.refuse(
        format_args!("`{keyword}` of {reader} refuses values that {writer} allows"),
        fix,
        fix,
    )
}

fn keyword(how: Combination) -> &'static str {
    match how {
        Combination::All => "allOf",
        Combination::Any => "anyOf",
        Combination::One => "oneOf",
    }
}

fn describe(model: &Model, node: &Node, with_parts: bool) -> String {
    const PARTS_MAX: usize = 8;
    let name = match &node.kind {
        Kind::Combined(how, parts) if with_parts && parts.len() <= PARTS_MAX => {
            let parts = Vec::from_iter(
                parts
                    .iter()
                    .map(|it| describe(model, &model.0[model.target(*it)], false)),
            );
            return parts.join(if *how == Combination::All { " with " } else { " or " });
        }
        Kind::Combined(how, _) => keyword(*how),
        Kind::Anything | Kind::Reference(_) => "any value",
        Kind::Nothing => "no value",
        Kind::Null => "null",
        Kind::Boolean => "boolean",
        Kind::Number { is_integer: true } => "integer",
        Kind::Number { .. } => "number",
        Kind::String { .. } => "string",
        Kind::Object(_) => "object",
        Kind::Array(_) => "array",
        Kind::Const(_) => "const",
        Kind::Enum(_) => "enum",
        Kind::Not(_) => "`not`",
        Kind::Conditional(_) => "`if`",
    };
    name.to_owned()
}
