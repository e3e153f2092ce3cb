//! Tests that validation does not depend on how the records are compressed and split into chunks.

use std::io::Write;

use lz4_flex::frame::{BlockMode, BlockSize, FrameEncoder, FrameInfo};

use super::*;
use crate::Timestamp;
use crate::record_batch::{BatchBuilder, BatchOptions, Compression, HEADER_BYTES, compress, decompress};

const CODECS: [Compression; 4] = [
    Compression::Gzip,
    Compression::Snappy,
    Compression::Lz4,
    Compression::Zstd,
];

fn plain_batch(value_bytes: usize) -> Vec<u8> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    let value = vec![7; value_bytes];
    for (delta, time, key) in [(0, 5, Some(&b"key"[..])), (1, 1 << 40, None), (2, 3, Some(b""))] {
        let headers = [(&b"a"[..], Some(&b"b"[..])), (b"c", None)];
        let time = Timestamp::from_millis(time);
        builder
            .append_at(delta, time, key, Some(&value), headers.into_iter())
            .unwrap();
    }
    builder.build().unwrap().to_vec()
}

fn plain_records(value_bytes: usize) -> Vec<u8> {
    plain_batch(value_bytes).split_off(HEADER_BYTES)
}

/// Walks `payload` under the header of [`plain_batch`].
fn walk_payload(compression: Compression, payload: &[u8]) -> Result<Walk, BatchError> {
    let mut bytes = [&plain_batch(0)[..HEADER_BYTES], payload].concat();
    let length = i32::try_from(bytes.len() - 12).unwrap();
    bytes[8..12].copy_from_slice(&length.to_be_bytes());
    bytes[22] = compression.code();
    walk(&Batch::split_first(&bytes).unwrap().0, DecompressionLimit::DEFAULT)
}

fn lz4(info: FrameInfo, records: &[u8], block_bytes: usize) -> Vec<u8> {
    let mut encoder = FrameEncoder::with_frame_info(info, Vec::new());
    for block in records.chunks(block_bytes) {
        encoder.write_all(block).unwrap();
        encoder.flush().unwrap();
    }
    encoder.finish().unwrap()
}

#[test]
fn records_larger_than_a_chunk_are_walked() {
    let records = plain_records(300_000);
    let expected = walk_payload(Compression::None, &records).unwrap();
    assert_eq!(
        (expected.max_timestamp, expected.records_bytes),
        (1 << 40, records.len())
    );
    for codec in CODECS {
        assert_eq!(
            walk_payload(codec, &compress(codec, None, &records).unwrap()),
            Ok(expected)
        );
    }
    let one_block = lz4(FrameInfo::new().block_size(BlockSize::Max4MB), &records, records.len());
    assert_eq!(walk_payload(Compression::Lz4, &one_block), Ok(expected));
}

#[test]
fn split_records_are_judged_like_whole_ones_after_any_bit_flip() {
    let records = plain_records(3);
    for bit in 0..records.len() * 8 {
        let mut records = records.clone();
        records[bit / 8] ^= 1 << (bit % 8);
        let expected = walk_payload(Compression::None, &records).ok();
        for block_bytes in [1, 7, 30] {
            let payload = lz4(FrameInfo::new(), &records, block_bytes);
            assert_eq!(walk_payload(Compression::Lz4, &payload).ok(), expected, "bit {bit}");
        }
    }
}

#[test]
fn a_truncated_payload_is_refused_and_does_not_affect_the_next_batch() {
    for codec in CODECS {
        let payload = compress(codec, None, &plain_records(50)).unwrap();
        for length in 0..payload.len() {
            assert!(walk_payload(codec, &payload[..length]).is_err(), "{codec:?} {length}");
            walk_payload(codec, &payload).unwrap();
        }
    }
}

#[test]
fn only_zstd_streams_may_be_concatenated() {
    let records = plain_records(50);
    for codec in CODECS {
        for split in [0, 20, records.len()] {
            let parts = [&records[..split], &records[split..]].map(|part| compress(codec, None, part).unwrap());
            assert_eq!(
                walk_payload(codec, &parts.concat()).is_ok(),
                codec == Compression::Zstd,
                "{codec:?} {split}"
            );
        }
    }
}

#[test]
fn payloads_that_librdkafka_misreads_are_refused_but_stay_readable() {
    let records = plain_records(50);
    let members = [&records[..20], &records[20..]].map(|part| compress(Compression::Gzip, None, part).unwrap());
    let frame = compress(Compression::Lz4, None, &records).unwrap();
    for (codec, payload) in [
        (Compression::Gzip, members.concat()),
        (Compression::Lz4, [&frame[..], &[0; 4]].concat()),
        (Compression::Lz4, [&frame[..frame.len() - 1], &[0x80]].concat()),
        (Compression::Lz4, frame.repeat(2)),
    ] {
        assert!(matches!(walk_payload(codec, &payload), Err(BatchError::Compressed(_))));
        assert_eq!(
            decompress(codec, &payload, DecompressionLimit::DEFAULT).unwrap(),
            records
        );
    }
}

#[test]
fn lz4_checksums_are_verified_and_linked_blocks_are_refused() {
    let records = plain_records(50);
    let info = FrameInfo::new().block_checksums(true).content_checksum(true);
    let payload = lz4(info.content_size(Some(records.len() as u64)), &records, 100);
    walk_payload(Compression::Lz4, &payload).unwrap();
    for at in 0..payload.len() {
        let mut damaged = payload.clone();
        damaged[at] ^= 1;
        assert!(walk_payload(Compression::Lz4, &damaged).is_err(), "byte {at}");
    }
    let linked = lz4(FrameInfo::new().block_mode(BlockMode::Linked), &records, 100);
    assert!(walk_payload(Compression::Lz4, &linked).is_err());
}

#[test]
fn a_prefix_is_shared_only_if_every_value_has_it_however_the_records_are_split() {
    let (usual, other): (&[u8], &[u8]) = (b"\0\0\0\0\x07 and the rest", b"\0\0\0\0\x06 and the rest");
    let shared = Some([0, 0, 0, 0, 7]);
    for (value, header, expected) in [
        (Some(usual), None, shared),
        (Some(&usual[..5]), Some("trace"), shared),
        (None, None, shared),
        (Some(other), None, None),
        (Some(other), Some("trace"), None),
        (Some(&usual[..4]), None, None),
        (Some(b""), None, None),
        (Some(usual), Some("__value_schema_id"), None),
    ] {
        let (mut builder, time) = (BatchBuilder::new(BatchOptions::default()), Timestamp::from_millis(1));
        for (delta, value, header) in [(0, Some(usual), None), (1, value, header), (2, Some(usual), None)] {
            let headers = header.map(|it: &str| (it.as_bytes(), None));
            builder
                .append_at(delta, time, None, value, headers.into_iter())
                .unwrap();
        }
        let plain = builder.build().unwrap().to_vec();
        let split = (1..9).map(|block_bytes| {
            let mut bytes = [
                &plain[..HEADER_BYTES],
                &lz4(FrameInfo::new(), &plain[HEADER_BYTES..], block_bytes),
            ]
            .concat();
            let length = i32::try_from(bytes.len() - 12).unwrap();
            bytes[8..12].copy_from_slice(&length.to_be_bytes());
            bytes[22] = Compression::Lz4.code();
            bytes
        });
        for bytes in split.chain([plain.clone()]) {
            let found = walk_noting_prefixes(&Batch::split_first(&bytes).unwrap().0, DecompressionLimit::DEFAULT);
            let [keys, values] = found.unwrap().prefixes.unwrap();
            assert_eq!(values.shared(), expected, "{value:?} {header:?}");
            assert_eq!(keys.are_all_null(), header != Some("__value_schema_id"));
        }
    }
}
