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
//! A change discards only the nodes above its row. The shape depends on the offsets alone, so a tree that is built
//! again gives the same bytes, even if `merge` rounds.

use std::collections::BTreeMap;

use bytes::Bytes;

/// The memory of a row or a node apart from its accumulator.
pub(super) const NODE_BYTES: usize = 128;

#[derive(Default)]
pub(super) struct MergeTree {
    rows: BTreeMap<i64, Bytes>,
    /// A node that is absent is merged when it is needed.
    nodes: BTreeMap<i64, Bytes>,
    accumulator_bytes: usize,
}

#[derive(Clone, Copy)]
enum Part {
    Row(i64),
    Node(i64),
}

/// The absent nodes with their halves, in rounds. A round needs only the results of earlier ones.
type Rounds = Vec<Vec<(i64, [Part; 2])>>;

impl MergeTree {
    pub(super) fn size_bytes(&self) -> usize {
        self.accumulator_bytes + (self.rows.len() + self.nodes.len()) * NODE_BYTES
    }

    /// Adds a row whose offset is absent.
    pub(super) fn insert(&mut self, offset: i64, accumulator: &[u8]) {
        self.accumulator_bytes += accumulator.len();
        // A shared buffer could hold far more memory than is counted.
        self.rows.insert(offset, Bytes::copy_from_slice(accumulator));
        self.discard_above(offset);
    }

    pub(super) fn remove(&mut self, offset: i64) {
        self.discard_above(offset);
        self.accumulator_bytes -= self.rows.remove(&offset).map_or(0, |row| row.len());
    }

    /// The accumulator of all rows. `merge` gives one accumulator for each list of two. Above `bytes_max`, a new node
    /// replaces its halves.
    pub(super) fn merged<E>(
        &mut self,
        bytes_max: usize,
        mut merge: impl FnMut(Vec<Vec<Bytes>>) -> Result<Vec<Bytes>, E>,
    ) -> Result<Bytes, E> {
        let Some((first, last)) = self.span(0, i64::MAX) else {
            return Ok(Bytes::new());
        };
        let mut rounds = Rounds::new();
        let (root, _) = self.plan(first, last, &mut rounds);
        for round in rounds {
            let pairs = round.iter().map(|(_, halves)| halves.map(|it| self.get(it)).to_vec());
            let merged = merge(pairs.collect())?;
            for ((node, halves), accumulator) in round.into_iter().zip(merged) {
                self.accumulator_bytes += accumulator.len();
                self.nodes.insert(node, accumulator);
                for half in halves {
                    if let Part::Node(half) = half
                        && self.size_bytes() > bytes_max
                    {
                        self.discard(half);
                    }
                }
            }
        }
        Ok(self.get(root))
    }

    /// The part that holds the rows from `first` to `last`, and the number of rounds until it is merged.
    fn plan(&self, first: i64, last: i64, rounds: &mut Rounds) -> (Part, usize) {
        let Some(bit) = (first ^ last).checked_ilog2() else {
            return (Part::Row(first), 0);
        };
        let node = last >> bit << bit;
        if self.nodes.contains_key(&node) {
            return (Part::Node(node), 0);
        }
        let [(lower, lower_rounds), (upper, upper_rounds)] = [(first, node - 1), (node, last)].map(|(from, to)| {
            let (first, last) = self.span(from, to).expect("both halves have rows");
            self.plan(first, last, rounds)
        });
        let round = lower_rounds.max(upper_rounds);
        rounds.resize_with(rounds.len().max(round + 1), Vec::new);
        rounds[round].push((node, [lower, upper]));
        (Part::Node(node), round + 1)
    }

    /// The first and the last row in a range that includes both ends.
    fn span(&self, from: i64, to: i64) -> Option<(i64, i64)> {
        let mut offsets = self.rows.range(from..=to).map(|(offset, _)| *offset);
        let first = offsets.next()?;
        Some((first, offsets.next_back().unwrap_or(first)))
    }

    fn get(&self, part: Part) -> Bytes {
        match part {
            Part::Row(offset) => self.rows[&offset].clone(),
            Part::Node(node) => self.nodes[&node].clone(),
        }
    }

    /// The tree must have the row.
    fn discard_above(&mut self, offset: i64) {
        let root_bit = self
            .span(0, i64::MAX)
            .and_then(|(first, last)| (first ^ last).checked_ilog2());
        for bit in 0..root_bit.map_or(0, |bit| bit + 1) {
            self.discard((offset >> bit | 1) << bit);
        }
    }

    fn discard(&mut self, node: i64) {
        self.accumulator_bytes -= self.nodes.remove(&node).map_or(0, |node| node.len());
    }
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
            changes in prop::collection::vec((prop_oneof![9 => 0..20i64, 1 => 0..i64::MAX], any::<bool>()), 0..60),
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
    fn a_full_tree_keeps_only_its_rows_and_its_root() {
        let mut tree = MergeTree::default();
        (0..100).for_each(|offset| tree.insert(offset, b"row"));
        bracketed(&mut tree, 0);
        assert_eq!(tree.nodes.len(), 1);
    }
}
