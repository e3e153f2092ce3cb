//! The clients of one broker. They use whichever partitions it claims to lead, also when it is cut off.

use metadata::Entropy;
use model::Offset;
use replication::Produced;
use storage::Origin;

use super::{BrokerHalf, Hosted, Step};
use crate::event::BrokerInput;
use crate::scenario::GROUPS_PARTITION;
use crate::surroundings::Surroundings;
use crate::workload;

impl BrokerHalf {
    pub(super) fn act_as_client(&mut self, around: &mut Surroundings) -> Step {
        let random = &mut around.world.random;
        let range = if random.percent(60) { 0..8 } else { 8..1200 };
        let delay = random.millis(range);
        self.later(delay, BrokerInput::Client, &mut around.world);
        for ((_, index), hosted) in &mut self.hosted {
            if !hosted.replica.is_leader() || *index >= GROUPS_PARTITION || around.is_quiet {
                continue;
            }
            let Hosted {
                replica,
                effects,
                waiting,
                checked,
                ..
            } = hosted;
            let (now, random) = (around.world.moment().wall, &mut around.world.random);
            let is_compacted = replica.log().options().compact;
            if random.percent(2) && self.scenario.deletes_records && !is_compacted {
                let mut end = around.workload.deletable(*index).min(replica.high_watermark());
                if self.scenario.transacts {
                    end = end.min(around.checkers.deletable(*index));
                }
                let offset = random.below(end.get() as usize + 1);
                replica
                    .delete_records_before(Offset::new(offset as i64), effects)
                    .map_err(anyhow::Error::msg)?;
                continue;
            }
            let wait = random.percent(75) && replica.state().has_enough_in_sync() && !around.has_one_key;
            let write = wait.then(|| around.workload.next_write(*index, random));
            let keys = if around.has_one_key { 1 } else { workload::KEYS };
            let batch = workload::batch(write, is_compacted.then_some(keys), random, now);
            let produced = Produced {
                batch: batch[..].into(),
                wait,
            };
            let outcomes = replica.append_all(&[produced], Origin::Client, now, effects);
            let (appended, waiter) = match outcomes.map_err(anyhow::Error::msg)?.remove(0) {
                // A deposed leader lacks the producer's earlier batches.
                Err(error) if error.error_code() == model::ErrorCode::OutOfOrderSequenceNumber => continue,
                outcome => outcome?,
            };
            match (write, waiter) {
                (Some(write), Some(waiter)) => drop(waiting.insert(waiter, (write, appended.first_offset))),
                (Some(write), None) => {
                    around.checkers.after_replica_step(*index, replica, checked)?;
                    around.acknowledge(write, appended.first_offset);
                }
                (None, _) => {}
            }
        }
        match around.world.random.percent(40) {
            true => self.commit_offset(around),
            false => Ok(()),
        }
    }
}
