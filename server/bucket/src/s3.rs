//! Objects in an S3 bucket. `object_store` signs the requests and renews temporary keys.
//!
//! Without credentials, its builder asks the metadata service of a cloud's machine. So each source of credentials is given in
//! full here, and the [`Transport`] would refuse that address too.

use std::path::{Path as FilePath, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use client::Connector;
use futures_util::FutureExt;
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore, PutMode, RetryConfig};

use crate::settings::{Credentials, S3Location};
use crate::transport::Transport;
use crate::{Creation, Error, ObjectName};

/// Only for a store that is busy for a moment. The caller outlasts an outage, and can report it meanwhile.
const RETRIES_MAX: usize = 2;
const RETRY_TIME_MAX: Duration = Duration::from_secs(30);
const SESSION_NAME: &str = "millstream";

pub(crate) struct S3 {
    store: AmazonS3,
    prefix: Option<ObjectName>,
    token_file: Option<PathBuf>,
}

impl S3 {
    pub(crate) fn new(location: S3Location, secure: Connector) -> Result<Self, Error> {
        let origins = location.origins();
        let builder = AmazonS3Builder::new()
            .with_http_connector(Transport { origins, secure })
            .with_endpoint(location.endpoint.to_string())
            .with_region(location.region)
            .with_bucket_name(location.bucket)
            .with_retry(RetryConfig {
                max_retries: RETRIES_MAX,
                retry_timeout: RETRY_TIME_MAX,
                ..RetryConfig::default()
            });

        let token_file = match &location.credentials {
            Credentials::Static { .. } => None,
            Credentials::WebIdentity { token_file, .. } => Some(PathBuf::from(token_file)),
        };
        token_file.as_deref().map(check_token_file).transpose()?;

        let store = with_credentials(builder, location.credentials).build();
        Ok(S3 {
            store: store.expect("the builder has a bucket, credentials and a transport"),
            prefix: location.prefix,
            token_file,
        })
    }

    pub(crate) async fn create(&self, name: &ObjectName, content: Bytes) -> Result<Creation, Error> {
        let store = self.store.clone();
        let path = self.path(name);
        let mut put = Box::pin(async move { store.put_opts(&path, content.into(), PutMode::Create.into()).await });

        // The first poll hashes the content, which takes too long for a thread that serves sockets.
        let begun = tokio::task::spawn_blocking(move || (put.as_mut().now_or_never(), put));
        let outcome = match begun.await.map_err(|_| Error::Stopping)? {
            (Some(outcome), _) => outcome,
            (None, put) => put.await,
        };

        match outcome.map_err(|error| self.explain(&error)) {
            Ok(_) => Ok(Creation::Created),
            // Some stores answer 304, as for a read.
            Err(Error::Refused { status: 304 | 412, .. }) => Ok(Creation::Exists),
            Err(error) => Err(error),
        }
    }

    pub(crate) async fn read(&self, name: &ObjectName) -> Result<Bytes, Error> {
        let path = self.path(name);
        let reading = async { self.store.get_opts(&path, GetOptions::default()).await?.bytes().await };
        reading.await.map_err(|error| self.explain(&error))
    }

    fn path(&self, name: &ObjectName) -> Path {
        let prefix = self.prefix.iter().flat_map(|prefix| prefix.as_str().split('/'));
        prefix.chain(name.as_str().split('/')).collect()
    }

    /// The library's own texts are left out, because they can quote an answer of STS.
    fn explain(&self, error: &object_store::Error) -> Error {
        let first: &(dyn std::error::Error + 'static) = error;
        let mut causes = std::iter::successors(Some(first), |cause| cause.source());

        causes
            .find_map(|cause| cause.downcast_ref::<Error>().cloned())
            .or_else(|| check_token_file(self.token_file.as_deref()?).err())
            .unwrap_or(Error::InvalidAnswer)
    }
}

fn with_credentials(builder: AmazonS3Builder, credentials: Credentials) -> AmazonS3Builder {
    match credentials {
        Credentials::Static {
            key_id,
            secret_key,
            session_token,
        } => {
            let builder = builder
                .with_access_key_id(key_id.expose())
                .with_secret_access_key(secret_key.expose());
            match session_token {
                Some(token) => builder.with_token(token.expose()),
                None => builder,
            }
        }
        Credentials::WebIdentity {
            role,
            token_file,
            endpoint,
        } => builder
            .with_config(AmazonS3ConfigKey::RoleArn, role)
            .with_config(AmazonS3ConfigKey::RoleSessionName, SESSION_NAME)
            .with_config(AmazonS3ConfigKey::WebIdentityTokenFile, token_file)
            .with_config(AmazonS3ConfigKey::StsEndpoint, format!("{endpoint}/")),
    }
}

fn check_token_file(path: &FilePath) -> Result<(), Error> {
    let opened = std::fs::File::open(path);
    opened
        .map(drop)
        .map_err(|error| Error::of_file("read the web.identity.token.file", path, &error))
}
