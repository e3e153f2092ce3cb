//! Tests the status of a pipeline with the steps `filter, key, aggregate`, which has two stages.

use model::{BrokerId, PartitionIndex};

use super::*;
use crate::operation::WindowSpec;
use crate::pipeline::DeployedPipeline;
use crate::records::{Deployment, Guarantee, decode_value, encode_value};
use crate::running::{Deployed, TaskPhase};
use crate::stage::{Action, Laggard, Order, StageProgress, StateAction, StateStep, Step, Template, Writer};
use crate::tally::Tally;

const NOW: Timestamp = Timestamp::from_millis(1_800_000_000_000);

fn topic(name: &str) -> TopicName {
    TopicName::new(name).unwrap()
}

/// Its two tasks are at offset 10, where their partitions end.
fn caught_up(name: &str, input: &str, stage: Stage) -> StageStatus {
    let json = format!(r#"{{"version":1,"input":"{input}","from":"earliest","output":"out","paused":false}}"#);
    let mut deployment: Deployment = decode_value(json.as_bytes()).unwrap();
    deployment.operation.window = stage.state.as_ref().map(|_| WindowSpec::Global {});
    deployment.stage = Some(stage);
    let mut tally = Tally::default();
    tally.has_seen_all_offsets = true;
    let task = |partition| TaskStatus {
        position: Some(Offset::new(10)),
        end_offset: Some(Offset::new(10)),
        stage: Some(StageProgress::default()),
        tally: tally.clone(),
        ..TaskStatus::new(PartitionIndex::new(partition), BrokerId::new(1), TaskPhase::Running)
    };
    let deployed = Deployed {
        name: ProcessorName::new(name).unwrap(),
        deployment: Arc::new(deployment),
        since: NOW,
    };
    StageStatus {
        processor: ProcessorStatus {
            deployed,
            tasks: vec![task(0), task(1)],
            histories: Vec::new(),
            ignored_plugins: Vec::new(),
            upstream: Vec::new(),
        },
        ends: Some(vec![Offset::new(10); 2]),
        unread_records: None,
    }
}

fn status() -> PipelineStatus {
    let actions = [
        Action::Filter("true".to_owned()),
        Action::Key(Template::Expression("value.a".to_owned())),
        Action::PrepareAggregate,
    ];
    let source = Stage {
        pipeline: "p".to_owned(),
        source: Source::Topic { time: None },
        before: (0..)
            .zip(actions)
            .map(|(index, action)| Step { index, action })
            .collect(),
        state: None,
        after: Vec::new(),
        writes_as: Some(0),
        stores_typed_keys: false,
        ignores_field_order: false,
        combining: None,
        keeps_keyless: false,
        merges_versions: false,
        reader_schemas: Vec::new(),
    };
    let writer = Writer {
        processor: ProcessorName::new("p.source").unwrap(),
        input: topic("in"),
        side: None,
        combines: false,
    };
    let count = Stage {
        source: Source::Repartition {
            writers: vec![writer],
            order: Order::Time,
        },
        before: Vec::new(),
        state: Some(StateStep {
            index: 2,
            name: "count".to_owned(),
            action: StateAction::Aggregate(Vec::new()),
            is_script: false,
            layout: None,
        }),
        writes_as: None,
        ..source.clone()
    };
    let outline = |(index, kind): (u16, &str)| StepOutline {
        index,
        kind: kind.to_owned(),
        name: None,
        line: 1,
        summary: String::new(),
        topics: Vec::new(),
    };
    let record = StoredPipeline {
        more_inputs: Vec::new(),
        version: 1,
        text: String::new(),
        secrets: Default::default(),
        is_json: false,
        script_lines: Vec::new(),
        modules: Default::default(),
        from: topic("in"),
        to: topic("out"),
        guarantee: Guarantee::ExactlyOnce,
        steps: (0..).zip(["filter", "key", "aggregate"]).map(outline).collect(),
        paused: false,
        topics: vec![topic("p.count.repartition")],
        unfinished: None,
        at_work_until_ms: None,
        former_lookups: Vec::new(),
        inherited_orders: crate::field_order::TaskOrders::default(),
        closing: None,
    };
    PipelineStatus {
        name: PipelineName::new("p").unwrap(),
        record: Arc::new(record),
        stages: vec![
            caught_up("p.source", "in", source),
            caught_up("p.count", "p.count.repartition", count),
        ],
    }
}

fn task(status: &mut PipelineStatus, stage: usize, partition: usize) -> &mut TaskStatus {
    &mut status.stages[stage].processor.tasks[partition]
}

fn progress(status: &mut PipelineStatus, stage: usize, partition: usize) -> &mut StageProgress {
    task(status, stage, partition).stage.as_mut().unwrap()
}

fn counts(index: u16, [received, passed, dropped, rejected]: [u64; 4]) -> StepCounts {
    StepCounts {
        index,
        received,
        passed,
        dropped,
        rejected,
        ..StepCounts::default()
    }
}

#[test]
fn the_lag_is_zero_only_if_no_record_is_unread_or_waits() {
    type Change = fn(&mut PipelineStatus);
    let cases: [(Change, Option<i64>); 9] = [
        (|_| {}, Some(0)),
        (|it| it.stages[0].ends.as_mut().unwrap()[1] = Offset::new(13), Some(3)),
        (|it| task(it, 1, 0).position = Some(Offset::new(8)), Some(2)),
        (|it| progress(it, 1, 1).waiting_records = 5, Some(5)),
        (
            |it| {
                task(it, 1, 1).position = Some(Offset::ZERO);
                (progress(it, 1, 1).waiting_records, progress(it, 1, 1).read_offset) = (2, 9);
            },
            Some(3),
        ),
        (|it| it.stages[1].ends = None, None),
        (|it| it.stages[0].ends.as_mut().unwrap().push(Offset::ZERO), None),
        (|it| task(it, 0, 0).position = None, None),
        (|it| task(it, 0, 0).position = Some(Offset::new(11)), None),
    ];
    for (number, (change, lag)) in cases.into_iter().enumerate() {
        let mut status = status();
        change(&mut status);
        assert_eq!(status.lag().map(|it| it.records), lag, "case {number}");
    }
}

#[test]
fn offsets_without_records_are_no_lag_but_keep_a_running_pipeline_from_zero() {
    let (mut status, exactly) = (status(), |records| {
        Some(UnreadCount {
            records,
            is_exact: true,
        })
    });
    task(&mut status, 1, 0).position = Some(Offset::new(2));
    assert_eq!(status.lag(), Some(UnreadCount::at_most(8)));
    status.stages[1].unread_records = exactly(3);
    assert_eq!(status.lag(), exactly(3));
    status.stages[1].unread_records = exactly(0);
    assert_eq!(status.lag(), Some(UnreadCount::at_most(1)));
    Arc::make_mut(&mut status.stages[1].processor.deployed.deployment).paused = true;
    assert_eq!(status.lag(), exactly(0));
}

#[test]
fn a_step_with_state_counts_each_record_once_although_two_stages_see_it() {
    let mut status = status();
    for partition in 0..2 {
        progress(&mut status, 0, partition).steps = vec![
            counts(0, [10, 8, 2, 0]),
            counts(1, [8, 8, 0, 0]),
            counts(2, [8, 5, 1, 2]),
        ];
    }
    progress(&mut status, 1, 0).steps = vec![counts(2, [10, 4, 0, 0])];
    let steps = status.steps();
    let found = Vec::from_iter(steps.iter().map(|it| (it.processor.unwrap().as_str(), it.counts)));
    let expected = [
        ("p.source", counts(0, [20, 16, 4, 0])),
        ("p.source", counts(1, [16, 16, 0, 0])),
        ("p.count", counts(2, [16, 4, 2, 4])),
    ];
    assert_eq!(found, expected);
}

#[test]
fn a_rejection_is_shown_only_at_its_own_step() {
    for (stage, reason, expected) in [
        (0, crate::stage::blame(0, "filter", "no field a"), Some(0)),
        (0, crate::stage::blame(1, "key", "no field a"), Some(1)),
        (0, format!("{TIME_BLAME}no field at"), Some(0)),
        (0, format!("{INPUT_BLAME}not MessagePack"), Some(0)),
        (1, "a module's own reason".to_owned(), Some(2)),
    ] {
        let mut status = status();
        progress(&mut status, 0, 1).steps = vec![counts(0, [4, 3, 0, 1]), counts(1, [3, 2, 0, 1])];
        progress(&mut status, 1, 1).steps = vec![counts(2, [2, 1, 0, 1])];
        task(&mut status, stage, 1).last_rejection = Some(reason.clone());
        let shown = Vec::from_iter(status.steps().into_iter().map(|it| it.last_rejection));
        let expected = [0, 1, 2].map(|index| (expected == Some(index)).then_some(reason.as_str()));
        assert_eq!(shown, expected, "{reason}");
    }
}

#[test]
fn the_earliest_window_says_which_partition_it_waits_for() {
    let mut status = status();
    assert_eq!(status.steps()[2].waiting, None);
    progress(&mut status, 1, 0).closes_at_ms = Some(120);
    progress(&mut status, 1, 1).closes_at_ms = Some(60);
    task(&mut status, 1, 1).stream_time = Some(Timestamp::from_millis(50));
    let input = topic("in");
    let waiting = |partition, time_ms| Waiting {
        needs_time_ms: 60,
        topic: &input,
        partition,
        time_ms,
    };
    assert_eq!(status.steps()[2].waiting, Some(waiting(None, Some(50))));
    progress(&mut status, 1, 1).waits_for = Some(Laggard {
        writer: 0,
        partition: 7,
        time_ms: Some(40),
    });
    let found = Vec::from_iter(status.steps().into_iter().map(|it| it.waiting));
    assert_eq!(found, [None, None, Some(waiting(Some(7), Some(40)))]);
    let deployment = Arc::make_mut(&mut status.stages[1].processor.deployed.deployment);
    deployment.stage.as_mut().unwrap().state.as_mut().unwrap().action = StateAction::Dedupe { within_ms: 1 };
    assert_eq!(status.steps()[2].waiting, None);
}

#[test]
fn a_stopped_stage_is_one_fault_whose_remedy_fits_a_pipeline() {
    let mut status = status();
    let reason = "no".to_owned();
    task(&mut status, 0, 0).phase = TaskPhase::Stopped { reason };
    let source = status.stages[0].processor.clone();
    status.stages[1].processor.upstream.push(source);
    assert_eq!(
        status.stages[1].processor.warnings(NOW)[0].code.name(),
        "upstream_fault"
    );
    assert!(status.warnings(NOW).is_empty());
    let [(Some(processor), fault)] = &status.faults(NOW)[..] else {
        panic!("{:?}", status.faults(NOW))
    };
    assert_eq!(
        (processor.as_str(), fault.code.name()),
        ("p.source", "processor_failed")
    );
    assert!(fault.remedy.contains("millstream pipeline resume p"), "{fault:?}");
}

#[test]
fn filtered_records_are_no_fault_of_a_stage() {
    let mut status = status();
    task(&mut status, 1, 0).tally.counts.filtered = 1_000;
    assert!(status.faults(NOW).is_empty() && status.warnings(NOW).is_empty());
}

#[test]
fn an_unfinished_change_is_stored_and_is_the_only_fault() {
    let mut status = status();
    Arc::make_mut(&mut status.record).unfinished = Some(Intent::Replay);
    let stored: StoredPipeline = decode_value(&encode_value(&*status.record)).unwrap();
    assert_eq!(stored, *status.record);
    let codes = Vec::from_iter(status.faults(NOW).into_iter().map(|(_, fault)| fault.code.name()));
    assert_eq!((codes, status.lag()), (vec!["unfinished_change"], None));
    assert!(status.steps().iter().all(|step| step.processor.is_none()));
}

#[test]
fn a_replay_is_a_warning_until_its_node_falls_silent() {
    let mut status = status();
    let record = Arc::make_mut(&mut status.record);
    record.unfinished = Some(Intent::Replay);
    record.at_work_until_ms = Some(NOW.millis() + 1);
    let counts = |now| (status.faults(now).len(), status.warnings(now).len());

    assert_eq!(counts(NOW), (0, 1));
    assert_eq!(counts(Timestamp::from_millis(NOW.millis() + 1)), (1, 0));
}

#[test]
fn stages_are_listed_upstream_first() {
    let PipelineStatus { name, record, stages } = status();
    let by_name = stages.iter().rev().map(|it| &it.processor.deployed);
    let pipeline = DeployedPipeline::new(name, record, by_name);
    let found = pipeline.stages.iter().map(|it| {
        let stage = it.deployment.stage.as_ref().unwrap();
        (it.name.as_str(), stage.step_range().unwrap())
    });
    assert_eq!(Vec::from_iter(found), [("p.source", 0..=1), ("p.count", 2..=2)]);
}

#[test]
fn a_task_that_cannot_start_makes_the_counts_incomplete() {
    let mut status = status();
    let is_incomplete = |status: &PipelineStatus| {
        status
            .warnings(NOW)
            .iter()
            .any(|(_, warning)| warning.code.name() == "incomplete_counts")
    };
    progress(&mut status, 1, 0).closes_at_ms = Some(120);
    task(&mut status, 1, 0).phase = TaskPhase::BackingOff {
        reason: "no right".to_owned(),
    };
    assert!(!is_incomplete(&status) && status.steps()[2].waiting.is_none());
    task(&mut status, 1, 0).stage = None;
    assert!(is_incomplete(&status));
}

#[test]
fn omissions_add_up_the_records_that_all_tasks_have_missed() {
    let mut status = status();
    assert_eq!(status.omissions(), None);

    status.stages[0].processor.tasks[1].tally.counts.deleted_unread = 7;
    for task in &mut status.stages[1].processor.tasks {
        task.tally.counts.partly_late = 2;
    }
    let warning = status.omissions().unwrap();
    assert!(
        warning.contains(": 4 partly late, 7 deleted before they were read;"),
        "{warning}"
    );
}
