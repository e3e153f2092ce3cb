//! Objects in an S3 bucket. `object_store` signs the requests and renews temporary keys.
//!
//! Without credentials, its builder asks the metadata service of a cloud's machine. So each source of credentials is given in
//! full here, and the [`Transport`] would refuse that address too.

use std::path::{Path as FilePath, PathBuf};
use std::time::Duration;

use archive::{Condition, Object, Version};
use bytes::Bytes;
use client::Connector;
use futures_util::{FutureExt, StreamExt};
use object_store::aws::{AmazonS3, AmazonS3Builder, AmazonS3ConfigKey};
use object_store::path::Path;
use object_store::{GetOptions, ObjectStore, ObjectStoreExt, PutMode, PutResult, RetryConfig, UpdateVersion};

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
            // Not every store has the request that deletes several objects.
            .with_disable_bulk_delete(true)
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
        let written = self.write(name, content, PutMode::Create).await?;
        Ok(written.map_or(Creation::Exists, |_| Creation::Created))
    }

    pub(crate) async fn put(
        &self,
        name: &ObjectName,
        content: Bytes,
        condition: Condition,
    ) -> Result<Option<Version>, Error> {
        let mode = match condition {
            Condition::Absent => PutMode::Create,
            Condition::Is(Version(e_tag)) => PutMode::Update(UpdateVersion {
                e_tag: Some(e_tag),
                version: None,
            }),
        };
        let written = self.write(name, content, mode).await?;
        written.map(|written| version_of(written.e_tag)).transpose()
    }

    pub(crate) async fn get(&self, name: &ObjectName) -> Result<Option<Object>, Error> {
        let path = self.path(name);
        let reading = async {
            let found = self.store.get_opts(&path, GetOptions::default()).await?;
            let e_tag = found.meta.e_tag.clone();
            Ok((found.bytes().await?, e_tag))
        };

        match reading.await.map_err(|error| self.explain(&error)) {
            Ok((content, e_tag)) => Ok(Some(Object {
                content,
                version: version_of(e_tag)?,
            })),
            Err(error) if is_missing_object(&error) => Ok(None),
            Err(error) => Err(error),
        }
    }

    pub(crate) async fn list(
        &self,
        folder: &ObjectName,
        found: &mut (dyn FnMut(&str, u64) + Send),
    ) -> Result<(), Error> {
        let prefix = self
            .prefix
            .as_ref()
            .map(|prefix| format!("{prefix}/"))
            .unwrap_or_default();
        let mut objects = self.store.list(Some(&self.path(folder)));

        while let Some(object) = objects.next().await {
            let object = object.map_err(|error| self.explain(&error))?;
            let name = object.location.as_ref().strip_prefix(&prefix);
            // Other programs may have left objects that no request of this crate can name.
            if let Some(name) = name.and_then(ObjectName::new) {
                found(name.as_str(), object.size);
            }
        }
        Ok(())
    }

    pub(crate) async fn delete(&self, name: &ObjectName) -> Result<(), Error> {
        let deleted = self.store.delete(&self.path(name)).await;
        match deleted.map_err(|error| self.explain(&error)) {
            Err(error) if is_missing_object(&error) => Ok(()),
            outcome => outcome,
        }
    }

    pub(crate) async fn read(&self, name: &ObjectName) -> Result<Bytes, Error> {
        let path = self.path(name);
        let reading = async { self.store.get_opts(&path, GetOptions::default()).await?.bytes().await };
        reading.await.map_err(|error| self.explain(&error))
    }

    /// `None` if the condition of the mode does not hold.
    async fn write(&self, name: &ObjectName, content: Bytes, mode: PutMode) -> Result<Option<PutResult>, Error> {
        let replaces = matches!(mode, PutMode::Update(_));
        let store = self.store.clone();
        let path = self.path(name);
        let mut put = Box::pin(async move { store.put_opts(&path, content.into(), mode.into()).await });

        // The first poll hashes the content, which takes too long for a thread that serves sockets.
        let begun = tokio::task::spawn_blocking(move || (put.as_mut().now_or_never(), put));
        let outcome = match begun.await.map_err(|_| Error::Stopping)? {
            (Some(outcome), _) => outcome,
            (None, put) => put.await,
        };

        match outcome.map_err(|error| self.explain(&error)) {
            Ok(written) => Ok(Some(written)),
            // Some stores answer 304, as for a read.
            Err(Error::Refused { status: 304 | 412, .. }) => Ok(None),
            Err(error) if replaces && is_missing_object(&error) => Ok(None),
            Err(error) => Err(error),
        }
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

/// A missing bucket has the same status, and so has a wrong endpoint.
fn is_missing_object(error: &Error) -> bool {
    matches!(error, Error::Refused { status: 404, code: Some(code), .. } if code == "NoSuchKey")
}

fn version_of(e_tag: Option<String>) -> Result<Version, Error> {
    e_tag.map(Version).ok_or(Error::InvalidAnswer)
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
