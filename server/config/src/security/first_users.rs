//! `millstream.bootstrap.scram`, in the syntax of `kafka-storage format --add-scram`. No error quotes the text.

use model::Secret;

use super::Mechanism;
use crate::error::ConfigError;

const ITERATIONS: std::ops::RangeInclusive<u32> = 4096..=16384;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FirstUser {
    pub mechanism: Mechanism,
    pub name: String,
    pub password: Secret,
    pub iterations: u32,
}

pub(super) fn parse(text: &str) -> Result<Vec<FirstUser>, ConfigError> {
    let entries = split_outside_quotes(text, ';').filter(|it| !it.is_empty());
    entries.map(user).collect::<Option<_>>().ok_or_else(|| {
        ConfigError::plain(
            "millstream.bootstrap.scram must be like SCRAM-SHA-512=[name=admin,password=\"SECRET\"], with a semicolon between \
             users; the only other option is iterations, from 4096 to 16384",
        )
    })
}

fn user(entry: &str) -> Option<FirstUser> {
    let (mechanism, options) = entry.split_once('=')?;
    let mechanism = [Mechanism::ScramSha256, Mechanism::ScramSha512]
        .into_iter()
        .find(|it| it.name() == mechanism.trim())?;
    let (mut name, mut password, mut iterations) = (None, None, *ITERATIONS.start());
    for option in split_outside_quotes(options.trim().strip_prefix('[')?.strip_suffix(']')?, ',') {
        let (key, value) = option.split_once('=')?;
        let value = value
            .strip_prefix('"')
            .and_then(|it| it.strip_suffix('"'))
            .unwrap_or(value);
        match key {
            _ if value.is_empty() => return None,
            "name" => name = Some(value.to_owned()),
            "password" => password = Some(Secret::new(value)),
            "iterations" => iterations = value.parse().ok().filter(|it| ITERATIONS.contains(it))?,
            _ => return None,
        }
    }
    Some(FirstUser {
        mechanism,
        name: name?,
        password: password?,
        iterations,
    })
}

fn split_outside_quotes(text: &str, separator: char) -> impl Iterator<Item = &str> {
    let mut is_quoted = false;
    let parts = text.split(move |character| {
        is_quoted ^= character == '"';
        character == separator && !is_quoted
    });
    parts.map(str::trim)
}
