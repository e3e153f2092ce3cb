//! Moves a member of a consumer group towards its target. A partition gets a new owner only when the old one has given it up.
//!
//! ```text
//!   Stable ──the target lacks some of its partitions──▶ Revoking ──it no longer reports them──┐
//!      ▲                                                                                      │ next epoch
//!      └──────it has all of its target────── Waiting ◀──others still own some of its target───┘
//! ```

use protocol::Text;

use super::group::{Current, Held, MemberState, ModernGroup, Partitions};
use super::records::Change;
use super::update::Update;

impl Update<'_> {
    /// `owned` is what the member reports, if it does. Returns whether its assigned partitions have changed.
    pub(super) fn reconcile(&mut self, id: &Text, owned: Option<&Partitions>) -> bool {
        let current = self.group().current(id);
        let Some(next) = next_assignment(self.group(), id, owned).filter(|it| it != current) else {
            return false;
        };
        let has_changed = next.assigned != current.assigned;
        self.push(Change::Current(id.clone(), Some(next)));
        self.end_rebalance_timer(id);
        self.time_revocation(id);
        has_changed
    }
}

fn next_assignment(group: &ModernGroup, id: &Text, owned: Option<&Partitions>) -> Option<Current> {
    let (current, target, epoch) = (group.current(id), group.target(id), group.target_epoch);
    let may_own = |partitions: &Held| partitions.keys().any(|it| owned.is_none_or(|all| all.contains(it)));
    if (current.state, current.epoch) == (MemberState::Stable, epoch) || may_own(&current.revoking) {
        return None;
    }
    let (mut assigned, revoking): (Held, Held) = current
        .assigned
        .clone()
        .into_iter()
        .partition(|it| target.contains(&it.0));
    if may_own(&revoking) {
        return Some(Current {
            state: MemberState::Revoking,
            assigned,
            revoking,
            ..*current
        });
    }
    let free = target
        .iter()
        .filter(|it| !group.owned.contains_key(it) || current.revoking.contains_key(it));
    assigned.extend(free.map(|it| (*it, epoch)));
    Some(Current {
        epoch,
        previous_epoch: if epoch == current.epoch {
            current.previous_epoch
        } else {
            current.epoch
        },
        state: if assigned.len() < target.len() {
            MemberState::Waiting
        } else {
            MemberState::Stable
        },
        assigned,
        revoking: Held::new(),
    })
}
