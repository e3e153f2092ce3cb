//! How far a consumer has got in each of its partitions. This file does no I/O and reads no clock.
//!
//! ```text
//!   committed              confirmed                    position
//!       │ the client has these │ sent in the last response │ not sent
//! ```
//! Only the client moves `confirmed`, by committing, seeking or asking for the next page. It also passes offsets
//! without records. Nothing beyond it is committed automatically.

use std::collections::{BTreeMap, BTreeSet};

use model::{LeaderEpoch, Offset, TopicId, TopicName, TopicPartition};

/// The next offset to read in each partition.
pub(super) type Offsets = BTreeMap<TopicPartition, Offset>;

/// The latest leader epoch seen in each partition, if it is known.
pub(super) type Epochs = BTreeMap<TopicPartition, LeaderEpoch>;

#[derive(Default, Debug)]
pub(super) struct Progress {
    partitions: BTreeMap<TopicPartition, Marks>,
    topic_ids: BTreeMap<TopicName, TopicId>,
}

/// The marks are `None` until the partition has a start position.
#[derive(Clone, Copy, Default, Debug)]
struct Marks {
    committed: Option<Offset>,
    confirmed: Option<Offset>,
    /// Where the page that was confirmed last began.
    confirmed_before: Option<Offset>,
    position: Option<Offset>,
    /// Where the shortest response to a counted read ended. The client has one of them.
    offered: Option<Offset>,
    /// The highest position since the last seek.
    furthest: Option<Offset>,
    /// The log had the records up to `furthest` in this leader epoch.
    epoch: Option<LeaderEpoch>,
}

impl Marks {
    fn at(start: Option<Offset>, committed: Option<Offset>) -> Self {
        Marks {
            committed,
            confirmed: start,
            confirmed_before: start,
            position: start,
            offered: None,
            furthest: start,
            epoch: None,
        }
    }
}

impl Progress {
    /// Replaces the assignment. A retained partition keeps its position, unless somebody else has committed since.
    pub(super) fn assign(&mut self, assigned: &BTreeSet<TopicPartition>, committed: &Offsets) {
        let partitions = assigned.iter().map(|partition| {
            let committed = committed.get(partition).copied();
            let kept = self
                .partitions
                .get(partition)
                .filter(|marks| marks.committed == committed);
            (
                partition.clone(),
                kept.copied().unwrap_or(Marks::at(committed, committed)),
            )
        });
        self.partitions = partitions.collect();
        let topics = self.topics();
        self.topic_ids.retain(|topic, _| topics.contains(topic));
    }

    /// Starts over if the topic was deleted and created again. Returns whether it was.
    pub(super) fn identify(&mut self, topic: &TopicName, id: TopicId) -> bool {
        let is_recreated = self
            .topic_ids
            .insert(topic.clone(), id)
            .is_some_and(|known| known != id);
        if is_recreated {
            for (_, marks) in self
                .partitions
                .iter_mut()
                .filter(|(partition, _)| partition.topic == *topic)
            {
                *marks = Marks::at(Some(Offset::ZERO), None);
            }
        }
        is_recreated
    }

    pub(super) fn topics(&self) -> BTreeSet<TopicName> {
        self.assigned().map(|partition| partition.topic.clone()).collect()
    }

    pub(super) fn assigned(&self) -> impl Iterator<Item = &TopicPartition> {
        self.partitions.keys()
    }

    pub(super) fn is_assigned(&self, partition: &TopicPartition) -> bool {
        self.partitions.contains_key(partition)
    }

    pub(super) fn without_position(&self) -> Vec<TopicPartition> {
        let lacking = self.partitions.iter().filter(|(_, marks)| marks.position.is_none());
        lacking.map(|(partition, _)| partition.clone()).collect()
    }

    pub(super) fn positions(&self) -> Offsets {
        self.select(|marks| marks.position)
    }

    /// The positions that differ from the group's offsets.
    pub(super) fn uncommitted(&self) -> Offsets {
        self.select(|marks| marks.position.filter(|_| marks.position != marks.committed))
    }

    /// What may be committed without the client asking for it.
    pub(super) fn committable(&self) -> Offsets {
        self.select(|marks| marks.confirmed.filter(|_| marks.confirmed != marks.committed))
    }

    /// Whether the client has confirmed everything that was sent.
    pub(super) fn is_confirmed(&self) -> bool {
        self.partitions.values().all(|marks| marks.confirmed == marks.position)
    }

    /// Whether this consumer has sent everything before `offset`.
    pub(super) fn has_sent(&self, partition: &TopicPartition, offset: Offset) -> bool {
        self.partitions
            .get(partition)
            .is_some_and(|marks| Some(offset) <= marks.furthest)
    }

    /// Whether committing `offset` moves the group forward.
    pub(super) fn advances(&self, partition: &TopicPartition, offset: Offset) -> bool {
        let marks = self.partitions.get(partition);
        marks.is_some_and(|marks| Some(offset) >= marks.confirmed && Some(offset) != marks.committed)
    }

    /// Whether no poll returns the record at this offset any more.
    pub(super) fn has_passed(&self, partition: &TopicPartition, offset: Offset) -> bool {
        let marks = self.partitions.get(partition);
        marks.is_some_and(|marks| Some(offset) < marks.confirmed)
    }

    /// The epochs that belong to these offsets. A client can commit an offset that this consumer has not reached.
    pub(super) fn epochs(&self, offsets: &Offsets) -> Epochs {
        let reached = offsets
            .iter()
            .filter(|(partition, offset)| self.has_sent(partition, **offset));
        reached
            .filter_map(|(partition, _)| Some((partition.clone(), self.partitions.get(partition)?.epoch?)))
            .collect()
    }

    pub(super) fn note_epochs(&mut self, epochs: &Epochs) {
        for (partition, epoch) in epochs {
            if let Some(marks) = self.partitions.get_mut(partition) {
                marks.epoch = Some(*epoch);
            }
        }
    }

    /// Notes the epochs of the group's offsets, for the partitions that are still there.
    pub(super) fn note_committed_epochs(&mut self, epochs: &Epochs) {
        for (partition, marks) in &mut self.partitions {
            if marks.epoch.is_none() && marks.furthest == marks.committed {
                marks.epoch = epochs.get(partition).copied();
            }
        }
    }

    /// Sets the position of partitions that have none.
    pub(super) fn start(&mut self, offsets: &Offsets) {
        self.apply(offsets, |marks, offset| {
            if marks.position.is_none() {
                *marks = Marks::at(offset, marks.committed);
            }
        });
    }

    pub(super) fn seek(&mut self, offsets: &Offsets) {
        self.apply(offsets, |marks, offset| *marks = Marks::at(offset, marks.committed));
    }

    pub(super) fn on_sent(&mut self, next: &Offsets) {
        self.apply(next, |marks, offset| {
            marks.position = offset;
            marks.furthest = marks.furthest.max(offset);
        });
    }

    /// There are no records between what the client has and these offsets. A later read need not pass them again, and misses
    /// nothing if they are deleted.
    pub(super) fn on_passed(&mut self, next: &Offsets) {
        self.apply(next, |marks, offset| marks.confirmed = marks.confirmed.max(offset));
    }

    /// A response to a counted read ends at the positions.
    pub(super) fn on_offered(&mut self) {
        self.partitions
            .values_mut()
            .for_each(|marks| marks.offered = marks.position);
    }

    /// Where the response to a repeat of that read must end at the latest.
    pub(super) fn offered(&self) -> Offsets {
        self.select(|marks| marks.offered)
    }

    /// The client has the last response.
    pub(super) fn confirm(&mut self) {
        for marks in self.partitions.values_mut() {
            marks.position = marks.offered.take().or(marks.position);
            marks.confirmed_before = std::mem::replace(&mut marks.confirmed, marks.position);
        }
    }

    /// The client may lack the last two responses.
    pub(super) fn withdraw_two(&mut self) {
        self.partitions
            .values_mut()
            .for_each(|marks| marks.confirmed = marks.confirmed_before);
        self.withdraw();
    }

    /// The client may lack the last response, and does not repeat its read.
    pub(super) fn withdraw(&mut self) {
        self.rewind();
        self.partitions.values_mut().for_each(|marks| marks.offered = None);
    }

    /// The client may lack the last response.
    pub(super) fn rewind(&mut self) {
        self.partitions
            .values_mut()
            .for_each(|marks| marks.position = marks.confirmed);
    }

    pub(super) fn on_auto_commit(&mut self, offsets: &Offsets) {
        self.apply(offsets, |marks, offset| marks.committed = offset);
    }

    pub(super) fn on_client_commit(&mut self, offsets: &Offsets) {
        self.apply(offsets, |marks, offset| {
            marks.committed = offset;
            marks.confirmed = offset;
        });
    }

    /// A read that waited for the transaction has gone back to the previous commit.
    pub(super) fn on_transaction(&mut self, offsets: &Offsets) {
        self.on_client_commit(offsets);
        self.apply(offsets, |marks, offset| marks.position = marks.position.max(offset));
    }

    fn select(&self, mark: impl Fn(&Marks) -> Option<Offset>) -> Offsets {
        let partitions = self.partitions.iter();
        partitions
            .filter_map(|(partition, marks)| Some((partition.clone(), mark(marks)?)))
            .collect()
    }

    fn apply(&mut self, offsets: &Offsets, change: impl Fn(&mut Marks, Option<Offset>)) {
        for (partition, offset) in offsets {
            if let Some(marks) = self.partitions.get_mut(partition) {
                change(marks, Some(*offset));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use model::PartitionIndex;

    use super::*;

    fn partition() -> TopicPartition {
        TopicPartition {
            topic: TopicName::new("orders").unwrap(),
            partition: PartitionIndex::from_wire(0).unwrap(),
        }
    }

    fn offset(offset: i64) -> Offset {
        Offset::from_wire(offset).unwrap()
    }

    fn at(next: i64) -> Offsets {
        [(partition(), offset(next))].into()
    }

    /// The group is at 10, and the records up to 20 were sent.
    fn after_one_page() -> Progress {
        let mut progress = Progress::default();
        progress.assign(&[partition()].into(), &at(10));
        progress.on_sent(&at(20));
        progress
    }

    #[test]
    fn a_page_is_committable_only_after_the_client_confirms_it() {
        let mut progress = after_one_page();
        assert_eq!(
            (progress.committable(), progress.uncommitted()),
            (Offsets::new(), at(20))
        );
        progress.confirm();
        progress.on_sent(&at(30));
        assert_eq!(progress.committable(), at(20));
    }

    #[test]
    fn a_repeated_read_that_is_cancelled_changes_nothing() {
        let mut progress = after_one_page();
        progress.on_offered();
        progress.rewind();
        progress.confirm();
        assert_eq!((progress.positions(), progress.offered()), (at(20), Offsets::new()));
    }

    #[test]
    fn rewinding_returns_to_the_last_commit() {
        let mut progress = after_one_page();
        progress.on_client_commit(&at(15));
        progress.rewind();
        assert_eq!(progress.positions(), at(15));
        assert_eq!(
            [20, 21].map(|next| progress.has_sent(&partition(), offset(next))),
            [true, false]
        );
        assert_eq!(
            [14, 15, 16].map(|next| progress.advances(&partition(), offset(next))),
            [false, false, true]
        );
    }

    #[test]
    fn a_read_that_waited_for_a_transaction_starts_after_its_offsets() {
        let mut progress = after_one_page();
        progress.rewind();
        progress.on_transaction(&at(15));
        assert_eq!(progress.positions(), at(15));
        assert_eq!(
            [15, 20].map(|next| progress.advances(&partition(), offset(next))),
            [false, true]
        );
    }

    #[test]
    fn markers_that_were_passed_are_not_read_again_and_can_be_committed() {
        let mut progress = after_one_page();
        progress.on_passed(&at(20));
        progress.rewind();
        assert_eq!((progress.positions(), progress.uncommitted()), (at(20), at(20)));
        assert!(progress.advances(&partition(), offset(20)));
    }

    #[test]
    fn a_rebalance_keeps_the_position_unless_somebody_else_committed() {
        for (committed, position) in [(10, 20), (3, 3), (50, 50)] {
            let mut progress = after_one_page();
            progress.assign(&[partition()].into(), &at(committed));
            assert_eq!(progress.positions(), at(position));
        }
    }

    #[test]
    fn a_revoked_partition_is_never_committed() {
        let mut progress = after_one_page();
        progress.assign(&BTreeSet::new(), &Offsets::new());
        progress.on_sent(&at(30));
        progress.confirm();
        assert!(progress.committable().is_empty() && progress.uncommitted().is_empty());
    }

    #[test]
    fn late_lookups_and_auto_commits_do_not_undo_a_seek() {
        let mut progress = after_one_page();
        progress.seek(&at(2));
        progress.start(&at(99));
        progress.on_auto_commit(&at(20));
        assert_eq!((progress.positions(), progress.committable()), (at(2), at(2)));
    }
}
