//! Prepares the patterns that JavaScript and Java accept, and finds the engine that they need.
//!
//! Most schemas get an engine that matches in linear time. Lookaround and backreferences need one that backtracks. It gives up after
//! [`BACKTRACKS_MAX`] steps back, so that one short value cannot occupy a broker. Such a value is refused with that reason.

use serde_json::{Map, Value};

pub(crate) const BACKTRACKS_MAX: usize = 10_000;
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

/// Collects the patterns of `schema` in `found`, as the engines get them. The parser of the text has limited the depth.
pub(super) fn rewrite(schema: &mut Value, found: &mut Vec<String>) {
    match schema {
        Value::Object(keywords) => rewrite_keywords(keywords, found),
        Value::Array(schemas) => schemas.iter_mut().for_each(|schema| rewrite(schema, found)),
        _ => {}
    }
}

fn rewrite_keywords(keywords: &mut Map<String, Value>, found: &mut Vec<String>) {
    for (name, value) in keywords.iter_mut() {
        match value {
            Value::Object(schemas) if SCHEMA_MAPS.contains(&name.as_str()) => {
                schemas.values_mut().for_each(|schema| rewrite(schema, found));
            }
            Value::String(pattern) if name == "pattern" => {
                *pattern = with_escapes(pattern);
                found.push(pattern.clone());
            }
            _ if DATA_KEYWORDS.contains(&name.as_str()) => {}
            _ => rewrite(value, found),
        }
    }

    if let Some(Value::Object(schemas)) = keywords.get_mut("patternProperties") {
        for (pattern, schema) in std::mem::take(schemas) {
            let mut pattern = with_escapes(&pattern);
            // Two spellings of one pattern each keep their subschema.
            while schemas.contains_key(&pattern) {
                pattern.push_str("(?:)");
            }
            found.push(pattern.clone());
            schemas.insert(pattern, schema);
        }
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

/// Whether `pattern` has lookaround or a backreference.
pub(crate) fn needs_backtracking(pattern: &str) -> bool {
    let openings = ["(?=", "(?!", "(?<=", "(?<!", r"\k<"];
    let mut tokens = tokens(pattern).into_iter().filter(|token| !token.is_in_brackets);

    tokens.any(|token| {
        let is_backreference = matches!(token.text.as_bytes(), [b'\\', b'1'..=b'9']);
        is_backreference
            || openings
                .iter()
                .any(|opening| pattern[token.start..].starts_with(opening))
    })
}

/// Whether a positive lookaround of any length is repeated without limit, as in `((?=.*a).)*`. It would read the rest of the
/// value at each character, without a step back that the engine could count.
pub(super) fn repeats_a_scan(pattern: &str) -> bool {
    let is_unlimited = |rest: &str| {
        let after_count = rest
            .strip_prefix('{')
            .map(|count| count.trim_start_matches(|c: char| c.is_ascii_digit()));
        rest.starts_with(['*', '+']) || after_count.is_some_and(|rest| rest.starts_with(",}"))
    };
    let mut open = vec![Group::default()];

    for token in tokens(pattern).into_iter().filter(|token| !token.is_in_brackets) {
        let rest = &pattern[token.start..];
        if token.text == "(" {
            let is_lookaround = rest.starts_with("(?=") || rest.starts_with("(?<=");
            open.push(Group {
                is_lookaround,
                ..Group::default()
            });
            continue;
        }

        let closed = open.pop_if(|_| token.text == ")").unwrap_or_default();
        let has_scan = closed.has_scan || (closed.is_lookaround && closed.has_repetition);
        if has_scan && is_unlimited(&rest[1..]) {
            return true;
        }
        if let Some(group) = open.last_mut() {
            group.has_scan |= has_scan;
            group.has_repetition |= closed.has_repetition || is_unlimited(rest);
        }
    }
    false
}

#[derive(Default)]
struct Group {
    is_lookaround: bool,
    has_repetition: bool,
    has_scan: bool,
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
