//! Rewrites the patterns that JavaScript and Java accept for an engine that matches in linear time.
//!
//! Lookaheads at the start of an anchored pattern each test the whole text, so they become keywords of their own:
//!
//! ```text
//!   ^(?=.*\d)(?!x).{8,}$   ──►   pattern: ^.{8,}$,  allOf: [{pattern: ^(?:.*\d)}, {not: {pattern: ^(?:x)}}]
//! ```
//! Other lookaround needs backtracking, with which one short value could occupy a broker.

use serde_json::{Map, Value, json};

const LOOKAHEADS_MAX: usize = 16;
/// The keywords whose members are subschemas with any names.
const SCHEMA_MAPS: [&str; 6] = [
    "properties",
    "patternProperties",
    "definitions",
    "$defs",
    "dependencies",
    "dependentSchemas",
];
const DATA_KEYWORDS: [&str; 4] = ["const", "enum", "default", "examples"];

/// Subschemas keep their places, because a `$ref` may point to them. The parser of the text has limited the depth.
pub(super) fn rewrite(schema: &mut Value) {
    let keywords = match schema {
        Value::Object(keywords) => keywords,
        Value::Array(schemas) => return schemas.iter_mut().for_each(rewrite),
        _ => return,
    };

    for (name, value) in keywords.iter_mut() {
        match value {
            Value::Object(schemas) if SCHEMA_MAPS.contains(&name.as_str()) => schemas.values_mut().for_each(rewrite),
            _ if DATA_KEYWORDS.contains(&name.as_str()) => {}
            _ => rewrite(value),
        }
    }

    if let Some(Value::Object(schemas)) = keywords.get_mut("patternProperties") {
        for (pattern, schema) in std::mem::take(schemas) {
            let mut pattern = with_escapes(&pattern);
            // Two spellings of one pattern each keep their subschema.
            while schemas.contains_key(&pattern) {
                pattern.push_str("(?:)");
            }
            schemas.insert(pattern, schema);
        }
    }
    rewrite_pattern(keywords);
}

fn rewrite_pattern(keywords: &mut Map<String, Value>) {
    let Some(Value::String(pattern)) = keywords.get("pattern") else {
        return;
    };
    let pattern = with_escapes(pattern);
    let (pattern, conditions) = split_lookaheads(&pattern).unwrap_or((pattern, Vec::new()));

    keywords.insert("pattern".to_owned(), pattern.into());
    if !conditions.is_empty()
        && let Value::Array(all) = keywords.entry("allOf").or_insert_with(|| json!([]))
    {
        all.extend(conditions);
    }
}

/// A dash beside a class such as `\w` forms no range, so `[\w-.]` has three members. The engine needs `[\w\-.]`.
pub(crate) fn with_escapes(pattern: &str) -> String {
    let is_class = |token: &str| matches!(token, r"\w" | r"\W" | r"\d" | r"\D" | r"\s" | r"\S");
    let tokens = tokens(pattern);
    let mut escaped = String::with_capacity(pattern.len());

    for (index, token) in tokens.iter().enumerate() {
        let neighbours = [index.wrapping_sub(1), index + 1].map(|at| tokens.get(at));
        let is_beside_class = neighbours.into_iter().flatten().any(|other| is_class(other.text));
        if token.is_in_brackets && token.text == "-" && is_beside_class {
            escaped.push('\\');
        }
        escaped.push_str(token.text);
    }
    escaped
}

/// The pattern without its leading lookaheads, and a subschema for each. `None` if that would change its meaning.
fn split_lookaheads(pattern: &str) -> Option<(String, Vec<Value>)> {
    let mut rest = pattern.strip_prefix('^')?;
    let mut conditions = Vec::new();

    while conditions.len() < LOOKAHEADS_MAX
        && let Some(inside) = rest.strip_prefix("(?=").or(rest.strip_prefix("(?!"))
    {
        let end = find_outside_groups(inside, ")")?;
        let condition = json!({"pattern": format!("^(?:{})", &inside[..end])});
        if rest.starts_with("(?=") {
            conditions.push(condition);
        } else {
            conditions.push(json!({"not": {"type": "string", "allOf": [condition]}}));
        }
        rest = &inside[end + 1..];
    }

    let is_repeated = rest.starts_with(['*', '+', '?', '{']);
    let has_alternative = find_outside_groups(rest, "|").is_some();
    (!is_repeated && !has_alternative).then(|| (format!("^{rest}"), conditions))
}

fn find_outside_groups(pattern: &str, wanted: &str) -> Option<usize> {
    let mut depth = 0_usize;

    for token in tokens(pattern).into_iter().filter(|token| !token.is_in_brackets) {
        match token.text {
            text if text == wanted && depth == 0 => return Some(token.start),
            "(" => depth += 1,
            ")" => depth = depth.checked_sub(1)?,
            _ => {}
        }
    }
    None
}

/// A character, with its backslash if it has one.
struct Token<'a> {
    start: usize,
    text: &'a str,
    is_in_brackets: bool,
}

fn tokens(pattern: &str) -> Vec<Token<'_>> {
    let mut tokens = Vec::new();
    let mut characters = pattern.char_indices();
    let mut is_in_brackets = false;

    while let Some((start, character)) = characters.next() {
        match character {
            '\\' => _ = characters.next(),
            '[' => is_in_brackets = true,
            ']' => is_in_brackets = false,
            _ => {}
        }
        tokens.push(Token {
            start,
            text: &pattern[start..characters.offset()],
            is_in_brackets,
        });
    }
    tokens
}
