//! A broker's uploads. Each partition has one at a time, in the order of its cuts.

use std::collections::{BTreeMap, BTreeSet};

use archive::messages::{Led, Reply};
use archive::{ArchivedLog, Cut, PartitionKey, PieceId, PointId, UploadError, Writer, write_part};
use model::{BrokerId, Offset};
use storage::SimDisk;

use crate::backups::host::{SimHost, Task, poll};
use crate::world::World;

pub(super) struct Uploads {
    host: SimHost,
    broker: BrokerId,
    /// A running upload has its writer with it.
    writers: BTreeMap<PartitionKey, Writer>,
    running: BTreeMap<PartitionKey, Upload>,
    share: Option<Share>,
}

struct Upload {
    point: Option<PointId>,
    task: Task<(Writer, Cut<SimDisk>, Result<ArchivedLog, UploadError>)>,
}

/// This broker's share of a point.
struct Share {
    point: PointId,
    stage: Stage,
    waiting: Vec<Cut<SimDisk>>,
    logs: Vec<ArchivedLog>,
    failed: Vec<Led>,
}

enum Stage {
    Pinned,
    /// With the damaged pieces.
    Uploading(BTreeSet<PieceId>),
    WritingPart(Task<Reply>),
    Over(Reply),
}

impl Uploads {
    pub(super) fn new(host: SimHost, broker: BrokerId) -> Self {
        Uploads {
            host,
            broker,
            writers: BTreeMap::new(),
            running: BTreeMap::new(),
            share: None,
        }
    }

    /// Whether no upload of the partition runs, and no cut of a point waits for one.
    pub(super) fn is_idle(&self, key: PartitionKey) -> bool {
        let mut waiting = self.share.iter().flat_map(|share| &share.waiting);
        !self.running.contains_key(&key) && !waiting.any(|cut| cut.key == key)
    }

    pub(super) fn archived_to(&self, key: PartitionKey) -> Option<Offset> {
        self.writers.get(&key)?.archived_to()
    }

    pub(super) fn begin_between_points(&mut self, cut: Cut<SimDisk>) {
        self.begin(cut, None, BTreeSet::new());
    }

    pub(super) fn keep_point(&mut self, point: PointId, cuts: Vec<Cut<SimDisk>>) {
        self.share = Some(Share {
            point,
            stage: Stage::Pinned,
            waiting: cuts,
            logs: Vec::new(),
            failed: Vec::new(),
        });
    }

    /// Its running uploads go on.
    pub(super) fn forget_point(&mut self) {
        self.share = None;
    }

    /// The first question about a point starts its uploads.
    pub(super) fn ask(&mut self, point: PointId, metadata_offset: Offset, damaged: BTreeSet<PieceId>) -> Reply {
        let Some(share) = self.share.as_mut().filter(|share| share.point == point) else {
            return Reply::Refused("it has not pinned this point".to_owned());
        };
        match &share.stage {
            Stage::Pinned => {
                for cut in &mut share.waiting {
                    cut.metadata_offset = metadata_offset;
                }
                share.stage = Stage::Uploading(damaged);
                Reply::Uploading
            }
            Stage::Uploading(_) | Stage::WritingPart(_) => Reply::Uploading,
            Stage::Over(reply) => reply.clone(),
        }
    }

    /// Runs the uploads as far as they get.
    pub(super) fn run(&mut self, world: &mut World) {
        loop {
            self.begin_waiting();
            let mut uploads = self.running.values_mut();
            let Some((point, (writer, cut, result))) =
                uploads.find_map(|upload| Some((upload.point, poll(upload.task.as_mut())?)))
            else {
                return self.write_part();
            };

            world.note(format_args!(
                "  broker {} has uploaded {:?} of partition {}: {:?}",
                self.broker,
                cut.log.offsets(),
                cut.key.1,
                result.as_ref().map(|log| log.pieces.len())
            ));
            self.running.remove(&cut.key);
            self.writers.insert(cut.key, writer);
            if let Some(share) = self.share.as_mut().filter(|share| Some(share.point) == point) {
                share.note(&cut, result);
            }
        }
    }

    fn begin_waiting(&mut self) {
        let Some(Share {
            point,
            stage: Stage::Uploading(damaged),
            waiting,
            ..
        }) = &mut self.share
        else {
            return;
        };
        let cuts: Vec<_> = waiting
            .extract_if(.., |cut| !self.running.contains_key(&cut.key))
            .collect();

        let point = *point;
        let damaged = damaged.clone();
        for cut in cuts {
            self.begin(cut, Some(point), damaged.clone());
        }
    }

    fn begin(&mut self, cut: Cut<SimDisk>, point: Option<PointId>, damaged: BTreeSet<PieceId>) {
        let key = cut.key;
        let host = self.host.clone();
        let mut writer = self.writers.remove(&key).unwrap_or_default();

        let task = Box::pin(async move {
            let result = writer.upload(&host, &cut, &damaged).await;
            (writer, cut, result)
        });
        self.running.insert(key, Upload { point, task });
    }

    /// Lists the pieces of the point, once its uploads are over.
    fn write_part(&mut self) {
        let Some(share) = &mut self.share else { return };
        let point = share.point;
        let is_running = self.running.values().any(|upload| upload.point == Some(point));

        if matches!(share.stage, Stage::Uploading(_)) && share.waiting.is_empty() && !is_running {
            let host = self.host.clone();
            let file = format!("broker-{}", self.broker);
            let logs = std::mem::take(&mut share.logs);
            let failed = std::mem::take(&mut share.failed);
            share.stage = Stage::WritingPart(Box::pin(async move {
                match write_part(&host, point, file, &logs).await {
                    Ok(part) => Reply::Uploaded { part, failed },
                    Err(error) => Reply::Refused(error.to_string()),
                }
            }));
        }
        if let Stage::WritingPart(task) = &mut share.stage
            && let Some(reply) = poll(task.as_mut())
        {
            share.stage = Stage::Over(reply);
        }
    }
}

impl Share {
    fn note(&mut self, cut: &Cut<SimDisk>, result: Result<ArchivedLog, UploadError>) {
        match result {
            Ok(log) => self.logs.push(log),
            Err(error) if error.is_of_store() => {
                self.waiting.clear();
                self.stage = Stage::Over(Reply::Refused(error.to_string()));
            }
            Err(error) => self.failed.push(Led {
                topic_id: cut.key.0,
                partition: cut.key.1,
                leader_epoch: cut.leader_epoch,
                problem: Some(error.to_string()),
            }),
        }
    }
}
