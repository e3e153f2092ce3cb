//! The active controller and everything that it has decided but that is not committed yet.
//!
//! An operation is decided on the latest image. Its records are then verified by decoding them, replayed and queued for
//! the log. Records that fail to replay never reach the log. All of this state is dropped when the node stops leading.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use metadata::{Controller, Delta, Entropy, Image, OpContext, Refusal, Replay, SealedRecord};
use model::{ControllerEpoch, ErrorCode, Monotonic, Offset};
use protocol::internal_records::control::ControlRecord;
use protocol::internal_records::metadata::{BeginTransactionRecord, EndTransactionRecord, MetadataRecord, NoOpRecord};
use protocol::{Request, Response};
use raft::{CallId, Log, VoterSet};
use storage::Disk;

use super::output::{NodeError, Output};
use super::unwritten::{Batch, Records, Unwritten, split};
use crate::metadata_log::{MetadataLog, MetadataLogError};
use crate::moment::Moment;
use crate::operations::{decide, refused};
use crate::options::NodeOptions;

/// The maximum number of operations that wait for their commit. Further ones are refused.
const WAITING_MAX: usize = 8192;

pub(super) struct Active {
    pub(super) controller: Controller,
    epoch: ControllerEpoch,
    unwritten: Unwritten,
    /// The image after each uncommitted operation, the oldest first.
    uncommitted: VecDeque<(Delta, Arc<Image>)>,
    waiting: VecDeque<Waiting>,
    last_no_op: Monotonic,
}

/// A request that a node has received.
#[derive(Debug)]
pub struct Call {
    pub id: CallId,
    pub request: Request,
    pub version: i16,
}

impl Call {
    pub(super) fn respond(&self, response: Option<Response>) -> Output {
        Output::Respond {
            call: self.id,
            response: response.map(Box::new),
        }
    }

    pub(super) fn refuse(&self, refusal: &Refusal) -> Output {
        self.respond(refused(&self.request, self.version, refusal))
    }
}

/// A response that may be sent once all offsets below `after` are committed.
struct Waiting {
    call: Call,
    response: Response,
    after: Offset,
}

impl Active {
    /// Takes over from a replay of the whole log, and decides the first records.
    pub(super) fn new(
        controller: Controller,
        epoch: ControllerEpoch,
        bootstrap: &[MetadataRecord],
        options: &NodeOptions,
        now: Moment,
    ) -> Result<Self, NodeError> {
        let first = controller.activate(bootstrap).records;
        let mut active = Active {
            controller,
            epoch,
            unwritten: Unwritten::default(),
            uncommitted: VecDeque::new(),
            waiting: VecDeque::new(),
            last_no_op: now.monotonic,
        };
        if active.append(first, now).is_err() || active.controller.image().features.metadata_version().is_none() {
            return Err(NodeError::NoMetadataVersion);
        }
        let dated = active.controller.date_restored_topics(now.wall);
        if let Err(refusal) = active.append(dated, now) {
            tracing::warn!(%refusal, "cannot record the time of the restore, so retention stays suspended");
        }
        // Older metadata versions do not support controller registration.
        if !options.is_registered(active.controller.image())
            && let Ok(outcome) = active.controller.register_controller(&options.registration())
        {
            let _logged = active.append(outcome.records, now);
        }
        Ok(active)
    }

    /// Decides a request. Returns the response if it need not wait.
    pub(super) fn decide(
        &mut self,
        call: Call,
        voters: &VoterSet,
        now: Moment,
        entropy: &mut dyn Entropy,
    ) -> Option<Output> {
        if self.waiting.len() >= WAITING_MAX {
            let message = Some("too many requests wait for the controller quorum".to_owned());
            return Some(call.refuse(&Refusal {
                code: ErrorCode::RequestTimedOut,
                message,
            }));
        }
        let mut context = OpContext {
            now: now.monotonic,
            entropy,
        };
        let decided = decide(&mut self.controller, &call.request, call.version, voters, &mut context);
        // The response has no field for the cause.
        if let (Request::BrokerRegistration(request), Err(refusal)) = (&call.request, &decided)
            && refusal.code == ErrorCode::UnsupportedVersion
        {
            tracing::warn!(broker_id = request.broker_id, %refusal, "refusing to register a broker");
        }
        let response = match decided.and_then(|it| self.append(it.records, now).map(|()| it.response)) {
            Ok(response) => Some(response),
            Err(refusal) => refused(&call.request, call.version, &refusal),
        };
        let Some(response) = response else {
            return Some(call.respond(None));
        };
        // Even a response without records, or a refusal, may depend on uncommitted ones.
        let after = self.controller.image().end_offset;
        self.waiting.push_back(Waiting { call, response, after });
        None
    }

    /// Runs the controller's periodic work.
    pub(super) fn tick(&mut self, no_op_interval: Duration, now: Moment, entropy: &mut dyn Entropy) {
        self.fence_stale_brokers(now);
        let mut records = self.controller.maintain(&mut OpContext {
            now: now.monotonic,
            entropy,
        });
        if records.is_empty() && now.monotonic.since(self.last_no_op) >= no_op_interval {
            self.last_no_op = now.monotonic;
            records.push(NoOpRecord::default().into());
        }
        let _logged = self.append(records, now);
    }

    pub(super) fn fence_stale_brokers(&mut self, now: Moment) {
        while let Some(outcome) = self.controller.fence_stale_broker(now.monotonic) {
            tracing::warn!(
                broker_id = outcome.response.get(),
                "fencing a broker whose session has expired"
            );
            if self.append(outcome.records, now).is_err() {
                break;
            }
        }
    }

    /// Replays and queues the records of one operation, all or none. If they need several batches, they become a
    /// metadata transaction (KIP-868), so that no node sees a part of them.
    pub(super) fn append(&mut self, records: Vec<MetadataRecord>, now: Moment) -> Result<(), Refusal> {
        if records.is_empty() {
            return Ok(());
        }
        let seal = |records| self.controller.seal(records).map_err(|error| impossible(&error));
        let mut parts = split(seal(records)?);
        if let [first, .., last] = parts.as_mut_slice() {
            first.splice(..0, seal(vec![BeginTransactionRecord::default().into()])?);
            last.extend(seal(vec![EndTransactionRecord::default().into()])?);
        }
        let (before, is_whole) = (self.controller.checkpoint(), parts.len() == 1);
        let batches: Result<Vec<Batch>, Refusal> =
            parts.into_iter().map(|part| self.replay(part, is_whole, now)).collect();
        for batch in batches.inspect_err(|_| self.controller.restore(before))? {
            self.unwritten.push(batch);
        }
        self.note_image();
        Ok(())
    }

    fn replay(&mut self, records: Vec<SealedRecord>, is_whole: bool, now: Moment) -> Result<Batch, Refusal> {
        let before = self.controller.checkpoint();
        let replayed = self.controller.replay(
            &records,
            end_after(&before, &records),
            self.epoch,
            now.wall,
            now.monotonic,
        );
        replayed.map_err(|error| impossible(&error))?;
        let size = records.iter().map(|record| record.bytes.len()).sum();
        let records = if is_whole {
            Records::Operations(records, size)
        } else {
            Records::Part(records)
        };
        Ok(Batch {
            records,
            at: now.wall,
            before,
        })
    }

    pub(super) fn append_control(&mut self, records: Vec<ControlRecord>, now: Moment) {
        let before = self.controller.checkpoint();
        self.controller
            .control_batch(end_after(&before, &records), self.epoch, now.wall);
        self.unwritten.push(Batch {
            records: Records::Control(records),
            at: now.wall,
            before,
        });
        self.note_image();
    }

    fn note_image(&mut self) {
        self.uncommitted.extend(
            self.controller
                .take_delta()
                .map(|(delta, image)| (delta, Arc::new(image))),
        );
    }

    /// Writes the next batch once the previous one is synced. If the write fails, that batch and all later operations
    /// are rolled back.
    pub(super) fn write<D: Disk>(&mut self, log: &mut MetadataLog<D>) -> Result<(), MetadataLogError> {
        let Some(batch) = log.is_synced().then(|| self.unwritten.pop()).flatten() else {
            return Ok(());
        };
        let written = match &batch.records {
            Records::Operations(records, _) | Records::Part(records) => log.append_data(self.epoch, records, batch.at),
            Records::Control(records) => log.append_control(self.epoch, records, batch.at),
        };
        if written.is_err() {
            self.unwritten.clear();
            self.uncommitted
                .retain(|(_, image)| image.end_offset <= log.end().offset);
            self.controller.restore(batch.before);
        }
        written.map(drop)
    }

    /// Whether a rollback has left a state that only a new activation repairs.
    pub(super) fn needs_activation(&self) -> bool {
        let state = self.controller.checkpoint();
        state.open_transaction().is_some() || state.image().features.metadata_version().is_none()
    }

    /// Takes the newest committed image, with all changes since the last one taken.
    pub(super) fn take_committed(&mut self, high_watermark: Offset) -> Option<(Delta, Arc<Image>)> {
        let count = self
            .uncommitted
            .partition_point(|(_, image)| image.end_offset <= high_watermark);
        self.uncommitted
            .drain(..count)
            .reduce(|(mut delta, _), (later, image)| {
                delta.absorb(later);
                (delta, image)
            })
    }

    pub(super) fn respond(&mut self, high_watermark: Offset, outputs: &mut Vec<Output>) {
        let count = self.waiting.partition_point(|it| it.after <= high_watermark);
        outputs.extend(self.waiting.drain(..count).map(|it| it.call.respond(Some(it.response))));
    }

    /// Fails the operations that wait for records beyond `end`.
    pub(super) fn refuse_after(&mut self, end: Offset, refusal: &Refusal, outputs: &mut Vec<Output>) {
        let kept = self.waiting.partition_point(|it| it.after <= end);
        outputs.extend(self.waiting.drain(kept..).map(|it| it.call.refuse(refusal)));
    }
}

fn end_after<T>(before: &Replay, records: &[T]) -> Offset {
    let count = i64::try_from(records.len()).expect("a batch has fewer than 2^63 records");
    before.image().end_offset.plus(count)
}

fn impossible(error: &(dyn std::error::Error + 'static)) -> Refusal {
    tracing::error!(error, "a controller operation generated invalid records");
    Refusal::new(
        ErrorCode::UnknownServerError,
        "the controller generated an invalid record",
    )
}
