//! A map from offsets to values that stores each run of equal values once.

use std::collections::BTreeMap;
use std::ops::Range;

/// The end and the value of each run, by its start. Runs do not overlap, and neighbours differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Runs<T>(BTreeMap<i64, (i64, T)>);

impl<T> Default for Runs<T> {
    fn default() -> Self {
        Runs(BTreeMap::new())
    }
}

impl<T: Clone + PartialEq> Runs<T> {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn iter(&self) -> impl DoubleEndedIterator<Item = (Range<i64>, &T)> {
        self.0.iter().map(|(start, (end, value))| (*start..*end, value))
    }

    pub(super) fn get(&self, offset: i64) -> Option<&T> {
        let (_, (end, value)) = self.0.range(..=offset).next_back()?;
        (offset < *end).then_some(value)
    }

    /// Divides the offsets into runs and the gaps between them.
    pub(super) fn within(&self, mut offsets: Range<i64>) -> impl Iterator<Item = (Range<i64>, Option<&T>)> {
        std::iter::from_fn(move || {
            let start = offsets.start;
            let (end, value) = match self.0.range(..=start).next_back() {
                _ if offsets.is_empty() => return None,
                Some((_, (end, value))) if *end > start => (*end, Some(value)),
                _ => (self.0.range(start..).next().map_or(i64::MAX, |it| *it.0), None),
            };
            offsets.start = end.min(offsets.end);
            Some((start..offsets.start, value))
        })
    }

    pub(super) fn set(&mut self, Range { mut start, mut end }: Range<i64>, value: T) {
        if start >= end {
            return;
        }
        self.remove(start..end);
        if let Some(after) = self.0.get(&end).filter(|it| it.1 == value).map(|it| it.0) {
            self.0.remove(&std::mem::replace(&mut end, after));
        }
        if let Some((before, _)) = self
            .0
            .range(..start)
            .next_back()
            .filter(|(_, it)| it.0 == start && it.1 == value)
        {
            start = *before;
        }
        self.0.insert(start, (end, value));
    }

    pub(super) fn remove(&mut self, offsets: Range<i64>) {
        if offsets.is_empty() {
            return;
        }
        for at in [offsets.start, offsets.end] {
            if let Some((_, run)) = self.0.range_mut(..at).next_back().filter(|(_, it)| it.0 > at) {
                let rest = (std::mem::replace(&mut run.0, at), run.1.clone());
                self.0.insert(at, rest);
            }
        }
        self.0.extract_if(offsets, |_, _| true).for_each(drop);
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn runs_agree_with_an_array(steps in prop::collection::vec((0..20i64, 0..8i64, any::<Option<bool>>()), 0..30)) {
            let (mut runs, mut array) = (Runs::default(), [None; 28]);
            for (start, length, value) in steps {
                array[start as usize..(start + length) as usize].fill(value);
                match value {
                    Some(value) => runs.set(start..start + length, value),
                    None => runs.remove(start..start + length),
                }
                let found = Vec::from_iter(runs.within(3..25).flat_map(|(offsets, it)| offsets.map(move |_| it.copied())));
                prop_assert_eq!(&found[..], &array[3..25]);
                prop_assert_eq!(runs.len(), array.chunk_by(|one, next| one == next).filter(|it| it[0].is_some()).count());
            }
        }
    }
}
