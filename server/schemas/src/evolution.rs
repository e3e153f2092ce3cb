//! Reads and writes values across the versions of a subject, so that a compatible change stops no reader.

use std::collections::BTreeSet;

use crate::framing::Framed;
use crate::schema::{Parsed, Schema};
use crate::tree::Tree;
use crate::value::{Style, ValueError, refuse};

/// The names of the fields and enum symbols that some versions of a subject have, and others lack.
#[derive(Debug, Default)]
pub struct ChangedNames(BTreeSet<String>);

/// The name of a field or a symbol, and that of the type which has it.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct MemberName {
    pub(crate) owner: String,
    pub(crate) name: String,
}

impl ChangedNames {
    /// Adds the changes among the versions of one subject.
    pub fn add(&mut self, versions: &[&Schema]) {
        let all = Vec::from_iter(versions.iter().map(|version| version.member_names()));
        let is_changed = |member: &&MemberName| all.iter().any(|names| !names.contains(member));

        let changed = all.iter().flatten().filter(is_changed);
        self.0.extend(changed.map(|member| member.name.clone()));
    }

    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn has(&self, name: &str) -> bool {
        self.0.contains(name)
    }
}

impl Schema {
    /// Whether [`Schema::decode_version`] can give anything but the plain form of `writer`.
    #[must_use]
    pub fn completes(&self, writer: &Schema) -> bool {
        match (&self.0, &writer.0) {
            (Parsed::Avro(own), Parsed::Avro(other)) => !own.is_part_of(other),
            (Parsed::Protobuf(_), Parsed::Protobuf(_)) => !self.member_names().is_subset(&writer.member_names()),
            _ => false,
        }
    }

    /// Appends the plain form of a value that another version has written. Its fields get the names and types of this version, and
    /// those that it lacks get their defaults. Unlike a reader of Avro or Protobuf, it keeps what only the writer has.
    ///
    /// # Errors
    /// If the bytes do not fit `writer`.
    pub fn decode_version(&self, writer: &Schema, data: &Framed<'_>, out: &mut Vec<u8>) -> Result<(), ValueError> {
        let mut value = writer.decode_tree(data)?;

        // A value that this version cannot read stays as it was written.
        match (&self.0, &writer.0) {
            (Parsed::Avro(own), Parsed::Avro(other)) => {
                if let Ok(completed) = own.complete(other, value.clone()) {
                    value = completed;
                }
            }
            (Parsed::Protobuf(own), Parsed::Protobuf(other)) => {
                let mut json = Vec::new();
                if own.decode_as_reader(other, data, &mut json).is_ok()
                    && let Ok(read) = Tree::parse(&String::from_utf8_lossy(&json))
                {
                    add_missing(&mut value, read);
                }
            }
            _ => {}
        }

        out.extend(value.to_string().bytes());
        Ok(())
    }

    /// Like [`Schema::encode`] in the plain form. It leaves out the changed fields that this schema lacks, and takes the default of an
    /// Avro enum for a changed symbol.
    ///
    /// # Errors
    /// If the rest does not fit the schema.
    pub fn encode_without(&self, id: i32, json: &str, changed: &ChangedNames) -> Result<Vec<u8>, ValueError> {
        let parsed = Tree::parse(json);
        let mut value = parsed.map_err(|error| *refuse(format_args!("the value cannot be read as JSON: {error}")))?;

        match &self.0 {
            Parsed::Avro(avro) => avro.remove_changed(&mut value, changed),
            Parsed::Protobuf(protobuf) => protobuf.remove_changed(&mut value, changed),
            Parsed::Json(schema) => remove_undeclared(schema.tree(), &mut value, changed),
        }
        self.encode(id, &value.to_string(), None, Style::Plain)
    }

    fn member_names(&self) -> BTreeSet<MemberName> {
        match &self.0 {
            Parsed::Avro(avro) => avro.member_names(),
            Parsed::Protobuf(protobuf) => protobuf.member_names(),
            Parsed::Json(schema) => {
                let mut names = BTreeSet::new();
                add_properties(schema.tree(), "", &mut names);
                names
            }
        }
    }
}

/// Adds the members that only `read` has. The depth of a tree is bounded.
fn add_missing(written: &mut Tree, read: Tree) {
    match (written, read) {
        (Tree::Object(members), Tree::Object(others)) => {
            for (position, (name, other)) in others.into_iter().enumerate() {
                // The entries of a map are in the same order in both, which saves a search for each.
                let is_in_place = members.get(position).is_some_and(|(own, _)| *own == name);
                let start = if is_in_place { position } else { 0 };

                match members[start..].iter_mut().find(|(own, _)| *own == name) {
                    Some((_, own)) => add_missing(own, other),
                    // Brackets mark an extension. The writer has named all that the value has.
                    None if name.starts_with('[') => {}
                    None => members.push((name, other)),
                }
            }
        }
        (Tree::List(items), Tree::List(others)) => {
            for (item, other) in items.iter_mut().zip(others) {
                add_missing(item, other);
            }
        }
        _ => {}
    }
}

/// The properties that any part of a JSON Schema declares. Each is owned by the name under which its part stands.
fn add_properties(schema: &Tree, owner: &str, names: &mut BTreeSet<MemberName>) {
    if let Tree::List(alternatives) = schema {
        for alternative in alternatives {
            add_properties(alternative, owner, names);
        }
    }

    for (keyword, inner) in schema.members() {
        if keyword != "properties" {
            add_properties(inner, keyword, names);
            continue;
        }
        for (name, property) in inner.members() {
            names.insert(MemberName {
                owner: owner.to_owned(),
                name: name.clone(),
            });
            add_properties(property, name, names);
        }
    }
}

/// Follows `properties` and `items` to the objects that allow no other properties.
fn remove_undeclared(schema: &Tree, value: &mut Tree, changed: &ChangedNames) {
    match value {
        Tree::Object(members) => {
            let declared = |name: &str| schema.get("properties")?.get(name);
            if schema.get("additionalProperties") == Some(&Tree::Bool(false)) {
                members.retain(|(name, _)| declared(name).is_some() || !changed.has(name));
            }

            for (name, member) in members {
                if let Some(property) = declared(name) {
                    remove_undeclared(property, member, changed);
                }
            }
        }
        Tree::List(items) => {
            let Some(of_items) = schema.get("items") else { return };
            for item in items {
                remove_undeclared(of_items, item, changed);
            }
        }
        _ => {}
    }
}
