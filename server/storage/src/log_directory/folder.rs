//! Partition directory names: `TOPIC-N`, with a suffix if the directory is not in use.

use model::{PartitionIndex, TopicName, TopicPartition, Uuid};

/// The maximum length of a directory name. Kafka truncates the topic name to fit.
const NAME_LENGTH_MAX: usize = 255;

/// The kind of a partition directory.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum FolderKind {
    /// A partition's log in use.
    Partition,
    /// To be removed.
    Deleted,
    /// Not known to the metadata; kept.
    Stray,
    /// A replica being moved from another log directory of the node.
    Future,
}

impl FolderKind {
    fn suffix(self) -> &'static str {
        match self {
            FolderKind::Partition => "",
            FolderKind::Deleted => "-delete",
            FolderKind::Stray => "-stray",
            FolderKind::Future => "-future",
        }
    }
}

/// A partition directory inside a log directory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Folder {
    pub name: String,
    /// The topic name may be truncated if the directory is not in use.
    pub partition: TopicPartition,
    pub kind: FolderKind,
}

impl Folder {
    /// Returns `None` if `name` is not a partition directory name.
    #[must_use]
    pub fn parse(name: &str) -> Option<Folder> {
        let set_aside = [FolderKind::Deleted, FolderKind::Stray, FolderKind::Future]
            .into_iter()
            .find_map(|kind| Some((kind, name.strip_suffix(kind.suffix())?.rsplit_once('.')?)))
            .filter(|(_, (_, unique))| unique.len() == 32 && unique.bytes().all(|byte| byte.is_ascii_hexdigit()));
        let (kind, partition) = match set_aside {
            Some((kind, (partition, _))) => (kind, partition),
            None => (FolderKind::Partition, name),
        };
        let (topic, number) = partition.rsplit_once('-')?;
        if number.is_empty() || !number.bytes().all(|byte| byte.is_ascii_digit()) {
            return None;
        }
        let partition = TopicPartition {
            topic: TopicName::new(topic).ok()?,
            partition: PartitionIndex::from_wire(number.parse().ok()?)?,
        };
        Some(Folder {
            name: name.to_owned(),
            partition,
            kind,
        })
    }
}

pub(super) fn set_aside_name(partition: &TopicPartition, unique: Uuid, kind: FolderKind) -> String {
    let unique: String = unique.as_bytes().iter().map(|byte| format!("{byte:02x}")).collect();
    let suffix = format!("-{}.{unique}{}", partition.partition, kind.suffix());
    let room = NAME_LENGTH_MAX.saturating_sub(suffix.len());
    let topic: String = partition.topic.as_str().chars().take(room).collect();
    format!("{topic}{suffix}")
}
