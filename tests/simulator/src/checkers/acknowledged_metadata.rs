//! Every acknowledged change of the metadata reaches every node.

use model::BrokerId;
use storage::SimDisk;

#[derive(Clone, Default, PartialEq)]
pub(crate) struct AcknowledgedMetadata(Vec<BrokerId>);

impl AcknowledgedMetadata {
    pub(crate) fn on_acknowledged(&mut self, write: BrokerId) {
        self.0.push(write);
    }

    pub(crate) fn check(&self, node: &quorum::Node<SimDisk>) {
        let (id, found) = (node.raft().node().id, &node.image().cluster.controllers);
        for write in &self.0 {
            assert!(found.contains_key(write), "node {id} lacks acknowledged write {write}");
        }
    }
}
