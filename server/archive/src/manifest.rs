//! The list of a partition's pieces, from which its next leader goes on.
//!
//! Every write is conditional on the version that the writer has read, and no writer replaces a later leader epoch.

use model::{LeaderEpoch, Offset};
use serde::{Deserialize, Serialize};

use crate::archived_log::{ArchivedLog, PartitionKey, Piece, folder_of};
use crate::document::{self, DocumentError, plain};
use crate::host::{Host, get};
use crate::store::{StoreError, Version};

pub(crate) const MANIFEST: &str = "manifest";

#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Manifest {
    #[serde(with = "plain")]
    pub(crate) leader_epoch: LeaderEpoch,
    /// Metadata that reaches this offset and lacks the topic proves its deletion.
    #[serde(with = "plain")]
    pub(crate) metadata_offset: Offset,
    /// Random. It tells a writer whether a write without an answer has taken effect, and gives each write its own version.
    pub(crate) write_id: u64,
    pub(crate) log: ArchivedLog,
    /// The pieces of an unfinished copy of a compacted log. They are named here only so that no sweep deletes them.
    pub(crate) draft: Vec<Piece>,
}

pub(crate) fn name_of(key: PartitionKey) -> String {
    format!("{}/{MANIFEST}", folder_of(key))
}

pub(crate) async fn read(
    host: &impl Host,
    key: PartitionKey,
) -> Result<Option<(Result<Manifest, DocumentError>, Version)>, StoreError> {
    let decode = |content: &[u8]| {
        let manifest: Manifest = document::decode(content)?;
        if manifest.log.key() != key {
            return Err(DocumentError::Corrupt);
        }
        Ok(manifest)
    };
    let object = get(host, &name_of(key)).await?;
    Ok(object.map(|object| (decode(&object.content), object.version)))
}
