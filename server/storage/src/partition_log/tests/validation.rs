//! Tests for how a leader validates and modifies a batch before writing it.

use super::*;

#[test]
fn a_batch_that_is_wrong_is_refused_with_the_code_that_kafka_gives() {
    let (_, mut log) = sim_log(LogOptions {
        max_message_bytes: 500,
        ..LogOptions::default()
    });
    let good = batch(&["a", "b"]);
    let mut flipped = good.to_vec();
    flipped[70] ^= 1;
    assert_eq!(refused(&mut log, &flipped).error_code(), ErrorCode::CorruptMessage);
    let mut old = good.to_vec();
    old[16] = 1;
    assert_eq!(refused(&mut log, &old).error_code(), ErrorCode::InvalidRecord);
    assert_eq!(
        refused(&mut log, &good[..good.len() - 1]).error_code(),
        ErrorCode::CorruptMessage
    );
    assert_eq!(refused(&mut log, &[]).error_code(), ErrorCode::CorruptMessage);
    assert_eq!(
        refused(&mut log, &[good.clone(), good.clone()].concat()).error_code(),
        ErrorCode::InvalidRecord
    );
    let moved = batch_with(
        BatchOptions {
            base_offset: Offset::new(1),
            ..BatchOptions::default()
        },
        &["a"],
        NOW,
    );
    assert_eq!(refused(&mut log, &moved).error_code(), ErrorCode::InvalidRecord);
    assert_eq!(
        refused(&mut log, &batch(&[&"x".repeat(500)])).error_code(),
        ErrorCode::MessageTooLarge
    );
    let control = batch_with(
        BatchOptions {
            control: true,
            ..BatchOptions::default()
        },
        &["a"],
        NOW,
    );
    assert_eq!(refused(&mut log, &control).error_code(), ErrorCode::InvalidRecord);
    let empty = BatchBuilder::new(BatchOptions::default()).build().unwrap();
    assert_eq!(refused(&mut log, &empty).error_code(), ErrorCode::InvalidRecord);
    let mut gap = BatchBuilder::new(BatchOptions::default());
    gap.append_at(0, NOW, None, None, std::iter::empty()).unwrap();
    gap.append_at(2, NOW, None, None, std::iter::empty()).unwrap();
    assert_eq!(
        refused(&mut log, &gap.build().unwrap()).error_code(),
        ErrorCode::InvalidRecord
    );
    assert_eq!(log.append(&good, CLIENT, NOW).unwrap().first_offset, Offset::ZERO);
}

#[test]
fn a_compacted_topic_names_the_records_without_key() {
    for compression in Compression::ALL {
        let (_, mut log) = sim_log(LogOptions {
            compact: true,
            ..LogOptions::default()
        });
        let mut builder = BatchBuilder::new(BatchOptions {
            compression,
            ..BatchOptions::default()
        });
        for key in [Some(&b"k"[..]), None, Some(b"k"), None] {
            builder.append(NOW, key, Some(b"v"), &[]).unwrap();
        }
        match refused(&mut log, &builder.build().unwrap()) {
            AppendError::InvalidRecords { records, .. } => assert_eq!(records, [1, 3]),
            error => panic!("{error}"),
        }
    }
}

#[test]
fn compressed_batches_are_kept_as_they_are_unless_a_rule_opens_them() {
    let broken = |options: LogOptions| {
        // A valid checksum over a payload that no codec can read.
        let mut bytes = batch_with(
            BatchOptions {
                compression: Compression::Zstd,
                ..BatchOptions::default()
            },
            &["a"],
            NOW,
        )
        .to_vec();
        bytes[HEADER_BYTES..HEADER_BYTES + 4].fill(0xee);
        let mut header = BatchHeader::parse(&bytes).unwrap();
        header.seal(&bytes[HEADER_BYTES..]);
        bytes[..HEADER_BYTES].copy_from_slice(&header.to_bytes());
        let (_, mut log) = sim_log(options);
        log.append(&bytes, CLIENT, NOW).map_err(|error| error.error_code())
    };
    assert!(broken(LogOptions::default()).is_ok());
    let invalid = Some(ErrorCode::InvalidRecord);
    assert_eq!(
        broken(LogOptions {
            compact: true,
            ..LogOptions::default()
        })
        .err(),
        invalid
    );
    assert_eq!(
        broken(LogOptions {
            validate_records: true,
            ..LogOptions::default()
        })
        .err(),
        invalid
    );
    let compression = CompressionPolicy::Fixed {
        compression: Compression::Lz4,
        level: None,
    };
    assert_eq!(
        broken(LogOptions {
            compression,
            ..LogOptions::default()
        })
        .err(),
        invalid
    );
}

#[test]
fn the_topics_compression_takes_the_place_of_the_producers() {
    for from in Compression::ALL {
        for to in Compression::ALL {
            let policy = CompressionPolicy::Fixed {
                compression: to,
                level: None,
            };
            let (_, mut log) = sim_log(LogOptions {
                compression: policy,
                ..LogOptions::default()
            });
            let sent = batch_with(
                BatchOptions {
                    compression: from,
                    ..BatchOptions::default()
                },
                &["a", "b"],
                NOW,
            );
            log.append(&sent, CLIENT, NOW).unwrap();
            let bytes = read(&log, 0).unwrap().bytes;
            let header = Batch::split_first(&bytes).unwrap().0.header;
            assert_eq!(header.attributes.compression(), Ok(to));
            assert_eq!(header.max_timestamp, NOW.millis() + 1);
            assert_eq!(values(&log, 0), [(0, "a".to_owned()), (1, "b".to_owned())]);
        }
    }
}

#[test]
fn a_batch_of_the_topics_compression_is_stored_as_sent_from_the_magic_on() {
    for compression in Compression::ALL {
        let (_, mut log) = sim_log(LogOptions::default());
        let sent = batch_with(
            BatchOptions {
                compression,
                ..BatchOptions::default()
            },
            &["a", "b"],
            NOW,
        );
        log.append(&sent, CLIENT, NOW).unwrap();
        assert_eq!(read(&log, 0).unwrap().bytes[16..], sent[16..]);
    }
}

#[test]
fn append_time_stamps_the_batch_and_create_time_takes_the_stamp_away() {
    let options = LogOptions {
        timestamp_type: TimestampType::LogAppendTime,
        ..LogOptions::default()
    };
    let (_, mut log) = sim_log(options);
    let appended = log.append(&batch(&["a"]), CLIENT, at(5000)).unwrap();
    assert_eq!(appended.log_append_time, Some(at(5000)));
    let stored = read(&log, 0).unwrap().bytes;
    let header = Batch::split_first(&stored).unwrap().0.header;
    assert_eq!(header.attributes.timestamp_type(), TimestampType::LogAppendTime);
    assert_eq!(header.max_timestamp, at(5000).millis());
    let reader = log.reader();
    let found = reader
        .offset_for_timestamp(at(4000), DecompressionLimit::DEFAULT, Wait::Allowed)
        .unwrap();
    assert_eq!(found.map(|found| found.timestamp), Some(at(5000)));
    // The other way round.
    log.set_options(LogOptions::default());
    let stamped = BatchOptions {
        log_append_time: Some(at(1)),
        ..BatchOptions::default()
    };
    let appended = log.append(&batch_with(stamped, &["b"], NOW), CLIENT, at(5000)).unwrap();
    assert_eq!(appended.log_append_time, None);
    let stored = read(&log, 1).unwrap().bytes;
    let header = Batch::split_first(&stored).unwrap().0.header;
    assert_eq!(header.attributes.timestamp_type(), TimestampType::CreateTime);
}

#[test]
fn the_greatest_timestamp_is_the_records_own() {
    for compression in Compression::ALL {
        let (_, mut log) = sim_log(LogOptions::default());
        let mut bytes = batch_with(
            BatchOptions {
                compression,
                ..BatchOptions::default()
            },
            &["a", "b"],
            NOW,
        )
        .to_vec();
        let mut header = BatchHeader::parse(&bytes).unwrap();
        header.max_timestamp = -1;
        header.seal(&bytes[HEADER_BYTES..]);
        bytes[..HEADER_BYTES].copy_from_slice(&header.to_bytes());
        assert_eq!(log.append(&bytes, CLIENT, NOW).unwrap().max_timestamp, Some(at(1)));
        let stored = read(&log, 0).unwrap().bytes;
        assert_eq!(BatchHeader::parse(&stored).unwrap().max_timestamp, at(1).millis());
    }
}

#[test]
fn records_from_too_far_a_time_are_named() {
    let options = LogOptions {
        timestamp_before_max_ms: 1000,
        timestamp_after_max_ms: 1000,
        ..LogOptions::default()
    };
    for compression in Compression::ALL {
        let (_, mut log) = sim_log(options.clone());
        let with_times = |times: &[i64]| {
            let mut builder = BatchBuilder::new(BatchOptions {
                compression,
                ..BatchOptions::default()
            });
            for time in times {
                builder.append(at(*time), Some(b"k"), None, &[]).unwrap();
            }
            builder.build().unwrap()
        };
        log.append(&with_times(&[-1000, 0, 1000]), CLIENT, NOW).unwrap();
        for times in [[0, 1001, 5], [3, -1001, 0]] {
            match refused(&mut log, &with_times(&times)) {
                AppendError::InvalidTimestamp { records } => assert_eq!(records, [1]),
                error => panic!("{error}"),
            }
        }
        let mut untimed = BatchBuilder::new(BatchOptions {
            compression,
            ..BatchOptions::default()
        });
        untimed.append(Timestamp::from_millis(-1), None, None, &[]).unwrap();
        log.append(&untimed.build().unwrap(), CLIENT, NOW).unwrap();
    }
}

#[test]
fn a_batch_marked_with_append_time_is_refused_or_gets_the_timestamps_of_its_records() {
    let marked = BatchOptions {
        log_append_time: Some(at(-9)),
        ..BatchOptions::default()
    };
    let marked = batch_with(marked, &["a", "b"], NOW);
    let (_, mut log) = sim_log(LogOptions::default());
    assert_eq!(log.append(&marked, CLIENT, NOW).unwrap().max_timestamp, Some(at(1)));
    log.set_options(LogOptions {
        timestamp_type: TimestampType::LogAppendTime,
        ..LogOptions::default()
    });
    assert_eq!(refused(&mut log, &marked).error_code(), ErrorCode::InvalidTimestamp);
}

#[test]
fn a_batch_validated_ahead_is_stored_and_deduplicated_like_a_raw_one() {
    for compression in Compression::ALL {
        let options = LogOptions {
            compression: CompressionPolicy::Fixed {
                compression,
                level: None,
            },
            ..LogOptions::default()
        };
        let sent = idempotent(0, &["a", "b"]);
        let validated = ValidatedBatch::new(&sent, &options, NOW).unwrap();
        let stored = [IncomingBatch::Raw(&sent), IncomingBatch::Validated(&validated)].map(|batch| {
            let (_, mut log) = sim_log(options.clone());
            let outcomes = log.append_all([batch, batch], EPOCH, Origin::Client, NOW);
            assert!(outcomes[1].as_ref().unwrap().is_duplicate);
            read(&log, 0).unwrap().bytes
        });
        assert_eq!(stored[0], stored[1]);
        assert_eq!(stored[0].len(), validated.size_bytes());
    }
}
