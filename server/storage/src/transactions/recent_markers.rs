//! The markers that the high watermark has not passed. A new leader may lack them, so their transactions are not stable.

use std::collections::VecDeque;

use model::Offset;

/// With more markers than this, the oldest are merged. The last stable offset then advances in larger steps.
const MARKERS_MAX: usize = 1 << 16;
/// The capacity that is kept for the next markers.
const SPARE_MARKERS: usize = 16;

/// Only a marker that ends the oldest open transaction moves the last stable offset, so both offsets ascend.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct RecentMarkers(VecDeque<RecentMarker>);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
struct RecentMarker {
    /// The first offset of its transaction.
    unstable: Offset,
    /// The offset after the marker.
    end: Offset,
}

impl RecentMarkers {
    pub(crate) fn push(&mut self, unstable: Offset, end: Offset) {
        if self.0.len() >= MARKERS_MAX {
            self.0[1].unstable = self.0[0].unstable;
            self.0.pop_front();
        }
        self.0.push_back(RecentMarker { unstable, end });
    }

    /// The first offset of the oldest transaction whose marker is not below `high_watermark`.
    pub(crate) fn first_unstable(&self, high_watermark: Offset) -> Option<Offset> {
        let at = self.0.partition_point(|it| it.end <= high_watermark);
        self.0.get(at).map(|it| it.unstable)
    }

    #[inline]
    pub(crate) fn forget_below(&mut self, high_watermark: Offset) {
        if self.0.front().is_some_and(|it| it.end <= high_watermark) {
            self.0.drain(..self.0.partition_point(|it| it.end <= high_watermark));
            if self.0.capacity() > 4 * (self.0.len() + SPARE_MARKERS) {
                self.0.shrink_to(self.0.len() + SPARE_MARKERS);
            }
        }
    }

    /// Takes what `earlier` knows about the offsets below `from`, where the replay that found these markers began.
    pub(crate) fn prepend(&mut self, earlier: &RecentMarkers, from: Offset) {
        let later = std::mem::take(&mut self.0);
        for marker in earlier.0.iter().filter(|it| it.unstable < from) {
            self.push(marker.unstable, marker.end.min(from));
        }
        for marker in later {
            self.push(marker.unstable, marker.end);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merged_markers_only_hold_the_offset_back() {
        let (mut markers, count) = (RecentMarkers::default(), MARKERS_MAX as i64 + 2);
        (0..count).for_each(|number| markers.push(Offset::new(2 * number), Offset::new(2 * number + 2)));
        assert_eq!(markers.0.len(), MARKERS_MAX);
        let unstable = |high_watermark| markers.first_unstable(Offset::new(high_watermark)).map(Offset::get);
        assert_eq!([1, 5, 6, 2 * count].map(unstable), [Some(0), Some(0), Some(6), None]);
        markers.forget_below(Offset::new(2 * count));
        assert!(markers.0.is_empty() && markers.0.capacity() < 100);
    }
}
