//! Avro's part of [`crate::evolution`].

use std::collections::BTreeSet;

use super::{Avro, Kind, split_name};
use crate::evolution::{ChangedNames, MemberName};
use crate::tree::Tree;

impl Avro {
    pub(crate) fn member_names(&self) -> BTreeSet<MemberName> {
        let mut names = BTreeSet::new();
        for of in &self.types {
            let members = match &of.kind {
                Kind::Record(record) => &record.places,
                Kind::Enum(symbols) => &symbols.places,
                _ => continue,
            };
            names.extend(members.keys().map(|name| MemberName {
                owner: split_name(of.tag()).1.to_owned(),
                name: name.clone(),
            }));
        }
        names
    }

    /// Whether `other` differs only by further fields and symbols.
    pub(crate) fn is_part_of(&self, other: &Avro) -> bool {
        let mut waiting = vec![(self.root, other.root)];
        let mut seen = BTreeSet::new();

        // Each pair of types is compared once.
        while let Some((own_at, other_at)) = waiting.pop() {
            if !seen.insert((own_at, other_at)) {
                continue;
            }
            let own = &self.types[own_at];
            let written = &other.types[other_at];
            if own.tag() != written.tag() || own.logical != written.logical {
                return false;
            }

            match (&own.kind, &written.kind) {
                (Kind::Record(record), Kind::Record(wider)) => {
                    for field in &record.fields {
                        let Some(place) = wider.places.get(&field.name) else {
                            return false;
                        };
                        waiting.push((field.type_at, wider.fields[*place].type_at));
                    }
                }
                (Kind::Union(branches), Kind::Union(others)) if branches.len() != others.len() => return false,
                (Kind::Union(branches), Kind::Union(others)) => {
                    waiting.extend(branches.iter().copied().zip(others.iter().copied()));
                }
                (Kind::Array(inner), Kind::Array(other)) | (Kind::Map(inner), Kind::Map(other)) => {
                    waiting.push((*inner, *other));
                }
                _ => {}
            }
        }
        true
    }

    pub(crate) fn remove_changed(&self, value: &mut Tree, changed: &ChangedNames) {
        self.remove_from(self.root, value, changed);
    }

    /// Each step enters the value or leaves a union, so the value's own limits bound it.
    fn remove_from(&self, at: usize, value: &mut Tree, changed: &ChangedNames) {
        match (&self.types[at].kind, value) {
            (Kind::Union(branches), value) => {
                if let Some((branch, inner)) = self.chosen_branch(branches, value) {
                    self.remove_from(branch, inner, changed);
                }
            }
            (Kind::Record(record), Tree::Object(members)) => {
                members.retain(|(name, _)| record.places.contains_key(name) || !changed.has(name));
                for (name, member) in members {
                    if let Some(place) = record.places.get(name) {
                        self.remove_from(record.fields[*place].type_at, member, changed);
                    }
                }
            }
            (Kind::Array(inner), Tree::List(items)) => {
                items
                    .iter_mut()
                    .for_each(|item| self.remove_from(*inner, item, changed));
            }
            (Kind::Map(inner), Tree::Object(entries)) => {
                for (_, entry) in entries {
                    self.remove_from(*inner, entry, changed);
                }
            }
            (Kind::Enum(known), Tree::Text(symbol)) if !known.places.contains_key(symbol) && changed.has(symbol) => {
                if let Some(default) = &known.default {
                    symbol.clone_from(default);
                }
            }
            _ => {}
        }
    }
}
