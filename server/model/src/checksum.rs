//! CRC-32C, the checksum of record batches and of the files beside the log.

use crc_fast::{CrcAlgorithm, Digest};

#[must_use]
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

/// The other common CRC-32, that of zlib. librdkafka chooses partitions with it.
#[must_use]
pub fn crc32(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iso_hdlc(bytes)
}

/// Returns the checksum of the data that had `checksum`, followed by `bytes`. The checksum of no data is 0.
#[must_use]
pub fn crc32c_append(checksum: u32, bytes: &[u8]) -> u32 {
    // A checksum is the complement of the running state.
    let mut digest = Digest::new_with_init_state(CrcAlgorithm::Crc32Iscsi, (!checksum).into());
    digest.update(bytes);
    digest.finalize() as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    fn append_bit_by_bit(checksum: u32, byte: u8) -> u32 {
        let shift = |state: u32, _| (state >> 1) ^ ((state & 1) * 0x82f6_3b78);
        !(0..8).fold(!checksum ^ u32::from(byte), shift)
    }

    /// The library picks its code by the length and the alignment.
    #[test]
    fn every_length_and_alignment_matches_the_definition() {
        assert_eq!(crc32c(b"123456789"), 0xe306_9283);
        let data: Vec<u8> = (0..2_200u32)
            .map(|at| (at.wrapping_mul(2_654_435_761) >> 13) as u8)
            .collect();
        for start in 0..64 {
            let mut expected = 0;
            for end in start..data.len() {
                let (head, tail) = data[start..end].split_at((end - start) / 3);
                assert_eq!(crc32c(&data[start..end]), expected);
                assert_eq!(crc32c_append(crc32c(head), tail), expected);
                expected = append_bit_by_bit(expected, data[end]);
            }
        }
    }

    /// Long inputs take the library's widest SIMD loops, which differ between CPUs.
    #[test]
    fn checksums_match_the_crc32c_crate() {
        const ALIGNMENTS: usize = 64;
        let around_powers_of_two = (9..=17).flat_map(|power| (1 << power) - 1..=(1 << power) + 1);
        let lengths = (0..=400).chain((401..20_000).step_by(997)).chain(around_powers_of_two);
        let data: Vec<u8> = (0..140_000u32)
            .map(|at| (at.wrapping_mul(2_654_435_761) >> 13) as u8)
            .collect();

        for length in lengths {
            for start in 0..ALIGNMENTS {
                let bytes = &data[start..start + length];
                let expected = crc32c::crc32c(bytes);
                assert_eq!(crc32c(bytes), expected, "{length} bytes from {start}");

                let (head, tail) = bytes.split_at(length * start / ALIGNMENTS);
                assert_eq!(
                    crc32c_append(crc32c(head), tail),
                    expected,
                    "{length} bytes from {start}, in two parts"
                );
            }
        }
    }
}
