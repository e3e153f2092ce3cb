//! A committed read on any replica returns no record of a transaction that is aborted or still open.

use model::{BrokerId, PartitionIndex};

use super::history::History;
use crate::batches::Record;

pub(super) fn check(index: PartitionIndex, broker: BrokerId, read: &[Record], history: &History) {
    for Record { offset, .. } in read {
        assert!(
            history.visible.contains(offset),
            "broker {broker} shows the uncommitted record {offset} of partition {index}"
        );
    }
}
