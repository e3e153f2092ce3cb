//! Deletes a row of a table from the output if its new value is refused there, so that the earlier value does not stay.

use std::collections::BTreeSet;

use streams::ResultRow;
use streams::emit::WINDOW_START;

/// The record that takes the place of a refused one. `None` if that is no value of a row.
pub(super) fn deletion(refused: &ResultRow) -> Option<ResultRow> {
    let is_row = refused.output == 0 && refused.value.is_some();
    is_row.then(|| ResultRow {
        value: None,
        ..refused.clone()
    })
}

/// The deletions to write after these results, which have been sent. A row whose later value was accepted needs none.
pub(super) fn deletions_after(results: &[ResultRow], is_accepted: impl Fn(usize) -> bool) -> Vec<ResultRow> {
    let mut later_ids = BTreeSet::new();
    let mut deletions = Vec::new();

    for (index, result) in results.iter().enumerate().rev() {
        let window = result.headers.iter().find(|header| header.name == WINDOW_START);
        let is_last = later_ids.insert((&result.key, window.map(|header| &header.value)));
        if is_last && !is_accepted(index) {
            deletions.extend(deletion(result));
        }
    }
    deletions
}
