//! A request to close the windows of a pipeline, and the order in which its tasks carry it out.
//!
//! The request is part of the pipeline's record. Each task commits its phase with its state, and sees the phases of the others in
//! their status. No node leads, so the work goes on after any crash.
//!
//! ```text
//! Reading ───────────────────────► Ready ────────────────────► Closed ───────────────► Resumed
//!    the task has processed its       all tasks of its stage       all tasks have
//!    input up to the end              are ready                    closed
//! ```
//! Invariants:
//! - All tasks of a stage move to the same event time, so a later record is late or not whatever its key.
//! - An input that the pipeline writes ends where it is once the earlier stages have closed.
//! - A task reads nothing beyond the end until all have closed. Later records could otherwise open windows that close too early.

use model::{Offset, PartitionIndex, Timestamp};
use serde::{Deserialize, Serialize};

use crate::records::{Deployment, ProcessorName};
use crate::running::TaskStatus;
use crate::string_encoded::text;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosingRequest {
    pub id: ClosingId,
    /// Upstream first.
    pub stages: Vec<StageEnds>,
    /// Tasks ignore a finished request. Release 0.3.0 drops a task's phase, which would otherwise begin again on a newer node.
    pub is_finished: bool,
}

/// Tells the requests of one pipeline apart.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClosingId(pub u64);

/// Where the input of one stage ended at the time of the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StageEnds {
    #[serde(with = "text")]
    pub processor: ProcessorName,
    /// By partition. `None` if an earlier stage writes the input. A partition that is added later takes no part.
    pub ends: Vec<Option<i64>>,
}

/// How far one task has got with a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClosingProgress {
    pub id: ClosingId,
    pub phase: ClosingPhase,
    /// From [`ClosingPhase::Ready`] on: the event time that releases all that waits in the task, if anything does.
    pub needed_time: Option<Timestamp>,
}

/// The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ClosingPhase {
    Reading = 0,
    Ready = 1,
    Closed = 2,
    Resumed = 3,
}

/// What the progress of all tasks allows those of one stage to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Clearance {
    /// An earlier stage may still write results.
    Wait,
    /// The earlier stages have closed, so the end of the input can be looked up.
    Read,
    /// Move event time there. `None` if nothing waits in the stage.
    Close(Option<Timestamp>),
    Resume,
}

/// The progress of all tasks that take part in a request, by stage and partition. `None` for a task that has not begun.
pub struct ClosingSurvey(Vec<Vec<Option<ClosingProgress>>>);

impl ClosingRequest {
    /// The index of the task's stage, and the end of its input if that is fixed. `None` if the task takes no part.
    #[must_use]
    pub fn part_of(&self, processor: &ProcessorName, partition: PartitionIndex) -> Option<(usize, Option<Offset>)> {
        let index = self.stages.iter().position(|stage| stage.processor == *processor)?;
        let end = self.stages[index].ends.get(usize::try_from(partition.get()).ok()?)?;
        Some((index, end.and_then(Offset::from_wire)))
    }

    /// `progress_of` lists the committed progress of a processor's tasks.
    pub fn survey(
        &self,
        progress_of: impl Fn(&ProcessorName) -> Vec<(PartitionIndex, ClosingProgress)>,
    ) -> ClosingSurvey {
        let of_stage = |stage: &StageEnds| {
            let mut tasks = vec![None; stage.ends.len()];
            for (partition, progress) in progress_of(&stage.processor) {
                if let Some(task) = tasks.get_mut(partition.get().unsigned_abs() as usize) {
                    *task = (progress.id == self.id).then_some(progress);
                }
            }
            tasks
        };
        ClosingSurvey(self.stages.iter().map(of_stage).collect())
    }
}

impl StageEnds {
    /// `ends` are those of the stage's input, and `pipeline` has all stages.
    pub fn new<'a>(
        processor: &ProcessorName,
        deployment: &Deployment,
        ends: &[Offset],
        mut pipeline: impl Iterator<Item = &'a Deployment>,
    ) -> Self {
        let is_fixed = !pipeline.any(|stage| stage.writes_to(&deployment.input));
        StageEnds {
            processor: processor.clone(),
            ends: ends.iter().map(|end| is_fixed.then_some(end.get())).collect(),
        }
    }
}

impl ClosingSurvey {
    /// Whether all results are committed.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        have_reached(&self.0, ClosingPhase::Closed)
    }

    /// # Panics
    /// If the request has no such stage.
    #[must_use]
    pub fn clearance(&self, stage: usize) -> Clearance {
        if self.is_complete() {
            return Clearance::Resume;
        }
        // No window closes before every task has shown that it knows the request.
        if !have_reached(&self.0, ClosingPhase::Reading) || !have_reached(&self.0[..stage], ClosingPhase::Closed) {
            return Clearance::Wait;
        }
        if !have_reached(&self.0[stage..=stage], ClosingPhase::Ready) {
            return Clearance::Read;
        }

        let tasks = self.0[stage].iter().flatten();
        Clearance::Close(tasks.filter_map(|task| task.needed_time).max())
    }
}

impl ClosingProgress {
    /// Takes its place in a stored [tally](crate::tally) that has none.
    pub(crate) const ABSENT: [u64; 3] = [0, u64::MAX, 0];

    /// For [`ClosingRequest::survey`].
    #[must_use]
    pub fn of_tasks(tasks: &[TaskStatus]) -> Vec<(PartitionIndex, Self)> {
        let of_task = |task: &TaskStatus| Some((task.partition, task.tally.closing?));
        tasks.iter().filter_map(of_task).collect()
    }

    /// Its part of a stored [tally](crate::tally).
    pub(crate) fn numbers(self) -> [u64; 3] {
        let needed_ms = self.needed_time.map_or(-1, Timestamp::millis);
        [self.id.0, self.phase as u64, needed_ms.cast_unsigned()]
    }

    pub(crate) fn from_numbers(mut numbers: impl Iterator<Item = u64>) -> Option<Self> {
        let stored @ [id, phase, needed_ms] = [numbers.next()?, numbers.next()?, numbers.next()?];
        if stored == ClosingProgress::ABSENT {
            return None;
        }

        Some(ClosingProgress {
            id: ClosingId(id),
            phase: match phase {
                0 => ClosingPhase::Reading,
                1 => ClosingPhase::Ready,
                2 => ClosingPhase::Closed,
                _ => ClosingPhase::Resumed,
            },
            needed_time: Timestamp::from_wire(needed_ms.cast_signed()),
        })
    }
}

fn have_reached(stages: &[Vec<Option<ClosingProgress>>], phase: ClosingPhase) -> bool {
    let mut tasks = stages.iter().flatten();
    tasks.all(|task| task.is_some_and(|progress| progress.phase >= phase))
}

#[cfg(test)]
mod tests {
    use super::ClosingPhase::{Closed, Reading, Ready, Resumed};
    use super::*;
    use crate::records::decode_value;
    use crate::tally::Tally;

    fn request() -> ClosingRequest {
        let stages = r#"[{"processor":"p.a","ends":[5,0]},{"processor":"p.b","ends":[null]}]"#;
        decode_value(format!(r#"{{"id":7,"stages":{stages},"is_finished":false}}"#).as_bytes()).unwrap()
    }

    fn at(phase: ClosingPhase, needed_ms: i64) -> ClosingProgress {
        ClosingProgress {
            id: ClosingId(7),
            phase,
            needed_time: Timestamp::from_wire(needed_ms),
        }
    }

    fn clearances(first: &[ClosingProgress], second: &[ClosingProgress]) -> [Clearance; 2] {
        let survey = request().survey(|name| {
            let tasks = if name.as_str() == "p.a" { first } else { second };
            (0..).map(PartitionIndex::new).zip(tasks.iter().copied()).collect()
        });
        [0, 1].map(|stage| survey.clearance(stage))
    }

    #[test]
    fn stages_close_in_order_and_each_to_the_latest_time_that_its_tasks_need() {
        use Clearance::{Close, Read, Resume, Wait};
        let close = Close(Timestamp::from_wire(60));
        let reading = at(Reading, -1);

        assert_eq!(clearances(&[at(Ready, 60), reading], &[reading]), [Read, Wait]);
        assert_eq!(clearances(&[at(Closed, 60), at(Ready, 10)], &[reading]), [close, Wait]);
        assert_eq!(clearances(&[at(Closed, 60); 2], &[reading]), [close, Read]);
        assert_eq!(clearances(&[at(Closed, 60); 2], &[at(Ready, -1)]), [close, Close(None)]);
        assert_eq!(clearances(&[at(Resumed, 60); 2], &[at(Closed, -1)]), [Resume; 2]);
    }

    #[test]
    fn a_task_that_is_missing_or_at_another_request_holds_all_back() {
        let earlier = ClosingProgress {
            id: ClosingId(3),
            ..at(Resumed, 60)
        };
        assert_eq!(clearances(&[at(Ready, 60); 2], &[]), [Clearance::Wait; 2]);
        assert_eq!(clearances(&[at(Ready, 60); 2], &[earlier]), [Clearance::Wait; 2]);
    }

    #[test]
    fn an_added_partition_takes_no_part() {
        let name = ProcessorName::new("p.a").unwrap();
        let parts = [0, 2].map(|partition| request().part_of(&name, PartitionIndex::new(partition)));
        assert_eq!(parts, [Some((0, Some(Offset::new(5)))), None]);
    }

    #[test]
    fn the_progress_follows_all_that_earlier_releases_read_of_a_tally() {
        for withheld_time in [None, Timestamp::from_wire(9)] {
            let mut earlier = Tally::default();
            earlier.withheld_time = withheld_time;
            let mut tally = earlier.clone();
            tally.closing = Some(at(Ready, 60));

            let mut numbers = tally.numbers();
            assert_eq!(Tally::from_numbers(numbers.iter().copied()), Some(tally));
            assert_eq!(numbers.split_off(numbers.len() - 3), [7, 1, 60]);
            assert_eq!(Tally::from_numbers(numbers.into_iter()), Some(earlier));
        }
    }
}
