//! Tests of log directories on a real disk.

use model::ErrorCode;
use model::record_batch::{BatchBuilder, BatchOptions};
use protocol::internal_records::metadata::{MetadataRecord, RemoveTopicRecord, TopicRecord};
use storage::log_directory::{MetaProperties, format};
use storage::{Origin, RealDisk, Wait};

use super::*;
use crate::fixture::leader;
use crate::testing;

const DELAY: Duration = Duration::from_secs(60);

pub(super) fn directories(root: &std::path::Path) -> LogDirectories {
    let properties = MetaProperties {
        version: 1,
        cluster_id: Some("c".to_owned()),
        node_id: Some(BrokerId::new(1)),
        directory_id: Some(Uuid::from_bytes([9; 16])),
    };
    format(&RealDisk, root, &properties).unwrap();
    let directory = testing::open(root, Uuid::from_bytes([8; 16]));
    LogDirectories::new(vec![directory], DELAY).unwrap()
}

fn folders(root: &std::path::Path) -> Vec<String> {
    let entries = RealDisk.list(root).unwrap().into_iter();
    entries
        .filter(|entry| entry.is_directory)
        .map(|entry| entry.name)
        .collect()
}

#[test]
fn a_folder_with_the_id_of_another_topic_that_is_there_is_left_alone() {
    let temporary = tempfile::tempdir().unwrap();
    let directories = directories(temporary.path());
    let (mine, other, gone) = (
        Uuid::from_bytes([1; 16]),
        Uuid::from_bytes([2; 16]),
        Uuid::from_bytes([0xf3; 16]),
    );
    let mut replay = metadata::Replay::default();
    for (name, topic_id) in [("t", mine), ("u", other)] {
        let topic = TopicRecord {
            name: name.into(),
            topic_id,
            ..TopicRecord::default()
        };
        replay.record(&MetadataRecord::from(topic)).unwrap();
    }
    let image = replay.take().unwrap().1;
    let place = TopicPartition {
        topic: TopicName::new("t").unwrap(),
        partition: PartitionIndex::new(0),
    };
    let refused = |id: Uuid| {
        let folder = temporary.path().join("t-0");
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(folder.join("partition.metadata"), format!("version: 0\ntopic_id: {id}")).unwrap();
        directories.refuse_foreign(&place, &image)
    };
    assert!(directories.refuse_foreign(&place, &image).is_ok(), "no folder");
    assert!(refused(mine).is_ok());
    assert!(refused(gone).is_ok(), "a topic of this name that was deleted");
    assert!(matches!(refused(other), Err(LogDirectoriesError::Foreign(_))));
    directories
        .set_strays_aside(&image, BrokerId::new(1), Monotonic::default())
        .unwrap();
    assert_eq!(folders(temporary.path()), ["t-0"]);
}

#[test]
fn only_the_stray_directory_of_a_topic_whose_deletion_is_recorded_is_removed() {
    let temporary = tempfile::tempdir().unwrap();
    let directories = directories(temporary.path());
    let mut replay = metadata::Replay::default();
    for (name, byte) in [("deleted", 1), ("moved", 2), ("unknown", 3)] {
        let (topic_id, folder) = (Uuid::from_bytes([byte; 16]), temporary.path().join(format!("{name}-0")));
        std::fs::create_dir(&folder).unwrap();
        std::fs::write(
            folder.join("partition.metadata"),
            format!("version: 0\ntopic_id: {topic_id}"),
        )
        .unwrap();
        let topic = TopicRecord {
            name: name.into(),
            topic_id,
            ..TopicRecord::default()
        };
        if name != "unknown" {
            replay.record(&topic.into()).unwrap();
        }
    }
    let deletion = RemoveTopicRecord {
        topic_id: Uuid::from_bytes([1; 16]),
        ..RemoveTopicRecord::default()
    };
    replay.record(&deletion.into()).unwrap();
    let now = Monotonic::default();
    directories
        .set_strays_aside(replay.image(), BrokerId::new(1), Monotonic::default())
        .unwrap();
    let kept = directories.sweep_strays(replay.image(), now);
    assert_eq!(
        Vec::from_iter(kept.iter().map(ToString::to_string)),
        ["moved-0", "unknown-0"]
    );
    directories.unlink_due(now);
    assert_eq!(folders(temporary.path()).len(), 3);
    directories.unlink_due(now.plus(DELAY));
    assert_eq!(folders(temporary.path()).len(), 2);
    assert_eq!(directories.sweep_strays(replay.image(), now), kept);
}

#[test]
fn a_log_that_was_set_aside_comes_back_once_its_topic_is_known_again() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path();
    let directories = two_directories(root);
    let [first, second] = HERE.map(|id| root.join(id.to_string()));
    let at = Placement::At(Uuid::from_bytes([HERE[1]; 16]));
    let log = open(&directories, 0, at).unwrap();
    std::fs::write(log.join("of-this-log"), "").unwrap();
    // The metadata of another cluster.
    directories
        .set_strays_aside(&Image::default(), BrokerId::new(1), Monotonic::default())
        .unwrap();
    let [aside] = &folders(&second)[..] else {
        panic!("one folder")
    };
    assert!(aside.ends_with("-stray"), "{aside}");
    drop(directories);

    // If a directory is missing, the log may be in it.
    let directories = two_directories(root).with(vec![root.join("missing")], &first);
    assert!(open(&directories, 0, Placement::WhereItWas).is_err());
    drop(directories);
    let directories = two_directories(root);
    assert_eq!(open(&directories, 1, Placement::Anywhere).unwrap(), first.join("t-1"));
    assert_eq!(open(&directories, 0, Placement::WhereItWas).unwrap(), log);
    assert!(log.join("of-this-log").exists());
    assert_eq!(folders(&second), ["t-0"]);

    // With two stray logs, the correct one cannot be determined.
    let names = ["1", "2"].map(|digit| format!("t-0.{}-stray", digit.repeat(32)));
    std::fs::create_dir(second.join(&names[1])).unwrap();
    std::fs::copy(
        log.join("partition.metadata"),
        second.join(&names[1]).join("partition.metadata"),
    )
    .unwrap();
    std::fs::rename(&log, second.join(&names[0])).unwrap();
    drop(directories);
    let directories = two_directories(root);
    let refused = open(&directories, 0, Placement::WhereItWas).unwrap_err().to_string();
    assert!(names.iter().all(|name| refused.contains(name)), "{refused}");
    assert_eq!(folders(&second), names);
}

#[test]
fn a_partition_that_was_never_opened_is_deleted_with_its_topic() {
    let temporary = tempfile::tempdir().unwrap();
    let directories = directories(temporary.path());
    let place = TopicPartition {
        topic: TopicName::new("t").unwrap(),
        partition: PartitionIndex::new(0),
    };
    let (id, other) = (Uuid::from_bytes([1; 16]), Uuid::from_bytes([2; 16]));
    directories.lock().directories[0]
        .log_directory
        .create_partition(&place, id)
        .unwrap();
    let at = |millis| Monotonic::from_start(Duration::from_millis(millis));
    let now = at(1_000);

    directories.delete(&place, other, now).unwrap();
    assert_eq!(folders(temporary.path()), ["t-0"]);
    directories.delete(&place, id, now).unwrap();
    let [aside] = &folders(temporary.path())[..] else {
        panic!("one folder")
    };
    assert!(aside.starts_with("t-0.") && aside.ends_with("-delete"), "{aside}");
    directories.unlink_due(at(60_999));
    assert_eq!(folders(temporary.path()).len(), 1);
    directories.unlink_due(at(61_000));
    assert!(folders(temporary.path()).is_empty());
    directories.delete(&place, id, now).unwrap();
}

#[test]
fn opening_again_counts_a_partition_once() {
    let temporary = tempfile::tempdir().unwrap();
    let directories = directories(temporary.path());
    let (topic, id) = (TopicName::new("t").unwrap(), Uuid::from_bytes([1; 16]));
    for _ in 0..2 {
        let options = LogOptions::default();
        let index = PartitionIndex::new(0);
        let opened = directories.open(&topic, id, index, Placement::Anywhere, options, Timestamp::default());
        opened.unwrap();
    }
    assert_eq!(directories.lock().directories[0].partitions, 1);
}

const HERE: [u8; 2] = [9, 10];

/// Opens two directories with the ids [`HERE`], creating them if necessary.
fn two_directories(root: &Path) -> LogDirectories {
    let opened = HERE.map(|id| {
        let path = root.join(id.to_string());
        let properties = MetaProperties {
            version: 1,
            cluster_id: Some("c".to_owned()),
            node_id: Some(BrokerId::new(1)),
            directory_id: Some(Uuid::from_bytes([id; 16])),
        };
        if !path.exists() {
            format(&RealDisk, &path, &properties).unwrap();
        }
        testing::open(&path, Uuid::from_bytes([8; 16]))
    });
    LogDirectories::new(opened.into(), DELAY)
        .unwrap()
        .with(Vec::new(), &root.join(HERE[0].to_string()))
}

fn open(directories: &LogDirectories, index: i32, placement: Placement) -> Result<PathBuf, LogDirectoriesError> {
    let (topic, id) = (TopicName::new("t").unwrap(), Uuid::from_bytes([1; 16]));
    let (index, options) = (PartitionIndex::new(index), LogOptions::default());
    let log = directories.open(&topic, id, index, placement, options, Timestamp::default())?;
    Ok(log.directory().to_owned())
}

#[test]
fn a_log_is_opened_at_once_only_where_a_single_folder_says_whose_it_is() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path();
    let directories = two_directories(root);
    let [first, second] = HERE.map(|id| root.join(id.to_string()).join("t-0"));
    let place = TopicPartition {
        topic: TopicName::new("t").unwrap(),
        partition: PartitionIndex::new(0),
    };
    let (id, options) = (Uuid::from_bytes([1; 16]), LogOptions::default());
    let is_settled = || {
        let opened = directories.open_settled(&place, id, &options, Timestamp::default());
        opened.unwrap().is_some()
    };
    let name_topic = |folder: &Path, id: &str| {
        std::fs::create_dir_all(folder).unwrap();
        let text = format!("version: 0\ntopic_id: {id}");
        std::fs::write(folder.join("partition.metadata"), text).unwrap();
    };
    assert!(!is_settled(), "there is no log");
    assert_eq!(open(&directories, 0, Placement::Anywhere).unwrap(), first);
    assert!(is_settled());
    assert_eq!(directories.lock().directories[0].partitions, 1);

    std::fs::write(first.join("move"), "").unwrap();
    assert!(!is_settled(), "it may have moved");
    std::fs::remove_file(first.join("move")).unwrap();
    name_topic(&second, &id.to_string());
    assert!(!is_settled(), "there are two");
    name_topic(&second, &Uuid::from_bytes([2; 16]).to_string());
    assert!(!is_settled(), "the other one is of another topic");
    std::fs::remove_dir_all(&second).unwrap();
    assert!(is_settled());
    std::fs::write(first.join("00000000000000000000.log"), "records").unwrap();
    name_topic(&first, "damaged");
    assert!(!is_settled());
}

#[test]
fn a_failed_directory_is_told_of_once_and_nothing_is_looked_for_or_made_there() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path();
    let directories = two_directories(root);
    let [first, second] = HERE.map(|id| root.join(id.to_string()));
    let ids = HERE.map(|id| Uuid::from_bytes([id; 16]));
    assert_eq!(open(&directories, 0, Placement::Anywhere).unwrap(), first.join("t-0"));
    assert_eq!(open(&directories, 1, Placement::Anywhere).unwrap(), second.join("t-1"));
    assert_eq!(
        open(&directories, 2, Placement::At(ids[1])).unwrap(),
        second.join("t-2")
    );
    assert_eq!(directories.figures().offline, 0);

    let disk = directories.lock().directories[1].log_directory.disk().clone();
    disk.fail(FailureKind::Dead, "on purpose");
    let failed: Vec<_> = directories.take_failures();
    let [failed] = &failed[..] else {
        panic!("one has failed")
    };
    assert!(failed.path == second && !failed.holds_metadata);
    assert!(directories.take_failures().is_empty());
    assert_eq!(directories.offline_ids(), [ids[1]]);
    assert_eq!(directories.figures().offline, 1);
    assert!(directories.has_writable());

    // An existing log is not recreated in another directory.
    for placement in [Placement::At(ids[1]), Placement::WhereItWas] {
        let refused = open(&directories, 1, placement);
        assert!(matches!(refused, Err(LogDirectoriesError::Offline)), "{placement:?}");
    }
    for index in 3..6 {
        let path = open(&directories, index, Placement::Anywhere).unwrap();
        assert_eq!(path, first.join(format!("t-{index}")));
    }
    assert_eq!(open(&directories, 0, Placement::WhereItWas).unwrap(), first.join("t-0"));
    directories.write_checkpoints(&[]).unwrap();
    directories.mark_clean(5).unwrap();
    let clean = storage::log_directory::CLEAN_SHUTDOWN_FILE;
    assert!(first.join(clean).exists() && !second.join(clean).exists());

    directories.lock().directories[0]
        .log_directory
        .disk()
        .fail(FailureKind::Dead, "on purpose");
    assert!(directories.take_failures()[0].holds_metadata && !directories.has_writable());
}

#[test]
fn a_log_with_a_second_copy_in_another_directory_is_not_opened_until_one_is_gone() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path();
    let [first, second] = HERE.map(|id| root.join(id.to_string()));
    let directories = two_directories(root);
    let ids = HERE.map(|id| Uuid::from_bytes([id; 16]));
    let log = open(&directories, 0, Placement::At(ids[0])).unwrap();
    open(&directories, 1, Placement::At(ids[1])).unwrap();
    drop(directories);
    let mut batch = BatchBuilder::new(BatchOptions::default());
    batch.append(Timestamp::default(), None, Some(b"v"), &[]).unwrap();
    std::fs::write(log.join("00000000000000000000.log"), batch.build().unwrap()).unwrap();
    // An old copy that was restored manually.
    std::fs::create_dir(second.join("t-0")).unwrap();
    for file in ["partition.metadata", "00000000000000000000.log"] {
        std::fs::copy(log.join(file), second.join("t-0").join(file)).unwrap();
    }

    let directories = two_directories(root);
    for placement in [Placement::Anywhere, Placement::WhereItWas, Placement::At(ids[0])] {
        let refused = open(&directories, 0, placement).unwrap_err().to_string();
        for directory in [&first, &second] {
            let folder = directory.join("t-0").display().to_string();
            assert!(refused.contains(&folder), "{placement:?}: {refused}");
        }
    }
    assert_eq!(folders(&first), ["t-0"]);
    assert_eq!(folders(&second), ["t-0", "t-1"], "nothing is set aside");
    assert_eq!(
        open(&directories, 1, Placement::At(ids[1])).unwrap(),
        second.join("t-1")
    );

    std::fs::rename(second.join("t-0"), root.join("old")).unwrap();
    assert_eq!(open(&directories, 0, Placement::At(ids[0])).unwrap(), first.join("t-0"));
}

#[test]
fn what_was_in_a_directory_that_is_missing_at_the_start_is_not_made_anew() {
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path();
    let directories = two_directories(root).with(vec![root.join("missing")], &root.join(HERE[0].to_string()));
    assert!(matches!(
        open(&directories, 0, Placement::WhereItWas),
        Err(LogDirectoriesError::Offline)
    ));
    assert!(matches!(
        open(&directories, 0, Placement::At(Uuid::from_bytes([77; 16]))),
        Err(LogDirectoriesError::Offline)
    ));
    open(&directories, 0, Placement::Anywhere).unwrap();
    assert_eq!(directories.figures().offline, 1);
    let states = directories.states();
    let offline: Vec<bool> = states.iter().map(|state| state.is_offline).collect();
    assert_eq!(offline, [false, false, true]);
}

#[tokio::test]
async fn a_partition_in_a_read_only_directory_is_read_and_one_in_a_dead_one_is_not() {
    let temporary = tempfile::tempdir().unwrap();
    let directories = directories(temporary.path());
    let (topic, topic_id, index) = (
        TopicName::new("t").unwrap(),
        Uuid::from_bytes([1; 16]),
        PartitionIndex::new(0),
    );
    let (options, now) = (LogOptions::default(), Timestamp::from_millis(1));
    let log = directories
        .open(&topic, topic_id, index, Placement::Anywhere, options, now)
        .unwrap();
    let disk = log.disk().clone();
    let partition = leader((topic, topic_id, index), log, Arc::default());
    let batch = || {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder.append(now, None, Some(b"v"), &[]).unwrap();
        builder.build().unwrap()
    };
    let append = || {
        let appended = partition.append(&batch(), Origin::Client, now, true);
        appended.map(|(_, committed)| committed).map_err(|refusal| refusal.code)
    };
    let read = || {
        let read = partition.read(model::Offset::ZERO, 1 << 20, true, Wait::Allowed);
        read.map(|slice| slice.records.len()).map_err(|refusal| refusal.code)
    };
    append().unwrap().unwrap().await.unwrap().unwrap();
    let size = read().unwrap();
    assert!(size > 0);
    // The batch is not synced yet, so its waiter gets an error.
    disk.fail(FailureKind::ReadOnly, "on purpose");
    assert_eq!(append().err(), Some(ErrorCode::KafkaStorageError));
    partition.directory_failed();
    assert_eq!(read(), Ok(size));
    assert!(!partition.is_offline() && !partition.is_writable() && !partition.has_uncommitted());
    partition.close().unwrap();
    disk.fail(FailureKind::Dead, "on purpose");
    assert_eq!(read(), Err(ErrorCode::KafkaStorageError));
}
