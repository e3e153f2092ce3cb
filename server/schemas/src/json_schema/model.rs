//! A JSON Schema as a table of nodes, each with one kind of constraint. Confluent's verdicts follow this division: a schema with `type`
//! and `enum` is an `allOf` of two nodes, and a list of types is an `anyOf`.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use jsonschema::{Draft, Registry};
use referencing::Resolver;
use serde_json::{Map, Value};

use super::BASE;
use crate::outline::{FIELDS_MAX, Outline, has_room};

/// Each type's keywords that bound a number or a size.
pub(super) const BOUNDS: [(&str, &[&str]); 4] = [
    ("array", &["minItems", "maxItems", "minContains", "maxContains"]),
    ("object", &["minProperties", "maxProperties"]),
    (
        "number",
        &[
            "minimum",
            "maximum",
            "exclusiveMinimum",
            "exclusiveMaximum",
            "multipleOf",
        ],
    ),
    ("string", &["minLength", "maxLength"]),
];
/// The other keywords that imply a type, in the same order.
const IMPLYING: [&[&str]; 4] = [
    &[
        "items",
        "prefixItems",
        "additionalItems",
        "unevaluatedItems",
        "uniqueItems",
        "contains",
    ],
    &[
        "properties",
        "required",
        "additionalProperties",
        "patternProperties",
        "unevaluatedProperties",
        "propertyNames",
        "dependencies",
        "dependentRequired",
        "dependentSchemas",
    ],
    &[],
    &["pattern", "format"],
];

pub(super) struct Model(pub(super) Vec<Node>);

#[derive(Default)]
pub(super) struct Node {
    pub(super) kind: Kind,
    pub(super) default: Option<Value>,
    doc: Option<String>,
    /// Kafka Connect has changed the type of its decimals, and marks both forms.
    pub(super) is_connect_bytes: bool,
    pub(super) bounds: BTreeMap<&'static str, serde_json::Number>,
}

#[derive(Default)]
pub(super) enum Kind {
    #[default]
    Anything,
    Nothing,
    Null,
    Boolean,
    Number {
        is_integer: bool,
    },
    String {
        pattern: Option<String>,
        format: Option<String>,
    },
    Object(Box<Object>),
    Array(Array),
    Const(Value),
    Enum(Vec<Value>),
    Combined(Combination, Vec<usize>),
    Not(usize),
    /// `if`, `then` and `else`, which are not compared.
    Conditional(Vec<usize>),
    Reference(usize),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Combination {
    All,
    Any,
    One,
}

#[derive(Default)]
pub(super) struct Object {
    pub(super) properties: BTreeMap<String, usize>,
    pub(super) required: BTreeSet<String>,
    pub(super) patterns: BTreeMap<String, usize>,
    pub(super) rest: Rest,
    pub(super) needed_names: BTreeMap<String, BTreeSet<String>>,
    pub(super) needed_schemas: BTreeMap<String, usize>,
}

pub(super) struct Array {
    pub(super) each: Option<usize>,
    pub(super) tuple: Vec<usize>,
    pub(super) rest: Rest,
    pub(super) is_unique: bool,
}

/// The schemas for the properties or items that are not listed. `None` allows everything.
#[derive(Clone, Copy, Default)]
pub(super) struct Rest {
    pub(super) additional: Option<usize>,
    pub(super) unevaluated: Option<usize>,
}

/// Works through a queue, because references can form a chain of any length.
struct Builder<'r> {
    nodes: Vec<Node>,
    /// By the address of the JSON.
    known: BTreeMap<*const Value, usize>,
    waiting: VecDeque<(usize, &'r Value, Resolver<'r>)>,
    draft: Draft,
}

/// One schema object.
struct Source<'r, 'a> {
    keywords: &'r Map<String, Value>,
    resolver: &'a Resolver<'r>,
}

impl Model {
    /// The root is node 0.
    pub(super) fn build(registry: &Registry<'_>, draft: Draft) -> Result<Self, String> {
        let base = referencing::uri::from_str(BASE).map_err(|error| error.to_string())?;
        let (root, resolver, _) = registry
            .resolver(base)
            .lookup("")
            .map_err(|error| error.to_string())?
            .into_inner();
        let mut builder = Builder {
            nodes: Vec::new(),
            known: BTreeMap::new(),
            waiting: VecDeque::new(),
            draft,
        };
        builder.child(root, &resolver);
        while let Some((at, value, resolver)) = builder.waiting.pop_front() {
            builder.nodes[at] = builder.node(value, &resolver)?;
        }
        Ok(Model(builder.nodes))
    }

    /// Follows references.
    pub(super) fn target(&self, mut at: usize) -> usize {
        while let Kind::Reference(next) = self.0[at].kind {
            at = next;
        }
        at
    }

    pub(super) fn outline(&self) -> Outline {
        self.outline_of(0, 0, &mut { FIELDS_MAX })
    }

    fn outline_of(&self, at: usize, depth: usize, left: &mut usize) -> Outline {
        let node = &self.0[self.target(at)];
        let kind_of = |at: &usize| &self.0[self.target(*at)].kind;
        let leaf = |kind| Outline::of(kind, kind);
        let shape = match &node.kind {
            Kind::Boolean => leaf("boolean"),
            Kind::Number { is_integer } => leaf(if *is_integer { "integer" } else { "number" }),
            Kind::String { format, .. } => Outline::of("string", format.as_deref().unwrap_or("string")),
            Kind::Enum(values) if values.iter().all(Value::is_string) => Outline {
                symbols: values.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
                ..leaf("enum")
            },
            Kind::Combined(how, parts) => match (how, &parts[..]) {
                (Combination::All, [first, _]) if matches!(kind_of(first), Kind::Enum(_)) => {
                    self.outline_of(*first, depth, left)
                }
                (Combination::Any | Combination::One, [null, one] | [one, null])
                    if matches!(kind_of(null), Kind::Null) =>
                {
                    Outline {
                        is_nullable: true,
                        ..self.outline_of(*one, depth, left)
                    }
                }
                _ => leaf("json"),
            },
            Kind::Object(object) if has_room(left, depth, object.properties.len()) => {
                let fields = object.properties.iter().map(|(name, at)| Outline {
                    name: name.clone(),
                    is_required: object.required.contains(name),
                    ..self.outline_of(*at, depth + 1, left)
                });
                Outline {
                    fields: fields.collect(),
                    ..leaf("object")
                }
            }
            Kind::Array(_) => Outline::of("json", "array"),
            _ => leaf("json"),
        };
        Outline {
            doc: node.doc.clone(),
            ..shape
        }
    }
}

impl<'r> Builder<'r> {
    fn child(&mut self, value: &'r Value, resolver: &Resolver<'r>) -> usize {
        *self.known.entry(value).or_insert_with(|| {
            self.waiting.push_back((self.nodes.len(), value, resolver.clone()));
            self.nodes.push(Node::default());
            self.nodes.len() - 1
        })
    }

    fn add(&mut self, node: Node) -> usize {
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    /// A lookup has applied the `$id` of its target already. Applied again, `shop/order.json` would become `shop/shop/order.json`.
    fn enter(&self, value: &Value, resolver: &Resolver<'r>) -> Result<Resolver<'r>, String> {
        let resource = self.draft.create_resource_ref(value);
        let base = resolver.base_uri();
        let is_applied = resource.id().is_some_and(|id| {
            let folder = base
                .as_str()
                .strip_suffix(id.trim_start_matches("./").trim_end_matches('#'));
            folder.is_some_and(|folder| folder.ends_with('/'))
        });

        if is_applied {
            return Ok(resolver.clone());
        }
        resolver.in_subresource(resource).map_err(|error| error.to_string())
    }

    fn node(&mut self, value: &'r Value, resolver: &Resolver<'r>) -> Result<Node, String> {
        let keywords = match value {
            Value::Object(keywords) => keywords,
            Value::Bool(allows) => return Ok(if *allows { Kind::Anything } else { Kind::Nothing }.into()),
            _ => {
                return Err(format!(
                    "a subschema must be an object or a boolean, and not {:.40}",
                    value.to_string()
                ));
            }
        };
        let resolver = &self.enter(value, resolver)?;
        let (source, mut parts) = (Source { keywords, resolver }, Vec::<Node>::new());
        if let Some(reference) = source
            .text("$ref")
            .or(source.text("$dynamicRef"))
            .or(source.text("$recursiveRef"))
        {
            let (target, resolver, _) = resolver
                .lookup(&reference)
                .map_err(|error| error.to_string())?
                .into_inner();
            parts.push(Kind::Reference(self.child(target, &resolver)).into());
        }
        // Until draft 7, `$ref` hides the keywords beside it.
        if parts.is_empty() || self.draft > Draft::Draft7 {
            self.constraints(&source, &mut parts)?;
        }
        let node = match parts.len() {
            0 | 1 => parts.pop().unwrap_or_default(),
            _ => Kind::Combined(Combination::All, parts.into_iter().map(|it| self.add(it)).collect()).into(),
        };
        let is_connect_bytes = source.text("connect.type").is_some_and(|it| it == "bytes");
        Ok(Node {
            default: keywords.get("default").cloned(),
            doc: source.text("description"),
            is_connect_bytes,
            ..node
        })
    }

    fn constraints(&mut self, source: &Source<'r, '_>, parts: &mut Vec<Node>) -> Result<(), String> {
        let get = |name| source.keywords.get(name);
        parts.extend(
            get("enum")
                .and_then(Value::as_array)
                .map(|it| Kind::Enum(it.clone()).into()),
        );
        for (name, how) in [
            ("allOf", Combination::All),
            ("anyOf", Combination::Any),
            ("oneOf", Combination::One),
        ] {
            parts.extend(self.list(source, name).map(|it| Kind::Combined(how, it).into()));
        }
        parts.extend(self.one(source, "not").map(|it| Kind::Not(it).into()));
        parts.extend(get("const").map(|it| Kind::Const(it.clone()).into()));
        match get("type") {
            Some(Value::Array(names)) => {
                let mut branches = Vec::new();
                for name in names.iter().filter_map(Value::as_str).collect::<BTreeSet<_>>() {
                    let branch = self.typed(source, name)?;
                    branches.push(self.add(branch));
                }
                parts.push(Kind::Combined(Combination::Any, branches).into());
            }
            Some(name) => parts.push(self.typed(source, name.as_str().unwrap_or_default())?),
            None => {
                for ((name, bounds), others) in BOUNDS.into_iter().zip(IMPLYING) {
                    if bounds.iter().chain(others).any(|it| get(it).is_some()) {
                        parts.push(self.typed(source, name)?);
                    }
                }
            }
        }
        let branches = Vec::from_iter(["if", "then", "else"].into_iter().filter_map(|it| self.one(source, it)));
        parts.extend((!branches.is_empty()).then(|| Kind::Conditional(branches).into()));
        // These are not compared either, but their references are checked.
        _ = ["contains", "propertyNames"].map(|it| self.one(source, it));
        Ok(())
    }

    fn typed(&mut self, source: &Source<'r, '_>, name: &str) -> Result<Node, String> {
        let kind = match name {
            "null" => Kind::Null,
            "boolean" => Kind::Boolean,
            "integer" | "number" => Kind::Number {
                is_integer: name == "integer",
            },
            "string" => Kind::String {
                pattern: source.text("pattern"),
                format: source.text("format"),
            },
            "object" => Kind::Object(self.object(source).into()),
            "array" => Kind::Array(self.array(source)),
            _ => {
                return Err(format!(
                    "`{name}` is no type; use string, number, integer, boolean, object, array or null"
                ));
            }
        };
        let own = BOUNDS
            .iter()
            .filter(|it| it.0 == name || (it.0, name) == ("number", "integer"));
        let bounds = own
            .flat_map(|it| it.1)
            .filter_map(|it| Some((*it, source.keywords.get(*it)?.as_number()?.clone())));
        Ok(Node {
            bounds: bounds.collect(),
            ..kind.into()
        })
    }

    fn object(&mut self, source: &Source<'r, '_>) -> Object {
        let names = |list: &Value| {
            list.as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_str)
                .map(str::to_owned)
                .collect()
        };
        let members = |name| {
            source
                .keywords
                .get(name)
                .and_then(Value::as_object)
                .into_iter()
                .flatten()
        };
        let mut schemas = |name| {
            members(name)
                .map(|(name, it)| (name.clone(), self.child(it, source.resolver)))
                .collect()
        };
        let mut object = Object {
            properties: schemas("properties"),
            patterns: schemas("patternProperties"),
            required: source.keywords.get("required").map(names).unwrap_or_default(),
            rest: self.rest(source, "additionalProperties", "unevaluatedProperties"),
            ..Object::default()
        };
        for (name, needed) in ["dependencies", "dependentRequired", "dependentSchemas"]
            .into_iter()
            .flat_map(members)
        {
            match needed {
                Value::Array(_) => _ = object.needed_names.insert(name.clone(), names(needed)),
                _ => {
                    _ = object
                        .needed_schemas
                        .insert(name.clone(), self.child(needed, source.resolver))
                }
            }
        }
        object
    }

    fn array(&mut self, source: &Source<'r, '_>) -> Array {
        let prefix = self.list(source, "prefixItems");
        let additional = if prefix.is_some() { "items" } else { "additionalItems" };
        let tuple = prefix.or_else(|| self.list(source, "items"));
        Array {
            each: if tuple.is_none() {
                self.one(source, "items")
            } else {
                None
            },
            tuple: tuple.unwrap_or_default(),
            rest: self.rest(source, additional, "unevaluatedItems"),
            is_unique: source.keywords.get("uniqueItems") == Some(&Value::Bool(true)),
        }
    }

    fn rest(&mut self, source: &Source<'r, '_>, additional: &str, unevaluated: &str) -> Rest {
        let [additional, unevaluated] = [additional, unevaluated].map(|name| match source.keywords.get(name) {
            Some(Value::Bool(true)) => None,
            _ => self.one(source, name),
        });
        Rest {
            additional,
            unevaluated,
        }
    }

    fn one(&mut self, source: &Source<'r, '_>, name: &str) -> Option<usize> {
        Some(self.child(source.keywords.get(name)?, source.resolver))
    }

    fn list(&mut self, source: &Source<'r, '_>, name: &str) -> Option<Vec<usize>> {
        let items = source.keywords.get(name)?.as_array()?;
        Some(items.iter().map(|it| self.child(it, source.resolver)).collect())
    }
}

impl Source<'_, '_> {
    fn text(&self, name: &str) -> Option<String> {
        self.keywords.get(name)?.as_str().map(str::to_owned)
    }
}

impl From<Kind> for Node {
    fn from(kind: Kind) -> Self {
        Node {
            kind,
            ..Node::default()
        }
    }
}
