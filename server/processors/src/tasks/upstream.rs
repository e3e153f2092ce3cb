//! Finds out when a processor that reads the output of others may move its time. See [`streams::task::Upstream`].
//!
//! ```text
//! mark ──► 2 s ──► for each processor upstream, the furthest first: ──► look up the task's own ends ──► read them ──► release
//!                  look up the ends of its inputs, and wait until
//!                  its tasks have committed all results for them
//! ```
//! Whatever comes after such a round was produced at least 2 seconds after the records of the mark. It would be late without a slow
//! task too. `idle_after` needs a round for each time that it acts. That round also finds the results that wait in open windows upstream,
//! which the clock must not overtake.
//!
//! A pipeline counts as one processor. Each of its stages waits for all that is upstream of `from` and of its joins' topics.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use client::{Client, Isolation, Start};
use deployment::operation::{JoinSpec, WindowSpec};
use deployment::placement::Placement;
use deployment::running::{Deployed, TaskStatus};
use deployment::stage::{Stage, StateAction};
use deployment::{Deployment, ProcessorName};
use model::{Monotonic, Offset, PartitionIndex, Timestamp, TopicName, TopicPartition};
use streams::task::{SILENT_AFTER, TimeMark, Upstream};
use streams::{Task, TopicEnds};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::ends::high_watermarks;
use super::parts::TaskParts;
use super::run::Job;
use crate::deployments::Deployments;

/// How often a task that waits takes a mark and looks at its round, and how often the round looks at the statuses.
const POLL_INTERVAL: Duration = Duration::from_millis(150);
const RETRY_PAUSE: Duration = Duration::from_secs(1);

#[derive(Default)]
pub(super) struct UpstreamWatch {
    /// The generation of the deployments that `chain` is from.
    generation: Option<u64>,
    chain: Chain,
    /// Each with when it was taken. Only the first is old enough for a round.
    marks: VecDeque<(Monotonic, TimeMark)>,
    round: Option<Round>,
}

#[derive(Default)]
struct Chain {
    /// Each comes after those that write its inputs.
    processors: Vec<Deployed>,
    /// Whether a processor, or the task itself, has several inputs or writers.
    has_branches: bool,
    /// The task belongs to a pipeline in which no step can find a record late.
    takes_any_order: bool,
    /// The task, or a processor on the way to it, does not take the timestamp of a result for its event time.
    has_other_times: bool,
}

struct Round {
    /// `None` in a round for `idle_after`.
    mark: Option<TimeMark>,
    /// It holds one future, and aborts that when it is dropped.
    waiting: JoinSet<RoundEnd>,
    end: Option<RoundEnd>,
}

/// What a round has found once the processors upstream were done.
struct RoundEnd {
    /// Where the task's inputs ended.
    offsets: Vec<Offset>,
    /// The earliest timestamp of the results that those processors still held back.
    owed_time: Option<Timestamp>,
}

impl Job {
    /// Tells the task what it may do, and starts the next round. Returns when to call it again.
    pub(super) fn follow_upstream(&mut self, task: &mut Task) -> Option<Monotonic> {
        let (parts, watch) = (&self.parts, &mut self.upstream);
        let generation = Some(*parts.deployments.generations().borrow());
        if std::mem::replace(&mut watch.generation, generation) != generation {
            let deployed = Vec::from_iter(parts.deployments.processors().into_iter().map(|it| it.deployed));
            // After a replay, the ends of a round may never be reached.
            (watch.chain, watch.round) = (Chain::of(&self.name, &self.deployment, &deployed), None);
        }
        task.set_upstream(watch.chain.kind(parts));
        if watch.chain.processors.is_empty() {
            return None;
        }
        let now = client::clock::monotonic();
        watch.end_round(task);
        watch.take_mark(task.time_mark(), now);
        let is_idle = task.time_mark().is_none() && task.idle_deadline().is_some_and(|at| at <= now);

        // After new rows, other windows may be open upstream than the round has seen.
        watch.round.take_if(|round| round.mark.is_none() && !is_idle);

        if watch.round.is_none() && (is_idle || watch.has_old_mark(0, now)) {
            let mut waiting = JoinSet::new();
            waiting.spawn(round(
                parts.clone(),
                watch.chain.processors.clone(),
                self.inputs.partitions.clone(),
                is_idle && watch.chain.has_other_times,
            ));
            watch.round = Some(Round {
                mark: watch.marks.pop_front().map(|(_, mark)| mark),
                waiting,
                end: None,
            });
        }
        match watch.round.is_some() || task.time_mark().is_some() {
            true => Some(now.plus(POLL_INTERVAL)),
            false => task.idle_deadline(),
        }
    }
}

impl UpstreamWatch {
    fn end_round(&mut self, task: &mut Task) {
        let Some(round) = &mut self.round else { return };
        match round.waiting.try_join_next() {
            Some(Ok(end)) => round.end = Some(end),
            Some(Err(_)) => {
                self.round = None;
                return;
            }
            None => {}
        }
        let Some(found) = &round.end else { return };
        if task
            .positions()
            .iter()
            .zip(&found.offsets)
            .all(|(position, end)| position >= end)
        {
            match round.mark {
                Some(mark) => task.release_time(mark),
                None => task.allow_idle(found.owed_time),
            }
            self.round = None;
        }
    }

    fn take_mark(&mut self, mark: Option<TimeMark>, now: Monotonic) {
        let Some(mark) = mark else {
            return self.marks.clear();
        };
        let is_new = |(at, last): &(Monotonic, TimeMark)| *last != mark && now.since(*at) >= POLL_INTERVAL;
        if self.marks.back().is_none_or(is_new) {
            self.marks.push_back((now, mark));
        }
        while self.has_old_mark(1, now) {
            self.marks.pop_front();
        }
    }

    fn has_old_mark(&self, index: usize, now: Monotonic) -> bool {
        self.marks
            .get(index)
            .is_some_and(|(at, _)| now.since(*at) >= SILENT_AFTER)
    }
}

impl Chain {
    /// Empty for a processor in a loop, which would wait for itself.
    fn of(name: &ProcessorName, deployment: &Deployment, deployed: &[Deployed]) -> Self {
        let (mut chain, mut visited) = (Chain::default(), BTreeSet::new());
        let is_sibling =
            |it: &&Deployed| deployment.stage.is_some() && it.deployment.pipeline() == deployment.pipeline();
        let stages = Vec::from_iter(deployed.iter().filter(is_sibling).map(|it| &*it.deployment));
        let mut readers = stages.clone();
        readers.retain(|it| !it.stage.as_ref().is_some_and(Stage::is_repartitioned));
        readers.extend(deployment.stage.is_none().then_some(deployment));
        chain.has_branches = readers.len() > 1;
        chain.takes_any_order = deployment.stage.is_some() && !stages.into_iter().any(finds_records_late);
        for reader in readers {
            chain.add_writers(reader, deployed, &mut visited);
        }
        match visited.contains(name) || chain.processors.iter().any(|it| is_sibling(&it)) {
            true => Chain::default(),
            false => chain,
        }
    }

    /// It recurses at most once for each processor.
    fn add_writers(&mut self, reader: &Deployment, deployed: &[Deployed], visited: &mut BTreeSet<ProcessorName>) {
        let is_read = |topic: &TopicName| reader.inputs().any(|input| input == topic);
        let writers = Vec::from_iter(deployed.iter().filter(|it| it.deployment.outputs().any(is_read)));
        self.has_other_times |= !writers.is_empty() && !reader.goes_by_timestamps();
        self.has_branches |= writers.len() > 1 || reader.inputs().count() > 1;
        for writer in writers {
            if visited.insert(writer.name.clone()) {
                self.add_writers(&writer.deployment, deployed, visited);
                self.processors.push(writer.clone());
            }
        }
    }

    fn kind(&self, parts: &TaskParts) -> Upstream {
        let has_several_tasks = |it: &Deployed| {
            let input = parts.placement.layout().topic(it.deployment.input.as_str());
            input.is_some_and(|topic| topic.partitions > 1)
        };
        match &self.processors[..] {
            [] => Upstream::None,
            _ if self.takes_any_order => Upstream::InOrder,
            all if self.has_branches || all.iter().any(has_several_tasks) => Upstream::Interleaved,
            _ => Upstream::InOrder,
        }
    }
}

/// The processors that a stage's pipeline gets its records from, the furthest first.
pub(crate) fn processors_upstream(stage: &Deployed, deployed: &[Deployed]) -> Vec<Deployed> {
    Chain::of(&stage.name, &stage.deployment, deployed).processors
}

/// The processors whose results reach a lookup table of `reader`, the furthest first. Empty if one of them depends on the reader's
/// pipeline, because they would wait for each other.
pub(super) fn processors_filling(table: &TopicName, reader: &Deployment, deployed: &[Deployed]) -> Vec<Deployed> {
    let mut needed = vec![table];
    let mut others = Vec::from_iter(deployed.iter().map(|other| &*other.deployment));
    while let Some(topic) = needed.pop() {
        for writer in others.extract_if(.., |other| other.outputs().any(|output| output == topic)) {
            if writer.pipeline() == reader.pipeline() {
                return Vec::new();
            }
            needed.extend(writer.inputs().chain(writer.lookup_topics()));
        }
    }

    let as_input = Deployment {
        input: table.clone(),
        ..reader.clone()
    };
    let mut chain = Chain::default();
    chain.add_writers(&as_input, deployed, &mut BTreeSet::new());
    chain.processors
}

/// A stream-table join has no processor upstream, because a deployment is refused for that.
fn finds_records_late(deployment: &Deployment) -> bool {
    let (operation, stage) = (&deployment.operation, deployment.stage.as_ref());
    let action = stage.and_then(|it| it.state.as_ref()).map(|it| &it.action);
    matches!(action, Some(StateAction::Dedupe { .. } | StateAction::Sort { .. }))
        || matches!(operation.join, Some(JoinSpec::StreamStream { .. }))
        || operation.window.as_ref().is_some_and(|it| *it != WindowSpec::Global {})
}

/// Returns once `inputs` have the results of all that is upstream now. With `awaits_windows`, that includes the open windows.
async fn round(
    parts: Arc<TaskParts>,
    chain: Vec<Deployed>,
    inputs: Vec<TopicPartition>,
    awaits_windows: bool,
) -> RoundEnd {
    let mut owed_times = Vec::new();
    for deployed in &chain {
        await_results(&parts.client, &*parts.placement, &parts.deployments, deployed).await;

        if awaits_windows {
            await_open_windows(&parts.deployments, deployed).await;
        } else {
            let tasks = parts.deployments.tasks(deployed);
            owed_times.extend(tasks.iter().filter_map(|task| deployed.deployment.owed_time(task)));
        }
    }

    RoundEnd {
        offsets: ends_of(&parts, &inputs).await,
        owed_time: owed_times.into_iter().min(),
    }
}

/// Returns once all results are committed that the processor holds back now.
async fn await_open_windows(deployments: &Deployments, deployed: &Deployed) {
    let deployment = &deployed.deployment;
    let mut needed_times = BTreeMap::new();
    for task in deployments.tasks(deployed) {
        needed_times.insert(task.partition, deployment.releases_all_at(&task));
    }

    let is_open = |task: &TaskStatus| {
        let is_behind = needed_times
            .get(&task.partition)
            .is_some_and(|time| task.closed_time < *time);
        is_behind && (task.position.is_none() || deployment.owed_time(task).is_some())
    };
    while deployments.tasks(deployed).iter().any(is_open) {
        sleep(POLL_INTERVAL).await;
    }
}

/// The high watermarks. It tries until it has all.
pub(super) async fn ends_of(parts: &TaskParts, inputs: &[TopicPartition]) -> Vec<Offset> {
    let mut ends = Vec::new();
    while let Some(input) = inputs.get(ends.len()) {
        let end = parts
            .client
            .position(&parts.context, input, Start::Latest, Isolation::ReadUncommitted);
        match end.await {
            Ok(end) => ends.push(end),
            Err(_) => sleep(RETRY_PAUSE).await,
        }
    }
    ends
}

/// A status shows only what is committed, and a commit follows its results.
pub(crate) async fn await_results(
    client: &Client,
    placement: &dyn Placement,
    deployments: &Deployments,
    deployed: &Deployed,
) {
    let mut tasks = await_reading(client, placement, deployments, deployed).await;

    // A task may itself wait for its time, or still be closing windows.
    let mut latest = BTreeMap::new();
    for task in &tasks {
        latest.insert(task.partition, task.stream_time.max(task.withheld_time()));
    }
    let is_closing = |task: &TaskStatus| latest.get(&task.partition).is_some_and(|time| task.closed_time < *time);
    while tasks.iter().any(is_closing) {
        sleep(POLL_INTERVAL).await;
        tasks = deployments.tasks(deployed);
    }
}

/// Returns the tasks of a processor once they have committed all that its inputs hold now.
pub(super) async fn await_reading(
    client: &Client,
    placement: &dyn Placement,
    deployments: &Deployments,
    deployed: &Deployed,
) -> Vec<TaskStatus> {
    let topics = Vec::from_iter(deployed.deployment.inputs().cloned());
    let mut ends = high_watermarks(client, placement, topics.clone()).await;
    while ends.values().flatten().any(Option::is_none) {
        sleep(RETRY_PAUSE).await;
        ends = high_watermarks(client, placement, topics.clone()).await;
    }
    let mut tasks = deployments.tasks(deployed);
    while !have_read(&tasks, &topics, &ends) {
        sleep(POLL_INTERVAL).await;
        tasks = deployments.tasks(deployed);
    }
    tasks
}

/// `tasks` are sorted by partition. A task that has no status yet has read nothing.
fn have_read(tasks: &[TaskStatus], topics: &[TopicName], ends: &TopicEnds) -> bool {
    topics.iter().enumerate().all(|(side, topic)| {
        let mut partitions = (0..)
            .map(PartitionIndex::new)
            .zip(ends.get(topic).into_iter().flatten());
        partitions.all(|(partition, end)| {
            let task = tasks.binary_search_by_key(&partition, |task| task.partition).ok();
            let position = task.and_then(|at| [tasks[at].position, tasks[at].right_position][side]);
            Some(position.unwrap_or_default()) >= *end
        })
    })
}

#[cfg(test)]
mod tests {
    use deployment::records::decode_value;
    use model::Timestamp;
    use pipeline::compile::compile;
    use pipeline::file::Pipeline;

    use super::*;

    /// The upstream of the first of these processors. Each is given as its input and its output.
    fn upstream(processors: &[(&str, &str)]) -> (Vec<String>, bool) {
        let deployed = Vec::from_iter(processors.iter().map(|(input, output)| {
            let json =
                format!(r#"{{"version":1,"input":"{input}","from":"earliest","output":"{output}","paused":false}}"#);
            Deployed {
                name: ProcessorName::new(format!("{input}-{output}")).unwrap(),
                deployment: Arc::new(decode_value(json.as_bytes()).unwrap()),
                since: Timestamp::from_millis(0),
            }
        }));
        let chain = Chain::of(&deployed[0].name, &deployed[0].deployment, &deployed);
        let names = chain.processors.iter().map(|it| it.name.to_string());
        (names.collect(), chain.has_branches)
    }

    #[test]
    fn the_furthest_processor_comes_first_and_a_loop_does_not_wait_for_itself() {
        let names = |names: &[&str]| Vec::from_iter(names.iter().map(|it| (*it).to_owned()));
        let path = [("c", "d"), ("b", "c"), ("a", "b"), ("d", "e")];
        assert_eq!(upstream(&path), (names(&["a-b", "b-c"]), false));
        let merged = [("c", "d"), ("b", "c"), ("a", "c")];
        assert_eq!(upstream(&merged), (names(&["b-c", "a-c"]), true));
        assert_eq!(upstream(&[("a", "b"), ("b", "a")]), (Vec::new(), false));
    }

    fn stages_of(name: &str, text: &str) -> Vec<Deployed> {
        let parsed = Pipeline::parse(name, text.as_bytes()).unwrap();
        let stages = compile(&parsed, &|_| None).unwrap().stages.into_iter();
        Vec::from_iter(stages.map(|(name, deployment)| Deployed {
            name,
            deployment: Arc::new(deployment),
            since: Timestamp::from_millis(0),
        }))
    }

    #[test]
    fn a_lookup_waits_for_all_that_fills_its_table_unless_that_depends_on_it() {
        let lookup = |topic: &str| format!("steps: [{{ lookup: {{ topic: {topic}, key: key, as: row }} }}]");
        let table = TopicName::new("table").unwrap();

        for (first, expected) in [
            ("from: raw".to_owned(), &["first.source", "second.source"][..]),
            ("from: out".to_owned(), &[]),
            (format!("from: raw\n{}", lookup("out")), &[]),
        ] {
            let deployed = [
                stages_of("p", &format!("from: in\nto: out\n{}", lookup("table"))),
                stages_of("second", "from: between\nto: table"),
                stages_of("first", &format!("{first}\nto: between")),
            ]
            .concat();

            let found = processors_filling(&table, &deployed[0].deployment, &deployed);
            assert_eq!(
                Vec::from_iter(found.iter().map(|filler| filler.name.as_str())),
                expected
            );
        }
    }

    #[test]
    fn each_stage_waits_for_what_writes_either_side_of_a_join() {
        let json = r#"{"version":1,"input":"raw","from":"earliest","output":"right","paused":false}"#;
        let copy = (
            ProcessorName::new("copy").unwrap(),
            decode_value::<Deployment>(json.as_bytes()).unwrap(),
        );
        for (fields, takes_any_order) in [("before: 1m", false), ("type: table-table", true)] {
            let text = format!("from: in\nto: out\nsteps:\n- join: {{ topic: right, as: it, {fields} }}");
            let parsed = Pipeline::parse("p", text.as_bytes()).unwrap();
            let all = compile(&parsed, &|_| None)
                .unwrap()
                .stages
                .into_iter()
                .chain([copy.clone()]);
            let deployed = Vec::from_iter(all.map(|(name, deployment)| Deployed {
                name,
                deployment: Arc::new(deployment),
                since: Timestamp::from_millis(0),
            }));
            for stage in &deployed[..3] {
                let chain = Chain::of(&stage.name, &stage.deployment, &deployed);
                assert_eq!(chain.processors, deployed[3..]);
                assert_eq!((chain.has_branches, chain.takes_any_order), (true, takes_any_order));
            }
        }
    }
}
