//! Simulates groups and queues. Their coordinators run on a model of a replicated log, whose real form the clusters test.

mod classic_client;
mod client;
mod hosted;
mod members;
mod queue;

use crate::world::{Trace, World};

/// A step takes 100 ms.
const STEP: std::time::Duration = std::time::Duration::from_millis(100);
const STEPS_WITH_FAULTS: u32 = 400;
const STEPS_TO_RECOVER_MAX: u32 = 1200;

/// Returns how many partitions the members have taken, and how many records the queue has delivered.
pub(crate) fn run(seed: u64, trace: Trace) -> (u64, u64) {
    let world = &mut World::new(seed, trace);
    let (mut members, mut queue) = (members::Members::new(world), queue::Queue::new(world));
    for step in 0..STEPS_WITH_FAULTS + STEPS_TO_RECOVER_MAX {
        (world.now, world.is_healed) = (world.now.plus(STEP), step >= STEPS_WITH_FAULTS);
        members.step(world);
        queue.step(world);
        if world.is_healed && members.are_settled() && queue.is_drained() {
            queue.check_outcomes();
            return (members.taken, queue.delivered);
        }
    }
    assert!(
        members.are_settled(),
        "the groups do not share out their partitions after the faults"
    );
    panic!("the queue does not drain after the faults");
}

/// Whether a fault with this chance in a thousand happens now.
fn fault(world: &mut World, per_mille: usize) -> bool {
    !world.is_healed && metadata::Entropy::below(&mut world.random, 1000) < per_mille
}
