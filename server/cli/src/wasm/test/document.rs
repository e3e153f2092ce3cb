//! Typed access to a YAML document. Every error names the path of the value, such as `tests[0].steps[2].send`.

use anyhow::{Context, anyhow, bail, ensure};
use serde_json::Value;
use yaml_rust2::{Yaml, YamlLoader};

/// A value and its place in the document.
#[derive(Clone)]
pub(super) struct Node<'a> {
    pub(super) yaml: &'a Yaml,
    path: String,
}

/// Parses a file with one document.
pub(super) fn load(text: &str) -> anyhow::Result<Yaml> {
    let documents = YamlLoader::load_from_str(text.trim_start_matches('\u{feff}')).context("invalid YAML")?;
    match <[Yaml; 1]>::try_from(documents) {
        Ok([document]) => Ok(document),
        Err(documents) => bail!("expected one YAML document, found {}", documents.len()),
    }
}

impl<'a> Node<'a> {
    pub(super) fn root(yaml: &'a Yaml) -> Self {
        let path = String::new();
        Node { yaml, path }
    }

    pub(super) fn error(&self, problem: impl std::fmt::Display) -> anyhow::Error {
        match self.path.trim_start_matches('.') {
            "" => anyhow!("{problem}"),
            path => anyhow!("{path}: {problem}"),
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
        let yaml = self.yaml.as_hash()?.get(&Yaml::String(name.to_owned()))?;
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
        let items = self.yaml.as_vec().ok_or_else(|| self.error("expected a list"))?;
        let item = |(index, yaml)| {
            let path = format!("{}[{index}]", self.path);
            Node { yaml, path }
        };
        Ok(items.iter().enumerate().map(item).collect())
    }

    /// The entries of a mapping, in the order of the file.
    pub(super) fn entries(&self) -> anyhow::Result<Vec<(String, Node<'a>)>> {
        let entries = self.yaml.as_hash().ok_or_else(|| self.error("expected a mapping"))?;
        let entry = |(name, yaml)| {
            let name = Node {
                yaml: name,
                ..self.clone()
            }
            .text()?;
            let path = format!("{}.{name}", self.path);
            Ok((name, Node { yaml, path }))
        };
        entries.iter().map(entry).collect()
    }

    /// A string, or the text of a number or a boolean.
    pub(super) fn text(&self) -> anyhow::Result<String> {
        match self.yaml {
            Yaml::String(text) | Yaml::Real(text) => Ok(text.clone()),
            Yaml::Integer(number) => Ok(number.to_string()),
            Yaml::Boolean(truth) => Ok(truth.to_string()),
            _ => Err(self.error("expected text")),
        }
    }

    pub(super) fn json(&self) -> anyhow::Result<Value> {
        serde_json::from_str(&self.json_text()?).map_err(|error| self.error(error))
    }

    /// Compact JSON whose fields have the order of the file.
    pub(super) fn json_text(&self) -> anyhow::Result<String> {
        let joined = |parts: anyhow::Result<Vec<String>>| parts.map(|parts| parts.join(","));
        Ok(match self.yaml {
            Yaml::Null => "null".to_owned(),
            Yaml::String(text) => Value::from(text.as_str()).to_string(),
            Yaml::Array(_) => format!("[{}]", joined(self.items()?.iter().map(Node::json_text).collect())?),
            Yaml::Hash(_) => {
                let field =
                    |(name, node): (String, Node<'_>)| Ok(format!("{}:{}", Value::from(name), node.json_text()?));
                format!("{{{}}}", joined(self.entries()?.into_iter().map(field).collect())?)
            }
            Yaml::Real(text) if text.parse::<serde_json::Number>().is_err() => {
                return Err(self.error(format_args!("{text} is not a JSON number")));
            }
            _ => self.text()?,
        })
    }
}
