//! Finds the secrets in a connection's settings, and hides them in a response that echoes them.
//!
//! A reply is data, so a text that it may have for other reasons, such as a word of the path, must not count as a secret.

use memchr::memmem;
use percent_encoding::{percent_decode_str, utf8_percent_encode};

use crate::path::ENCODED;

const HIDDEN: &[u8] = b"[hidden]";
/// A shorter text occurs by chance.
const SECRET_BYTES_MIN: usize = 8;
/// For a part of a path.
const TOKEN_BYTES_MIN: usize = 16;
/// A header or a query parameter is a secret if its name has one of these.
const SECRET_WORDS: [&str; 7] = ["auth", "cookie", "key", "password", "secret", "signature", "token"];
/// These libraries write them as `\u00XX` in JSON.
const ESCAPED_BY_GSON: &str = "=&<>'";
const ESCAPED_BY_DOTNET: &str = "+&<>'";

/// The longest comes first, because one can contain another.
#[derive(Default)]
pub(crate) struct Secrets(Vec<String>);

impl Secrets {
    /// `resolved` has the texts of the URL's placeholders. The URL of a chat's webhook has its token in the path.
    pub(crate) fn add_url(&mut self, path: &str, query: &str, resolved: &[String]) {
        for pair in query.split('&') {
            let (name, value) = pair.split_once('=').unwrap_or(("key", pair));
            if is_secret_name(name) || resolved.iter().any(|part| part.contains(value)) {
                self.add(value);
                self.add(&percent_decode_str(value).decode_utf8_lossy());
            }
        }

        let pieces = resolved.iter().flat_map(|part| part.split(['/', '?']));
        for token in pieces.filter(|piece| path.contains(piece) && is_token(piece)) {
            self.add(token);
        }
    }

    pub(crate) fn add_header(&mut self, name: &str, value: &str, resolved: &[String]) {
        resolved.iter().for_each(|part| self.add(part.trim()));
        if resolved.is_empty() && !is_secret_name(name) {
            return;
        }

        self.add(value);
        // The token of `Bearer TOKEN` or of `Token token="TOKEN"`, or one of several cookies.
        for word in value.split([' ', ';', ',']) {
            self.add(word);
            if let Some((_, assigned)) = word.split_once('=') {
                self.add(assigned.trim_matches('"'));
            }
        }
    }

    /// Also adds the forms that it has inside a JSON string and inside a URL.
    pub(crate) fn add(&mut self, secret: &str) {
        if secret.len() < SECRET_BYTES_MIN {
            return;
        }

        let in_json = secret.replace('\\', "\\\\").replace('"', "\\\"");
        let escaped = |characters: &str, digits: fn(u32) -> String| {
            characters.chars().fold(in_json.clone(), |text, character| {
                text.replace(character, &format!("\\u{}", digits(character.into())))
            })
        };
        self.0.extend([
            secret.to_owned(),
            utf8_percent_encode(secret, ENCODED).to_string(),
            in_json.replace('/', "\\/"),
            escaped(ESCAPED_BY_GSON, |code| format!("{code:04x}")),
            escaped(ESCAPED_BY_DOTNET, |code| format!("{code:04X}")),
            in_json.clone(),
        ]);

        self.0
            .sort_by(|one, other| other.len().cmp(&one.len()).then_with(|| one.cmp(other)));
        self.0.dedup();
    }

    /// `None` if the body has no secret.
    pub(crate) fn hidden_in(&self, body: &[u8]) -> Option<Vec<u8>> {
        let mut hidden: Option<Vec<u8>> = None;
        for secret in &self.0 {
            if let Some(replaced) = replaced(hidden.as_deref().unwrap_or(body), secret.as_bytes()) {
                hidden = Some(replaced);
            }
        }
        hidden
    }
}

fn is_secret_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    ["code", "sig"].contains(&name.as_str()) || SECRET_WORDS.iter().any(|word| name.contains(word))
}

/// Unlike `customer-profiles`, a random text has a digit or a capital letter.
fn is_token(text: &str) -> bool {
    text.len() >= TOKEN_BYTES_MIN
        && text
            .bytes()
            .any(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase())
}

/// `None` if the secret does not occur.
fn replaced(body: &[u8], secret: &[u8]) -> Option<Vec<u8>> {
    let mut result = Vec::new();
    let mut copied = 0;
    for at in memmem::find_iter(body, secret) {
        result.extend_from_slice(&body[copied..at]);
        result.extend_from_slice(HIDDEN);
        copied = at + secret.len();
    }

    (copied > 0).then(|| [&result, &body[copied..]].concat())
}

#[cfg(test)]
mod tests {
    use crate::connection::tests::read;

    #[test]
    fn echoed_secrets_are_hidden_and_other_values_stay() {
        let connection = read(&[
            (
                "url",
                "$https://h/customer-profiles$/bot$12345678:abcdefgh$?code=ab%2Fcdefgh&view=everything",
            ),
            ("header.authorization", "Bearer to/ken+123=="),
            ("header.cookie", "sessionid=in-a-cookie; theme=dark"),
            ("header.x-crm", "prefix$from-a-vault$"),
            ("header.accept", "application/json"),
        ]);
        let connection = connection.unwrap();
        let hidden = |text: &str| {
            let body = connection.without_secrets(text.as_bytes());
            body.map(|body| String::from_utf8(body).unwrap())
        };

        for secret in [
            "to/ken+123==",
            r"to\/ken+123==",
            r"to/ken+123\u003d\u003d",
            r"to/ken\u002B123==",
            "to%2Fken%2B123%3D%3D",
            "in-a-cookie",
            "from-a-vault",
            "ab/cdefgh",
            "12345678:abcdefgh",
        ] {
            let expected = "a [hidden], [hidden]";
            assert_eq!(hidden(&format!("a {secret}, {secret}")).as_deref(), Some(expected));
        }
        assert_eq!(
            hidden("Bearer application/json sessionid /customer-profiles/7 everything"),
            None
        );
    }
}
