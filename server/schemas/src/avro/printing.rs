//! Prints an Avro schema byte for byte as Avro for Java does, because its GUID is a hash of that text.

use super::{Avro, Field, Kind, Type, split_name};
use crate::limits::NESTING_MAX;
use crate::tree::{Members, Tree};

struct Printer<'a> {
    avro: &'a Avro,
    normalizes: bool,
    /// A named type is written out where it is first used.
    is_written: Vec<bool>,
}

impl Avro {
    pub(crate) fn text(&self, normalizes: bool) -> String {
        self.print(normalizes, self.first_own)
            .expect("parsing has checked the nesting")
            .to_string()
    }

    /// `None` if it would be nested too deeply.
    pub(crate) fn resolved_text(&self, normalizes: bool) -> Option<String> {
        self.print(normalizes, 0).map(|it| it.to_string())
    }

    /// Types that are used before their definition move, so the printed text can be deeper than the given one.
    pub(super) fn check_nesting(&self) -> Result<(), String> {
        let is_readable = self
            .print(false, self.first_own)
            .is_some_and(|it| Tree::parse(&it.to_string()).is_ok());
        is_readable
            .then_some(())
            .ok_or_else(|| format!("it is nested more than {NESTING_MAX} levels deep"))
    }

    fn print(&self, normalizes: bool, first_own: usize) -> Option<Tree> {
        let is_written = (0..self.types.len()).map(|at| at < first_own).collect();
        let mut tree = Printer {
            avro: self,
            normalizes,
            is_written,
        }
        .schema(self.root, "", 0)?;
        tree.rewrite(&|it| match it {
            Tree::Number(digits) if digits.contains(['.', 'e', 'E']) => *it = java_double(digits),
            _ => {}
        });
        Some(tree)
    }
}

impl Printer<'_> {
    fn schema(&mut self, at: usize, outer: &str, depth: usize) -> Option<Tree> {
        let (of, depth) = (
            &self.avro.types[at],
            Some(depth + 1).filter(|it| *it <= NESTING_MAX + 1)?,
        );
        let mut members = vec![pair("type", of.kind.keyword())];
        let mut space = outer;
        if let Some(name) = &of.name {
            if std::mem::replace(&mut self.is_written[at], true) {
                return Some(relative(name, outer).into());
            }
            space = split_name(name).0;
            members.push(pair("name", split_name(name).1));
            members.extend((space != outer).then(|| pair("namespace", space)));
            members.extend(of.doc.as_deref().map(|it| pair("doc", it)));
        }
        match &of.kind {
            Kind::Union(branches) => {
                return branches
                    .iter()
                    .map(|it| self.schema(*it, space, depth))
                    .collect::<Option<_>>()
                    .map(Tree::List);
            }
            Kind::Record(record) => {
                let fields = record.fields.iter().map(|it| self.field(it, space, depth));
                members.push(pair("fields", Tree::List(fields.collect::<Option<_>>()?)));
            }
            Kind::Enum(it) => {
                members.push(pair(
                    "symbols",
                    Tree::List(it.symbols.iter().map(|it| it.as_str().into()).collect()),
                ));
                members.extend(it.default.as_deref().map(|it| pair("default", it)));
            }
            Kind::Array(items) => members.push(pair("items", self.schema(*items, space, depth)?)),
            Kind::Map(values) => members.push(pair("values", self.schema(*values, space, depth)?)),
            Kind::Fixed(size) => members.push(pair("size", Tree::Integer(*size as i64))),
            _ if of.extra.is_empty() => return Some(of.kind.keyword().into()),
            _ => {}
        }
        members.extend(self.extra(&of.extra));
        members.extend(self.aliases(of.aliases.iter().map(|it| relative(it, space))));
        Some(Tree::Object(members))
    }

    fn field(&mut self, field: &Field, space: &str, depth: usize) -> Option<Tree> {
        let mut members = vec![
            pair("name", field.name.as_str()),
            pair("type", self.schema(field.type_at, space, depth)?),
        ];
        members.extend(field.doc.as_deref().map(|it| pair("doc", it)));
        let is_fraction = matches!(
            self.avro.types[field.type_at],
            Type {
                kind: Kind::Float | Kind::Double,
                ..
            }
        );
        members.extend(field.default.as_ref().map(|default| match default {
            Tree::Integer(whole) if is_fraction && self.normalizes => pair("default", java_double(&whole.to_string())),
            _ => pair("default", default.clone()),
        }));
        members.extend(field.order.as_deref().map(|it| pair("order", it)));
        members.extend(self.aliases(field.aliases.iter().map(String::as_str)));
        members.extend(self.extra(&field.extra));
        Some(Tree::Object(members))
    }

    fn extra(&self, extra: &Members) -> Members {
        let mut all = Tree::Object(extra.clone());
        if self.normalizes {
            all.sort_members();
        }
        all.members().to_vec()
    }

    fn aliases<'a>(&self, names: impl Iterator<Item = &'a str>) -> Option<(String, Tree)> {
        let mut names = Vec::from_iter(names);
        if self.normalizes {
            names.sort_unstable();
        }
        (!names.is_empty()).then(|| pair("aliases", Tree::List(names.into_iter().map(Tree::from).collect())))
    }
}

fn pair(name: &str, value: impl Into<Tree>) -> (String, Tree) {
    (name.to_owned(), value.into())
}

fn relative<'a>(name: &'a str, outer: &str) -> &'a str {
    match split_name(name) {
        (space, short) if space == outer && Kind::primitive(short).is_none() => short,
        _ => name,
    }
}

fn java_double(digits: &str) -> Tree {
    let Some(value) = digits.parse::<f64>().ok().filter(|it| it.is_finite()) else {
        return Tree::Number(digits.to_owned());
    };
    let is_plain = value == 0.0 || (1e-3..1e7).contains(&value.abs());
    let text = if is_plain {
        format!("{value}")
    } else {
        format!("{value:E}")
    };
    let (mantissa, exponent) = text.split_at(text.find('E').unwrap_or(text.len()));
    Tree::Number(format!(
        "{mantissa}{}{exponent}",
        if mantissa.contains('.') { "" } else { ".0" }
    ))
}
