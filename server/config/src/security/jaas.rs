//! Reads a JAAS login module: `CLASS required name="value" …;`. No error quotes the text, because it holds passwords.

use std::iter::Peekable;
use std::str::Chars;

use super::KAFKA_CLASSES;
use crate::error::ConfigError;
use crate::layers::Configs;

const FLAGS: [&str; 4] = ["required", "requisite", "sufficient", "optional"];

/// Returns the options. `key` is named in errors.
pub(super) fn parse(key: &str, text: &str) -> Result<Configs, ConfigError> {
    let error = |problem: &str| ConfigError::plain(format!("{key} {problem}"));
    let (mut rest, mut options) = (text.chars().peekable(), Configs::new());
    if !word(&mut rest).is_some_and(|class| class.starts_with(KAFKA_CLASSES)) {
        return Err(error(
            "must begin with one of Kafka's login modules, because Millstream cannot run Java classes",
        ));
    }
    if !word(&mut rest).is_some_and(|flag| FLAGS.contains(&flag.to_ascii_lowercase().as_str())) {
        return Err(error("needs `required` after the login module"));
    }
    while !sign(&mut rest, ';') {
        let name = word(&mut rest).ok_or_else(|| error("must end with a semicolon"))?;
        let value = sign(&mut rest, '=').then(|| word(&mut rest)).flatten();
        options.insert(
            name,
            value.ok_or_else(|| error("has an option that is not NAME=\"VALUE\""))?,
        );
    }
    match rest.all(char::is_whitespace) {
        true => Ok(options),
        false => Err(error("has text after its semicolon")),
    }
}

fn sign(rest: &mut Peekable<Chars<'_>>, wanted: char) -> bool {
    while rest.next_if(|it| it.is_whitespace()).is_some() {}
    rest.next_if_eq(&wanted).is_some()
}

/// A word, or a text in either kind of quotes.
fn word(rest: &mut Peekable<Chars<'_>>) -> Option<String> {
    let Some(quote) = ['"', '\''].into_iter().find(|quote| sign(rest, *quote)) else {
        let word = String::from_iter(std::iter::from_fn(|| {
            rest.next_if(|it| !it.is_whitespace() && !"=;".contains(*it))
        }));
        return (!word.is_empty()).then_some(word);
    };
    let mut text = String::new();
    loop {
        text.push(match rest.next()? {
            end if end == quote => return Some(text),
            '\\' => match rest.next()? {
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                other => other,
            },
            other => other,
        });
    }
}
