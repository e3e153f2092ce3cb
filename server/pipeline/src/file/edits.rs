//! Reads the steps that test or edit a record in place: `filter`, `set`, `remove` and `headers`.
//!
//! A step is stored in the form that all releases know, unless it needs a newer one.

use deployment::stage::{Action, FieldPath};
use plugin::schemas::SCHEMA_HEADER;

use super::chain::{Body, Step};
use super::error::brief;
use super::expressions::Role;
use super::quoting::characters;
use super::reader::Reader;
use super::{FIELDS_MAX, NESTING_MAX};
use crate::yaml::{Node, Position};

pub(super) const FILTER_FIELDS: &[&str] = &["when", "tombstones"];
/// Each word, and whether it drops them.
pub(super) const TOMBSTONE_RULES: &[(&str, bool)] = &[("pass", false), ("drop", true)];
/// Later steps read their window from these headers.
const WINDOW_HEADER_PREFIX: &str = "window.";

impl Reader<'_> {
    pub(super) fn filter(&mut self, node: &Node) -> Option<Action> {
        if FILTER_FIELDS.iter().all(|name| node.get(name).is_none()) {
            return Some(Action::Filter(self.expression(node, Role::Computed)));
        }

        let fields = self.fields(node, "`filter`", FILTER_FIELDS)?;
        let rule = fields.get("tombstones");
        let drops_tombstones = rule.and_then(|entry| self.choice(entry, TOMBSTONE_RULES));
        let when = self.required(&fields, "when")?;
        let when = self.expression(&when.value, Role::Computed);

        if drops_tombstones == Some(true) {
            return Some(Action::FilterWithoutTombstones(when));
        }
        Some(Action::Filter(when))
    }

    pub(super) fn set(&mut self, node: &Node) -> Option<Action> {
        let mut paths = Vec::new();
        let mut templates = Vec::new();
        for member in self.members(node, "`set`")? {
            self.add_path(&mut paths, member.at, &member.name, member.is_quoted);
            templates.push(self.template(&member.value, 1));
        }
        if paths.is_empty() {
            return self.fail(node.at, "`set` needs at least one field");
        }

        Some(match top_level_names(&paths) {
            Some(names) => Action::Set(names.into_iter().zip(templates).collect()),
            None => Action::SetPaths(paths.into_iter().zip(templates).collect()),
        })
    }

    pub(super) fn remove(&mut self, node: &Node) -> Option<Action> {
        let items = match node.scalar() {
            Some(_) if !node.is_null() => std::slice::from_ref(node),
            _ => self.items(node, "`remove`", FIELDS_MAX)?,
        };
        if items.is_empty() {
            return self.fail(node.at, "`remove` needs at least one field");
        }

        let mut paths = Vec::new();
        for item in items {
            if let Some(scalar) = self.one_field(item) {
                self.check_field_length(item.at, &scalar.text);
                self.add_path(&mut paths, item.at, &scalar.text, !scalar.is_plain());
            }
        }
        Some(top_level_names(&paths).map_or(Action::RemovePaths(paths), Action::Remove))
    }

    pub(super) fn headers(&mut self, node: &Node) -> Option<Action> {
        let mut headers = Vec::new();
        for member in self.members(node, "`headers`")? {
            if member.name == SCHEMA_HEADER || member.name.starts_with(WINDOW_HEADER_PREFIX) {
                let name = brief(&member.name);
                self.report(
                    member.at,
                    format!("the header `{name}` is reserved for the pipeline's own use"),
                );
            }
            headers.push((member.name.clone(), self.template(&member.value, 1)));
        }

        if headers.is_empty() {
            return self.fail(node.at, "`headers` needs at least one header");
        }
        Some(Action::Headers(headers))
    }

    /// A name without quotes is split at its dots.
    fn add_path(&mut self, paths: &mut Vec<FieldPath>, at: Position, name: &str, is_quoted: bool) {
        let mut path = vec![name.to_owned()];
        if !is_quoted && name.contains('.') {
            path = name.split('.').map(str::to_owned).collect();
            match path_mistake(&path) {
                Some(mistake) => self.report(at, format!("`{}` {mistake}", brief(name))),
                None if path[0] == "value" => drop(path.remove(0)),
                None => {}
            }
        }

        let overlaps = |other: &&FieldPath| other.len() != path.len() && other.iter().zip(&path).all(|(a, b)| a == b);
        if let Some(other) = paths.iter().find(overlaps) {
            let message = format!(
                "`{}` overlaps `{}`; keep one of them, or use two steps",
                brief(name),
                brief(&other.join("."))
            );
            self.report(at, message);
        }
        paths.push(path);
    }
}

/// Why a path would not reach the field that its author means.
fn path_mistake(path: &[String]) -> Option<String> {
    if path.iter().any(String::is_empty) {
        return Some("has an empty part; if the name itself has a dot, put it in quotes".to_owned());
    }
    if path.iter().any(|part| part.contains(['[', '"', '\''])) {
        return Some("is not a path of names; to change the items of a list, set it to LIST.map(item, …)".to_owned());
    }
    if path.len() > NESTING_MAX {
        return Some(format!("has more than {NESTING_MAX} parts"));
    }

    match path {
        [first, second, ..] if first == "value" && second != "value" => {
            let rest = brief(&path[1..].join("."));
            Some(format!(
                "begins with `value.`; write {rest}, or value.value.{rest} if the value has a field `value`"
            ))
        }
        _ => None,
    }
}

/// `None` if a path has several parts.
fn top_level_names(paths: &[FieldPath]) -> Option<Vec<String>> {
    let name = |path: &FieldPath| match &path[..] {
        [name] => Some(name.clone()),
        _ => None,
    };
    paths.iter().map(name).collect()
}

/// A filter never sees a tombstone, so `value != null` does not do what it seems to.
pub(super) fn tombstone_warning(step: &Step) -> Option<String> {
    let Body::Stateless(Action::Filter(condition)) = &step.body else {
        return None;
    };
    let code = characters(condition).filter(|(_, letter, is_quoted)| !is_quoted && !letter.is_whitespace());
    let code: String = code.map(|(_, letter, _)| letter).collect();

    let tests = ["value!=null", "null!=value", "value_text!=null", "null!=value_text"];
    if !code.split(['&', '(', ')']).any(|term| tests.contains(&term)) {
        return None;
    }
    Some(format!(
        "tombstones pass `filter: {}` without being tested; to drop them, write `filter: {{ when: {}, tombstones: drop }}`",
        brief(condition),
        super::quoting::quoted(condition),
    ))
}
