//! The unattached role: the node knows no leader for its epoch. It may have voted.
//!
//! A voter becomes prospective when its election timer expires. The only voter does not wait.

use model::Monotonic;

use crate::local::{Local, Step, Transition};

#[derive(Debug)]
pub(crate) struct Unattached {
    pub(crate) deadline: Monotonic,
}

impl Unattached {
    pub(crate) fn poll(&self, local: &mut Local, step: &Step<'_>) -> Option<Transition> {
        let is_alone = step.log.voters().is_only(local.key());
        let stands = local.may_stand(step.log) && (is_alone || local.is_due(self.deadline, step.now));
        stands.then_some(Transition::Prospective)
    }
}
