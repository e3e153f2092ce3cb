//! All nodes, in all their runs, commit the same batches and derive the same images from them.

use std::collections::BTreeMap;
use std::sync::Arc;

use metadata::Image;
use model::record_batch::Batches;
use model::{BrokerId, Offset};
use storage::SimDisk;

#[derive(Default)]
pub(crate) struct CommittedPrefix {
    /// The epoch and checksum of each batch, by its first offset.
    batches: BTreeMap<Offset, (i32, u32)>,
    images: BTreeMap<Offset, Arc<Image>>,
}

impl CommittedPrefix {
    /// Compares the batches that a node has committed since `from`.
    pub(crate) fn check(&mut self, node: &quorum::Node<SimDisk>, from: Offset) {
        let (id, end) = (node.raft().node().id, node.high_watermark());
        let mut at = from.max(node.log().start_offset());
        // The read fails if a planned power loss falls on it.
        while at < end
            && let Some(bytes) = node.log().read(at, usize::MAX)
        {
            assert!(!bytes.is_empty(), "node {id} lacks committed offset {at}");
            for header in Batches::new(&bytes).flatten().map(|batch| batch.header) {
                if header.next_offset() <= end {
                    let found = (header.partition_leader_epoch, header.crc);
                    let known = self.batches.entry(header.first_offset()).or_insert(found);
                    assert_eq!(*known, found, "node {id} committed another batch at offset {at}");
                }
                at = header.next_offset();
            }
        }
    }

    pub(crate) fn on_image(&mut self, id: BrokerId, image: &Arc<Image>) {
        let known = self.images.entry(image.end_offset).or_insert_with(|| image.clone());
        assert!(
            known == image,
            "node {id} has another image at offset {}",
            image.end_offset
        );
    }

    /// The end of the newest image on any node.
    pub(crate) fn end(&self) -> Offset {
        self.images.keys().next_back().copied().unwrap_or_default()
    }
}
