//! A broker's part in backups: it holds its high watermarks for the coordinator of a point, and uploads what it has pinned.

mod duties;
mod uploads;

use std::convert::Infallible;

use archive::messages::{Ask, Led, Reply, Report};
use archive::{Cut, HOLD_MAX, Host, Options, PointId};
use model::ErrorCode;
use replication::{PartitionKey, Replica};
use storage::SimDisk;

use super::{BrokerHalf, Step, name_of};
use crate::backups::host::{SimHost, Task, poll};
use crate::backups::messages::{Answer, BackupInput, Caller};
use crate::event::{Event, Input, ProcessId};
use crate::surroundings::Surroundings;
use uploads::Uploads;

pub(super) struct Archiver {
    host: SimHost,
    duties: [Task<Infallible>; 2],
    uploads: Uploads,
    hold: Option<Hold>,
}

struct Hold {
    point: PointId,
    led: Vec<Led>,
    cuts: Vec<Cut<SimDisk>>,
}

impl Archiver {
    pub(super) fn new(process: ProcessId, options: Options, seed: u64) -> Self {
        let host = SimHost::new(options, seed);
        Archiver {
            duties: duties::start(&host, process.node),
            uploads: Uploads::new(host.clone(), process.node),
            hold: None,
            host,
        }
    }
}

impl BrokerHalf {
    pub(crate) fn on_backup(&mut self, input: BackupInput, around: &mut Surroundings) -> Step {
        match input {
            BackupInput::Answer(number, answer) => return self.answer_archiver(number, *answer, around),
            BackupInput::Ask(caller, ask) => {
                let reply = self.answer_coordinator(*ask, around);
                self.run_archiver(around)?;
                around.reply(self.process.node, caller, reply);
            }
            BackupInput::HoldExpired(point) => {
                // The replicas then tell the coordinator's release that they are not held.
                if self.archiver().hold.as_ref().is_some_and(|hold| hold.point == point) {
                    self.release_all();
                }
            }
        }
        self.carry_out(around)
    }

    pub(super) fn answer_archiver(&mut self, number: u64, answer: Answer, around: &mut Surroundings) -> Step {
        if self.archiver().host.answer(number, answer) {
            self.run_archiver(around)?;
        }
        Ok(())
    }

    /// Uploads between points, where a piece's worth of records is waiting.
    pub(super) fn keep_archive(&mut self, around: &mut Surroundings) -> Step {
        let Some(archiver) = &self.archiver else {
            return Ok(());
        };
        let is_pinned = |key| {
            archiver
                .hold
                .iter()
                .flat_map(|hold| &hold.cuts)
                .any(|cut| cut.key == key)
        };
        let idle = self
            .hosted
            .iter()
            .filter(|(key, _)| !is_pinned(**key) && archiver.uploads.is_idle(**key));
        let cuts: Vec<_> = idle
            .filter_map(|(key, hosted)| self.cut(*key, &hosted.replica).ok())
            .collect();

        let Archiver { host, uploads, .. } = self.archiver();
        for cut in cuts {
            let start = cut.log.offsets().start;
            let from = uploads.archived_to(cut.key).map_or(start, |end| end.max(start));
            if cut.log.bytes_from(from) >= host.options().piece_bytes as u64 {
                uploads.begin_between_points(cut);
            }
        }
        self.run_archiver(around)
    }

    fn answer_coordinator(&mut self, ask: Ask, around: &mut Surroundings) -> Reply {
        let has_lease = around.world.now < self.lease_until;
        match ask {
            Ask::Prepare if has_lease => Reply::Ready,
            Ask::Prepare => refusal("it has no lease"),
            Ask::Hold(point) => {
                self.hold(point);
                let expiry = Input::Backup(BackupInput::HoldExpired(point));
                around.world.schedule(HOLD_MAX, Event::Input(self.process, expiry));
                Reply::Ready
            }
            Ask::Release(point) => match self.release(point) {
                Some(report) if has_lease => Reply::Released(report),
                _ => refusal("its hold has not lasted, or it has no lease"),
            },
            Ask::Upload {
                point,
                metadata_offset,
                damaged,
            } => self.archiver().uploads.ask(point, metadata_offset, damaged),
        }
    }

    fn hold(&mut self, point: PointId) {
        self.release_all();
        for hosted in self.hosted.values_mut() {
            hosted.replica.hold();
        }

        let mut led = Vec::new();
        let mut cuts = Vec::new();
        for (key, hosted) in self.hosted.iter().filter(|(_, hosted)| hosted.replica.is_leader()) {
            let cut = self.cut(*key, &hosted.replica);
            led.push(Led {
                topic_id: key.0,
                partition: key.1,
                leader_epoch: hosted.replica.state().leader_epoch,
                problem: cut.as_ref().err().map(ErrorCode::to_string),
            });
            cuts.extend(cut.ok());
        }

        let archiver = self.archiver();
        archiver.uploads.forget_point();
        archiver.hold = Some(Hold { point, led, cuts });
    }

    /// Returns `None` unless the same replicas have led and been held throughout.
    fn release(&mut self, point: PointId) -> Option<Report> {
        let Hold { led, cuts, .. } = self.archiver().hold.take_if(|hold| hold.point == point)?;
        let leading = self.hosted.values().filter(|hosted| hosted.replica.is_leader()).count();
        let held = self.release_all();
        if leading != led.len() || !held.into_iter().eq(led.iter().map(Led::key)) {
            return None;
        }

        self.archiver().uploads.keep_point(point, cuts);
        Some(Report {
            metadata_offset: self.image.end_offset,
            led,
        })
    }

    /// Returns the partitions that were held.
    fn release_all(&mut self) -> Vec<PartitionKey> {
        let mut held = Vec::new();
        for (key, hosted) in &mut self.hosted {
            if hosted.replica.release(&mut hosted.effects) {
                held.push(*key);
            }
        }
        held
    }

    fn cut(&self, key: PartitionKey, replica: &Replica<SimDisk>) -> Result<Cut<SimDisk>, ErrorCode> {
        Ok(Cut {
            log: replica.pin_committed()?,
            topic: name_of(key.1).topic,
            key,
            leader_epoch: replica.state().leader_epoch,
            metadata_offset: self.image.end_offset,
        })
    }

    /// Runs all procedures as far as they get, and sends their calls.
    fn run_archiver(&mut self, around: &mut Surroundings) -> Step {
        let archiver = self.archiver.as_mut().expect("the run has backups");
        archiver.host.update(around.world.moment().wall, &self.image);
        archiver.uploads.run(&mut around.world);
        for duty in &mut archiver.duties {
            poll(duty.as_mut());
        }
        anyhow::ensure!(!self.directory.disk().has_crashed(), "the power has failed");

        let process = self.process;
        for (number, call) in archiver.host.take_calls() {
            around.call(Caller { process, number }, call, self.controller);
        }
        Ok(())
    }

    fn archiver(&mut self) -> &mut Archiver {
        self.archiver.as_mut().expect("the run has backups")
    }
}

fn refusal(reason: &str) -> Reply {
    Reply::Refused(reason.to_owned())
}
