//! Plans a migration before anything is written: validates the source, and determines the target metadata and the
//! notices.

use std::collections::BTreeMap;

use config::{KeySupport, REMOTE_STORAGE_KEY, Scope, TopicSettings, lookup};
use metadata::image::{ConfigResource, ConfigResourceType, Image};
use model::{BrokerId, ControllerEpoch, DirectoryId, LeaderEpoch, TopicPartition, Uuid};
use protocol::internal_records::metadata::MetadataRecord;
use raft::{KRaftVersion, ReplicaKey, SnapshotId, Voter, VoterEndpoint, VoterSet};
use storage::log_directory::{FolderKind, MetaProperties};
use storage::transfer::{Inventory, LeftOut, PartitionFolder};

use super::Direction;
use super::groups::OtherGroups;
use super::notice::Notice;
use super::source::SourceMetadata;

/// The lowest metadata.version that can store the voter set in the log (3.9-IV0).
const LEAST_WITH_VOTERS: i16 = 21;
/// The prefixes of Millstream-specific topics and configuration keys.
const OWN_TOPICS: &str = "__millstream_";
const OWN_KEYS: &str = "millstream.";

/// The data read from a stopped node.
#[derive(Clone, Copy, Debug)]
pub struct Source<'a> {
    /// The properties of the log directory.
    pub properties: &'a MetaProperties,
    /// The properties of the metadata log directory.
    pub metadata_properties: &'a MetaProperties,
    pub metadata: &'a SourceMetadata,
    pub inventory: &'a Inventory,
    pub groups: &'a OtherGroups,
}

/// A migration plan.
#[derive(Clone, Debug)]
pub struct Plan {
    pub cluster_id: String,
    pub node_id: BrokerId,
    pub directory_id: DirectoryId,
    /// The id of the snapshot to write, at the end offset of the source's metadata log.
    pub snapshot: SnapshotId,
    pub image: Image,
    /// Contains only this node, with the id of its log directory.
    pub voters: VoterSet,
    /// The last epoch. The node starts an election in the next one.
    pub epoch: ControllerEpoch,
    pub notices: Vec<Notice>,
    direction: Direction,
}

/// The reason why a source cannot be migrated.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    #[error("the node was not shut down cleanly: start it, let it recover, and stop it")]
    NotClean,
    #[error("meta.properties has no {0}")]
    Identity(&'static str),
    #[error(
        "the metadata log belongs to node {metadata} of cluster {metadata_cluster}, but the log directory belongs to \
         node {node} of cluster {cluster}"
    )]
    OtherNode {
        node: BrokerId,
        cluster: String,
        metadata: BrokerId,
        metadata_cluster: String,
    },
    #[error("cannot determine the voters of the controller quorum")]
    NoVoters,
    #[error(
        "node {node} is a broker of a cluster whose controllers are {voters}: only a single node with both the \
         broker and controller roles can be migrated"
    )]
    NotTheController { node: BrokerId, voters: String },
    #[error("node {node} is a voter with directory id {voter}, but its metadata directory has id {directory}")]
    OtherVoterDirectory {
        node: BrokerId,
        voter: DirectoryId,
        directory: DirectoryId,
    },
    #[error("node {0} has never registered as a broker: it is a controller only, or was never started")]
    NeverRegistered(BrokerId),
    #[error("broker {0} belongs to the cluster and was not stopped before this node")]
    OtherBroker(BrokerId),
    #[error(
        "{partition} has replicas on brokers {replicas}: only partitions whose only replica is on this node can be \
         migrated"
    )]
    OtherReplicas {
        partition: TopicPartition,
        replicas: String,
    },
    #[error("{partition} is in another log directory of the node, with id {directory}")]
    OtherDirectory {
        partition: TopicPartition,
        directory: DirectoryId,
    },
    #[error("the node has {0} log directories: only a node with one can be migrated")]
    LogDirectories(usize),
    #[error("the node's registered log directory has id {registered}, but this directory has id {directory}")]
    NotItsDirectory {
        registered: DirectoryId,
        directory: DirectoryId,
    },
    #[error(
        "{partition} has leader epoch {log} in its log but {metadata} in the metadata: the metadata is older than \
         the log"
    )]
    MetadataBehind {
        partition: TopicPartition,
        log: LeaderEpoch,
        metadata: LeaderEpoch,
    },
    #[error("topic {0} uses remote storage, which is not supported")]
    RemoteStorage(String),
    #[error("the metadata has no metadata.version")]
    NoMetadataVersion,
    #[error(
        "metadata.version {0} is too low to move controller.quorum.voters into the metadata log: raise it to \
         {LEAST_WITH_VOTERS} (3.9-IV0) or above with kafka-features first"
    )]
    OldMetadataVersion(i16),
    #[error("cannot determine the controller's endpoint")]
    NoEndpoint,
}

/// Validates the source and builds the plan.
///
/// # Errors
/// The first reason why the directory cannot be migrated completely.
pub fn plan(source: &Source<'_>, direction: Direction) -> Result<Plan, Refusal> {
    let (cluster_id, node_id, directory_id) = identity(source.properties)?;
    check_metadata_directory(source, &cluster_id, node_id)?;
    let metadata = source.metadata;
    let image = &metadata.image;
    let mut notices = Vec::new();
    check_quorum(source, node_id)?;
    check_brokers(image, node_id, directory_id, &mut notices)?;
    if !source.inventory.clean {
        return Err(Refusal::NotClean);
    }
    check_partitions(source, node_id, directory_id, &mut notices)?;
    let version = image.features.metadata_version().ok_or(Refusal::NoMetadataVersion)?;
    if metadata.kraft_version == KRaftVersion::Static {
        if version.level() < LEAST_WITH_VOTERS {
            return Err(Refusal::OldMetadataVersion(version.level()));
        }
        notices.push(Notice::VotersIntoLog);
    }
    match direction {
        Direction::Import => notices_of_import(source, &mut notices),
        Direction::Export => notices_of_export(image, &mut notices),
    }
    notices_of_files(source, &mut notices);
    let key = ReplicaKey {
        id: node_id,
        directory: directory_id,
    };
    let voter = Voter::new(key, endpoints(metadata, node_id)?);
    Ok(Plan {
        cluster_id,
        node_id,
        directory_id,
        snapshot: SnapshotId {
            end_offset: image.end_offset,
            epoch: image.epoch,
        },
        image: image.clone(),
        voters: VoterSet::new([voter]),
        epoch: metadata.epoch,
        notices,
        direction,
    })
}

impl Plan {
    /// Whether the target is Kafka.
    #[must_use]
    pub fn is_for_kafka(&self) -> bool {
        self.direction == Direction::Export
    }

    /// The records of the snapshot.
    pub fn records(&self) -> impl Iterator<Item = MetadataRecord> + '_ {
        let keep_own = !self.is_for_kafka();
        self.image.records().filter(move |record| match record {
            MetadataRecord::Config(config) => keep_own || !config.name.starts_with(OWN_KEYS),
            _ => true,
        })
    }

    #[must_use]
    pub fn partition_count(&self) -> usize {
        self.image.topics.iter().map(|topic| topic.partitions.len()).sum()
    }
}

fn identity(properties: &MetaProperties) -> Result<(String, BrokerId, DirectoryId), Refusal> {
    Ok((
        properties.cluster_id.clone().ok_or(Refusal::Identity("cluster.id"))?,
        properties.node_id.ok_or(Refusal::Identity("node.id"))?,
        properties.directory_id.ok_or(Refusal::Identity("directory.id"))?,
    ))
}

fn check_metadata_directory(source: &Source<'_>, cluster_id: &str, node_id: BrokerId) -> Result<(), Refusal> {
    let (cluster, node, _) = identity(source.metadata_properties)?;
    if cluster == cluster_id && node == node_id {
        return Ok(());
    }
    Err(Refusal::OtherNode {
        node: node_id,
        cluster: cluster_id.to_owned(),
        metadata: node,
        metadata_cluster: cluster,
    })
}

/// Checks that the node is the only voter, so that its metadata log is authoritative.
fn check_quorum(source: &Source<'_>, node_id: BrokerId) -> Result<(), Refusal> {
    let voters = &source.metadata.voters;
    if voters.is_empty() {
        return Err(Refusal::NoVoters);
    }
    let Some(voter) = voters.get(node_id).filter(|_| voters.len() == 1) else {
        let ids: Vec<String> = voters.iter().map(|voter| voter.key.id.to_string()).collect();
        return Err(Refusal::NotTheController {
            node: node_id,
            voters: ids.join(", "),
        });
    };
    let (_, _, directory) = identity(source.metadata_properties)?;
    if voters.is_voter(ReplicaKey { id: node_id, directory }) {
        return Ok(());
    }
    Err(Refusal::OtherVoterDirectory {
        node: node_id,
        voter: voter.key.directory,
        directory,
    })
}

fn check_brokers(
    image: &Image,
    node_id: BrokerId,
    directory_id: DirectoryId,
    notices: &mut Vec<Notice>,
) -> Result<(), Refusal> {
    let Some(own) = image.cluster.broker(node_id) else {
        return Err(Refusal::NeverRegistered(node_id));
    };
    match own.directories.as_slice() {
        // Older metadata versions have no directory ids.
        [] => {}
        [only] if *only == directory_id => {}
        [only] => {
            return Err(Refusal::NotItsDirectory {
                registered: *only,
                directory: directory_id,
            });
        }
        directories => return Err(Refusal::LogDirectories(directories.len())),
    }
    for (id, broker) in image.cluster.brokers.iter().filter(|(id, _)| **id != node_id) {
        if !broker.fenced {
            return Err(Refusal::OtherBroker(*id));
        }
        notices.push(Notice::OtherBroker(*id));
    }
    let others = image.cluster.controllers.keys().filter(|id| **id != node_id);
    notices.extend(others.map(|id| Notice::OtherController(*id)));
    Ok(())
}

fn check_partitions(
    source: &Source<'_>,
    node_id: BrokerId,
    directory_id: DirectoryId,
    notices: &mut Vec<Notice>,
) -> Result<(), Refusal> {
    let in_use = source
        .inventory
        .partitions
        .iter()
        .filter(|it| it.folder.kind == FolderKind::Partition);
    let mut folders: BTreeMap<&TopicPartition, &PartitionFolder> =
        in_use.map(|it| (&it.folder.partition, it)).collect();
    for topic in source.metadata.image.topics.iter() {
        let remote = source
            .metadata
            .image
            .configs
            .get(&ConfigResource::topic(topic.name.as_str()), REMOTE_STORAGE_KEY);
        if TopicSettings::wants_remote_storage(remote.map(|text| &**text)) {
            return Err(Refusal::RemoteStorage(topic.name.to_string()));
        }
        for (index, known) in &topic.partitions {
            let partition = topic.name.partition(*index);
            if known.replicas != [node_id] || !known.adding_replicas.is_empty() {
                let all = known.replicas.iter().chain(&known.adding_replicas);
                let ids: Vec<String> = all.map(ToString::to_string).collect();
                return Err(Refusal::OtherReplicas {
                    partition,
                    replicas: ids.join(", "),
                });
            }
            // The ids zero and one mean unknown and unassigned.
            let elsewhere = known
                .directories
                .iter()
                .find(|id| ![directory_id, Uuid::ZERO, Uuid::ONE].contains(id));
            if let Some(directory) = elsewhere {
                return Err(Refusal::OtherDirectory {
                    partition,
                    directory: *directory,
                });
            }
            let folder = folders
                .get(&partition)
                .filter(|folder| folder.topic_id.is_none_or(|id| id == topic.id));
            let Some(folder) = folder else {
                notices.push(Notice::FolderMissing { partition });
                continue;
            };
            if let Some(log) = folder.latest_epoch.filter(|epoch| *epoch > known.leader_epoch) {
                return Err(Refusal::MetadataBehind {
                    partition,
                    log,
                    metadata: known.leader_epoch,
                });
            }
            folders.remove(&partition);
        }
    }
    notices.extend(folders.values().map(|it| Notice::Stray {
        folder: it.folder.name.clone(),
    }));
    Ok(())
}

/// Returns the controller's endpoints from the voter set or, failing that, from its registration.
fn endpoints(metadata: &SourceMetadata, node_id: BrokerId) -> Result<Vec<VoterEndpoint>, Refusal> {
    let voter = metadata.voters.get(node_id).map(|voter| voter.endpoints.clone());
    if let Some(endpoints) = voter.filter(|endpoints| !endpoints.is_empty()) {
        return Ok(endpoints);
    }
    let registered = metadata.image.cluster.controllers.get(&node_id);
    let registered = registered
        .filter(|it| !it.endpoints.is_empty())
        .ok_or(Refusal::NoEndpoint)?;
    let endpoints = registered.endpoints.iter().map(|endpoint| VoterEndpoint {
        name: endpoint.name.clone(),
        host: endpoint.host.clone(),
        port: endpoint.port,
    });
    Ok(endpoints.collect())
}

/// Adds notices for data that this version keeps but does not use.
fn notices_of_import(source: &Source<'_>, notices: &mut Vec<Notice>) {
    let image = &source.metadata.image;
    let some = |count: usize| (count > 0).then_some(count);
    notices.extend(some(image.security.acls.len()).map(Notice::Acls));
    notices.extend(some(image.client_quotas.iter().count()).map(Notice::ClientQuotas));
    notices.extend(some(image.security.scram_credentials.len()).map(Notice::ScramCredentials));
    notices.extend(some(image.security.delegation_tokens.len()).map(Notice::DelegationTokens));
    for (resource, values) in image.configs.iter() {
        let scope = scope(resource.kind);
        let without = values
            .keys()
            .filter(|key| lookup(scope, key).is_none_or(|it| it.support != KeySupport::InEffect));
        notices.extend(without.map(|key| Notice::ConfigWithoutEffect {
            resource: resource.clone(),
            key: key.to_string(),
        }));
    }
    notices.extend(some(source.groups.streams.len()).map(Notice::StreamsGroups));
}

fn notices_of_export(image: &Image, notices: &mut Vec<Notice>) {
    for (resource, values) in image.configs.iter() {
        let own = values.keys().filter(|key| key.starts_with(OWN_KEYS));
        notices.extend(own.map(|key| Notice::ConfigLeftOut {
            resource: resource.clone(),
            key: key.to_string(),
        }));
    }
    let own = image
        .topics
        .iter()
        .filter(|topic| topic.name.as_str().starts_with(OWN_TOPICS));
    notices.extend(own.map(|topic| Notice::OwnTopic {
        topic: topic.name.to_string(),
    }));
}

fn notices_of_files(source: &Source<'_>, notices: &mut Vec<Notice>) {
    let strays = source
        .inventory
        .partitions
        .iter()
        .filter(|it| it.folder.kind == FolderKind::Stray);
    notices.extend(strays.map(|it| Notice::Stray {
        folder: it.folder.name.clone(),
    }));
    let damaged = source.inventory.partitions.iter().filter(|it| it.is_quarantined);
    notices.extend(damaged.map(|it| Notice::Damaged {
        partition: it.folder.partition.clone(),
    }));
    notices.extend(source.inventory.left_out.iter().filter_map(|left_out| match left_out {
        LeftOut::Leftover(_) => None,
        LeftOut::Future(path) => Some(Notice::FutureLeftOut(path.clone())),
        LeftOut::Unknown(path) => Some(Notice::UnknownLeftOut(path.clone())),
    }));
}

fn scope(kind: ConfigResourceType) -> Scope {
    match kind {
        ConfigResourceType::Topic => Scope::Topic,
        ConfigResourceType::Broker => Scope::Broker,
        ConfigResourceType::ClientMetrics => Scope::ClientMetrics,
        ConfigResourceType::Group => Scope::Group,
    }
}

#[cfg(test)]
mod tests;
