//! The first five bytes of keys and values, where a schema's id would be. If a whole batch agrees on them, the broker checks one id
//! instead of reading the records again.

pub(super) const PREFIX_BYTES: usize = 5;
/// Stands for bytes that are too short, and for a record with a header that may name a schema.
pub(super) const UNKNOWN: u64 = 1 << (8 * PREFIX_BYTES);

/// What the keys, or the values, of a batch begin with. Nulls do not count.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Prefixes {
    in_any: u64,
    in_all: u64,
}

impl Prefixes {
    pub(super) const NONE: Prefixes = Prefixes {
        in_any: 0,
        in_all: u64::MAX,
    };

    #[inline]
    pub(super) fn note(&mut self, prefix: Option<u64>) {
        if let Some(prefix) = prefix {
            self.in_any |= prefix;
            self.in_all &= prefix;
        }
    }

    #[must_use]
    pub fn are_all_null(self) -> bool {
        self == Prefixes::NONE
    }

    /// The bytes that all begin with.
    #[must_use]
    pub fn shared(self) -> Option<[u8; PREFIX_BYTES]> {
        let is_shared = self.in_any == self.in_all && self.in_any < UNKNOWN;
        self.in_any.to_le_bytes().first_chunk().copied().filter(|_| is_shared)
    }
}

#[inline]
pub(super) fn prefix_of(bytes: &[u8]) -> u64 {
    bytes.first_chunk().map_or(UNKNOWN, |&[a, b, c, d, e]| {
        u64::from(u32::from_le_bytes([a, b, c, d])) | u64::from(e) << 32
    })
}

/// Whether a header with this prefix of its name could be `__key_schema_id` or `__value_schema_id`.
#[inline]
pub(super) fn may_name_schema(header: u64) -> bool {
    header.to_le_bytes().starts_with(b"__")
}
