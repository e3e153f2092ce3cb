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
use model::{BrokerId, Fault, FaultCode};

use super::node_report::{put_text, take_text};
use super::probe::partition_from;

const PARTITIONS_MAX: usize = 1000;
/// The codes that a broker may report.
const REPORTED_CODES: [FaultCode; 23] = [
    FaultCode::OutdatedAcls,
    FaultCode::OfflineDirectory,
    FaultCode::FullDisk,
    FaultCode::TruncatedRecords,
    FaultCode::DuplicateAddress,
    FaultCode::StrayPartitions,
    FaultCode::IgnoredRemoteStorage,
    FaultCode::CorruptRecords,
    FaultCode::UncleanablePartitions,
    FaultCode::ProcessorFault,
    FaultCode::UnenforcedValidator,
    FaultCode::UnenforcedAcls,
    FaultCode::UnauthorizedNodes,
    FaultCode::Certificate,
    FaultCode::LostSchemas,
    FaultCode::StalledQueue,
    FaultCode::InvalidConnections,
    FaultCode::SourceFailed,
    FaultCode::BalanceBlocked,
    FaultCode::RestoringTopic,
    FaultCode::ArchiveDamaged,
    FaultCode::BackupOverdue,
    FaultCode::ArchiveBehind,
];

/// Kafka numbers its own tags from 0.
pub const FAULTS_TAG: u32 = 0x4d46;

/// Encodes the faults of one broker. It is their only node.
#[must_use]
pub fn encode_faults<'a>(faults: impl IntoIterator<Item = &'a Fault>) -> Bytes {
    let mut bytes = Vec::new();
    for fault in faults {
        for text in [fault.code.name(), &fault.detail, &fault.remedy] {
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

/// Leaves out the codes that only a later version knows.
pub(super) fn decode_faults(broker: BrokerId, mut bytes: &[u8]) -> Option<Vec<Fault>> {
    let bytes = &mut bytes;
    let mut faults = Vec::new();
    while !bytes.is_empty() {
        let name = take_text(bytes)?;
        let detail = take_text(bytes)?;
        let remedy = take_text(bytes)?;
        let partitions = (0..bytes.try_get_u16().ok()?)
            .map(|_| partition_from(&take_text(bytes)?, bytes.try_get_i32().ok()?))
            .collect::<Option<_>>()?;
        let code = REPORTED_CODES.into_iter().find(|code| code.name() == name);
        faults.extend(code.map(|code| {
            Fault::of_cluster(code, detail, remedy)
                .caused_by(&[broker])
                .affecting(partitions)
        }));
    }
    Some(faults)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn faults_are_read_back_and_cut_bytes_are_refused() {
        let broker = BrokerId::new(2);
        let detail = "what is wrong".to_owned();

        let faults = vec![
            Fault::of_cluster(FaultCode::TruncatedRecords, detail, "what to do")
                .caused_by(&[broker])
                .affecting(vec![partition_from("orders", 3).unwrap()]),
        ];
        let bytes = encode_faults(&faults);
        assert_eq!(decode_faults(broker, &bytes), Some(faults));
        for length in 1..bytes.len() {
            assert_eq!(decode_faults(broker, &bytes[..length]), None);
        }
    }
}
