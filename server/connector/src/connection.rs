//! One outside system, as the operator defines it: `NAME.url`, `NAME.header.*` and `NAME.secrets`.
//!
//! Any value may be a secret, as the URL of a chat's webhook is. So no error quotes one, and only the host of a URL is ever shown.

use std::collections::BTreeMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use ring::hmac;

use crate::path::is_url_character;
use crate::secrets::Secrets;

/// The keys that begin with it are for the caller, which reads the stores.
pub const TLS_PREFIX: &str = "ssl.";
const HEADER_PREFIX: &str = "header.";
const SECRET_PREFIX: &str = "whsec_";
/// The sink sets these, or they would change how a message is framed. A name that ends in `-` is a prefix.
const RESERVED_HEADERS: [&str; 8] = [
    "connection",
    "content-length",
    "expect",
    "host",
    "millstream-",
    "transfer-encoding",
    "upgrade",
    "webhook-",
];

/// The value of a key, with its placeholders resolved.
#[derive(Clone, PartialEq, Eq)]
pub struct Setting {
    pub text: String,
    /// What each placeholder stands for.
    pub resolved: Vec<String>,
}

pub struct Connection {
    pub is_secure: bool,
    /// Without the brackets of an IPv6 address.
    pub host: String,
    pub port: u16,
    pub(crate) authority: String,
    path: String,
    query: String,
    /// Their names are in lower case.
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) signing_keys: Vec<hmac::Key>,
    secrets: Secrets,
}

#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{key} {problem}")]
pub struct ConnectionError {
    /// Without the connection's name.
    pub key: String,
    pub problem: &'static str,
}

impl Connection {
    /// # Errors
    /// If a key is unknown or invalid.
    pub fn read(settings: &BTreeMap<String, Setting>) -> Result<Self, ConnectionError> {
        let refused = |key: &str, problem| ConnectionError {
            key: key.to_owned(),
            problem,
        };
        let url = settings.get("url").ok_or_else(|| refused("url", "is missing"))?;
        let mut connection = Connection::at(url).map_err(|problem| refused("url", problem))?;

        for (key, setting) in settings {
            let added = match key.as_str() {
                "url" => Ok(()),
                "secrets" => connection.add_signing_keys(&setting.text),
                _ if key.starts_with(TLS_PREFIX) && connection.is_secure => Ok(()),
                _ if key.starts_with(TLS_PREFIX) => Err("needs a URL with https"),
                _ => match key.strip_prefix(HEADER_PREFIX) {
                    Some(name) => connection.add_header(name, setting),
                    None => Err("is unknown; a connection has url, header.NAME, secrets and ssl.*"),
                },
            };
            added.map_err(|problem| refused(key, problem))?;
        }

        Ok(connection)
    }

    /// The scheme, the host and the port.
    #[must_use]
    pub fn origin(&self) -> String {
        let scheme = if self.is_secure { "https" } else { "http" };
        format!("{scheme}://{}", self.authority)
    }

    pub fn header_names(&self) -> impl Iterator<Item = &str> {
        self.headers.iter().map(|(name, _)| name.as_str())
    }

    /// How many signatures each request has.
    #[must_use]
    pub fn signing_key_count(&self) -> usize {
        self.signing_keys.len()
    }

    /// A response without the secrets that the receiver has echoed. `None` if it has none.
    #[must_use]
    pub fn without_secrets(&self, body: &[u8]) -> Option<Vec<u8>> {
        self.secrets.hidden_in(body)
    }

    /// The first name in the query of a sink's path that the URL sets too. A receiver would take either of the two values.
    #[must_use]
    pub fn overridden_by(&self, path: &str) -> Option<String> {
        let (_, query) = path.split_once('?')?;
        let fixed = Vec::from_iter(names_in(&self.query));
        names_in(query).find(|name| fixed.contains(name))
    }

    /// The request target for a filled [path](crate::PathTemplate). The URL's own query wins, because it may limit what a sink can do.
    pub(crate) fn target(&self, own: &str) -> String {
        let (own_path, own_query) = own.split_once('?').unwrap_or((own, ""));
        let mut target = match own_path {
            "" if self.path.is_empty() => "/".to_owned(),
            "" => self.path.clone(),
            _ => format!("{}{own_path}", self.path.trim_end_matches('/')),
        };

        let fixed = Vec::from_iter(names_in(&self.query));
        let is_free = |pair: &&str| fixed.is_empty() || names_in(pair).all(|name| !fixed.contains(&name));
        let pairs = std::iter::once(self.query.as_str()).chain(own_query.split('&').filter(is_free));
        for (index, pair) in pairs.filter(|pair| !pair.is_empty()).enumerate() {
            target.push(if index == 0 { '?' } else { '&' });
            target.push_str(pair);
        }
        target
    }

    fn at(url: &Setting) -> Result<Self, &'static str> {
        const EXPECTED: &str = "must be a URL such as https://crm.example.com/api";
        let (scheme, rest) = url.text.trim().split_once("://").ok_or(EXPECTED)?;
        let is_secure = match scheme.to_ascii_lowercase().as_str() {
            "https" => true,
            "http" => false,
            _ => return Err(EXPECTED),
        };
        if !rest.chars().all(is_url_character) {
            return Err("has a character that a URL cannot have, such as a space or `#`");
        }

        let (authority, target) = rest.split_at(rest.find(['/', '?']).unwrap_or(rest.len()));
        if authority.contains('@') {
            return Err("cannot have a user or a password; set header.authorization");
        }
        let (host, port) = host_and_port(authority).ok_or(EXPECTED)?;
        let (path, query) = target.split_once('?').unwrap_or((target, ""));

        let mut secrets = Secrets::default();
        secrets.add_url(path, query, &url.resolved);
        Ok(Connection {
            is_secure,
            host: host.to_owned(),
            port: port.unwrap_or(if is_secure { 443 } else { 80 }),
            authority: authority.to_owned(),
            path: path.to_owned(),
            query: query.to_owned(),
            headers: Vec::new(),
            signing_keys: Vec::new(),
            secrets,
        })
    }

    fn add_header(&mut self, name: &str, setting: &Setting) -> Result<(), &'static str> {
        let name = name.to_ascii_lowercase();
        let value = setting.text.trim();
        let is_in_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
        let is_reserved =
            |reserved: &&str| name == *reserved || (reserved.ends_with('-') && name.starts_with(reserved));

        if name.is_empty() || !name.bytes().all(is_in_name) {
            return Err("is not the name of a header");
        }
        if RESERVED_HEADERS.iter().any(is_reserved) {
            return Err("is a header that the sink sets itself");
        }
        if value.is_empty() || !value.bytes().all(|byte| byte.is_ascii_graphic() || byte == b' ') {
            return Err("must be one line of ASCII text");
        }

        self.secrets.add_header(&name, value, &setting.resolved);
        self.headers.push((name, value.to_owned()));
        Ok(())
    }

    fn add_signing_keys(&mut self, list: &str) -> Result<(), &'static str> {
        const EXPECTED: &str = "must be keys in base64, such as the output of `echo whsec_$(openssl rand -base64 32)`";
        let secrets = list.split(|character: char| character == ',' || character.is_whitespace());
        for secret in secrets.filter(|secret| !secret.is_empty()) {
            self.signing_keys.push(signing_key(secret).ok_or(EXPECTED)?);
            self.secrets.add(secret.trim_start_matches(SECRET_PREFIX));
        }

        if self.signing_keys.is_empty() {
            Err(EXPECTED)
        } else {
            Ok(())
        }
    }
}

/// A secret of Standard Webhooks is its key in base64.
pub(crate) fn signing_key(secret: &str) -> Option<hmac::Key> {
    let key = STANDARD.decode(secret.trim_start_matches(SECRET_PREFIX)).ok()?;
    (!key.is_empty()).then(|| hmac::Key::new(hmac::HMAC_SHA256, &key))
}

/// As lenient receivers read them: decoded, in any case, also after `;`, and without the brackets of a list.
fn names_in(query: &str) -> impl Iterator<Item = String> {
    query.split(['&', ';']).filter(|pair| !pair.is_empty()).map(|pair| {
        let name = pair.split('=').next().unwrap_or_default();
        let decoded = percent_decode_str(name).decode_utf8_lossy();
        decoded.split('[').next().unwrap_or_default().to_lowercase()
    })
}

pub(crate) fn host_and_port(authority: &str) -> Option<(&str, Option<u16>)> {
    let (host, rest) = match authority.strip_prefix('[') {
        Some(bracketed) => bracketed.split_once(']')?,
        None => authority.split_at(authority.find(':').unwrap_or(authority.len())),
    };
    let is_in_host = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:".contains(&byte);
    if host.is_empty() || !host.bytes().all(is_in_host) {
        return None;
    }

    match rest {
        "" => Some((host, None)),
        _ => Some((host, Some(rest.strip_prefix(':')?.parse().ok()?))),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    /// What stands between two `$` comes from a placeholder.
    pub(crate) fn read(pairs: &[(&str, &str)]) -> Result<Connection, ConnectionError> {
        let setting = |text: &str| Setting {
            text: text.replace('$', ""),
            resolved: text.split('$').skip(1).step_by(2).map(str::to_owned).collect(),
        };
        Connection::read(
            &pairs
                .iter()
                .map(|(key, text)| ((*key).to_owned(), setting(text)))
                .collect(),
        )
    }

    #[test]
    fn a_path_is_appended_to_the_url() {
        for (url, path, target) in [
            ("http://h", "", "/"),
            ("http://h/api/", "", "/api/"),
            ("http://h/api/", "/hooks", "/api/hooks"),
            ("http://h/api?code=1", "/hooks?a=2", "/api/hooks?code=1&a=2"),
            ("http://h?code=1", "?a=2", "/?code=1&a=2"),
            ("http://h?shop=1", "?a=2&shop=2&%53hop[]=3&b;shop=4", "/?shop=1&a=2"),
        ] {
            assert_eq!(read(&[("url", url)]).unwrap().target(path), target);
        }

        let connection = read(&[("url", "HTTPS://[::1]:8443/secret")]).unwrap();
        assert_eq!((connection.host.as_str(), connection.port), ("::1", 8443));
        assert_eq!(connection.origin(), "https://[::1]:8443");
    }

    #[test]
    fn an_error_names_the_key_and_quotes_no_value() {
        for (key, value) in [
            ("url", "ftp://hunter2"),
            ("url", "https://ada:hunter2@h"),
            ("url", "https://h:hunter2"),
            ("url", "https://h/hunter2#"),
            ("header.host", "hunter2"),
            ("header.webhook-id", "hunter2"),
            ("header.x", "hunter2\r\nx: y"),
            ("secrets", "hunter2"),
            ("secret", "hunter2"),
            ("ssl.truststore.location", "hunter2"),
        ] {
            let error = read(&[("url", "http://h"), (key, value)]).err().unwrap();
            assert!(error.key == key && !error.to_string().contains("hunter2"), "{error}");
        }
    }
}
