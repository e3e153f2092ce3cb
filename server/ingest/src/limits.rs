//! The limits of one item, in every format.

/// The longest line, row or JSON value.
pub const ITEM_BYTES_MAX: usize = 8 << 20;
/// The deepest nesting of a JSON value. Many parsers of consumers fail on deeper ones.
pub(crate) const DEPTH_MAX: usize = 128;
/// The most columns of a table, as in Excel. It also limits the fields of a form and the attributes of a CloudEvent.
pub(crate) const COLUMNS_MAX: usize = 16_384;
