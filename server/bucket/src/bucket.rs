//! The operations that both kinds of store have. Those that only an archive needs are in `archive_store`.

use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use client::Connector;

use crate::directory::Directory;
use crate::s3::S3;
use crate::settings::Location;
use crate::{Error, ObjectName, Settings};

/// The largest object that is read, because it is held in memory.
pub(crate) const OBJECT_BYTES_MAX: usize = 256 << 20;
/// Query engines pass over a name that begins with `_`. The object stays, so nobody needs the right to delete.
const CHECK_NAME: &str = "_millstream_check";
pub(crate) const CHECK_CONTENT: &[u8] =
    b"Millstream has written this to check that the store does not replace objects.\n";

pub struct Bucket {
    url: String,
    pub(crate) store: Store,
    /// Whether the store has been seen to refuse a second object of one name.
    keeps_objects: AtomicBool,
    /// Whether the store has also been seen to replace only the version that a write names.
    pub(crate) compares_versions: AtomicBool,
}

pub(crate) enum Store {
    Directory(Directory),
    S3(S3),
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Creation {
    Created,
    /// The name is taken, and its object is unchanged. It may be the caller's own, from an attempt whose answer was lost.
    Exists,
}

impl Bucket {
    /// Touches neither the network nor the store. `secure` must have TLS if [the settings need it](Settings::needs_tls).
    ///
    /// # Errors
    /// If the file with the web identity token cannot be read.
    pub fn new(settings: Settings, secure: Connector) -> Result<Self, Error> {
        assert!(secure.is_secure() || !settings.needs_tls(), "https needs TLS");

        let store = match settings.location {
            Location::Directory(root) => Store::Directory(Directory::new(root)),
            Location::S3(location) => Store::S3(S3::new(*location, secure)?),
        };
        Ok(Bucket {
            url: settings.url,
            store,
            keeps_objects: AtomicBool::new(false),
            compares_versions: AtomicBool::new(false),
        })
    }

    /// It has no secret.
    #[must_use]
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Writes an object unless its name is taken. Either way, the object of that name is durable afterwards.
    ///
    /// # Errors
    /// The object may have been written, or may still appear. So may that of a call that was cancelled.
    pub async fn create(&self, name: &ObjectName, content: Bytes) -> Result<Creation, Error> {
        if !self.keeps_objects.load(Ordering::Relaxed) {
            self.check_condition().await?;
        }
        self.put(name, content).await
    }

    /// # Errors
    /// Also if there is no such object, or if it has more than 256 MiB.
    pub async fn read(&self, name: &ObjectName) -> Result<Bytes, Error> {
        match &self.store {
            Store::Directory(directory) => directory.read(name).await,
            Store::S3(s3) => s3.read(name).await,
        }
    }

    /// Writes and reads the object `_millstream_check`.
    ///
    /// # Errors
    /// If one of the other methods would fail.
    pub async fn check(&self) -> Result<(), Error> {
        self.check_condition().await?;
        self.read(&check_name()).await.map(drop)
    }

    /// Some stores ignore `If-None-Match`. A writer that has been replaced could then overwrite the object of its successor.
    pub(crate) async fn check_condition(&self) -> Result<(), Error> {
        for _ in 0..2 {
            if self.put(&check_name(), Bytes::from_static(CHECK_CONTENT)).await? == Creation::Exists {
                self.keeps_objects.store(true, Ordering::Relaxed);
                return Ok(());
            }
        }
        Err(Error::IgnoresCondition)
    }

    async fn put(&self, name: &ObjectName, content: Bytes) -> Result<Creation, Error> {
        match &self.store {
            Store::Directory(directory) => directory.create(name, content).await,
            Store::S3(s3) => s3.create(name, content).await,
        }
    }
}

pub(crate) fn check_name() -> ObjectName {
    ObjectName::new(CHECK_NAME).expect("the name is valid")
}
