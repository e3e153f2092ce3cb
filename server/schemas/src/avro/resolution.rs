//! Turns the plain form of a value into what a reader with another schema would see, by Avro's rules of resolution.
//!
//! What does not resolve stays as it is, and the encoding then names it. A logical type keeps its meaning, and not its number.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;

use super::compatibility::{has_name_of, is_promotion};
use super::logical::{Logical, uuid_bytes};
use super::{Avro, Kind, Record};
use crate::tree::{Members, Tree};
use crate::value::{Converted, Located, read_base64, refuse};

#[derive(Clone, Copy)]
struct Resolver<'a> {
    reader: &'a Avro,
    writer: &'a Avro,
    /// The result is for steps, not for an encoding. It has the reader's defaults, and keeps what only the writer has.
    completes: bool,
}

impl Avro {
    pub(crate) fn resolve(&self, writer: &Avro, value: Tree) -> Converted<Tree> {
        let resolver = Resolver {
            reader: self,
            writer,
            completes: false,
        };
        resolver.value(self.root, writer.root, value)
    }

    /// See [`Schema::decode_version`](crate::Schema::decode_version).
    pub(crate) fn complete(&self, writer: &Avro, value: Tree) -> Converted<Tree> {
        let resolver = Resolver {
            reader: self,
            writer,
            completes: true,
        };
        resolver.value(self.root, writer.root, value)
    }
}

impl Resolver<'_> {
    /// Each step enters the value or leaves a union, so the value's own limits bound it.
    fn value(self, read_at: usize, written_at: usize, value: Tree) -> Converted<Tree> {
        let (read, written) = (&self.reader.types[read_at], &self.writer.types[written_at]);
        let is_raw = read.logical.is_none() && written.logical.is_none();
        Ok(match (&read.kind, &written.kind, value) {
            (_, _, Tree::Null) => Tree::Null,
            (_, Kind::Union(branches), value) => match (self.writer.sole_branch(branches), value) {
                (Some(at), value) => self.value(read_at, at, value)?,
                (None, tagged) => {
                    let is_named = |at: &&usize| tagged.get(self.writer.types[**at].tag()).is_some();
                    match (branches.iter().find(is_named), tagged.members()) {
                        (Some(at), [(_, inner)]) => self.value(read_at, *at, inner.clone())?,
                        _ => tagged,
                    }
                }
            },
            (Kind::Union(branches), _, value) => self.branch(branches, written_at, value)?,
            (Kind::Record(_), _, value)
                if self.completes && !has_name_of(read, written) && !has_name_of(written, read) =>
            {
                value
            }
            (Kind::Enum(_), _, value) if self.completes => value,
            (Kind::Record(own), Kind::Record(other), Tree::Object(members)) => {
                Tree::Object(self.fields(own, other, members, has_name_of(read, written))?)
            }
            (Kind::Array(own), Kind::Array(other), Tree::List(items)) => {
                let items = items
                    .into_iter()
                    .enumerate()
                    .map(|(index, it)| self.value(*own, *other, it).at_index(index));
                Tree::List(items.collect::<Converted<_>>()?)
            }
            (Kind::Map(own), Kind::Map(other), Tree::Object(members)) => {
                let members = members
                    .into_iter()
                    .map(|(key, it)| self.value(*own, *other, it).in_field(&key).map(|it| (key, it)));
                Tree::Object(members.collect::<Converted<_>>()?)
            }
            (Kind::Enum(own), Kind::Enum(_), Tree::Text(symbol)) if !own.places.contains_key(&symbol) => {
                Tree::Text(own.default.clone().unwrap_or(symbol))
            }
            (Kind::Bytes, Kind::String, Tree::Text(text)) if read.logical.is_none() => {
                Tree::Text(STANDARD.encode(text))
            }
            (Kind::Fixed(_), _, Tree::Text(text))
                if read.logical.is_none() && written.logical == Some(Logical::Uuid) =>
            {
                Tree::Text(uuid_bytes(&text).map_or(text, |bytes| STANDARD.encode(bytes)))
            }
            (Kind::String, Kind::Bytes, value) if is_raw => {
                Tree::Text(String::from_utf8(read_base64(&value)?).map_err(|_| refuse("the bytes are not UTF-8"))?)
            }
            (_, _, value) => value,
        })
    }

    fn branch(self, branches: &[usize], written_at: usize, value: Tree) -> Converted<Tree> {
        if let Some(at) = self.reader.sole_branch(branches) {
            return self.value(at, written_at, value);
        }
        let (written, mut all) = (
            &self.writer.types[written_at],
            branches.iter().map(|at| (*at, &self.reader.types[*at])),
        );
        let alike = all.clone().find(|(_, read)| has_name_of(read, written));
        let found = alike.or_else(|| all.find(|(_, read)| is_promotion(&read.kind, &written.kind)));
        let (at, read) = found.ok_or_else(|| refuse(format_args!("the union has no branch for {}", written.tag())))?;
        Ok(Tree::Object(vec![(
            read.tag().to_owned(),
            self.value(at, written_at, value)?,
        )]))
    }

    /// Only another version of the same record drops the fields that it lacks.
    fn fields(self, read: &Record, written: &Record, members: Members, is_version: bool) -> Converted<Members> {
        let mut resolved = Members::new();
        for (name, value) in members {
            let by_alias = || {
                read.fields
                    .iter()
                    .find(|it| it.aliases.contains(&name) && !written.places.contains_key(&it.name))
            };
            // A later version has the reader's name for the field as an alias.
            let by_former_name = || {
                let aliases = &written.fields[*written.places.get(&name).filter(|_| self.completes)?].aliases;
                let former = aliases.iter().filter(|alias| !written.places.contains_key(*alias));
                former
                    .filter_map(|alias| read.places.get(alias))
                    .map(|at| &read.fields[*at])
                    .next()
            };
            let own = read.places.get(&name).map(|at| &read.fields[*at]);
            let own = own.or_else(by_alias).or_else(by_former_name);
            match own.zip(written.places.get(&name)) {
                Some((own, at)) => {
                    let value = self
                        .value(own.type_at, written.fields[*at].type_at, value)
                        .in_field(&name)?;
                    resolved.push((own.name.clone(), value));
                }
                None if is_version && !self.completes => {}
                None => resolved.push((name, value)),
            }
        }
        if self.completes {
            self.add_defaults(read, written, &mut resolved);
        }
        Ok(resolved)
    }

    fn add_defaults(self, read: &Record, written: &Record, members: &mut Members) {
        for field in read
            .fields
            .iter()
            .filter(|field| !written.places.contains_key(&field.name))
        {
            if members.iter().all(|(name, _)| *name != field.name)
                && let Some(json) = self.reader.default_json(field)
                && let Ok(default) = Tree::parse(&json)
            {
                members.push((field.name.clone(), default));
            }
        }
    }
}
