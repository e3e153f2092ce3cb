//! A bucket as the store of an archive, which also replaces, lists and deletes objects.
//!
//! The first write is preceded by a check that the store honours both conditions. Reads and listings write nothing, so they work
//! with credentials that may only read. They fail in a directory that does not exist.

use std::sync::atomic::Ordering;

use archive::{Condition, Object, StoreError, Version};
use bytes::Bytes;

use crate::bucket::{CHECK_CONTENT, Store, check_name};
use crate::{Bucket, Error, ObjectName};

/// It has the form of an ETag, and no object has it.
const OTHER_VERSION: &str = "\"00000000000000000000000000000000\"";
/// With encryption, each write gives a new ETag, so nodes that check at the same time can get in each other's way.
const CHECK_ATTEMPTS_MAX: usize = 8;

impl archive::Store for Bucket {
    async fn get(&self, name: &str) -> Result<Option<Object>, StoreError> {
        Ok(self.get_object(&parse(name)?).await?)
    }

    /// A request may be repeated on the way, so a write that has taken effect can also return `None`.
    async fn put(&self, name: &str, content: Bytes, condition: Condition) -> Result<Option<Version>, StoreError> {
        let name = parse(name)?;
        self.prepare_archive().await?;
        Ok(self.put_object(&name, content, condition).await?)
    }

    async fn list(&self, folder: &str, found: &mut (dyn FnMut(&str, u64) + Send)) -> Result<(), StoreError> {
        let folder = parse(folder.strip_suffix('/').unwrap_or(folder))?;
        match &self.store {
            Store::Directory(directory) => Ok(directory.list(&folder, found).await?),
            Store::S3(s3) => Ok(s3.list(&folder, found).await?),
        }
    }

    async fn delete(&self, name: &str) -> Result<(), StoreError> {
        let name = parse(name)?;
        match &self.store {
            Store::Directory(directory) => Ok(directory.delete(&name).await?),
            Store::S3(s3) => Ok(s3.delete(&name).await?),
        }
    }
}

impl Bucket {
    /// Checks with the object `_millstream_check` that the store honours `If-None-Match` and `If-Match`. That creates a missing
    /// directory, so a writer calls it before its first read. After one success it does nothing.
    ///
    /// # Errors
    /// If the store fails, or is not safe for an archive.
    pub async fn prepare_archive(&self) -> Result<(), Error> {
        if self.compares_versions.load(Ordering::Relaxed) {
            return Ok(());
        }
        self.check_condition().await?;

        let name = check_name();
        let replace = |version| self.put_object(&name, Bytes::from_static(CHECK_CONTENT), Condition::Is(version));
        if replace(Version(OTHER_VERSION.to_owned())).await?.is_some() {
            return Err(Error::IgnoresVersion);
        }

        for _ in 0..CHECK_ATTEMPTS_MAX {
            let current = self.get_object(&name).await?.ok_or(Error::InvalidAnswer)?;
            if replace(current.version).await?.is_some() {
                self.compares_versions.store(true, Ordering::Relaxed);
                return Ok(());
            }
        }
        Err(Error::IgnoresVersion)
    }

    async fn get_object(&self, name: &ObjectName) -> Result<Option<Object>, Error> {
        match &self.store {
            Store::Directory(directory) => directory.get(name).await,
            Store::S3(s3) => s3.get(name).await,
        }
    }

    async fn put_object(
        &self,
        name: &ObjectName,
        content: Bytes,
        condition: Condition,
    ) -> Result<Option<Version>, Error> {
        match &self.store {
            Store::Directory(directory) => directory.put(name, content, condition).await,
            Store::S3(s3) => s3.put(name, content, condition).await,
        }
    }
}

impl From<Error> for StoreError {
    fn from(error: Error) -> Self {
        StoreError(error.to_string())
    }
}

fn parse(name: &str) -> Result<ObjectName, Error> {
    ObjectName::new(name).ok_or_else(|| Error::InvalidName(name.to_owned()))
}
