//! The object that keeps a second cluster from writing to an archive.
//!
//! The cluster id is not enough, because a restored cluster and a cluster that is founded again keep theirs.

use model::Uuid;
use serde::{Deserialize, Serialize};

use crate::document::{self, DocumentError, plain};
use crate::host::{Host, TRIES_MAX, get, retrying};
use crate::store::{Condition, StoreError};

const OWNER: &str = "owner";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub struct Owner {
    pub cluster_id: String,
    /// The mark that the controller quorum got when it was founded, recovered or restored.
    #[serde(with = "plain")]
    pub founding: Uuid,
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum OwnerError {
    #[error("the archive belongs to cluster {0}; give this cluster its own millstream.archive.url")]
    OtherCluster(String),
    #[error(
        "the archive belongs to an earlier cluster with the same id. If the nodes have lost their disks, stop and empty them, and run \
         `millstream backup restore`; otherwise give this cluster its own millstream.archive.url"
    )]
    OtherFounding,
    #[error("cannot read the object {OWNER} of the archive")]
    Unreadable(#[source] DocumentError),
    #[error(transparent)]
    Store(#[from] StoreError),
}

/// Checks that the archive is this cluster's, and takes an unused one. After a recovery of the quorum, `replaced` is its earlier mark.
///
/// # Errors
/// If the archive is another cluster's. Nothing is written then.
pub async fn claim(host: &impl Host, own: &Owner, replaced: Option<Uuid>) -> Result<(), OwnerError> {
    for _ in 0..TRIES_MAX {
        let condition = match get(host, OWNER).await? {
            None => Condition::Absent,
            Some(object) => match document::decode::<Owner>(&object.content).map_err(OwnerError::Unreadable)? {
                found if found == *own => return Ok(()),
                found if found.cluster_id != own.cluster_id => return Err(OwnerError::OtherCluster(found.cluster_id)),
                found if Some(found.founding) == replaced => Condition::Is(object.version),
                _ => return Err(OwnerError::OtherFounding),
            },
        };

        // The next read tells who has won.
        retrying(host, || host.put(OWNER, document::encode(own), condition.clone())).await?;
    }
    Err(StoreError(format!("the store does not keep the object {OWNER}")).into())
}
