//! Tracks consecutive rejections, to distinguish an occasional bad row from a processor that can use none of its input.

/// After this many consecutive rejections, a task that accepted rows earlier is reported as rejecting.
const CONSECUTIVE_MIN: u64 = 5;
/// The reason is written with every commit, so it is kept short. The dead letter has the full text.
const REASON_BYTES_MAX: usize = 512;

/// The most recent rejections in a sequence of rows or results.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Rejections {
    /// Rejections since the last accepted item.
    pub consecutive: u64,
    /// Kept when later items are accepted. `None` until the current revision of the plugin rejects an item.
    pub last_reason: Option<String>,
}

impl Rejections {
    pub fn accept(&mut self) {
        self.consecutive = 0;
    }

    pub fn reject(&mut self, reason: &str) {
        self.consecutive = self.consecutive.saturating_add(1);
        let reason = if reason.is_empty() {
            "the module gave no reason"
        } else {
            reason
        };
        self.last_reason = Some(reason[..reason.floor_char_boundary(REASON_BYTES_MAX)].to_owned());
    }

    /// Whether the recent items, or all `total` items so far, were rejected.
    #[must_use]
    pub fn is_persistent(&self, total: u64) -> bool {
        self.last_reason.is_some() && self.consecutive >= total.clamp(1, CONSECUTIVE_MIN)
    }
}
