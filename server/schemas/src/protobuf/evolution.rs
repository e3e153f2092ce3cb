//! Protobuf's part of [`crate::evolution`].

use std::collections::BTreeSet;

use prost_reflect::{Kind, MessageDescriptor};

use super::Protobuf;
use super::field::Field;
use crate::evolution::{ChangedNames, MemberName};
use crate::tree::Tree;

impl Protobuf {
    pub(crate) fn member_names(&self) -> BTreeSet<MemberName> {
        let mut names = BTreeSet::new();
        for message in self.file.parent_pool().all_messages() {
            names.extend(message.fields().map(|field| MemberName {
                owner: message.full_name().to_owned(),
                name: field.name().to_owned(),
            }));
        }
        names
    }

    pub(crate) fn remove_changed(&self, value: &mut Tree, changed: &ChangedNames) {
        if let Ok(message) = self.message_named(None) {
            remove_from(&message, value, changed);
        }
    }
}

/// Each step enters the value, whose depth is bounded.
fn remove_from(message: &MessageDescriptor, value: &mut Tree, changed: &ChangedNames) {
    // The JSON of a well-known type, such as a `Struct`, is no object of its fields.
    if message.package_name() == "google.protobuf" {
        return;
    }
    let Tree::Object(members) = value else { return };
    members.retain(|(name, _)| Field::named(message, name).is_some() || !changed.has(name));

    for (name, member) in members {
        let Some(field) = Field::named(message, name) else {
            continue;
        };
        let Kind::Message(inner) = field.kind() else { continue };

        match member {
            Tree::Object(entries) if field.is_map() => {
                let Kind::Message(of_values) = inner.map_entry_value_field().kind() else {
                    continue;
                };
                for (_, entry) in entries {
                    remove_from(&of_values, entry, changed);
                }
            }
            Tree::List(items) => items.iter_mut().for_each(|item| remove_from(&inner, item, changed)),
            single => remove_from(&inner, single, changed),
        }
    }
}
