//! Keeps the secret parameters of modules out of the text that a node stores and shows.
//!
//! The text has a placeholder for each, and the values are stored beside it. A text that comes back with a placeholder keeps that value.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use plugin::{Digest, ModuleInfo};

use super::chain::Module;
use super::error::{FileError, brief, reported};
use super::quoting::{characters, json_string};
use super::text::same_or_written;
use super::{Pipeline, source};
use crate::yaml::{Entry, Node, Position, Scalar, Style, Value};

const HIDDEN: &str = "<hidden>";

impl Pipeline {
    /// Gives each hidden parameter its `stored` value, and hides the secret ones in [`Pipeline::text`]. Returns the values of both
    /// by `STEP.PARAMETER`. `module` is as for [`compile`](crate::compile::compile).
    ///
    /// # Errors
    /// If a hidden value is not stored, or two steps need names to tell their secrets apart.
    pub fn separate_secrets(
        &mut self,
        stored: &BTreeMap<String, String>,
        module: &dyn Fn(&str) -> Option<ModuleInfo>,
    ) -> Result<BTreeMap<String, String>, Vec<FileError>> {
        let mut secrets: BTreeMap<String, String> = BTreeMap::new();
        let (mut places, mut errors) = (Vec::new(), Vec::new());
        for (index, step) in self.steps.iter_mut().enumerate() {
            let step_name = step.state_name().to_owned();
            let Some(Module {
                path,
                config,
                has_stored_secret,
                ..
            }) = step.module_mut()
            else {
                continue;
            };
            let parameters = module(&path.value)
                .map(|it| it.descriptor.parameters)
                .unwrap_or_default();
            for (name, setting) in config.iter_mut() {
                let (key, shown) = (format!("{step_name}.{name}"), brief(name));
                if setting.value == HIDDEN {
                    let Some(value) = stored.get(&key) else {
                        let message = format!("no `{shown}` is stored for step {step_name}; write the value itself");
                        errors.push(FileError::new(setting.at, message));
                        continue;
                    };
                    setting.value.clone_from(value);
                    *has_stored_secret = true;
                } else if parameters.iter().any(|it| it.secret && it.name == *name) {
                    places.push((index, name.clone()));
                } else {
                    continue;
                }
                if secrets
                    .insert(key, setting.value.clone())
                    .is_some_and(|other| other != setting.value)
                {
                    let message =
                        format!("this step needs a `name`, because an earlier one has another secret `{shown}`");
                    errors.push(FileError::new(setting.at, message));
                }
            }
        }
        if !errors.is_empty() {
            return Err(reported(errors));
        }
        if !places.is_empty() {
            let failure = || vec![FileError::new(Position::START, "cannot hide the secrets in this text")];
            self.text = hide(&self.text, &places).ok_or_else(failure)?;
        }
        Ok(secrets)
    }

    /// Each parameter that is written as hidden, with the module that would get its value. `digest` resolves a `module:`.
    #[must_use]
    pub fn hidden_parameters(&self, digest: &dyn Fn(&str) -> Option<Digest>) -> BTreeSet<(String, Option<Digest>)> {
        let mut hidden = BTreeSet::new();
        for step in &self.steps {
            let Some(Module { path, config, .. }) = step.module() else {
                continue;
            };
            for (name, _) in config.iter().filter(|(_, setting)| setting.value == HIDDEN) {
                hidden.insert((format!("{}.{name}", step.state_name()), digest(&path.value)));
            }
        }
        hidden
    }
}

/// Each place is the index of a step and a parameter. If a value cannot be replaced where it stands, the text is written anew.
fn hide(text: &str, places: &[(usize, String)]) -> Option<String> {
    let mut root = source::read(text.as_bytes()).ok()?.documents.into_iter().next()?;
    let mut spans: Vec<Range<usize>> = Vec::new();
    for (index, name) in places {
        let node = setting(&mut root, *index, name)?;
        spans.extend(span_of(node, text));
        node.value = Value::Scalar(Scalar {
            text: HIDDEN.to_owned(),
            style: Style::DoubleQuoted,
            tag: None,
        });
    }
    spans.sort_by_key(|span| span.start);
    let (mut edited, mut done) = (String::new(), 0);
    for span in spans {
        // An alias repeats the span of its anchor.
        if let Some(before) = text.get(done..span.start) {
            edited.push_str(before);
            edited.push_str(&json_string(HIDDEN));
            done = span.end;
        }
    }
    edited.push_str(&text[done..]);
    Some(same_or_written(Some(edited), &root))
}

/// Where a value is probably written. The parser tells only where it begins.
fn span_of(node: &Node, text: &str) -> Option<Range<usize>> {
    let scalar = node.scalar()?;
    let line: usize = text.split_inclusive('\n').take(node.at.line - 1).map(str::len).sum();
    let start = line + text[line..].char_indices().nth(node.at.column - 1)?.0;
    let rest = &text[start..];
    let length = match scalar.is_plain() {
        true => rest.starts_with(scalar.text.as_str()).then_some(scalar.text.len())?,
        false => characters(rest)
            .find(|(.., is_quoted)| !is_quoted)
            .map_or(rest.len(), |(at, ..)| at),
    };
    Some(start..start + length)
}

fn setting<'a>(root: &'a mut Node, index: usize, name: &str) -> Option<&'a mut Node> {
    let is_file = root.get("pipelines").is_some();
    let pipeline = if is_file {
        first(field(root, "pipelines")?)?
    } else {
        root
    };
    let Value::List(steps) = &mut field(pipeline, "steps")?.value else {
        return None;
    };
    field(field(first(steps.get_mut(index)?)?, "config")?, name)
}

fn field<'a>(node: &'a mut Node, name: &str) -> Option<&'a mut Node> {
    Some(&mut entries(node)?.iter_mut().find(|entry| entry.name == name)?.value)
}

fn first(node: &mut Node) -> Option<&mut Node> {
    Some(&mut entries(node)?.first_mut()?.value)
}

fn entries(node: &mut Node) -> Option<&mut [Entry]> {
    match &mut node.value {
        Value::Map(entries) => Some(entries.as_mut_slice()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use plugin::{Descriptor, Parameter, World};

    use super::*;
    use crate::compile::compile;

    type Secrets = BTreeMap<String, String>;

    fn module(_path: &str) -> Option<ModuleInfo> {
        let parameter = |name: &str| Parameter {
            name: name.to_owned(),
            doc: String::new(),
            fallback: None,
            required: false,
            secret: name == "token",
        };
        Some(ModuleInfo {
            digest: Digest::new([1; 32]),
            size_bytes: 1,
            world: World::Transform,
            descriptor: Descriptor {
                parameters: vec![parameter("token"), parameter("text")],
                ..Descriptor::default()
            },
        })
    }

    fn separated(text: &str, stored: &Secrets) -> Result<(Pipeline, Secrets), Vec<FileError>> {
        let mut pipeline = Pipeline::parse("p", text.as_bytes()).unwrap();
        let secrets = pipeline.separate_secrets(stored, &module)?;
        Ok((pipeline, secrets))
    }

    fn with_token(token: &str) -> String {
        format!(
            "from: in # é\nto: out\nsteps:\n- wasm:\n    module: m\n    config:\n      token: {token}\n      text: open\n"
        )
    }

    #[test]
    fn a_text_hides_its_secrets_and_means_the_same_when_it_comes_back() {
        let json = r#"{"from": "in", "to": "out", "steps": [{"wasm": {"module": "m", "config": {"token": "hush"}}}]}"#;
        let file = "pipelines:\n  p: { from: in, to: out, steps: [{ wasm: { module: m, config: { token: hush } } }] }";
        let hidden = with_token("\"<hidden>\"");
        for (text, expected) in [
            (with_token("hush"), Some(hidden.clone())),
            (with_token("'hush ''é'''"), Some(hidden.clone())),
            (
                with_token("\"hush\\\"\"").replace('\n', "\r\n"),
                Some(hidden.replace('\n', "\r\n")),
            ),
            (json.to_owned(), Some(json.replace("hush", HIDDEN))),
            (file.to_owned(), Some(file.replace("hush", "\"<hidden>\""))),
            (with_token("|\n        hush\n        hush"), None),
            (with_token("hush\n        hush"), None),
        ] {
            let (pipeline, secrets) = separated(&text, &Secrets::new()).unwrap();
            assert!(
                !pipeline.text.contains("hush") && secrets["wasm.token"].contains("hush"),
                "{}",
                pipeline.text
            );
            assert!(expected.is_none_or(|it| it == pipeline.text), "{}", pipeline.text);
            let (again, kept) = separated(&pipeline.text, &secrets).unwrap();
            assert_eq!((&again.text, &kept), (&pipeline.text, &secrets));
            let original = Pipeline::parse("p", text.as_bytes()).unwrap();
            assert_eq!(compile(&again, &module).unwrap(), compile(&original, &module).unwrap());
        }
    }

    #[test]
    fn a_hidden_parameter_names_the_module_that_would_get_it() {
        let digest = |path: &str| Some(Digest::new([path.as_bytes()[0]; 32]));
        let hidden = |text: &str| {
            Pipeline::parse("p", text.as_bytes())
                .unwrap()
                .hidden_parameters(&digest)
        };
        let with = |path: &str| BTreeSet::from([("wasm.token".to_owned(), digest(path))]);
        assert_eq!(hidden(&with_token(HIDDEN)), with("m"));
        let moved = with_token("hush") + "- wasm: { module: other, config: { token: <hidden> } }\n";
        assert_eq!(hidden(&moved), with("other"));
    }

    #[test]
    fn a_secret_that_belongs_to_no_single_step_is_refused() {
        let second = "- wasm: { module: m, config: { token: other } }\n";
        for (text, line, cause) in [
            (with_token(HIDDEN), 7, "no `token` is stored for step wasm"),
            (with_token("hush") + second, 9, "needs a `name`"),
        ] {
            let errors = separated(&text, &Secrets::new()).unwrap_err();
            assert!(
                errors[0].line == line && errors[0].message.contains(cause),
                "{errors:?}"
            );
        }
    }
}
