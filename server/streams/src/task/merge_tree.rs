//! Merges a changing set of accumulators in the order of their offsets, and keeps the partial results.
//!
//! A node covers an aligned range of offsets that has rows in both halves. It is named by the first offset of its upper half.
//!
//! ```text
//! nodes            ┌─────4─────┐
//!              ┌───2───┐   ┌───6───┐
//! rows         1       3   4       7
//! ```
//!
//! Most changes are at the two ends, where each would discard a node on every level. So the rows and nodes along each edge are
//! merged from the highest node, the *middle*, outwards. The results are *flanks*. With the middle at 8:
//!
//! ```text
//! rows         1       3   4       7 │ 8 …
//! node 6                   └───────┘ │
//! flank 2              └─────────────┤
//! flank LOWER  └─────────────────────┤
//! ```
//!
//! A change at an end then needs about three merges, and any other at most two for each level. The shape depends on the offsets
//! alone, so a tree that is built again gives the same bytes, even if `merge` rounds.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::Bytes;
use smallvec::SmallVec;

/// The memory of a row or a node apart from its accumulator.
pub(super) const NODE_BYTES: usize = 88;

/// The names of the flanks that hold all rows below the middle, and all from it on.
const LOWER: i64 = -1;
const UPPER: i64 = i64::MAX;

/// A count or a sum needs no allocation. A shared buffer could hold far more memory than is counted.
type Accumulator = SmallVec<[u8; 16]>;

#[derive(Default)]
pub(super) struct MergeTree {
    rows: BTreeMap<i64, Accumulator>,
    /// A node or flank that is absent is merged when it is needed.
    nodes: BTreeMap<i64, Accumulator>,
    /// A flank holds the rows between its name and `middle`.
    flanks: BTreeMap<i64, Accumulator>,
    middle: i64,
    accumulator_bytes: usize,
}

#[derive(Clone, Copy)]
enum Part {
    Row(i64),
    Node(i64),
    Flank(i64),
}

/// A part, and the number of rounds until it is merged.
type Planned = (Part, usize);

/// The absent parts with their halves, in rounds. A round needs only the results of earlier ones.
type Rounds = Vec<Vec<(Part, [Part; 2])>>;

impl MergeTree {
    pub(super) fn size_bytes(&self) -> usize {
        self.accumulator_bytes + (self.rows.len() + self.nodes.len() + self.flanks.len()) * NODE_BYTES
    }

    /// Adds a row whose offset is absent.
    pub(super) fn insert(&mut self, offset: i64, accumulator: &[u8]) {
        self.accumulator_bytes += accumulator.len();
        self.rows.insert(offset, Accumulator::from_slice(accumulator));
        self.discard_above(offset);
    }

    pub(super) fn remove(&mut self, offset: i64) {
        self.discard_above(offset);
        self.accumulator_bytes -= self.rows.remove(&offset).map_or(0, |row| row.len());
    }

    /// The accumulator of all rows. `merge` gives one accumulator for each list of two. Above `bytes_max`, a new part
    /// replaces its halves.
    pub(super) fn merged<E>(
        &mut self,
        bytes_max: usize,
        mut merge: impl FnMut(Vec<Vec<Bytes>>) -> Result<Vec<Bytes>, E>,
    ) -> Result<Bytes, E> {
        let Some((first, last)) = self.span(0, i64::MAX) else {
            return Ok(Bytes::new());
        };
        if first == last {
            return Ok(self.get(Part::Row(first)));
        }
        if std::mem::replace(&mut self.middle, node_of(first, last)) != self.middle {
            self.discard_flanks(LOWER..=UPPER);
        }
        let mut rounds = Rounds::new();
        let (lower, _) = self.plan_lower(LOWER, (first, first), &mut rounds);
        let (upper, _) = self.plan_upper(UPPER, (last, last), &mut rounds);
        for round in rounds {
            let pairs = round.iter().map(|(_, halves)| halves.map(|it| self.get(it)).to_vec());
            let merged = merge(pairs.collect())?;
            for ((part, halves), accumulator) in round.into_iter().zip(merged) {
                self.accumulator_bytes += accumulator.len();
                let accumulator = Accumulator::from_slice(&accumulator);
                match part {
                    Part::Node(node) => self.nodes.insert(node, accumulator),
                    Part::Flank(name) => self.flanks.insert(name, accumulator),
                    Part::Row(_) => unreachable!("a row has no halves"),
                };
                if self.size_bytes() > bytes_max {
                    halves.into_iter().for_each(|half| self.discard(half));
                }
            }
        }
        Ok(merge(vec![vec![self.get(lower), self.get(upper)]])?
            .pop()
            .unwrap_or_default())
    }

    /// The flank below the middle whose outermost row or node holds the rows from `first` to `last`.
    fn plan_lower(&self, name: i64, (first, last): (i64, i64), rounds: &mut Rounds) -> Planned {
        if self.flanks.contains_key(&name) {
            return (Part::Flank(name), 0);
        }
        let outer = self.plan(first, last, rounds);
        let Some((next, _)) = self.rows.range(last + 1..self.middle).next() else {
            return outer;
        };
        let node = node_of(last, *next);
        let inner = self.plan_lower(node, self.halves(node)[1], rounds);
        add(Part::Flank(name), [outer, inner], rounds)
    }

    /// Like [`MergeTree::plan_lower`], from the middle on.
    fn plan_upper(&self, name: i64, (first, last): (i64, i64), rounds: &mut Rounds) -> Planned {
        if self.flanks.contains_key(&name) {
            return (Part::Flank(name), 0);
        }
        let outer = self.plan(first, last, rounds);
        let Some((previous, _)) = self.rows.range(self.middle..first).next_back() else {
            return outer;
        };
        let node = node_of(*previous, first);
        let inner = self.plan_upper(node, self.halves(node)[0], rounds);
        add(Part::Flank(name), [inner, outer], rounds)
    }

    /// The row or node that holds the rows from `first` to `last`.
    fn plan(&self, first: i64, last: i64, rounds: &mut Rounds) -> Planned {
        if first == last {
            return (Part::Row(first), 0);
        }
        let node = node_of(first, last);
        if self.nodes.contains_key(&node) {
            return (Part::Node(node), 0);
        }
        let halves = self.halves(node).map(|(first, last)| self.plan(first, last, rounds));
        add(Part::Node(node), halves, rounds)
    }

    /// The first and the last row in each half of a node.
    fn halves(&self, node: i64) -> [(i64, i64); 2] {
        let half = 1 << node.trailing_zeros();
        [node - half, node].map(|from| self.span(from, from + (half - 1)).expect("both halves have rows"))
    }

    /// The first and the last row in a range that includes both ends.
    fn span(&self, from: i64, to: i64) -> Option<(i64, i64)> {
        let mut offsets = self.rows.range(from..=to).map(|(offset, _)| *offset);
        let first = offsets.next()?;
        Some((first, offsets.next_back().unwrap_or(first)))
    }

    fn get(&self, part: Part) -> Bytes {
        Bytes::copy_from_slice(match part {
            Part::Row(offset) => &self.rows[&offset],
            Part::Node(node) => &self.nodes[&node],
            Part::Flank(name) => &self.flanks[&name],
        })
    }

    /// The tree must have the row.
    fn discard_above(&mut self, offset: i64) {
        let (first, last) = self.span(0, i64::MAX).unwrap_or((offset, offset));
        let bits = 0..(first ^ last).checked_ilog2().map_or(0, |root_bit| root_bit + 1);
        let nodes = bits.map(|bit| (offset >> bit | 1) << bit);
        // A node has rows on both sides of its name.
        for node in nodes.filter(|node| first < *node && *node <= last) {
            self.discard(Part::Node(node));
        }
        match offset < self.middle {
            true => self.discard_flanks(LOWER..=offset),
            false => self.discard_flanks(offset + 1..=UPPER),
        }
    }

    fn discard_flanks(&mut self, names: RangeInclusive<i64>) {
        let discarded = self.flanks.extract_if(names, |_, _| true);
        self.accumulator_bytes -= discarded.map(|(_, flank)| flank.len()).sum::<usize>();
    }

    /// Rows stay.
    fn discard(&mut self, part: Part) {
        let discarded = match part {
            Part::Row(_) => None,
            Part::Node(node) => self.nodes.remove(&node),
            Part::Flank(name) => self.flanks.remove(&name),
        };
        self.accumulator_bytes -= discarded.map_or(0, |it| it.len());
    }
}

/// The node that has one of two different offsets in each half.
fn node_of(lower: i64, upper: i64) -> i64 {
    let bit = (lower ^ upper).ilog2();
    upper >> bit << bit
}

/// Plans a merge for the first round in which both halves are there.
fn add(part: Part, [(lower, lower_rounds), (upper, upper_rounds)]: [Planned; 2], rounds: &mut Rounds) -> Planned {
    let round = lower_rounds.max(upper_rounds);
    rounds.resize_with(rounds.len().max(round + 1), Vec::new);
    rounds[round].push((part, [lower, upper]));
    (part, round + 1)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use proptest::prelude::*;

    /// The result shows the shape of the tree.
    fn bracketed(tree: &mut MergeTree, bytes_max: usize) -> String {
        let bracket = |pair: Vec<Bytes>| Bytes::from([&b"("[..], &pair[0], &pair[1], b")"].concat());
        let merged = tree.merged(bytes_max, |pairs| Ok::<_, ()>(pairs.into_iter().map(bracket).collect()));
        String::from_utf8(merged.unwrap().to_vec()).unwrap()
    }

    fn text(offset: i64) -> String {
        format!("{offset},")
    }

    proptest! {
        #[test]
        fn a_changed_tree_equals_a_new_one_and_keeps_the_order(
            changes in prop::collection::vec((prop_oneof![9 => 0..40i64, 1 => 0..i64::MAX], any::<bool>()), 0..120),
            bytes_max in 0..6_000usize,
        ) {
            let (mut tree, mut offsets) = (MergeTree::default(), BTreeSet::new());
            for (offset, is_read) in changes {
                if offsets.remove(&offset) {
                    tree.remove(offset);
                } else {
                    offsets.insert(offset);
                    tree.insert(offset, text(offset).as_bytes());
                }
                if is_read {
                    let mut new = MergeTree::default();
                    offsets.iter().for_each(|offset| new.insert(*offset, text(*offset).as_bytes()));
                    let merged = bracketed(&mut tree, bytes_max);
                    prop_assert_eq!(&merged, &bracketed(&mut new, usize::MAX));
                    prop_assert_eq!(merged.replace(['(', ')'], ""), offsets.iter().copied().map(text).collect::<String>());
                }
            }
            offsets.into_iter().for_each(|offset| tree.remove(offset));
            prop_assert_eq!(tree.size_bytes(), 0);
        }
    }

    #[test]
    fn the_edges_are_merged_from_the_middle_outwards() {
        let mut tree = MergeTree::default();
        for offset in [1, 3, 4, 7, 8, 9, 10, 12] {
            tree.insert(offset, text(offset).as_bytes());
        }
        assert_eq!(bracketed(&mut tree, usize::MAX), "((1,(3,(4,7,)))(((8,9,)10,)12,))");
    }

    #[test]
    fn the_calls_for_a_step_of_a_window_do_not_grow_with_its_rows() {
        for rows in [100, 3_000] {
            let (mut tree, mut calls) = (MergeTree::default(), 0);
            for offset in 0..4 * rows {
                tree.insert(offset, b"");
                if offset >= rows {
                    tree.remove(offset - rows);
                }
                let merge = |pairs: Vec<Vec<Bytes>>| {
                    calls += 1;
                    Ok::<_, ()>(vec![Bytes::new(); pairs.len()])
                };
                tree.merged(usize::MAX, merge).unwrap();
            }
            assert!(calls <= 5 * 4 * rows, "{calls} calls for {rows} rows");
        }
    }

    #[test]
    fn a_full_tree_keeps_only_its_rows_and_its_two_halves() {
        let mut tree = MergeTree::default();
        (0..100).for_each(|offset| tree.insert(offset, b"row"));
        bracketed(&mut tree, 0);
        assert_eq!((tree.nodes.len(), tree.flanks.len()), (0, 2));
    }
}
