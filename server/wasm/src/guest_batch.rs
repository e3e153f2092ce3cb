//! A batch in the form that an instance wants: with its columns as lists, or packed into the arena (`pack-batches` in the WIT).

use plugin::{Batch, BatchColumns};
use wasmtime::Store;

use crate::bindings::millstream::plugin::types;
use crate::host::HostState;

pub(crate) struct GuestBatch<'a> {
    columns: &'a BatchColumns,
    /// The arena with the columns, and their bounds in it.
    packed: Option<(Vec<u8>, [u32; 6])>,
}

impl<'a> GuestBatch<'a> {
    pub(crate) fn new(rows: &'a Batch, store: &Store<HostState>) -> Self {
        let columns = rows.columns();
        GuestBatch {
            columns,
            packed: store.data().packs_batches.then(|| pack(columns)),
        }
    }

    pub(crate) fn argument(&self) -> types::Batch<'_> {
        let columns = self.columns;
        let plain = types::Batch {
            input: columns.input,
            partition: columns.partition,
            base_offset: columns.base_offset,
            offset_deltas: &columns.offset_deltas,
            timestamps: &columns.timestamps,
            spans: &columns.spans,
            header_index: &columns.header_index,
            header_spans: &columns.header_spans,
            arena: &columns.arena,
        };
        match &self.packed {
            None => plain,
            Some((arena, bounds)) => types::Batch {
                offset_deltas: &[],
                timestamps: &[],
                spans: bounds,
                header_index: &[],
                header_spans: &[],
                arena,
                ..plain
            },
        }
    }
}

fn pack(columns: &BatchColumns) -> (Vec<u8>, [u32; 6]) {
    let narrow = [
        &columns.offset_deltas,
        &columns.spans,
        &columns.header_index,
        &columns.header_spans,
    ];
    let mut bounds = [columns.arena.len().next_multiple_of(size_of::<i64>()); 6];
    bounds[1] += size_of_val(&columns.timestamps[..]);
    for (at, column) in (1..).zip(narrow) {
        bounds[at + 1] = bounds[at] + size_of_val(&column[..]);
    }
    let mut arena = Vec::with_capacity(bounds[5]);
    arena.extend_from_slice(&columns.arena);
    arena.resize(bounds[0], 0);
    arena.extend(columns.timestamps.iter().flat_map(|it| it.to_le_bytes()));
    for column in narrow {
        arena.extend(column.iter().flat_map(|it| it.to_le_bytes()));
    }
    // A larger arena fits into no guest, so the call traps before the guest sees the bounds.
    (arena, bounds.map(|it| u32::try_from(it).unwrap_or(u32::MAX)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Modules that are already built rely on these bytes.
    #[test]
    fn packed_columns_follow_the_rows_and_are_aligned() {
        let (arena, bounds) = pack(&BatchColumns {
            input: 0,
            partition: 0,
            base_offset: 0,
            offset_deltas: vec![7],
            timestamps: vec![(6 << 32) + 5],
            spans: vec![0, u32::MAX, 0, 1],
            header_index: vec![0, 1],
            header_spans: vec![1, 1, 2, 1],
            arena: "abc".into(),
        });
        let numbers = [5, 6, 7, 0, u32::MAX, 0, 1, 0, 1, 1, 1, 2, 1].map(u32::to_le_bytes);
        assert_eq!(arena, [b"abc\0\0\0\0\0", numbers.as_flattened()].concat());
        assert_eq!(bounds, [8, 16, 20, 36, 44, 60]);
    }
}
