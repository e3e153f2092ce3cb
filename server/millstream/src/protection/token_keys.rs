//! Fetches the keys with which an identity provider signs its tokens (JWKS).

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use config::security::OAuthSettings;
use gateway::{SignOn, fetch_provider_document};
use hyper::{StatusCode, Uri};
use network::{Connector, TokenVerifier};
use security::jwt::KeySet;
use tls::Tls;
use tokio::time::{sleep, timeout};
use tracing::warn;

use crate::config::read_bounded;

const FETCH_WAIT_MAX: Duration = Duration::from_secs(10);
/// Anybody can send a token with an unknown key id, and must not make the node flood its provider.
const FETCH_INTERVAL_MIN: Duration = Duration::from_secs(2);
/// For a file, and after a failure.
const POLL_INTERVAL: Duration = Duration::from_secs(10);

pub(super) struct TokenKeys {
    pub(super) settings: OAuthSettings,
    pub(super) verifier: Arc<TokenVerifier>,
    source: Source,
}

enum Source {
    File(String),
    Provider(Connector),
}

impl TokenKeys {
    /// A file must be valid now. A provider may be down, because that must not keep a broker from starting.
    pub(super) fn load(settings: &OAuthSettings) -> anyhow::Result<Self> {
        let verifier = Arc::new(TokenVerifier::new(settings));
        let source = if let Some(path) = settings.keys_url.strip_prefix("file:") {
            let path = path.strip_prefix("//").unwrap_or(path);
            verifier.set_keys(Some(parse(&read_bounded(Path::new(path))?)?));
            Source::File(path.to_owned())
        } else {
            settings.keys_url.parse::<Uri>()?;
            Source::Provider(connector(settings)?)
        };
        let settings = settings.clone();
        Ok(TokenKeys {
            settings,
            verifier,
            source,
        })
    }

    /// Never returns. After a failure, the earlier keys stay.
    pub(super) async fn follow(self: Arc<Self>, sign_on: Option<Arc<SignOn>>) {
        let mut has_failed = false;
        loop {
            let fetched = timeout(FETCH_WAIT_MAX, self.fetch(sign_on.as_deref())).await;
            let fetched = fetched.unwrap_or_else(|_| Err(anyhow!("the provider does not answer")));
            if let (Err(error), false) = (&fetched, has_failed) {
                warn!(
                    url = self.settings.keys_url,
                    "cannot read the keys for tokens, and keeps trying: {error:#}"
                );
            }
            has_failed = fetched.is_err();
            self.verifier.set_keys(fetched.ok());
            let polls = has_failed || matches!(self.source, Source::File(_));
            let interval = if polls {
                POLL_INTERVAL
            } else {
                self.settings.keys_refresh
            };
            drop(tokio::join!(
                sleep(FETCH_INTERVAL_MIN),
                timeout(interval, self.verifier.wanted())
            ));
        }
    }

    /// With single sign-on, the issuer is asked for keys that are gone from their URL.
    async fn fetch(&self, sign_on: Option<&SignOn>) -> anyhow::Result<KeySet> {
        let connector = match &self.source {
            Source::Provider(connector) => connector,
            Source::File(path) => {
                let path = path.clone();
                return parse(&tokio::task::spawn_blocking(move || read_bounded(Path::new(&path))).await??);
            }
        };

        let mut response = fetch_provider_document(connector, &self.settings.keys_url).await?;
        if matches!(response.status(), StatusCode::NOT_FOUND | StatusCode::GONE)
            && let Some(sign_on) = sign_on
            && let Some(url) = sign_on.keys_url().await
        {
            response = fetch_provider_document(connector, &url).await?;
        }
        ensure!(
            response.status().is_success(),
            "the provider has answered {}",
            response.status()
        );
        parse(response.body())
    }
}

/// For the provider's `https` URLs. The settings allow `http` only on loopback, where a machine may have no trust store.
pub(super) fn connector(settings: &OAuthSettings) -> anyhow::Result<Connector> {
    let needs_tls = [&settings.keys_url, &settings.issuer]
        .iter()
        .any(|it| it.starts_with("https:"));
    let tls = needs_tls.then(|| Tls::load(&settings.keys_tls)).transpose()?;
    Ok(Connector::new(tls.map(Arc::new), None))
}

fn parse(document: &[u8]) -> anyhow::Result<KeySet> {
    KeySet::parse(document).context("the document is not a JSON Web Key Set")
}
