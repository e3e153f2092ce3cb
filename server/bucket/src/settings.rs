//! Reads the keys of a bucket. They name every address and the source of the credentials, so nothing is ever looked for.

use std::collections::BTreeMap;
use std::path::PathBuf;

use model::Secret;
use percent_encoding::percent_decode_str;

use crate::ObjectName;
use crate::origin::Origin;

/// The keys that begin with it are for the caller, which reads the stores.
const TLS_PREFIX: &str = "ssl.";
/// Stores other than Amazon's expect it unless they are told otherwise.
const REGION_DEFAULT: &str = "us-east-1";
const STATIC_KEYS: [&str; 3] = ["access.key.id", "secret.access.key", "session.token"];
const WEB_IDENTITY_KEYS: [&str; 3] = ["role.arn", "web.identity.token.file", "sts.endpoint"];

#[derive(Debug)]
pub struct Settings {
    pub(crate) url: String,
    pub(crate) location: Location,
}

#[derive(Debug)]
pub(crate) enum Location {
    Directory(PathBuf),
    S3(Box<S3Location>),
}

#[derive(Debug)]
pub(crate) struct S3Location {
    pub(crate) endpoint: Origin,
    pub(crate) region: String,
    pub(crate) bucket: String,
    pub(crate) prefix: Option<ObjectName>,
    pub(crate) credentials: Credentials,
}

#[derive(Debug)]
pub(crate) enum Credentials {
    Static {
        key_id: Secret,
        secret_key: Secret,
        session_token: Option<Secret>,
    },
    /// STS exchanges the token in the file for temporary keys.
    WebIdentity {
        role: String,
        token_file: String,
        endpoint: Origin,
    },
}

/// It quotes no value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{key} {problem}")]
pub struct SettingsError {
    pub key: String,
    pub problem: &'static str,
}

/// The keys that have not been read yet.
struct Keys<'a>(BTreeMap<&'a str, &'a str>);

impl Settings {
    /// Whether the scheme is that of a bucket or a directory.
    #[must_use]
    pub fn is_for(url: &str) -> bool {
        let url = url.trim_start();
        url.starts_with("s3:") || url.starts_with("file:")
    }

    /// Takes keys such as `url`, without the prefix that they have in their file.
    ///
    /// # Errors
    /// If a key is missing, invalid or unknown.
    pub fn read<'a>(pairs: impl IntoIterator<Item = (&'a str, &'a str)>) -> Result<Self, SettingsError> {
        let mut keys = Keys(pairs.into_iter().map(|(key, value)| (key, value.trim())).collect());
        let url = keys.required("url")?;

        let location = if let Some(path) = url.strip_prefix("file:") {
            Location::Directory(directory_at(path)?)
        } else {
            Location::S3(Box::new(S3Location::read(url, &mut keys)?))
        };
        let settings = Settings {
            url: url.to_owned(),
            location,
        };

        for key in keys.0.into_keys() {
            settings.check_other_key(key).map_err(|problem| refused(key, problem))?;
        }
        Ok(settings)
    }

    #[must_use]
    pub fn needs_tls(&self) -> bool {
        match &self.location {
            Location::Directory(_) => false,
            Location::S3(location) => location.origins().iter().any(|origin| origin.is_secure),
        }
    }

    fn check_other_key(&self, key: &str) -> Result<(), &'static str> {
        match key {
            _ if matches!(self.location, Location::Directory(_)) => Err("is unknown; a directory has only url"),
            _ if key.starts_with(TLS_PREFIX) && self.needs_tls() => Ok(()),
            _ if key.starts_with(TLS_PREFIX) => Err("needs an endpoint with https"),
            _ if STATIC_KEYS.contains(&key) => Err("needs credentials=static"),
            _ if WEB_IDENTITY_KEYS.contains(&key) => Err("needs credentials=web_identity"),
            _ => Err(
                "is unknown; a bucket has url, endpoint, region, credentials, access.key.id, secret.access.key, session.token, \
                 role.arn, web.identity.token.file, sts.endpoint and ssl.*",
            ),
        }
    }
}

impl S3Location {
    /// All that the bucket may call.
    pub(crate) fn origins(&self) -> Vec<Origin> {
        match &self.credentials {
            Credentials::Static { .. } => vec![self.endpoint.clone()],
            Credentials::WebIdentity { endpoint, .. } => vec![self.endpoint.clone(), endpoint.clone()],
        }
    }

    fn read(url: &str, keys: &mut Keys<'_>) -> Result<Self, SettingsError> {
        let invalid = || {
            refused(
                "url",
                "must be like s3://bucket/prefix, with letters, digits and -_.=, or like file:///path",
            )
        };
        let path = url.strip_prefix("s3://").ok_or_else(invalid)?;
        let path = ObjectName::new(path.strip_suffix('/').unwrap_or(path)).ok_or_else(invalid)?;
        let (bucket, prefix) = path.as_str().split_once('/').unwrap_or((path.as_str(), ""));

        Ok(S3Location {
            endpoint: keys.origin("endpoint")?,
            region: keys.word("region")?.unwrap_or(REGION_DEFAULT).to_owned(),
            bucket: bucket.to_owned(),
            prefix: ObjectName::new(prefix),
            credentials: Credentials::read(keys)?,
        })
    }
}

impl Credentials {
    fn read(keys: &mut Keys<'_>) -> Result<Self, SettingsError> {
        match keys.word("credentials")? {
            None | Some("static") => {
                let [key_id, secret_key, session_token] = STATIC_KEYS;
                Ok(Credentials::Static {
                    key_id: Secret::new(keys.word(key_id)?.ok_or_else(|| missing(key_id))?),
                    secret_key: Secret::new(keys.required(secret_key)?),
                    session_token: keys.word(session_token)?.map(Secret::new),
                })
            }
            Some("web_identity") => {
                let [role, token_file, endpoint] = WEB_IDENTITY_KEYS;
                let origin = keys.origin(endpoint)?;
                if !origin.is_secure && !origin.is_loopback() {
                    return Err(refused(endpoint, "must have https, because it gets the token"));
                }

                Ok(Credentials::WebIdentity {
                    role: keys.required(role)?.to_owned(),
                    token_file: keys.required(token_file)?.to_owned(),
                    endpoint: origin,
                })
            }
            Some(_) => Err(refused("credentials", "must be static or web_identity")),
        }
    }
}

impl<'a> Keys<'a> {
    /// An empty value counts as none, because that is what a placeholder gives for a variable without a value.
    fn optional(&mut self, key: &str) -> Option<&'a str> {
        self.0.remove(key).filter(|value| !value.is_empty())
    }

    fn required(&mut self, key: &str) -> Result<&'a str, SettingsError> {
        self.optional(key).ok_or_else(|| missing(key))
    }

    /// A value that goes into a header.
    fn word(&mut self, key: &str) -> Result<Option<&'a str>, SettingsError> {
        let value = self.optional(key);
        if value.is_some_and(|value| !value.bytes().all(|byte| byte.is_ascii_graphic())) {
            return Err(refused(key, "must be ASCII text without spaces"));
        }
        Ok(value)
    }

    fn origin(&mut self, key: &str) -> Result<Origin, SettingsError> {
        const EXPECTED: &str = "must be an http or https URL without a user or a path";
        Origin::parse(self.required(key)?).ok_or_else(|| refused(key, EXPECTED))
    }
}

fn directory_at(after_scheme: &str) -> Result<PathBuf, SettingsError> {
    let path = after_scheme.strip_prefix("//").filter(|path| path.starts_with('/'));
    let decoded = path.and_then(|path| percent_decode_str(path).decode_utf8().ok());
    let decoded = decoded.ok_or_else(|| refused("url", "must have an absolute path, as in file:///var/lake"))?;
    Ok(PathBuf::from(&*decoded))
}

fn missing(key: &str) -> SettingsError {
    refused(key, "is missing")
}

fn refused(key: &str, problem: &'static str) -> SettingsError {
    SettingsError {
        key: key.to_owned(),
        problem,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const STATIC: [(&str, &str); 4] = [
        ("url", "s3://lake/shop/"),
        ("endpoint", "http://127.0.0.1:1"),
        ("access.key.id", "hunter2"),
        ("secret.access.key", "hunter2"),
    ];
    const WEB_IDENTITY: [(&str, &str); 5] = [
        ("url", "s3://lake"),
        ("endpoint", "http://127.0.0.1:1"),
        ("role.arn", "role"),
        ("web.identity.token.file", "/token"),
        ("sts.endpoint", "https://LOCALHOST:443/"),
    ];

    #[test]
    fn incomplete_settings_name_the_missing_key() {
        for (credentials, pairs) in [("static", &STATIC[..]), ("web_identity", &WEB_IDENTITY[..])] {
            let all = || pairs.iter().copied().chain([("credentials", credentials)]);
            let settings = Settings::read(all()).unwrap();
            assert_eq!(settings.needs_tls(), credentials == "web_identity");
            assert!(!format!("{settings:?}").contains("hunter2"));

            for (key, _) in pairs {
                let without = Settings::read(all().filter(|(other, _)| other != key));
                assert_eq!(without.unwrap_err(), missing(key));
                assert_eq!(Settings::read(all().chain([(*key, " ")])).unwrap_err(), missing(key));
            }
        }
    }

    #[test]
    fn an_invalid_value_is_named_by_its_key_and_not_quoted() {
        for (key, value) in [
            ("url", "s3://ada:hunter2@lake"),
            ("url", "s3://lake/../hunter2"),
            ("url", "s3://"),
            ("url", "file://hunter2/lake"),
            ("url", "file:hunter2"),
            ("endpoint", "hunter2"),
            ("endpoint", "http://ada:hunter2@localhost"),
            ("endpoint", "http://localhost:1@localhost"),
            ("endpoint", "http://localhost/hunter2"),
            ("endpoint", "http://localhost:99999"),
            ("credentials", "hunter2"),
            ("session.token", "hunter2\r\nx: y"),
            ("role.arn", "hunter2"),
            ("ssl.truststore.location", "hunter2"),
            ("metadata.endpoint", "hunter2"),
        ] {
            let error = Settings::read(STATIC.into_iter().chain([(key, value)])).unwrap_err();
            assert!(error.key == key && !error.to_string().contains("hunter2"), "{error}");
        }

        let in_the_clear = [
            ("credentials", "web_identity"),
            ("sts.endpoint", "http://sts.example.com"),
        ];
        let error = Settings::read(WEB_IDENTITY.into_iter().chain(in_the_clear)).unwrap_err();
        assert_eq!(error.key, "sts.endpoint");

        let error = Settings::read([("url", "file:///lake"), ("region", "a")]).unwrap_err();
        assert_eq!(error.key, "region");
    }
}
