//! The `conversions` import. Its functions keep no batch, so a guest may also use them on the rows of an earlier call.

use wasmtime::{Result, bail};

use super::HostState;
use crate::bindings::millstream::plugin::conversions;

/// The spans come from the guest and may overlap, so the arena's size does not bound the work.
const VALUE_BYTES_MAX: usize = 4 << 20;

impl conversions::Host for HostState {
    fn pack_batches(&mut self) -> Result<()> {
        self.packs_batches = true;
        Ok(())
    }

    fn values_as_text(&mut self, arena: Vec<u8>, spans_start: u32, spans_end: u32) -> Result<String> {
        match arena.get(spans_start as usize..spans_end as usize) {
            Some(spans) => Ok(values_as_text(&arena, spans)),
            None => bail!("values-as-text: the spans are outside the arena"),
        }
    }

    fn decode(&mut self, bytes: Vec<u8>) -> Result<Option<String>> {
        Ok(String::from_utf8(bytes).ok())
    }

    fn encode(&mut self, text: String) -> Result<Vec<u8>> {
        Ok(text.into_bytes())
    }
}

fn values_as_text(arena: &[u8], spans: &[u8]) -> String {
    let (mut text, mut room) = (String::with_capacity(arena.len().min(VALUE_BYTES_MAX)), VALUE_BYTES_MAX);
    for row in spans.as_chunks::<4>().0.as_chunks::<4>().0 {
        let [_, _, start, length] = row.map(|it| u32::from_le_bytes(it) as usize);
        // The length of a null is above the limit too.
        let value = arena
            .get(start..)
            .and_then(|it| it.get(..length))
            .filter(|_| length <= room)
            .unwrap_or_default();
        room -= value.len();
        text.extend(str::from_utf8(value).ok().filter(|_| !value.contains(&0)));
        text.push('\0');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(arena: &[u8], values: &[(u32, u32)]) -> Vec<String> {
        let numbers = values.iter().flat_map(|&(start, length)| [0, 1, start, length]);
        let text = values_as_text(arena, &Vec::from_iter(numbers.flat_map(u32::to_le_bytes)));
        text.split_terminator('\0').map(str::to_owned).collect()
    }

    #[test]
    fn a_value_that_cannot_be_in_the_text_is_left_empty() {
        let values = [(0, 3), (0, u32::MAX), (0, 2), (3, 3), (u32::MAX, 1), (5, 2), (5, 1)];
        assert_eq!(texts("aéb\0c".as_bytes(), &values), ["aé", "", "", "", "", "", "c"]);
    }

    #[test]
    fn overlapping_spans_do_not_take_the_text_beyond_its_limit() {
        let found = texts(&vec![b'a'; 3 << 20], &[(0, 3 << 20), (0, 3 << 20), (0, 5)]);
        assert_eq!(Vec::from_iter(found.iter().map(String::len)), [3 << 20, 0, 5]);
    }
}
