//! Typed access to a YAML document. Every error names the line and the path of the value, such as `tests[0].steps[2].send`.

use std::collections::BTreeSet;

use anyhow::{Context, anyhow, bail, ensure};
use pipeline::yaml;
use serde_json::Value;
use yaml_rust2::Yaml;

/// How much the aliases of a file may repeat.
const COPIED_BYTES_MAX: usize = 64 << 20;

/// A value and its place in the document.
#[derive(Clone)]
pub(super) struct Node<'a> {
    yaml: &'a yaml::Node,
    path: String,
}

/// Parses a file with one document.
pub(super) fn load(bytes: &[u8]) -> anyhow::Result<yaml::Node> {
    let documents = yaml::load(&yaml::decode(bytes)?, COPIED_BYTES_MAX).context("invalid YAML")?;
    match <[yaml::Node; 1]>::try_from(documents) {
        Ok([document]) => Ok(document),
        Err(documents) => bail!("expected one YAML document, found {}", documents.len()),
    }
}

impl<'a> Node<'a> {
    pub(super) fn root(yaml: &'a yaml::Node) -> Self {
        let path = String::new();
        Node { yaml, path }
    }

    pub(super) fn error(&self, problem: impl std::fmt::Display) -> anyhow::Error {
        let line = self.yaml.at.line;
        match self.path.trim_start_matches('.') {
            "" => anyhow!("line {line}: {problem}"),
            path => anyhow!("line {line}: {path}: {problem}"),
        }
    }

    /// Checks that this is a mapping without unknown fields.
    pub(super) fn allow(&self, names: &[&str]) -> anyhow::Result<()> {
        for (name, _) in self.entries()? {
            ensure!(
                names.contains(&name.as_str()),
                self.error(format_args!(
                    "unknown field `{name}`; the fields are {}",
                    names.join(", ")
                ))
            );
        }
        Ok(())
    }

    pub(super) fn get(&self, name: &str) -> Option<Node<'a>> {
        let yaml = &self.yaml.get(name)?.value;
        let path = format!("{}.{name}", self.path);
        Some(Node { yaml, path })
    }

    /// Parses an optional field.
    pub(super) fn field<T>(
        &self,
        name: &str,
        parse: impl FnOnce(&Node<'a>) -> anyhow::Result<T>,
    ) -> anyhow::Result<Option<T>> {
        self.get(name).as_ref().map(parse).transpose()
    }

    /// Parses the items of a list. A missing field is an empty list.
    pub(super) fn list<T>(
        &self,
        name: &str,
        parse: impl FnMut(&Node<'a>) -> anyhow::Result<T>,
    ) -> anyhow::Result<Vec<T>> {
        let items = self.field(name, Node::items)?.unwrap_or_default();
        items.iter().map(parse).collect()
    }

    pub(super) fn items(&self) -> anyhow::Result<Vec<Node<'a>>> {
        let yaml::Value::List(items) = &self.yaml.value else {
            return Err(self.error("expected a list"));
        };
        let item = |(index, yaml)| {
            let path = format!("{}[{index}]", self.path);
            Node { yaml, path }
        };
        Ok(items.iter().enumerate().map(item).collect())
    }

    /// The entries of a mapping, in the order of the file.
    pub(super) fn entries(&self) -> anyhow::Result<Vec<(String, Node<'a>)>> {
        let yaml::Value::Map(entries) = &self.yaml.value else {
            return Err(self.error("expected a mapping"));
        };
        let (mut nodes, mut names) = (Vec::new(), BTreeSet::new());
        for entry in entries {
            let node = Node {
                yaml: &entry.value,
                path: format!("{}.{}", self.path, entry.name),
            };
            ensure!(names.insert(&entry.name), node.error("this field is set twice"));
            nodes.push((entry.name.clone(), node));
        }
        Ok(nodes)
    }

    /// The value with the type that YAML gives it. `None` for a list or a mapping.
    pub(super) fn scalar(&self) -> Option<Yaml> {
        let scalar = self.yaml.scalar()?;
        Some(match scalar.tag.as_deref() {
            None | Some("null" | "bool" | "int" | "float") if scalar.is_plain() => Yaml::from_str(&scalar.text),
            _ => Yaml::String(scalar.text.clone()),
        })
    }

    /// A string, or the text of a number or a boolean.
    pub(super) fn text(&self) -> anyhow::Result<String> {
        match self.scalar() {
            Some(Yaml::String(text) | Yaml::Real(text)) => Ok(text),
            Some(Yaml::Integer(number)) => Ok(number.to_string()),
            Some(Yaml::Boolean(truth)) => Ok(truth.to_string()),
            _ => Err(self.error("expected text")),
        }
    }

    pub(super) fn json(&self) -> anyhow::Result<Value> {
        serde_json::from_str(&self.json_text()?).map_err(|error| self.error(error))
    }

    /// Compact JSON whose fields have the order of the file.
    pub(super) fn json_text(&self) -> anyhow::Result<String> {
        let joined = |parts: anyhow::Result<Vec<String>>| parts.map(|parts| parts.join(","));
        Ok(match self.scalar() {
            Some(Yaml::Null) => "null".to_owned(),
            Some(Yaml::String(text)) => Value::from(text).to_string(),
            None if matches!(self.yaml.value, yaml::Value::List(_)) => {
                format!("[{}]", joined(self.items()?.iter().map(Node::json_text).collect())?)
            }
            None => {
                let field =
                    |(name, node): (String, Node<'_>)| Ok(format!("{}:{}", Value::from(name), node.json_text()?));
                format!("{{{}}}", joined(self.entries()?.into_iter().map(field).collect())?)
            }
            Some(Yaml::Real(text)) if text.parse::<serde_json::Number>().is_err() => {
                return Err(self.error(format_args!("{text} is not a JSON number")));
            }
            _ => self.text()?,
        })
    }
}
