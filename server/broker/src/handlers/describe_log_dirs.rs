//! DescribeLogDirs, versions 1–5: returns this broker's log directories and the sizes of their logs (KIP-113). Version
//! 4 adds total and usable disk space (KIP-827).
//!
//! An offline directory is listed with KAFKA_STORAGE_ERROR and no partitions. A read-only directory is not offline,
//! because it still serves reads. A partition that is moving is listed in both directories.
//!
//! On request, tagged fields of the response hold the [`NodeReport`] and the faults that only this broker sees.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::{Arc, Mutex, PoisonError};

use client::admin::{BACKUP_AGE_TAG, FAULTS_TAG, NodeReport};
use model::{ErrorCode, Fault, FaultCode, TopicPartition};
use network::Answer;
use protocol::Text;
use protocol::messages::describe_log_dirs_request::{DescribableLogDirTopic, DescribeLogDirsRequest};
use protocol::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResponse, DescribeLogDirsResult, DescribeLogDirsTopic,
};

use crate::archiver::restore_faults;
use crate::components::Components;
use crate::node::Broker;
use crate::partitions::{DirectoryState, FutureState, Partition, shown};

pub(crate) const VERSIONS: RangeInclusive<i16> = 1..=5;

/// Runs on the blocking pool because it queries the file systems.
pub(crate) async fn handle(
    components: &Components,
    report: &Mutex<NodeReport>,
    request: DescribeLogDirsRequest,
) -> Answer {
    let broker = &components.broker;
    let wants_report = request.unknown_tagged_fields.get(NodeReport::TAG).is_some();
    let wants_faults = request.unknown_tagged_fields.get(FAULTS_TAG).is_some();
    if wants_faults {
        broker
            .faults()
            .set(FaultCode::RestoringTopic, restore_faults(components));
    }
    let answering = broker.clone();
    let mut done = tokio::task::spawn_blocking(move || {
        if wants_faults {
            answering.faults().set(FaultCode::FullDisk, full_disks(&answering));
        }
        answer(&answering, &request)
    })
    .await;
    if let Ok(response) = &mut done {
        let fields = &mut response.unknown_tagged_fields;
        if wants_report {
            let report = report.lock().unwrap_or_else(PoisonError::into_inner).encode();
            fields.push(NodeReport::TAG, report);
        }
        if wants_faults {
            fields.push(FAULTS_TAG, broker.faults().encode());
            if let Some(age) = components.archiver().and_then(|archiver| archiver.age()) {
                let age_ms = u64::try_from(age.as_millis()).unwrap_or(u64::MAX);
                fields.push(BACKUP_AGE_TAG, age_ms.to_be_bytes().to_vec().into());
            }
        }
    }
    // The node is shutting down.
    done.map_or(Answer::Close, Answer::now)
}

fn answer(broker: &Broker, request: &DescribeLogDirsRequest) -> DescribeLogDirsResponse {
    let partitions = broker.partitions().all();
    let results = broker.directories().states().into_iter().map(|directory| {
        let within = partitions.iter().filter(|it| it.log_directory() == directory.path);
        let asked = within.filter(|it| is_asked(request.topics.as_deref(), &it.topic_partition()));
        let mut result = render(&directory, asked);
        if !directory.is_offline {
            for future in broker.directories().futures(&directory.path) {
                if is_asked(request.topics.as_deref(), &future.topic_partition) {
                    add_future(&mut result, &partitions, &future);
                }
            }
        }
        result
    });
    DescribeLogDirsResponse {
        results: results.collect(),
        ..Default::default()
    }
}

/// A full directory has released its reserve, so its free space does not show that it takes no records.
fn full_disks(broker: &Broker) -> Vec<Fault> {
    let id = broker.id();
    let faults = broker.directories().shortages().into_iter().map(|(path, shortage)| {
        let mut led = broker.partitions().all();
        led.retain(|partition| partition.is_leader() && partition.log_directory() == path);

        let consequence = if led.is_empty() {
            "Its replicas fall behind"
        } else {
            "Writes fail on the partitions that it leads"
        };
        let missing_bytes = shortage.needed_bytes.saturating_sub(shortage.available_bytes);
        let detail = format!("Log directory {} of broker {id} is full. {consequence}.", shown(&path));
        let remedy = format!(
            "Free {} MiB: lower retention, trim or delete topics, move partitions away or enlarge the disk.",
            missing_bytes.div_ceil(1 << 20).max(1)
        );

        Fault::of_cluster(FaultCode::FullDisk, detail, remedy)
            .caused_by(&[id])
            .affecting(led.iter().map(|partition| partition.topic_partition()).collect())
    });
    faults.collect()
}

fn is_asked(topics: Option<&[DescribableLogDirTopic]>, topic_partition: &TopicPartition) -> bool {
    let Some(topics) = topics else { return true };
    topics.iter().any(|topic| {
        *topic.topic == *topic_partition.topic.as_str() && topic.partitions.contains(&topic_partition.partition.get())
    })
}

fn render<'a>(
    directory: &DirectoryState,
    partitions: impl Iterator<Item = &'a Arc<Partition>>,
) -> DescribeLogDirsResult {
    let mut result = DescribeLogDirsResult {
        log_dir: shown(&directory.path).as_str().into(),
        ..Default::default()
    };
    if directory.is_offline {
        result.error_code = ErrorCode::KafkaStorageError.code();
        return result;
    }
    if let Some(room) = directory.room {
        result.total_bytes = wire(room.capacity_bytes);
        result.usable_bytes = wire(room.available_bytes);
    }
    let mut topics: BTreeMap<&str, Vec<DescribeLogDirsPartition>> = BTreeMap::new();
    for partition in partitions {
        let topic = topics.entry(partition.topic().as_str()).or_default();
        topic.push(DescribeLogDirsPartition {
            partition_index: partition.index().get(),
            partition_size: wire(partition.size_bytes()),
            offset_lag: partition.lag(),
            is_future_key: false,
            ..Default::default()
        });
    }
    let topics = topics.into_iter().map(|(name, partitions)| DescribeLogDirsTopic {
        name: Text::from(name),
        partitions,
        ..Default::default()
    });
    result.topics = topics.collect();
    result
}

/// Adds a future replica with its size and offset lag.
fn add_future(result: &mut DescribeLogDirsResult, partitions: &[Arc<Partition>], future: &FutureState) {
    let log = partitions
        .iter()
        .find(|it| it.topic_partition() == future.topic_partition);
    let log_end = log.map_or(future.end, |log| log.log_end_offset());
    let partition = DescribeLogDirsPartition {
        partition_index: future.topic_partition.partition.get(),
        partition_size: wire(future.size_bytes),
        offset_lag: log_end.since(future.end).max(0),
        is_future_key: true,
        ..Default::default()
    };
    let name = future.topic_partition.topic.as_str();
    match result.topics.iter_mut().find(|topic| *topic.name == *name) {
        Some(topic) => topic.partitions.push(partition),
        None => result.topics.push(DescribeLogDirsTopic {
            name: name.into(),
            partitions: vec![partition],
            ..Default::default()
        }),
    }
}

fn wire(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
