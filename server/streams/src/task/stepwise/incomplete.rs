//! Completes a right row of a pipeline's join from the stored row of its key, before the pattern gets it.

use deployment::stage::INCOMPLETE_HEADER;
use plugin::{Batch, BatchBuilder, Row};

use super::Pattern;
use super::call::Call;
use crate::task::operator::Plugin;
use crate::task::setback::Setback;

/// A batch of the complete row, without its mark. `None` if the row needs nothing.
pub(super) fn completed(
    pattern: &dyn Pattern,
    row: &Row<'_>,
    time: i64,
    call: &mut Call<'_>,
) -> Result<Option<Batch>, Setback> {
    let is_mark = |name: &[u8]| name == INCOMPLETE_HEADER.as_bytes();
    if row.input() != 1 || call.core.stage.is_none() || !row.headers().any(|(name, _)| is_mark(name)) {
        return Ok(None);
    }
    let (Some(key), Some(value)) = (row.key(), row.shared_value()) else {
        return Ok(None);
    };

    let previous = pattern.right_value(key, time, call)?;
    let Plugin::Joiner(joiner) = &*call.plugin else {
        return Ok(None);
    };
    let value = joiner.complete(value, previous);

    let mut builder = BatchBuilder::new(row.input(), call.core.options.partition, row.offset());
    let headers = row.headers().filter(|(name, _)| !is_mark(name));
    let pushed = builder.push(row.offset(), row.timestamp(), Some(key), Some(&value), headers);
    pushed.map_err(|_| Setback::TooLarge("the row is too large with its unchanged columns".to_owned()))?;
    Ok(Some(builder.finish()))
}
