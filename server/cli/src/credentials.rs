//! How a command proves who it is, to brokers and to the HTTP API.

use std::io::Read;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, ensure};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use client::{Connector, TokenSource};
use config::security::{ClientSecurity, Login, RegistryAccess};
use config::{ConfigError, ServerProperties, decode_text};
use hyper::Uri;
use tls::Tls;

use crate::oauth::Tokens;

const FILE_BYTES_MAX: u64 = 4 << 20;

/// The default has no TLS and no login.
#[derive(Clone, Debug, Default)]
pub struct Credentials {
    security: ClientSecurity,
    /// Set if `security.protocol` has TLS.
    tls: Option<Arc<Tls>>,
    /// Set for a login with OAUTHBEARER.
    tokens: Option<Arc<dyn TokenSource>>,
    ignores_token: bool,
    /// Only a worker uses it, so other commands take a file in which it is invalid.
    registry: Option<Result<RegistryAccess, ConfigError>>,
}

impl Credentials {
    /// Also returns the file's `bootstrap.servers`.
    pub(crate) fn read(path: &Path) -> anyhow::Result<(Self, Vec<String>)> {
        let properties = read_properties(path)?;
        let security = ClientSecurity::read(properties.values())?;
        let servers = properties
            .values()
            .get("bootstrap.servers")
            .into_iter()
            .flat_map(|it| it.split(','));
        let servers = servers.map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned);
        Ok((
            Credentials {
                registry: RegistryAccess::read(properties.values()).transpose(),
                ..Credentials::load(security)?
            },
            servers.collect(),
        ))
    }

    /// What the file has for a schema registry, which may differ from what it has for brokers.
    pub(crate) fn read_for_registry(path: &Path) -> anyhow::Result<Self> {
        Credentials::load(ClientSecurity::read_for_registry(read_properties(path)?.values())?)
    }

    fn load(security: ClientSecurity) -> anyhow::Result<Self> {
        let tls = security.has_tls.then(|| Tls::load(&security.tls)).transpose()?;
        Ok(Credentials {
            tokens: token_source(&security)?,
            security,
            tls: tls.map(Arc::new),
            ..Credentials::default()
        })
    }

    pub(crate) fn without_token(self) -> Self {
        Credentials {
            ignores_token: true,
            ..self
        }
    }

    pub(crate) fn takes_token(&self) -> bool {
        !self.ignores_token
    }

    #[must_use]
    pub fn to_brokers(&self) -> Connector {
        Connector::new(self.tls.clone(), self.security.login.clone()).with_tokens(self.tokens.clone())
    }

    /// # Errors
    /// If the file's `schema.registry.*` keys cannot be used.
    pub fn to_registry(&self) -> anyhow::Result<Option<registry::Remote>> {
        let Some(RegistryAccess { urls, tls, user_info }) = self.registry.clone().transpose()? else {
            return Ok(None);
        };
        let tls = urls
            .iter()
            .any(|it| it.starts_with("https:"))
            .then(|| Tls::load(&tls))
            .transpose();
        Ok(Some(registry::Remote::new(
            urls,
            Connector::new(tls.context("cannot use schema.registry.ssl.*")?.map(Arc::new), None),
            user_info.map(|login| model::Secret::new(format!("Basic {}", STANDARD.encode(login.expose())))),
        )))
    }

    /// The connector and the `Authorization` header for a URL. `MILLSTREAM_TOKEN` comes before the login of the file.
    pub(crate) async fn to_http(&self, url: &Uri) -> anyhow::Result<(Connector, Option<String>)> {
        let basic = |it: &Login| {
            format!(
                "Basic {}",
                STANDARD.encode(format!("{}:{}", it.user, it.password.expose()))
            )
        };
        let login = match (token()?.filter(|_| self.takes_token()), &self.tokens) {
            (Some(token), _) => Some(format!("Bearer {token}")),
            (None, Some(tokens)) => Some(format!("Bearer {}", tokens.token().await?.expose())),
            (None, None) => self.security.login.as_ref().map(basic),
        };
        let tls = match (&self.tls, url.scheme_str() == Some("https")) {
            (None, true) => Some(Arc::new(Tls::load(&self.security.tls)?)),
            (tls, true) => tls.clone(),
            (tls, false) => {
                ensure!(
                    tls.is_none() || login.is_none() || is_loopback(url),
                    "{url} would get the login unencrypted, although --command-config asks for TLS: use an https URL"
                );
                None
            }
        };
        Ok((Connector::new(tls, None), login))
    }
}

fn token_source(security: &ClientSecurity) -> anyhow::Result<Option<Arc<dyn TokenSource>>> {
    let Some((endpoint, login)) = security.token_endpoint.clone().zip(security.login.clone()) else {
        return Ok(None);
    };
    let tls = endpoint.url.starts_with("https:").then(|| Tls::load(&endpoint.tls));
    let tls = tls
        .transpose()
        .context("cannot use the certificates for the token endpoint")?;

    let connector = Connector::new(tls.map(Arc::new), None);
    Ok(Some(Arc::new(Tokens::new(endpoint, login, connector))))
}

fn read_properties(path: &Path) -> anyhow::Result<ServerProperties> {
    let mut bytes = Vec::new();
    std::fs::File::open(path)?
        .take(FILE_BYTES_MAX + 1)
        .read_to_end(&mut bytes)?;
    ensure!(
        bytes.len() as u64 <= FILE_BYTES_MAX,
        "it is larger than {FILE_BYTES_MAX} bytes"
    );
    Ok(ServerProperties::from_file(&decode_text(&bytes)?)?)
}

/// No option takes it, because other users of a machine see a command's arguments.
fn token() -> anyhow::Result<Option<String>> {
    let text = std::env::var_os("MILLSTREAM_TOKEN").unwrap_or_default();
    let text = text.to_string_lossy();
    let token = text.trim_start_matches('\u{feff}').trim();
    ensure!(
        token.bytes().all(|it| it.is_ascii_graphic()),
        "MILLSTREAM_TOKEN must be one token, as `token create` prints it"
    );
    Ok(Some(token.to_owned()).filter(|it| !it.is_empty()))
}

fn is_loopback(url: &Uri) -> bool {
    matches!(url.host(), Some("localhost" | "127.0.0.1" | "[::1]"))
}
