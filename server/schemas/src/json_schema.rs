//! JSON Schema. A library validates values, and `model` holds what compatibility compares.

mod compatibility;
mod cost;
mod model;
mod patterns;

use std::sync::OnceLock;

use jsonschema::json::JsonText;
use jsonschema::{Draft, PatternOptions, Registry, Retrieve, Uri, Validator};
use serde_json::Value;
use serde_json::value::RawValue;

use crate::comparison::PATTERN_BYTES_MAX;
use crate::decimal::Decimal;
use crate::outline::Outline;
use crate::schema::Import;
use crate::tree::Tree;
use crate::value::{Budget, Converted, Located, refuse};
use model::Model;
pub(crate) use patterns::{BACKTRACKS_MAX, needs_backtracking, with_escapes};

/// What a schema without `$id` resolves its references against.
const BASE: &str = "json-schema:///";
const NEVER_FETCHED: &str = "a `$ref` is never fetched; register that schema, and add a reference with this name";
const REASON_BYTES_MAX: usize = 300;

pub(crate) struct JsonSchema {
    tree: Tree,
    documents: Documents,
    model: Model,
    nesting_max: usize,
    explained_nesting_max: OnceLock<Option<usize>>,
    validator: OnceLock<Result<Validator<JsonText>, String>>,
}

struct Documents {
    root: Value,
    draft: Draft,
    imports: Imports,
}

/// The only source of other documents. Nothing is fetched.
#[derive(Clone)]
struct Imports(Vec<(String, Value)>);

impl JsonSchema {
    pub(crate) fn parse(text: &str, imports: &[Import<'_>]) -> Result<Self, String> {
        let (tree, root) = document(text)?;
        let imports = imports.iter().map(|it| match document(it.text) {
            Ok((_, value)) => Ok((it.name.to_owned(), value)),
            Err(error) => Err(format!("reference {}: {error}", it.name)),
        });
        let (draft, imports) = (Draft::Draft7.detect(&root), Imports(imports.collect::<Result<_, _>>()?));
        let documents = Documents { root, draft, imports };
        let model = Model::build(&documents.registry()?, draft)?;
        Ok(JsonSchema {
            tree,
            documents,
            nesting_max: model.nesting_max()?,
            explained_nesting_max: OnceLock::new(),
            model,
            validator: OnceLock::new(),
        })
    }

    pub(crate) fn text(&self, normalizes: bool) -> String {
        let mut tree = self.tree.clone();
        tree.rewrite(&|it| {
            if let Tree::Number(digits) = it {
                *digits = Decimal::parse(digits).map_or_else(|| digits.clone(), |it| it.to_java());
            }
        });
        if normalizes {
            tree.sort_members();
        }
        tree.to_string()
    }

    pub(crate) fn tree(&self) -> &Tree {
        &self.tree
    }

    pub(crate) fn title(&self) -> Option<String> {
        self.tree.get("title")?.text().map(str::to_owned)
    }

    pub(crate) fn outline(&self) -> Outline {
        let mut outline = self.model.outline();
        // The model has sorted them.
        let order = self.tree.get("properties").map_or(&[][..], Tree::members);
        outline
            .fields
            .sort_by_key(|field| order.iter().position(|it| it.0 == field.name));
        outline
    }

    pub(crate) fn check_usable(&self) -> Result<(), String> {
        self.validator().map(drop).map_err(String::clone)
    }

    /// A value is read even if it does not satisfy the schema.
    pub(crate) fn decode(bytes: &[u8], out: &mut Vec<u8>) -> Converted {
        let json: &RawValue = serde_json::from_slice(bytes).map_err(not_json)?;
        out.extend(json.get().bytes());
        Ok(())
    }

    pub(crate) fn check(&self, bytes: &[u8]) -> Converted {
        let validator = self
            .validator()
            .map_err(|error| refuse(format_args!("the schema cannot be used: {error}")))?;
        let nesting = nesting(bytes)?;
        if nesting > self.nesting_max {
            return Err(refuse(format_args!(
                "the value is nested more than {} levels deep",
                self.nesting_max
            )));
        }
        let document = JsonText::parse(bytes).map_err(not_json)?;
        if validator.is_valid(document.root()) {
            return Ok(());
        }
        if Some(nesting)
            > *self
                .explained_nesting_max
                .get_or_init(|| self.model.explained_nesting_max())
        {
            return Err(refuse(
                "the value does not satisfy the schema, which has too many alternatives to say where",
            ));
        }
        validator.validate(document.root()).or_else(|error| {
            let (path, reason) = (
                error.instance_path().to_string(),
                error.masked_with("the value").to_string(),
            );
            let refused = Err(refuse(&reason[..reason.floor_char_boundary(REASON_BYTES_MAX)]));
            path.split('/')
                .skip(1)
                .collect::<Vec<_>>()
                .into_iter()
                .rfold(refused, |inner, step| match step.parse() {
                    Ok(index) => inner.at_index(index),
                    Err(_) => inner.in_field(&step.replace("~1", "/").replace("~0", "~")),
                })
        })
    }

    fn validator(&self) -> Result<&Validator<JsonText>, &String> {
        let build = || {
            let Documents { root, draft, imports } = &self.documents;
            let (mut root, mut imports) = (root.clone(), imports.clone());
            let mut found = Vec::new();
            patterns::rewrite(&mut root, &mut found);
            for (_, import) in &mut imports.0 {
                patterns::rewrite(import, &mut found);
            }
            if let Some(pattern) = found.iter().find(|pattern| patterns::repeats_a_scan(pattern)) {
                return Err(format!(
                    "the pattern {} repeats a lookaround that can read the whole value, which takes too long; move that out of the \
                     repeated group",
                    &pattern[..pattern.floor_char_boundary(REASON_BYTES_MAX)]
                ));
            }

            let options = jsonschema::options_for::<JsonText>()
                .with_draft(*draft)
                .with_retriever(imports);
            let options = if found.iter().any(|pattern| needs_backtracking(pattern)) {
                let backtracking = PatternOptions::fancy_regex().backtrack_limit(BACKTRACKS_MAX);
                options.with_pattern_options(backtracking.size_limit(PATTERN_BYTES_MAX))
            } else {
                options.with_pattern_options(PatternOptions::regex().size_limit(PATTERN_BYTES_MAX))
            };
            options.build(&root).map_err(|error| {
                let (path, reason) = (error.instance_path(), error.to_string());
                format!(
                    "at #{path}: {}",
                    &reason[..reason.floor_char_boundary(REASON_BYTES_MAX)]
                )
            })
        };
        self.validator.get_or_init(build).as_ref()
    }
}

impl Documents {
    fn registry(&self) -> Result<Registry<'_>, String> {
        let builder = Registry::new().draft(self.draft).retriever(self.imports.clone());
        let added = builder.add(BASE, self.draft.create_resource_ref(&self.root));
        added.and_then(|it| it.prepare()).map_err(|error| match error {
            referencing::Error::Unretrievable { uri, .. } => format!("it refers to {uri}, and {NEVER_FETCHED}"),
            other => other.to_string(),
        })
    }
}

impl Retrieve for Imports {
    /// A reference's name is what `$ref` says, which may be relative.
    fn retrieve(&self, uri: &Uri<String>) -> Result<Value, Box<dyn std::error::Error + Send + Sync>> {
        let names_it = |name: &str| {
            let before = uri
                .as_str()
                .strip_suffix(name.trim_start_matches(['.', '/']).trim_end_matches('#'));
            before.is_some_and(|it| it.is_empty() || it.ends_with('/'))
        };
        let found = self.0.iter().filter(|it| names_it(&it.0)).max_by_key(|it| it.0.len());
        Ok(found.ok_or(NEVER_FETCHED)?.1.clone())
    }
}

fn document(text: &str) -> Result<(Tree, Value), String> {
    let unreadable = |error| format!("it cannot be read as JSON: {error}");
    let tree = Tree::parse(text).map_err(unreadable)?;
    let mut value: Value = serde_json::from_str(text).map_err(unreadable)?;
    let is_known = Draft::Draft7.detect(&value) != Draft::Unknown;
    match &mut value {
        // Such a schema counts as draft 7. The library would look for its definition.
        Value::Object(members) if !is_known => _ = members.remove("$schema"),
        Value::Object(_) | Value::Bool(_) => {}
        _ => return Err(format!("a JSON Schema is an object, and not {}", tree.kind())),
    }
    Ok((tree, value))
}

fn not_json(error: serde_json::Error) -> Box<crate::ValueError> {
    refuse(format_args!("the bytes are not JSON: {error}"))
}

/// Also refuses too many items.
fn nesting(json: &[u8]) -> Converted<usize> {
    let mut budget = Budget::default();
    budget.spend(0, 0)?;
    let (mut bytes, mut depth, mut deepest, mut is_text) = (json.iter(), 0_usize, 0, false);
    while let Some(byte) = bytes.next() {
        match (byte, is_text) {
            (b'"', _) => is_text = !is_text,
            (b'\\', true) => _ = bytes.next(),
            (b'[' | b'{', false) => depth += 1,
            (b']' | b'}', false) => depth = depth.saturating_sub(1),
            (b',', false) => budget.spend(0, 0)?,
            _ => {}
        }
        deepest = deepest.max(depth);
    }
    Ok(deepest)
}
