//! The requests that an archive makes of its bucket.
//!
//! A request that fails may have taken effect, or may still do so. A read and a listing show every write that has been answered.

use bytes::Bytes;

/// An S3 bucket, a directory, or the bucket of the simulator. Names are relative to the archive's URL.
pub trait Store: Sync {
    /// `None` if there is no such object.
    fn get(&self, name: &str) -> impl Future<Output = Result<Option<Object>, StoreError>> + Send;

    /// Returns the version of the new object, or `None` if the condition does not hold. A store may also return `None` while another
    /// write of that name is under way.
    fn put(
        &self,
        name: &str,
        content: Bytes,
        condition: Condition,
    ) -> impl Future<Output = Result<Option<Version>, StoreError>> + Send;

    /// Calls `found` with the name and size of every object below the folder, such as `logs`, in any order.
    fn list(
        &self,
        folder: &str,
        found: &mut (dyn FnMut(&str, u64) + Send),
    ) -> impl Future<Output = Result<(), StoreError>> + Send;

    /// Succeeds also if there is no such object.
    fn delete(&self, name: &str) -> impl Future<Output = Result<(), StoreError>> + Send;
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Object {
    pub content: Bytes,
    pub version: Version,
}

/// An ETag. Two objects with the same content may have the same.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Version(pub String);

/// What a write expects to find under its name.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Condition {
    Absent,
    Is(Version),
}

/// The text names the cause, and has no secret.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
#[error("{0}")]
pub struct StoreError(pub String);
