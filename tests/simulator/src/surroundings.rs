//! Everything outside a node.

use std::collections::BTreeMap;

use model::{BrokerId, Offset, PartitionIndex};

use crate::backups::bucket::Bucket;
use crate::checkers::Checkers;
use crate::checkers::complete_leader::Logs;
use crate::network::Network;
use crate::workload::{Workload, Write};
use crate::world::World;

pub(crate) struct Surroundings {
    pub(crate) world: World,
    pub(crate) network: Network,
    pub(crate) bucket: Bucket,
    pub(crate) checkers: Checkers,
    pub(crate) workload: Workload,
    /// The logs of running brokers. A repair blocks on its peers, so it reads them directly.
    pub(crate) readers: Logs,
    /// How far each node has cleaned each compacted partition.
    pub(crate) cleaned_to: BTreeMap<(PartitionIndex, BrokerId), Option<Offset>>,
    /// Whether the clients have stopped writing.
    pub(crate) is_quiet: bool,
    /// Whether all records of the compacted partition have the same key and no producer id. Compaction leaves one gap then.
    pub(crate) has_one_key: bool,
    /// The brokers whose fetches from leaders get lost.
    pub(crate) unheard: Vec<BrokerId>,
    /// The node that does not start.
    pub(crate) dead: Option<BrokerId>,
    /// How many more leaders of the first partition are killed at a bad moment.
    pub(crate) doomed_leaders: u32,
    /// Whether somebody forces an unclean election for a partition that may need one.
    pub(crate) has_operator: bool,
}

impl Surroundings {
    /// A leader tells a producer that its batch is committed at `offset`.
    pub(crate) fn acknowledge(&mut self, write: Write, offset: Offset) {
        self.world.note(format_args!("  acknowledged at {offset}: {write:?}"));
        if !self.checkers.complete_leader.has_lost_records {
            self.checkers.records(write.partition).on_acknowledged(write, offset);
        }
        self.workload.on_acknowledged(write, offset);
    }
}
