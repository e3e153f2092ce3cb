//! Reads large batches one by one, to leave out the batch that a fetch's size limit would cut off.
//!
//! With batches of 600 KB and a limit of 1 MiB, one read of the whole limit would copy 450 KB that no client gets.

use std::io;

use model::record_batch::{BatchHeader, HEADER_BYTES};

/// For smaller batches, a system call each costs more than the copy that it saves.
const LARGE_BATCH_BYTES: usize = 128 << 10;

/// Fills `buffer` with batches, the first of which has `first_bytes`, and returns the number of bytes read. `fill` gets each part of the
/// buffer with its position in it. The header of a batch that is left out is read, because it confirms a gap before the last batch.
///
/// # Errors
/// As `fill`.
pub(super) fn read(
    buffer: &mut [u8],
    first_bytes: usize,
    mut fill: impl FnMut(&mut [u8], usize) -> io::Result<()>,
) -> io::Result<usize> {
    let (mut filled, mut batch_bytes, mut batch_end) = (0, first_bytes, first_bytes);
    while batch_bytes >= LARGE_BATCH_BYTES && batch_end + HEADER_BYTES < buffer.len() {
        fill(&mut buffer[filled..batch_end + HEADER_BYTES], filled)?;
        filled = batch_end + HEADER_BYTES;
        // The caller validates the batches, so an invalid header only ends the loop.
        batch_bytes = BatchHeader::parse(&buffer[batch_end..filled]).map_or(0, |it| it.size_bytes());
        batch_end += batch_bytes;
        if batch_end > buffer.len() {
            return Ok(filled);
        }
    }
    fill(&mut buffer[filled..], filled)?;
    Ok(buffer.len())
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use model::record_batch::{BatchBuilder, BatchOptions};

    use super::*;

    fn batch(value_bytes: usize) -> Vec<u8> {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        let value = vec![7; value_bytes];
        builder
            .append(Timestamp::from_millis(1), None, Some(&value), &[])
            .unwrap();
        builder.build().unwrap().into()
    }

    /// The number of bytes, and of reads.
    fn cost(batches: &[&[u8]], limit: usize) -> (usize, usize) {
        let (file, mut buffer, mut reads) = (batches.concat(), vec![1; limit], 0);
        let filled = read(&mut buffer, batches[0].len(), |part, at| {
            reads += 1;
            part.copy_from_slice(&file[at..at + part.len()]);
            Ok(())
        })
        .unwrap();
        assert!(file.starts_with(&buffer[..filled]));
        (filled, reads)
    }

    #[test]
    fn only_the_header_of_a_large_batch_that_does_not_fit_is_read() {
        let large = &batch(LARGE_BATCH_BYTES)[..];
        let size = large.len();
        assert_eq!(cost(&[large; 3], size), (size, 1));
        assert_eq!(cost(&[large; 3], 2 * size - 1), (size + HEADER_BYTES, 1));
        assert_eq!(cost(&[large; 3], 2 * size), (2 * size, 2));
        assert_eq!(cost(&[large; 3], 3 * size - 1), (2 * size + HEADER_BYTES, 2));
    }

    #[test]
    fn one_read_takes_everything_from_a_small_or_damaged_batch_on() {
        let (large, small) = (&batch(LARGE_BATCH_BYTES)[..], &batch(100)[..]);
        let limit = 2 * large.len();
        assert_eq!(cost(&[small, large, large], limit), (limit, 1));
        assert_eq!(cost(&[large, small, large], limit), (limit, 2));
        assert_eq!(cost(&[large, &[0xff; 200], large], limit), (limit, 2));
    }
}
