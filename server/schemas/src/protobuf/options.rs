//! The options of a Protobuf file, as text. They are printed without being resolved, because they may be unknown.

use std::fmt::Write;
use std::iter::Peekable;

use prost_reflect::prost_types::UninterpretedOption;
use prost_reflect::prost_types::uninterpreted_option::NamePart;
use prost_reflect::{DynamicMessage, Kind, ReflectMessage, Value};

use super::descriptors::Options;
use super::printing::indented;

const NESTING_MAX: usize = 30;
const PUNCTUATION: [char; 9] = ['{', '}', '<', '>', '[', ']', ':', ',', ';'];

/// A value in Protobuf's text format.
enum Literal {
    Word(String),
    List(Vec<Literal>),
    Message(Vec<(String, Literal)>),
}

pub(super) fn name(option: &UninterpretedOption) -> String {
    let part = |it: &NamePart| {
        if it.is_extension {
            format!("({})", it.name_part)
        } else {
            it.name_part.clone()
        }
    };
    Vec::from_iter(option.name.iter().map(part)).join(".")
}

pub(super) fn is_kept(option: &UninterpretedOption, kept: Options) -> bool {
    let name = name(option);
    match kept {
        Options::All => true,
        Options::Known => !name.starts_with('(') || name.starts_with("(confluent."),
        Options::Essential => ["packed", "map_entry", "allow_alias"].contains(&name.as_str()),
    }
}

pub(super) fn check(option: &UninterpretedOption) -> Result<(), String> {
    match option.aggregate_value.as_deref().map(parse) {
        Some(None) => Err(format!(
            "option {} is malformed, or nested more than {NESTING_MAX} levels deep",
            name(option)
        )),
        _ => Ok(()),
    }
}

/// `name = value`
pub(super) fn print(option: &UninterpretedOption, normalizes: bool) -> String {
    let value = (option.identifier_value.clone())
        .or(option.positive_int_value.map(|it| it.to_string()))
        .or(option.negative_int_value.map(|it| it.to_string()))
        .or(option.double_value.map(|it| format!("{it:?}")))
        .or(option.string_value.as_deref().map(quoted))
        .or_else(|| Some(parse(option.aggregate_value.as_deref()?)?.print(normalizes)));
    format!("{} = {}", name(option), value.unwrap_or_default())
}

pub(super) fn quoted(bytes: &[u8]) -> String {
    let mut text = String::from('"');
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            match "\x07\x08\x0c\n\r\t\x0b\\'\"".find(letter) {
                Some(at) => _ = write!(text, "\\{}", &"abfnrtv\\'\""[at..=at]),
                None if letter == '\0' => text += "\\000",
                None => text.push(letter),
            }
        }
        chunk.invalid().iter().for_each(|it| _ = write!(text, "\\{it:03o}"));
    }
    text + "\""
}

/// Turns the options of a compiled descriptor back into those that a parser gives.
pub(super) fn spell_out(definition: &mut DynamicMessage) {
    for (field, value) in definition.fields_mut() {
        match value {
            Value::Message(options) if field.name() == "options" => *options = spelled_out(options),
            Value::List(items) => items.iter_mut().filter_map(Value::as_message_mut).for_each(spell_out),
            _ => {}
        }
    }
}

fn spelled_out(options: &DynamicMessage) -> DynamicMessage {
    let own = options
        .fields()
        .map(|(it, value)| (it.name().to_owned(), false, it.kind(), value));
    let custom = options
        .extensions()
        .map(|(it, value)| (it.full_name().to_owned(), true, it.kind(), value));
    let mut bytes = Vec::new();
    for (name_part, is_extension, kind, value) in own.chain(custom) {
        for value in value.as_list().unwrap_or(std::slice::from_ref(value)) {
            let name = vec![NamePart {
                name_part: name_part.clone(),
                is_extension,
            }];
            // Field 999 of every kind of options holds these.
            prost::encoding::message::encode(
                999,
                &UninterpretedOption {
                    name,
                    ..value_of(&kind, value)
                },
                &mut bytes,
            );
        }
    }
    DynamicMessage::decode(options.descriptor(), &bytes[..])
        .unwrap_or_else(|_| DynamicMessage::new(options.descriptor()))
}

fn value_of(kind: &Kind, value: &Value) -> UninterpretedOption {
    let mut option = UninterpretedOption::default();
    let symbol = |number| Some(kind.as_enum()?.get_value(number)?.name().to_owned());
    match value {
        Value::String(text) => option.string_value = Some(text.clone().into()),
        Value::Bytes(bytes) => option.string_value = Some(bytes.to_vec()),
        Value::Message(message) => option.aggregate_value = Some(message.to_text_format()),
        Value::EnumNumber(number) => option.identifier_value = symbol(*number).or(Some(number.to_string())),
        // It is only printed.
        _ => option.identifier_value = Some(value.to_string()),
    }
    option
}

fn parse(text: &str) -> Option<Literal> {
    let mut tokens = tokens(text).peekable();
    let members = members(&mut tokens, 0)?;
    tokens.peek().is_none().then_some(members)
}

fn tokens(mut rest: &str) -> impl Iterator<Item = &str> {
    std::iter::from_fn(move || {
        rest = rest.trim_start();
        let length = match rest.chars().next()? {
            quote @ ('"' | '\'') => {
                let mut is_escaped = true;
                let is_end = |letter| {
                    let was_escaped = is_escaped;
                    is_escaped = !was_escaped && letter == '\\';
                    !was_escaped && letter == quote
                };
                rest.find(is_end).map_or(rest.len(), |at| at + 1)
            }
            first if PUNCTUATION.contains(&first) => 1,
            _ => rest
                .find(|it: char| it.is_whitespace() || PUNCTUATION.contains(&it))
                .unwrap_or(rest.len()),
        };
        let token;
        (token, rest) = rest.split_at(length);
        Some(token)
    })
}

fn members<'a>(tokens: &mut Peekable<impl Iterator<Item = &'a str>>, depth: usize) -> Option<Literal> {
    let mut members = Vec::new();
    while let Some(first) = tokens.next_if(|it| !["}", ">"].contains(it)) {
        let mut name = first.to_owned();
        if first == "[" {
            name.extend(tokens.by_ref().take_while(|it| *it != "]").chain(["]"]));
        }
        tokens.next_if_eq(&":");
        members.push((name, literal(tokens, depth + 1)?));
        tokens.next_if(|it| [",", ";"].contains(it));
    }
    Some(Literal::Message(members))
}

fn literal<'a>(tokens: &mut Peekable<impl Iterator<Item = &'a str>>, depth: usize) -> Option<Literal> {
    match tokens.next().filter(|_| depth <= NESTING_MAX)? {
        "{" | "<" => members(tokens, depth).filter(|_| tokens.next().is_some()),
        "[" => {
            let mut items = Vec::new();
            while tokens.next_if_eq(&"]").is_none() {
                items.push(literal(tokens, depth + 1)?);
                tokens.next_if_eq(&",");
            }
            Some(Literal::List(items))
        }
        "-" => Some(Literal::Word(format!("-{}", tokens.next()?))),
        first => {
            let mut word = first.to_owned();
            // Adjacent strings are one.
            while let Some(next) = tokens.next_if(|it| it.starts_with('"') && first.starts_with('"')) {
                word = format!("{word} {next}");
            }
            Some(Literal::Word(word))
        }
    }
}

impl Literal {
    fn print(&self, normalizes: bool) -> String {
        let lines = |lines: Vec<String>| indented(&lines.join(",\n"));
        match self {
            Literal::Word(word) => word.clone(),
            Literal::List(items) if normalizes && items.len() == 1 => items[0].print(normalizes),
            Literal::List(items) => format!("[\n{}]", lines(items.iter().map(|it| it.print(normalizes)).collect())),
            Literal::Message(members) => {
                let mut members = Vec::from_iter(members);
                if normalizes {
                    members.sort_by_key(|it| &it.0);
                }
                format!(
                    "{{\n{}}}",
                    lines(
                        members
                            .iter()
                            .map(|(name, it)| format!("{name}: {}", it.print(normalizes)))
                            .collect()
                    )
                )
            }
        }
    }
}
