//! The backup points of a cluster.

use serde::Serialize;
use utoipa::ToSchema;

/// The archive of the cluster and its backup points.
#[derive(Serialize, ToSchema)]
pub struct Backups {
    /// The value of `millstream.archive.url`. Null if the cluster has no archive.
    #[schema(required)]
    pub url: Option<String>,
    /// Whether the cluster takes points.
    pub enabled: bool,
    #[schema(required)]
    pub interval_ms: Option<u64>,
    /// The age of the newest point that is not partial.
    #[schema(required)]
    pub age_ms: Option<u64>,
    /// Why the last attempt has not given a whole point.
    #[schema(required)]
    pub failure: Option<String>,
    /// The newest first. Null until the archive has been listed.
    #[schema(required)]
    pub points: Option<Vec<BackupPoint>>,
}

/// The committed state of the whole cluster at one instant.
#[derive(Serialize, ToSchema)]
pub struct BackupPoint {
    /// For `--at` of the commands that restore.
    pub id: String,
    /// The point has all that was committed before this time, in milliseconds since 1970.
    pub time_ms: i64,
    /// Internal topics count too.
    pub topics: usize,
    pub partitions: usize,
    /// The size of one replica of every partition. Points share most of their objects.
    pub size_bytes: u64,
    /// `complete`, `partial` if some partitions were offline, or `damaged` if a check has found an object missing or changed.
    pub state: String,
}
