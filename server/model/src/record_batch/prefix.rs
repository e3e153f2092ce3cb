//! The first five bytes of keys and values, where a schema's id would be. If a whole batch agrees on them, the broker checks one id
//! instead of reading the records again.

pub(super) const PREFIX_BYTES: usize = 5;
const MIXED: u64 = 1 << (8 * PREFIX_BYTES);

/// What the keys, or the values, of a batch begin with. Nulls do not count.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Prefixes(u64);

/// Of the keys and of the values, if a walk notes them.
pub(super) type Notes<'a> = Option<&'a mut [Prefixes; 2]>;

impl Prefixes {
    pub(super) const NONE: Prefixes = Prefixes(u64::MAX);

    #[inline(always)]
    pub(super) fn note(&mut self, bytes: &[u8]) {
        let prefix = bytes.first_chunk().map_or(MIXED, |&[a, b, c, d, e]| {
            u64::from(u32::from_le_bytes([a, b, c, d])) | u64::from(e) << 32
        });
        if prefix != self.0 {
            std::hint::cold_path();
            self.0 = if self.are_all_null() { prefix } else { MIXED };
        }
    }

    /// `__key_schema_id` and `__value_schema_id` take the place of a prefix.
    pub(super) fn note_header(both: &mut [Prefixes; 2], name: &[u8]) {
        if name.starts_with(b"__") {
            *both = [Prefixes(MIXED); 2];
        }
    }

    #[must_use]
    pub fn are_all_null(self) -> bool {
        self == Prefixes::NONE
    }

    /// The bytes that all begin with.
    #[must_use]
    pub fn shared(self) -> Option<[u8; PREFIX_BYTES]> {
        self.0.to_le_bytes().first_chunk().copied().filter(|_| self.0 < MIXED)
    }
}
