//! The bytes in the bucket. Later releases must read what these tests show.

use model::checksum::crc32c;

use super::*;
use crate::manifest::Manifest;

const MANIFEST: &str = concat!(
    r#"{"leader_epoch":3,"metadata_offset":40,"write_id":9,"log":{"topic":"orders","topic_id":"BwcHBwcHBwcHBwcHBwcHBw","#,
    r#""partition":0,"start":12,"has_gaps":true,"pieces":[[10,20,2,255,700,81,82]]},"draft":[[10,15,-1,256,300,83,null]]}"#,
    "\nformat=1 crc32c=3123256910\n",
);

const COMPLETE: &str = concat!(
    r#"{"id":"20270115T080100.000Z-5c1e09af","cluster_id":"cluster","topics":1,"partitions":1,"#,
    r#""metadata":{"file":"metadata.checkpoint","checksum":11,"log_bytes":0},"#,
    r#""parts":[{"file":"broker-1","checksum":12,"log_bytes":700}],"#,
    r#""gaps":[{"topic":"orders","partition":0,"reason":"it has no leader"}]}"#,
    "\nformat=1 crc32c=924852864\n",
);

fn piece() -> Piece {
    Piece {
        base: Offset::new(10),
        end: Offset::new(20),
        epoch: Some(LeaderEpoch::new(2)),
        id: PieceId(255),
        size_bytes: 700,
        checksum: 81,
        arrivals_checksum: Some(82),
    }
}

fn with_checksum(checked: &str) -> String {
    format!("{checked} crc32c={}\n", crc32c(checked.as_bytes()))
}

#[test]
fn a_manifest_has_these_bytes() {
    let manifest = Manifest {
        leader_epoch: LeaderEpoch::new(3),
        metadata_offset: METADATA_OFFSET,
        write_id: 9,
        log: ArchivedLog {
            start: Offset::new(12),
            has_gaps: true,
            pieces: vec![piece()],
            ..ArchivedLog::empty(topic(), KEY)
        },
        draft: vec![Piece {
            end: Offset::new(15),
            epoch: None,
            id: PieceId(256),
            size_bytes: 300,
            checksum: 83,
            arrivals_checksum: None,
            ..piece()
        }],
    };

    assert_eq!(document::encode(&manifest), MANIFEST);
    assert_eq!(document::decode(MANIFEST.as_bytes()), Ok(manifest));
}

#[test]
fn a_complete_point_has_these_bytes() {
    let point = Point {
        parts: vec![Part {
            file: "broker-1".to_owned(),
            checksum: 12,
            log_bytes: 700,
        }],
        ..point_at(MINUTE, true)
    };

    assert_eq!(document::encode(&point), COMPLETE);
    assert_eq!(document::decode(COMPLETE.as_bytes()), Ok(point));
}

#[test]
fn the_objects_of_a_partition_have_these_names() {
    let folder = "logs/BwcHBwcHBwcHBwcHBwcHBw/0";
    let stem = format!("{folder}/00000000000000000010-00000000000000000020-2-00000000000000ff");

    assert_eq!(manifest::name_of(KEY), format!("{folder}/manifest"));
    assert_eq!(piece().name(KEY, PieceFile::Records), format!("{stem}.log"));
    assert_eq!(piece().name(KEY, PieceFile::Arrivals), format!("{stem}.meta"));
}

#[test]
fn a_document_with_any_flipped_bit_or_without_its_end_is_corrupt() {
    let decode = |bytes: &[u8]| document::decode::<Manifest>(bytes).err();
    assert_eq!(decode(MANIFEST.as_bytes()), None);

    for index in 0..MANIFEST.len() {
        assert_eq!(decode(&MANIFEST.as_bytes()[..index]), Some(DocumentError::Corrupt));
        for bit in 0..8 {
            let mut bytes = MANIFEST.as_bytes().to_vec();
            bytes[index] ^= 1 << bit;
            assert_eq!(decode(&bytes), Some(DocumentError::Corrupt), "byte {index}, bit {bit}");
        }
    }
}

#[test]
fn an_unknown_field_is_skipped_and_a_later_format_is_refused() {
    let json = r#"{"cluster_id":"cluster","founding":"BwcHBwcHBwcHBwcHBwcHBw","later":1}"#;
    let decode = |version| {
        let text = with_checksum(&format!("{json}\nformat={version}"));
        document::decode::<Owner>(text.as_bytes()).map(|owner| owner.founding)
    };

    assert_eq!(decode(1), Ok(KEY.0));
    assert_eq!(decode(2), Err(DocumentError::Newer(2)));
}

#[test]
fn the_text_of_a_point_id_is_read_back_and_sorts_by_time() {
    let mut last = String::new();
    for step in 0..1000 {
        let time = Timestamp::from_millis(step * 7_777_777_777);
        let id = PointId::new(time, (step as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15));
        let text = id.to_string();

        assert_eq!(text.parse(), Ok(id));
        assert!(last < text);
        last = text;
    }
}

#[test]
fn other_spellings_are_no_point_id() {
    for text in [
        "",
        "20270115T080100.000Z",
        "20270115T080100Z-5c1e09af",
        "20270115T080100.000Z-5C1E09AF",
        "20270115T080100.000Z-5c1e09a",
        "20271315T080100.000Z-5c1e09af",
        "202é115T080100.000Z-5c1e09af",
    ] {
        assert_eq!(text.parse::<PointId>(), Err(PointIdError), "{text}");
    }
}
