//! The steps that make a cluster even: racks first, then replicas, then preferred leaders.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

use model::BrokerId;

use super::Reason;
use super::draft::{Draft, Load, Share};

/// Which steps a pass takes. The passes go from strict to lax, because an early step that a later one must make up for is a
/// wasted copy.
#[derive(Clone, Copy)]
enum Pass {
    /// Those that even out a topic.
    Topics,
    /// Also those that even out the totals, from a broker above this total to one below it.
    Across(usize),
    /// Also all others that even out the totals.
    Totals,
}

impl Pass {
    /// A step between brokers that differ by one only swaps their counts. So it needs a difference of two somewhere.
    fn accepts(self, source: Load, target: Load) -> bool {
        let evens_totals = source.in_topic > target.in_topic && source.in_total >= target.in_total + 2;
        source.in_topic >= target.in_topic + 2
            || match self {
                Pass::Topics => false,
                Pass::Across(average) => evens_totals && source.in_total > average && target.in_total < average,
                Pass::Totals => evens_totals,
            }
    }
}

pub(super) fn even_out(draft: &mut Draft<'_>) {
    // One step can make room for another in a rack. The loops end, because every step lowers a measure of `super`.
    loop {
        // Only what still stands in the way at the end is an obstacle.
        draft.full.clear();
        let has_spread = spread_over_racks(draft);
        if !even_share(draft, Share::Replicas) && !has_spread {
            break;
        }
    }
    while even_share(draft, Share::Leaders) {}
}

/// Returns whether it has taken a step.
fn spread_over_racks(draft: &mut Draft<'_>) -> bool {
    let mut has_changed = false;
    for index in 0..draft.rows().len() {
        let row = &draft.rows()[index];
        if !row.partition.is_settled() || !draft.may_copy(index) {
            continue;
        }

        let mates = |id: BrokerId| draft.cluster.rack_mates(id, &row.replicas, id);
        let replicas = row.replicas.iter().copied();
        if let Some(leaving) = replicas.max_by_key(|id| (mates(*id), draft.load(Share::Replicas, index, *id))) {
            has_changed |= draft.replace_by_best(index, leaving, mates(leaving), Reason::Racks);
        }
    }
    has_changed
}

fn even_share(draft: &mut Draft<'_>, share: Share) -> bool {
    let sum: usize = draft.open.iter().map(|id| draft.total(share, *id)).sum();
    let average = sum.div_ceil(draft.open.len().max(1));

    let mut has_changed = false;
    for pass in [Pass::Topics, Pass::Across(average), Pass::Totals] {
        for rows in draft.topics().to_vec() {
            has_changed |= even_topic(draft, share, pass, &rows);
        }
    }
    has_changed
}

fn even_topic(draft: &mut Draft<'_>, share: Share, pass: Pass, rows: &Range<usize>) -> bool {
    // The rows that each pair of brokers has yet to look at. Without it, a large topic would take quadratic time.
    let mut unseen: BTreeMap<(BrokerId, BrokerId), Range<usize>> = BTreeMap::new();
    let mut has_changed = false;

    // Leaders wait for the last copies, which would undo their order.
    while draft.has_copies_left() {
        let is_open = |pair| unseen.get(&pair).is_none_or(|rest| !rest.is_empty());
        let Some((source, target)) = most_uneven_pair(draft, share, pass, rows.start, is_open) else {
            break;
        };

        let rest = unseen.entry((source, target)).or_insert_with(|| rows.clone());
        has_changed |= rest.any(|index| match share {
            Share::Replicas => try_replica(draft, index, source, target),
            Share::Leaders => try_leader(draft, index, source, target),
        });
    }
    has_changed
}

/// The two brokers between which a step in the topic of row `index` would do the most.
fn most_uneven_pair(
    draft: &Draft<'_>,
    share: Share,
    pass: Pass,
    index: usize,
    is_open: impl Fn((BrokerId, BrokerId)) -> bool,
) -> Option<(BrokerId, BrokerId)> {
    let mut loads = Vec::from_iter(draft.open.iter().map(|id| (draft.load(share, index, *id), *id)));
    loads.sort_unstable();

    let mut best = None;
    for (source_load, source) in loads.iter().filter(|(load, _)| load.in_topic > 0) {
        let mut targets = loads.iter();
        let found = targets.find(|(load, target)| pass.accepts(*source_load, *load) && is_open((*source, *target)));
        if let Some((target_load, target)) = found {
            best = best.max(Some((Reverse(*target_load), *source_load, *source, *target)));
        }
    }
    best.map(|(_, _, source, target)| (source, target))
}

fn try_replica(draft: &mut Draft<'_>, index: usize, source: BrokerId, target: BrokerId) -> bool {
    let row = &draft.rows()[index];
    let mates = |id: BrokerId| draft.cluster.rack_mates(id, &row.replicas, source);
    let is_possible = row.replicas.contains(&source)
        && !row.replicas.contains(&target)
        && row.partition.is_settled()
        && draft.may_copy(index)
        && mates(target) <= mates(source);
    if !is_possible {
        return false;
    }
    if !draft.has_room(index, target) {
        draft.full.insert(target);
        return false;
    }

    draft.replace(index, source, target, Reason::Replicas);
    true
}

fn try_leader(draft: &mut Draft<'_>, index: usize, source: BrokerId, target: BrokerId) -> bool {
    let row = &draft.rows()[index];
    let is_possible =
        row.replicas.first() == Some(&source) && row.replicas.contains(&target) && row.partition.is_settled();
    if is_possible {
        draft.prefer(index, target);
    }
    is_possible
}
