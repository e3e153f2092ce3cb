//! The faults that only a broker itself can see, such as files that it has set aside.
//!
//! A broker adds them as a tagged field to its DescribeLogDirs response if the request has the same tag. Apache Kafka
//! ignores the tag.
//!
//! ```text
//! for each fault: code | detail | remedy | count u16 | for each partition: topic | index i32
//! text: length u16 | UTF-8
//! ```

use bytes::{Buf, BufMut, Bytes};
use model::BrokerId;

use super::health::{ClusterFault, FaultKind};
use super::node_report::{put_text, take_text};
use super::probe::partition_from;

const PARTITIONS_MAX: usize = 1000;
/// The kinds that a broker may report.
const KINDS: [FaultKind; 16] = [
    FaultKind::OutdatedAcls,
    FaultKind::OfflineDirectory,
    FaultKind::FullDisk,
    FaultKind::TruncatedRecords,
    FaultKind::DuplicateAddress,
    FaultKind::StrayPartitions,
    FaultKind::IgnoredRemoteStorage,
    FaultKind::CorruptRecords,
    FaultKind::Uncleanable,
    FaultKind::Processor,
    FaultKind::UnenforcedValidator,
    FaultKind::UnenforcedAcls,
    FaultKind::UnauthorizedNodes,
    FaultKind::Certificate,
    FaultKind::LostSchemas,
    FaultKind::StalledQueue,
];

impl ClusterFault {
    /// Kafka numbers its own tags from 0.
    pub const TAG: u32 = 0x4d46;

    /// Encodes the faults of one broker. It is their only node.
    #[must_use]
    pub fn encode<'a>(faults: impl IntoIterator<Item = &'a ClusterFault>) -> Bytes {
        let mut bytes = Vec::new();
        for fault in faults {
            for text in [fault.kind.code(), &fault.detail, &fault.remedy] {
                put_text(&mut bytes, text);
            }
            let partitions = &fault.partitions[..fault.partitions.len().min(PARTITIONS_MAX)];
            bytes.put_u16(u16::try_from(partitions.len()).expect("the list was cut"));
            for name in partitions {
                put_text(&mut bytes, name.topic.as_str());
                bytes.put_i32(name.partition.get());
            }
        }
        bytes.into()
    }

    /// Leaves out the kinds that only a later version knows.
    pub(super) fn decode(broker: BrokerId, mut bytes: &[u8]) -> Option<Vec<ClusterFault>> {
        let bytes = &mut bytes;
        let mut faults = Vec::new();
        while !bytes.is_empty() {
            let (code, detail, remedy) = (take_text(bytes)?, take_text(bytes)?, take_text(bytes)?);
            let partitions = (0..bytes.try_get_u16().ok()?)
                .map(|_| partition_from(&take_text(bytes)?, bytes.try_get_i32().ok()?))
                .collect::<Option<_>>()?;
            let kind = KINDS.into_iter().find(|kind| kind.code() == code);
            faults.extend(kind.map(|kind| ClusterFault {
                kind,
                detail,
                remedy,
                nodes: vec![broker],
                partitions,
            }));
        }
        Some(faults)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_are_read_back_and_cut_bytes_are_refused() {
        let broker = BrokerId::new(2);
        let faults = vec![ClusterFault {
            kind: FaultKind::TruncatedRecords,
            detail: "what is wrong".to_owned(),
            remedy: "what to do".to_owned(),
            nodes: vec![broker],
            partitions: vec![partition_from("orders", 3).unwrap()],
        }];
        let bytes = ClusterFault::encode(&faults);
        assert_eq!(ClusterFault::decode(broker, &bytes), Some(faults));
        for length in 1..bytes.len() {
            assert_eq!(ClusterFault::decode(broker, &bytes[..length]), None);
        }
    }
}
