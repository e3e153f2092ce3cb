//! Reports to health what is wrong in the log directories: corrupt and truncated records, deleted files, strays, logs that
//! cannot be compacted or that expect remote storage, and a checkpoint that cannot be written.
//!
//! A replica whose files another program has deleted takes no more records. It hands over and is refilled if it can
//! ([`crate::withdrawal`]). Otherwise it serves reads from its open files, which may be the last copy.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use config::{REMOTE_STORAGE_KEY, TopicSettings};
use deployment::report::TASKS_TOPIC;
use metadata::image::ConfigResource;
use model::{Fault, FaultCode};
use storage::disk::is_full;
use tokio::time::sleep;

use crate::node::Broker;
use crate::partitions::{Partition, shown};

/// Each check looks at every partition, also on an idle node.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Looking for the files of a partition takes three system calls. With more partitions than this, they take turns.
const FILE_CHECKS_MAX: usize = 1000;
/// How many files or offset ranges a fault names.
const NAMED_MAX: usize = 3;

/// Runs until the task is aborted.
pub(crate) async fn keep_watch(broker: Arc<Broker>) {
    for round in 0.. {
        let broker = broker.clone();
        let _ = tokio::task::spawn_blocking(move || {
            let faults = broker.faults();
            remove_truncated_reports(&broker);
            faults.set(FaultCode::CorruptRecords, Vec::from_iter(corrupt_records(&broker)));
            faults.set(FaultCode::TruncatedRecords, Vec::from_iter(truncated_records(&broker)));
            check_files(&broker, round, FILE_CHECKS_MAX);
            check_replicas(&broker);
            check_strays(&broker);
            faults.set(
                FaultCode::UncleanablePartitions,
                Vec::from_iter(uncleanable_logs(&broker)),
            );
            faults.set(
                FaultCode::IgnoredRemoteStorage,
                Vec::from_iter(ignored_remote_storage(&broker)),
            );
        })
        .await;
        sleep(CHECK_INTERVAL).await;
    }
}

fn corrupt_records(broker: &Broker) -> Option<Fault> {
    let corrupt = broker.partitions().matching(|partition| !partition.damage().is_empty());
    let (id, mut ranges, mut count) = (broker.id(), Vec::new(), 0);
    for partition in &corrupt {
        let damage = partition.damage();
        let named = damage.iter().take(NAMED_MAX - ranges.len());
        ranges.extend(named.map(|it| {
            format!(
                "{} from offset {} up to {}",
                partition.topic_partition(),
                it.from,
                it.to
            )
        }));
        count += damage.len();
    }
    (!ranges.is_empty()).then(|| {
        let detail = format!(
            "Broker {id} has corrupt or missing records in {}. Reads of them fail.",
            first_few(ranges, count)
        );
        let remedy = format!(
            "The broker copies them from another replica if it can, and logs why if it cannot. If another replica is intact, \
             stop broker {id}, move the partition's directory away and start it. Otherwise restore the segment from a backup, \
             or delete the log up to there with `millstream topic trim`. Until then, a consumer that seeks by time can skip them."
        );

        Fault::of_cluster(FaultCode::CorruptRecords, detail, remedy)
            .caused_by(&[id])
            .affecting(corrupt.iter().map(|partition| partition.topic_partition()).collect())
    })
}

/// The topic of the tasks' reports allows unclean elections, because brokers write their reports again.
fn remove_truncated_reports(broker: &Broker) {
    for partition in broker.partitions().matching(|it| it.topic().as_str() == TASKS_TOPIC) {
        if partition.reader().may_have_saved_tails() {
            let saved = partition.with_replica(|replica| replica.log().saved_tails().unwrap_or_default());
            // A file that stays is reported.
            saved.iter().for_each(|path| drop(std::fs::remove_file(path)));
        }
    }
}

fn truncated_records(broker: &Broker) -> Option<Fault> {
    let (mut partitions, mut files) = (Vec::new(), Vec::new());
    for partition in broker.partitions().matching(|it| it.reader().may_have_saved_tails()) {
        // A directory that cannot be listed is a fault of its own.
        let saved = partition.with_replica(|replica| replica.log().saved_tails().unwrap_or_default());
        partitions.extend((!saved.is_empty()).then(|| partition.topic_partition()));
        files.extend(saved);
    }
    files.sort();
    (!files.is_empty()).then(|| {
        let detail = format!(
            "Broker {} discarded records that may have been acknowledged, after an unclean election, a crash of all replicas or corruption. \
             The leader lacks them, or has compacted its log too far to tell. A copy is in {}.",
            broker.id(),
            first_few(files.iter().map(|path| shown(path)), files.len())
        );
        let remedy = "Read the records with `millstream log dump --print-records FILE`, and produce those that you need \
                      again. Skip internal topics and copies that another broker has saved too. In a compacted topic, skip \
                      the keys that have been written or deleted since: their tombstones may be gone. Then delete the files.";

        Fault::of_cluster(FaultCode::TruncatedRecords, detail, remedy)
            .caused_by(&[broker.id()])
            .affecting(partitions)
    })
}

fn uncleanable_logs(broker: &Broker) -> Option<Fault> {
    let all = broker.partitions().all().into_iter();
    let failed =
        Vec::from_iter(all.filter_map(|it| Some((it.topic_partition(), it.cleaning_state().uncleanable.clone()?))));
    let (id, causes) = (
        broker.id(),
        failed
            .iter()
            .map(|(topic_partition, cause)| format!("{topic_partition} ({cause})")),
    );
    (!failed.is_empty()).then(|| {
        let detail = format!(
            "Broker {id} has stopped compacting {}. These logs keep growing.",
            first_few(causes, failed.len())
        );
        let remedy = format!(
            "Remove the cause and restart broker {id}. If a batch cannot be read, `millstream log verify` finds it, and \
             `millstream topic trim` deletes the log up to there."
        );

        Fault::of_cluster(FaultCode::UncleanablePartitions, detail, remedy)
            .caused_by(&[id])
            .affecting(
                failed
                    .iter()
                    .map(|(topic_partition, _)| topic_partition.clone())
                    .collect(),
            )
    })
}

fn ignored_remote_storage(broker: &Broker) -> Option<Fault> {
    let image = broker.view().image;
    let wanting = broker.partitions().matching(|partition| {
        let topic = ConfigResource::topic(partition.topic().as_str());
        TopicSettings::wants_remote_storage(image.configs.get(&topic, REMOTE_STORAGE_KEY).map(|text| &**text))
    });
    let topics = BTreeSet::from_iter(wanting.iter().map(|partition| partition.topic().to_string()));

    (!topics.is_empty()).then(|| {
        let detail = format!(
            "{REMOTE_STORAGE_KEY} is set on {}, but broker {} has no remote storage. It keeps all records on its disk until \
             retention.ms or retention.bytes, and cannot read segments that a Kafka broker has moved away.",
            first_few(topics.iter().cloned(), topics.len()),
            broker.id()
        );
        let remedy = format!(
            "Choose a retention that fits the disk, and set {REMOTE_STORAGE_KEY}=false. If Kafka has segments in remote storage, keep \
             the topic on Kafka brokers instead."
        );

        Fault::of_cluster(FaultCode::IgnoredRemoteStorage, detail, remedy)
            .caused_by(&[broker.id()])
            .affecting(wanting.iter().map(|partition| partition.topic_partition()).collect())
    })
}

/// Lists the first of `count` names.
fn first_few(names: impl IntoIterator<Item = String>, count: usize) -> String {
    let mut names: Vec<String> = names.into_iter().take(NAMED_MAX).collect();
    let others = count - names.len();
    names.extend((others > 0).then(|| format!("and {others} more")));
    names.join(", ")
}

/// Writes the in-sync epochs again where that has failed. A full disk is a fault of its own.
fn unwritten_checkpoints(broker: &Broker) -> impl Iterator<Item = Fault> {
    let (id, failures) = (broker.id(), broker.directories().write_in_sync_epochs(&[]));
    let failures = failures.into_iter().filter(|(_, error)| !is_full(error));
    failures.map(move |(directory, error)| {
        let detail = format!(
            "Broker {id} cannot write in-sync-epoch-checkpoint in {}: {error}. After a crash of all nodes, an election \
             could prefer an older log.",
            shown(&directory)
        );
        let remedy = "Check the directory's permissions and the broker's limit of open files. The broker keeps trying.";

        Fault::of_cluster(FaultCode::OfflineDirectory, detail, remedy).caused_by(&[id])
    })
}

/// A partition whose turn it is not looks for its files before it takes the next record.
fn check_files(broker: &Broker, round: usize, checks_max: usize) {
    let partitions = broker.partitions().all();
    let turns = partitions.len().div_ceil(checks_max);

    for (index, partition) in partitions.iter().enumerate() {
        if index % turns == round % turns {
            partition.check_files();
        } else {
            partition.postpone_file_check();
        }
    }
}

fn check_replicas(broker: &Broker) {
    let unlinked = broker.partitions().matching(Partition::is_unlinked);
    let partitions = Vec::from_iter(unlinked.iter().map(|partition| partition.topic_partition()));
    let id = broker.id();
    let fault = (!partitions.is_empty()).then(|| {
        let detail =
            format!("Files of partitions were deleted while broker {id} had them open. These replicas take no writes.");
        let remedy = format!(
            "A replica is refilled once the others can do without it. If it is the only one, copy its records with a \
             consumer before you restart broker {id}."
        );

        Fault::of_cluster(FaultCode::OfflineDirectory, detail, remedy)
            .caused_by(&[id])
            .affecting(partitions)
    });
    let faults = fault.into_iter().chain(unwritten_checkpoints(broker));
    broker.faults().set(FaultCode::OfflineDirectory, faults.collect());
}

fn check_strays(broker: &Broker) {
    let (id, now) = (broker.id(), broker.clock().monotonic());
    let partitions = broker.directories().sweep_strays(&broker.view().image, now);
    let fault = (!partitions.is_empty()).then(|| {
        let detail = format!(
            "Broker {id} keeps logs that the metadata does not assign to it, in directories that end in -stray."
        );
        let remedy = "If these topics were deleted or are complete on other brokers, delete the directories. No restart is needed.";

        Fault::of_cluster(FaultCode::StrayPartitions, detail, remedy)
            .caused_by(&[id])
            .affecting(partitions)
    });
    broker.faults().set(FaultCode::StrayPartitions, Vec::from_iter(fault));
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::path::Path;

    use model::{ErrorCode, LeaderEpoch};
    use storage::{LogOptions, Origin, Wait};

    use super::*;
    use crate::fixture::{broker, lead, one_record};

    const SEGMENT: &str = "00000000000000000000.log";

    #[tokio::test]
    async fn a_checkpoint_of_epochs_that_cannot_be_written_is_a_fault_until_it_is_written() {
        let temporary = tempfile::tempdir().unwrap();
        let broker = broker(temporary.path());
        let name = lead(&broker, "a", LogOptions::default(), |_| {}).topic_partition();
        let checkpoint = temporary.path().join("in-sync-epoch-checkpoint");
        fs::create_dir(&checkpoint).unwrap();
        let failures = broker
            .directories()
            .write_in_sync_epochs(&[(name, LeaderEpoch::new(7))]);
        assert_eq!(failures.len(), 1);
        check_replicas(&broker);
        assert!(String::from_utf8_lossy(&broker.faults().encode()).contains("cannot write in-sync-epoch-checkpoint"));

        fs::remove_dir(&checkpoint).unwrap();
        check_replicas(&broker);
        assert!(broker.faults().encode().is_empty());
        assert_eq!(fs::read_to_string(checkpoint).unwrap(), "0\n1\na 0 7\n");
    }

    #[tokio::test]
    async fn corruption_is_reported_with_its_first_ranges_and_the_number_of_others() {
        let temporary = tempfile::tempdir().unwrap();
        let broker = broker(temporary.path());
        let partition = lead(&broker, "a", LogOptions::default(), |_| {});
        let (batch, now) = one_record(&broker);
        for _ in 0..11 {
            let (_, committed) = partition.append(&batch, Origin::Client, now, true).unwrap();
            committed.unwrap().await.unwrap().unwrap();
        }
        assert!(corrupt_records(&broker).is_none());

        let segment = temporary.path().join("a-0").join(SEGMENT);
        let mut bytes = fs::read(&segment).unwrap();
        for offset in [1, 3, 5, 7, 9] {
            bytes[(offset + 1) * batch.len() - 2] ^= 1;
        }
        fs::write(&segment, bytes).unwrap();
        partition
            .read(model::Offset::new(1), 1000, true, Wait::Allowed)
            .err()
            .unwrap();
        assert_eq!(
            corrupt_records(&broker).unwrap().detail.split_once(" in ").unwrap().1,
            "a-0 from offset 1 up to 2, a-0 from offset 3 up to 4, a-0 from offset 5 up to 6, and 2 more. Reads of them fail."
        );
    }

    #[tokio::test]
    async fn truncated_records_are_a_fault_unless_they_are_reports_of_tasks() {
        for (topic, is_fault) in [("a", true), (TASKS_TOPIC, false)] {
            let temporary = tempfile::tempdir().unwrap();
            let broker = broker(temporary.path());
            let partition = lead(&broker, topic, LogOptions::default(), |_| {});
            let (batch, now) = one_record(&broker);
            partition.append(&batch, Origin::Client, now, false).unwrap();
            let saved = partition.with_replica(|it| it.log().save_tail(model::Offset::ZERO, LeaderEpoch::ZERO));
            saved.unwrap();
            remove_truncated_reports(&broker);
            assert_eq!(truncated_records(&broker).is_some(), is_fault, "{topic}");
        }
    }

    #[tokio::test]
    async fn a_log_that_the_cleaner_has_given_up_is_a_fault() {
        let temporary = tempfile::tempdir().unwrap();
        let broker = broker(temporary.path());
        let partition = lead(&broker, "a", LogOptions::default(), |_| {});
        assert_eq!(uncleanable_logs(&broker), None);
        partition.cleaning_state().uncleanable = Some("the cause".to_owned());
        let fault = uncleanable_logs(&broker).unwrap();
        assert!(
            fault.detail.contains("stopped compacting a-0 (the cause)."),
            "{fault:?}"
        );
    }

    #[tokio::test]
    async fn a_log_whose_files_are_gone_refuses_writes_and_serves_reads() {
        let accidents: [fn(&Path) -> std::io::Result<()>; 4] = [
            |folder| fs::remove_dir_all(folder),
            |folder| fs::rename(folder, folder.with_file_name("elsewhere")),
            |folder| fs::remove_file(folder.join(SEGMENT)),
            |folder| fs::remove_file(folder.join(SEGMENT)).and_then(|()| fs::write(folder.join(SEGMENT), "")),
        ];
        for accident in accidents {
            let temporary = tempfile::tempdir().unwrap();
            let broker = broker(temporary.path());
            let partition = lead(&broker, "a", LogOptions::default(), |_| {});
            let (batch, now) = one_record(&broker);
            let append = || partition.append(&batch, Origin::Client, now, true);
            check_files(&broker, 0, FILE_CHECKS_MAX);
            check_replicas(&broker);
            append().unwrap().1.unwrap().await.unwrap().unwrap();
            assert!(broker.faults().encode().is_empty());

            accident(&temporary.path().join("a-0")).unwrap();
            check_files(&broker, 1, FILE_CHECKS_MAX);
            check_replicas(&broker);
            assert_eq!(append().unwrap_err().code, ErrorCode::KafkaStorageError);
            let read = partition.read(model::Offset::ZERO, 1000, true, Wait::Allowed).unwrap();
            assert_eq!(read.records.len(), batch.len());
            assert!(!broker.faults().encode().is_empty());
        }
    }

    #[tokio::test]
    async fn partitions_take_turns_to_look_for_their_files_and_none_takes_a_record_before_it_has_looked() {
        let temporary = tempfile::tempdir().unwrap();
        let broker = broker(temporary.path());
        let partitions = ["a", "b", "c"].map(|topic| lead(&broker, topic, LogOptions::default(), |_| {}));
        let unlinked = || partitions.each_ref().map(|partition| partition.is_unlinked());
        for folder in ["a-0", "b-0", "c-0"] {
            fs::remove_dir_all(temporary.path().join(folder)).unwrap();
        }

        check_files(&broker, 0, 1);
        assert_eq!(unlinked(), [true, false, false]);

        let (batch, now) = one_record(&broker);
        let refusal = partitions[2].append(&batch, Origin::Client, now, true).unwrap_err();
        assert_eq!(refusal.code, ErrorCode::KafkaStorageError);
        assert_eq!(unlinked(), [true, false, true]);

        check_files(&broker, 1, 1);
        assert_eq!(unlinked(), [true; 3]);
    }
}
