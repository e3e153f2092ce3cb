//! Reads the point that a topic is restored from.

use std::collections::{BTreeMap, BTreeSet};

use archive::commands::RestoreProblem;
use archive::{
    ArchivedLog, ChoiceError, Contents, Host, Point, PointId, ReadError, SourceError, StoreError, TopicSource,
};
use coordinator::LoadError;
use coordinator::archived::{Commits, TopicOffsets};
use deployment::TopicPlugins;
use deployment::records::{DEPLOYMENTS_TOPIC, DeploymentsKey, decode_value, is_same_topic};
use model::causes::describe;
use model::record_batch::{Batch, BatchError, Batches, DecompressionLimit, RecordReader};
use model::{ErrorCode, ProducerId, TopicId, TopicName};

use crate::archiver::Archiver;
use crate::internal_topics::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC};
use crate::placement::restored_ids;

/// A topic that is restored again and again forgets its oldest ids.
const RESTORED_IDS_MAX: usize = 100;

#[derive(Debug, thiserror::Error)]
pub(super) enum RestoreError {
    #[error(transparent)]
    Source(#[from] SourceError),
    #[error(transparent)]
    Choice(#[from] ChoiceError),
    #[error("the backup has no topic {0}")]
    NoTopic(TopicName),
    #[error(
        "the topic was deleted and created again, and the earlier one was larger: choose it with --at {earlier}, or the later one \
         with --at {later}"
    )]
    Ambiguous { earlier: PointId, later: PointId },
    #[error("the topic needs the {needed} partitions that the backup has, and it has {found}")]
    TooFewPartitions { found: usize, needed: usize },
    #[error("the records of {0} begin at too high an offset for the restore of a single topic")]
    FarStart(TopicName),
    #[error("cannot read the metadata of the backup point: {0}")]
    Metadata(String),
    #[error(transparent)]
    Read(#[from] ReadError),
    #[error("cannot decode the archived records")]
    Batch(#[from] BatchError),
    #[error("cannot decode the archived offsets and transactions")]
    Load(#[from] LoadError),
    #[error("cannot bind the plugins of the topic: {0}")]
    Plugins(String),
    #[error("cannot store the id of the original topic: {0}")]
    Ids(client::Error),
    #[error("group {0} has consumers: stop them, so that it can take its offsets")]
    ActiveGroup(String),
    #[error(transparent)]
    Offsets(#[from] client::Error),
    #[error("cannot write the log: {0}")]
    Log(ErrorCode),
}

impl From<StoreError> for RestoreError {
    fn from(error: StoreError) -> Self {
        RestoreError::Read(error.into())
    }
}

impl RestoreError {
    pub(super) fn problem(&self) -> RestoreProblem {
        RestoreProblem {
            cause: describe(self),
            is_lasting: !matches!(
                self,
                RestoreError::Read(ReadError::Store(_))
                    | RestoreError::Log(_)
                    | RestoreError::Plugins(_)
                    | RestoreError::Ids(_)
                    | RestoreError::ActiveGroup(_)
                    | RestoreError::Offsets(_)
            ),
        }
    }
}

impl Archiver {
    pub(super) async fn read_source(&self, source: &TopicSource) -> Result<Contents, RestoreError> {
        let point = self.point_of(source).await?;
        check_whole(source, &point)?;
        Ok(archive::read_contents(&self.host, &point).await?)
    }

    /// The ids that the original has had, oldest first.
    pub(super) async fn original_ids(&self, source: &TopicSource) -> Result<Vec<TopicId>, RestoreError> {
        let image = self.image_of(&self.point_of(source).await?).await?;
        let topic = image.topics.by_name(source.topic.as_str());
        let topic = topic.ok_or_else(|| RestoreError::NoTopic(source.topic.clone()))?;

        let mut ids = restored_ids(&image, topic.name.as_str());
        ids.push(topic.id);
        Ok(ids.split_off(ids.len().saturating_sub(RESTORED_IDS_MAX)))
    }

    async fn point_of(&self, source: &TopicSource) -> Result<Point, RestoreError> {
        let point = archive::read_point(&self.host, source.point).await?;
        Ok(point.ok_or(ChoiceError::Unknown(source.point))?)
    }

    /// The producers whose commit was decided at the point. It has been acknowledged, so it counts although markers are missing.
    pub(super) async fn committing_producers(&self, contents: &Contents) -> Result<BTreeSet<ProducerId>, RestoreError> {
        let mut commits = Commits::default();
        for log in logs_of(contents, TRANSACTIONS_TOPIC) {
            self.replay(log, |batch| commits.replay(batch)).await?;
        }
        Ok(commits.into_producers())
    }

    /// The partitions and offsets of each group.
    pub(super) async fn group_offsets(
        &self,
        contents: &Contents,
        topic: &TopicName,
    ) -> Result<BTreeMap<String, Vec<(i32, i64)>>, RestoreError> {
        let committing = self.committing_producers(contents).await?;
        let mut groups: BTreeMap<String, Vec<(i32, i64)>> = BTreeMap::new();

        for log in logs_of(contents, OFFSETS_TOPIC) {
            let mut offsets = TopicOffsets::new(topic.as_str().into());
            self.replay(log, |batch| offsets.replay(batch)).await?;
            for (group, partition, offset) in offsets.finish(&committing) {
                groups.entry(group.to_string()).or_default().push((partition, offset));
            }
        }
        Ok(groups)
    }

    /// The validator, the serdes and the partitioner that the topic of `log` had at the point.
    pub(super) async fn plugins_of(
        &self,
        contents: &Contents,
        log: &ArchivedLog,
    ) -> Result<Option<TopicPlugins>, RestoreError> {
        let key = DeploymentsKey::Topic(log.topic.clone()).encode();
        let mut value = None;
        let mut take = |batch: Batch<'_>| {
            let mut records = RecordReader::new(batch, DecompressionLimit::DEFAULT)?;
            while let Some(record) = records.next_record()? {
                if record.key == Some(&key) {
                    value = record.value.map(<[u8]>::to_vec);
                }
            }
            Ok(())
        };
        for deployments in logs_of(contents, DEPLOYMENTS_TOPIC) {
            self.replay(deployments, &mut take).await?;
        }

        let bound = value.map(|value| decode_value::<TopicPlugins>(&value)).transpose();
        let bound = bound.map_err(|error| RestoreError::Plugins(error.to_string()))?;
        Ok(bound.filter(|bound| bound.topic_id.is_none_or(|id| is_same_topic(id, log.topic_id))))
    }

    pub(super) async fn replay(
        &self,
        log: &ArchivedLog,
        mut take: impl FnMut(Batch<'_>) -> Result<(), LoadError>,
    ) -> Result<(), RestoreError> {
        for piece in &log.pieces {
            let _permit = self
                .host
                .reserve(usize::try_from(piece.size_bytes).unwrap_or(usize::MAX))
                .await;
            let (records, _) = archive::restore_piece(&self.host, log.key(), piece).await?;
            for batch in Batches::new(&records) {
                take(batch?)?;
            }
        }
        Ok(())
    }
}

pub(super) fn check_whole(source: &TopicSource, point: &Point) -> Result<(), ChoiceError> {
    source.gap_in(point).map_or(Ok(()), |gap| {
        Err(ChoiceError::Partial {
            point: point.id,
            partition: gap.name().to_string(),
            reason: gap.reason.clone(),
        })
    })
}

pub(super) fn logs_of<'a>(contents: &'a Contents, topic: &str) -> Vec<&'a ArchivedLog> {
    contents
        .logs
        .values()
        .filter(|log| log.topic.as_str() == topic)
        .collect()
}
