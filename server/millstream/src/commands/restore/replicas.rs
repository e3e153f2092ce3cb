//! Downloads the replicas of one node, a few at a time, and spreads them over its log directories.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use anyhow::Context;
use archive::{ArchivedLog, PartitionKey};
use cli::output::{counted, size, tell};
use client::clock::now;
use config::{BrokerSettings, TopicSettings};
use deployment::ProcessorName;
use deployment::records::DEPLOYMENTS_TOPIC;
use metadata::image::{ConfigResource, texts};
use model::{LeaderEpoch, Offset, Timestamp, TopicId, TopicPartition};
use quorum::restore::Founding;
use storage::{Disk, LogOptions, PartitionLog, RealDisk, Start};
use tokio::runtime::Handle;
use tokio::task::JoinSet;

use super::progress::Downloaded;
use super::sinks;
use super::source::Source;
use super::target::Target;
use crate::config::NodeConfig;

/// Each holds one piece in memory, of about 64 MiB at most.
const DOWNLOADS_MAX: usize = 4;

pub(super) struct Download {
    /// The largest first, so that no thread is left alone with it at the end.
    replicas: Vec<Replica>,
    founding: Arc<Founding>,
    point_time: Timestamp,
}

struct Replica {
    name: TopicPartition,
    topic_id: TopicId,
    leader_epoch: LeaderEpoch,
    options: LogOptions,
    /// `None` if nothing of it was archived.
    archived: Option<ArchivedLog>,
}

/// A replica with its folder, and the index of the log directory that has it.
struct Job {
    replica: Replica,
    directory: usize,
    folder: PathBuf,
}

struct Filled {
    job: Job,
    offsets: Range<Offset>,
    paused_sinks: Vec<ProcessorName>,
}

/// What the threads share.
struct Work {
    source: Source,
    jobs: Mutex<std::vec::IntoIter<Job>>,
    founding: Arc<Founding>,
    point_time: Timestamp,
}

pub(super) struct Restored {
    pub(super) replicas: usize,
    pub(super) paused_sinks: Vec<ProcessorName>,
}

impl Download {
    pub(super) fn plan(
        config: &NodeConfig,
        founding: Arc<Founding>,
        mut logs: BTreeMap<PartitionKey, ArchivedLog>,
        point_time: Timestamp,
    ) -> anyhow::Result<Self> {
        let image = founding.image();
        let id = config.settings.node_id;
        let layers = image
            .configs
            .broker_layers(id.to_string().into(), &config.static_configs);
        let broker =
            BrokerSettings::resolve(&layers).context("the backup's dynamic settings do not fit this configuration")?;

        let mut replicas = Vec::new();
        for topic in image.topics.iter() {
            let overrides = texts(image.configs.of(&ConfigResource::topic(topic.name.as_str())));
            let settings = TopicSettings::resolve(&overrides, &broker);

            for (index, partition) in topic
                .partitions
                .iter()
                .filter(|(_, partition)| partition.replicas.contains(&id))
            {
                replicas.push(Replica {
                    name: topic.name.partition(*index),
                    topic_id: topic.id,
                    leader_epoch: partition.leader_epoch,
                    options: broker::replica_log_options(topic, *index, &settings, &broker),
                    archived: logs.remove(&(topic.id, *index)),
                });
            }
        }
        anyhow::ensure!(
            replicas.is_empty() || config.settings.roles.broker,
            "node {id} has replicas in the backup, so it needs the role broker in process.roles"
        );

        replicas.sort_by_key(|replica| Reverse(replica.size_bytes()));
        Ok(Download {
            replicas,
            founding,
            point_time,
        })
    }

    pub(super) async fn run(self, source: Source, target: &mut Target) -> anyhow::Result<Restored> {
        let total_bytes = self.replicas.iter().map(Replica::size_bytes).sum::<u64>();
        let jobs = place(self.replicas, target)?;
        tell(&format!(
            "downloading {} for {}",
            size(total_bytes),
            counted(jobs.len(), "replica")
        ));

        let work = Arc::new(Work {
            source: source.with_progress(Downloaded::new(total_bytes)),
            jobs: Mutex::new(jobs.into_iter()),
            founding: self.founding,
            point_time: self.point_time,
        });
        let mut threads = JoinSet::new();
        for _ in 0..DOWNLOADS_MAX {
            let work = work.clone();
            // A log blocks on its disk.
            threads.spawn_blocking(move || Handle::current().block_on(work.fill_logs()));
        }
        let filled = threads
            .join_all()
            .await
            .into_iter()
            .collect::<anyhow::Result<Vec<_>>>()?;

        let mut restored = Restored {
            replicas: 0,
            paused_sinks: Vec::new(),
        };
        for Filled {
            job,
            offsets,
            paused_sinks,
        } in filled.into_iter().flatten()
        {
            let directory = &mut target.log_directories()[job.directory];
            directory.set_log_start(&job.replica.name, offsets.start);
            directory.set_recovery_point(&job.replica.name, offsets.end);
            directory.set_high_watermark(&job.replica.name, offsets.end);
            restored.replicas += 1;
            restored.paused_sinks.extend(paused_sinks);
        }
        Ok(restored)
    }
}

impl Replica {
    fn size_bytes(&self) -> u64 {
        self.archived.as_ref().map_or(0, ArchivedLog::size_bytes)
    }
}

impl Work {
    /// Only the first thread that fails returns its error. It cancels the others.
    async fn fill_logs(&self) -> anyhow::Result<Vec<Filled>> {
        let next_job = || self.jobs.lock().unwrap_or_else(PoisonError::into_inner).next();
        let mut filled = Vec::new();

        while let Some(job) = next_job().filter(|_| !self.source.is_cancelled()) {
            let name = job.replica.name.clone();
            match self.fill(job).await {
                Ok(log) => filled.push(log),
                Err(error) if self.source.cancel() => return Err(error.context(format!("cannot restore {name}"))),
                Err(_) => break,
            }
        }
        Ok(filled)
    }

    async fn fill(&self, job: Job) -> anyhow::Result<Filled> {
        let replica = &job.replica;
        let (mut log, _) = PartitionLog::open(RealDisk, &job.folder, replica.options.clone(), Start::default(), now())?;
        if let Some(archived) = &replica.archived {
            archive::restore_log(&self.source, archived, &mut log, now()).await?;
        }

        let mut paused_sinks = Vec::new();
        if replica.name.topic.as_str() == DEPLOYMENTS_TOPIC {
            paused_sinks = sinks::pause(&mut log, self.founding.mark(), replica.leader_epoch, self.point_time)?;
        }

        let end = log.close()?;
        Ok(Filled {
            offsets: log.log_start_offset()..end,
            paused_sinks,
            job,
        })
    }
}

/// Creates the folder of each replica, in the directory that has got the least so far and has room for it.
fn place(replicas: Vec<Replica>, target: &mut Target) -> anyhow::Result<Vec<Job>> {
    struct Load {
        free_bytes: u64,
        size_bytes: u64,
        replicas: usize,
    }

    let directories = target.log_directories();
    let mut loads = Vec::new();
    for directory in directories.iter() {
        loads.push(Load {
            free_bytes: RealDisk.room(directory.path())?.available_bytes,
            size_bytes: 0,
            replicas: 0,
        });
    }

    let mut jobs = Vec::new();
    for replica in replicas {
        let size_bytes = replica.size_bytes();
        let fitting = loads
            .iter_mut()
            .enumerate()
            .filter(|(_, load)| load.size_bytes + size_bytes <= load.free_bytes);
        // Empty logs would otherwise all go to one directory.
        let least = fitting.min_by_key(|(_, load)| (if size_bytes > 0 { load.size_bytes } else { 0 }, load.replicas));
        let (directory, load) = least.with_context(|| {
            format!(
                "the log directories are too small: none has {} MiB left for {}",
                size_bytes.div_ceil(1 << 20),
                replica.name
            )
        })?;
        load.size_bytes += size_bytes;
        load.replicas += 1;

        let folder = directories[directory].create_partition(&replica.name, replica.topic_id)?;
        jobs.push(Job {
            replica,
            directory,
            folder,
        });
    }
    Ok(jobs)
}
