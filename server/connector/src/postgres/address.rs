//! A database as the operator defines it: `NAME.url` and `NAME.password`. No error quotes a value.

use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;

use crate::connection::{ConnectionError, Setting, TLS_PREFIX, host_and_port};

const SCHEMES: [&str; 2] = ["postgres", "postgresql"];
const PORT_DEFAULT: u16 = 5432;

pub struct Address {
    /// Without the brackets of an IPv6 address.
    pub host: String,
    pub port: u16,
    pub user: String,
    pub password: Option<String>,
    pub database: String,
    pub is_secure: bool,
    authority: String,
}

impl Address {
    #[must_use]
    pub fn is_meant_by(url: &str) -> bool {
        let scheme = url
            .trim()
            .split_once("://")
            .map(|(scheme, _)| scheme.to_ascii_lowercase());
        scheme.is_some_and(|scheme| SCHEMES.contains(&scheme.as_str()))
    }

    /// # Errors
    /// If a key is unknown or invalid.
    pub fn read(settings: &BTreeMap<String, Setting>) -> Result<Self, ConnectionError> {
        let refused = |key: &str, problem| ConnectionError {
            key: key.to_owned(),
            problem,
        };
        let url = settings.get("url").ok_or_else(|| refused("url", "is missing"))?;
        let mut address = Address::at(url.text.trim()).map_err(|problem| refused("url", problem))?;

        for (key, setting) in settings {
            match key.as_str() {
                "url" => {}
                "password" if address.password.is_some() => return Err(refused(key, "is also in the URL")),
                // A secret's file usually ends with a line break.
                "password" => address.password = Some(setting.text.trim_end_matches(['\r', '\n']).to_owned()),
                _ if key.starts_with(TLS_PREFIX) && address.is_secure => {}
                _ if key.starts_with(TLS_PREFIX) => return Err(refused(key, "has no use with sslmode=disable")),
                _ => return Err(refused(key, "is unknown; a database has url, password and ssl.*")),
            }
        }
        Ok(address)
    }

    /// Without the user and the password.
    #[must_use]
    pub fn origin(&self) -> String {
        format!("postgres://{}", self.authority)
    }

    fn at(url: &str) -> Result<Self, &'static str> {
        const EXPECTED: &str = "must be a URL such as postgres://writer@db.example.com/reports";
        let (_, rest) = url.split_once("://").ok_or(EXPECTED)?;
        let (login, rest) = rest.rsplit_once('@').ok_or(EXPECTED)?;
        let (rest, query) = rest.split_once('?').unwrap_or((rest, ""));
        let (authority, database) = rest.split_once('/').unwrap_or((rest, ""));
        let (host, port) = host_and_port(authority).ok_or(EXPECTED)?;

        let (user, password) = match login.split_once(':') {
            Some((user, password)) => (user, Some(password)),
            None => (login, None),
        };
        // With such a user, the `@` was in the path or the query, and the host is not the one that a reader sees.
        if user.is_empty() || login.contains(['/', '?']) {
            return Err("needs a user before the `@`, and cannot have `/` or `?` there; set the key `password`");
        }

        let decoded = |text: &str| {
            percent_decode_str(text)
                .decode_utf8()
                .map(String::from)
                .map_err(|_| EXPECTED)
        };
        Ok(Address {
            host: host.to_owned(),
            port: port.unwrap_or(PORT_DEFAULT),
            user: decoded(user)?,
            password: password.map(decoded).transpose()?,
            database: decoded(if database.is_empty() { user } else { database })?,
            is_secure: is_secure(query)?,
            authority: authority.to_owned(),
        })
    }
}

fn is_secure(query: &str) -> Result<bool, &'static str> {
    match query {
        "" | "sslmode=require" | "sslmode=verify-ca" | "sslmode=verify-full" => Ok(true),
        "sslmode=disable" => Ok(false),
        "sslmode=prefer" | "sslmode=allow" => Err("must choose between sslmode=verify-full and sslmode=disable"),
        _ => Err("can have only the parameter sslmode; certificates go into the keys ssl.*"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(pairs: &[(&str, &str)]) -> Result<Address, ConnectionError> {
        let settings = pairs.iter().map(|(key, text)| {
            let text = (*text).to_owned();
            let resolved = Vec::new();
            ((*key).to_owned(), Setting { text, resolved })
        });
        Address::read(&settings.collect())
    }

    #[test]
    fn a_url_gives_the_login_and_asks_for_tls_unless_it_says_otherwise() {
        let address = read(&[("url", "postgresql://ada%40shop:p@ss%2F@[::1]:6432/my%20db")]).unwrap();
        assert_eq!((address.host.as_str(), address.port), ("::1", 6432));
        assert_eq!(
            (address.user.as_str(), address.database.as_str()),
            ("ada@shop", "my db")
        );
        assert_eq!((address.password.as_deref(), address.is_secure), (Some("p@ss/"), true));
        assert_eq!(address.origin(), "postgres://[::1]:6432");

        let address = read(&[("url", "postgres://ada@h?sslmode=disable"), ("password", "a b\n")]).unwrap();
        assert_eq!((address.port, address.database.as_str()), (5432, "ada"));
        assert_eq!((address.password.as_deref(), address.is_secure), (Some("a b"), false));
    }

    #[test]
    fn an_error_names_the_key_and_quotes_no_value() {
        for (key, value) in [
            ("url", "postgres://hunter2/db"),
            ("url", "postgres://ada:hunter2@/db"),
            ("url", "postgres://h/db?password=x@hunter2"),
            ("url", "postgres://ada@h/db?password=hunter2"),
            ("url", "postgres://ada:hunter2@h/db?sslmode=prefer"),
            ("password", "hunter2"),
            ("secrets", "hunter2"),
            ("ssl.truststore.location", "hunter2"),
        ] {
            let error = read(&[("url", "postgres://a:b@h?sslmode=disable"), (key, value)])
                .err()
                .unwrap();
            assert!(error.key == key && !error.to_string().contains("hunter2"), "{error}");
        }
    }
}
