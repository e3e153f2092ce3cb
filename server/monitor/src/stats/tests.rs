//! Scripts of samples, and what the statistics make of them.

use client::admin::ShareProgress;
use model::{GroupId, Offset, PartitionIndex, TopicName, TopicPartition, Uuid};

use super::faults::Severity;
use super::groups::{LagRange, LagTrend};
use super::meter::{DAY_MS, HOUR_MS};
use super::script::{START, STEP_MS, Script, partition};
use super::*;

#[test]
fn outages_restarts_and_truncations_leave_gaps_and_no_spikes() {
    let mut script = Script::new();
    script.run(STEP_MS, 50, 20);
    script.is_down = true;
    script.run(STEP_MS, 50, 20);
    assert_eq!(
        (script.topic().current.messages, script.topic().rate_in.rate()),
        (None, None)
    );
    assert_eq!((script.group().lag, script.group().state()), (None, "Unknown"));
    script.is_down = false;
    script.run(2 * STEP_MS, 50, 20);
    script.restart();
    script.run(2 * STEP_MS, 50, 20);
    (script.end, script.committed) = (0, 0);
    script.run(2 * STEP_MS, 50, 20);
    assert_eq!(script.shown(&script.topic().in_history), "50 - - 50 - 50 - 50");
    assert_eq!(
        script.shown(&script.stats.groups.by_name["g"].read_history),
        "20 - - 20 - 20 - 20"
    );
    assert_eq!(script.stats.brokers.rate_out.rate(), Some(20.0));
    script.run(MINUTE_MS, 0, 0);
    assert_eq!(script.topic().rate_in.rate(), Some(0.0));
    assert_eq!(script.topic().last_write, Some(script.stats.sampled_at - MINUTE_MS));
}

#[test]
fn a_recreated_topic_and_another_cluster_start_a_new_history() {
    let mut script = Script::new();
    script.run(MINUTE_MS, 50, 0);
    (script.topic_id, script.end) = (Uuid::ONE, 0);
    script.run(STEP_MS, 7, 0);
    assert_eq!(script.shown(&script.topic().in_history), "7");
    let mut sample = script.sample();
    sample.state.id = "another".into();
    script.observe(&sample);
    assert!(script.stats.brokers.in_history.is_empty());
}

#[test]
fn a_reset_does_not_count_as_reading_but_commits_without_members_do() {
    let mut script = Script::new();
    script.run(STEP_MS, 1000, 5);
    script.members = 0;
    script.run(STEP_MS, 1000, 0);
    script.committed = script.end;
    script.run(STEP_MS, 1000, 0);
    script.run(STEP_MS, 1000, 9);
    assert_eq!(script.shown(&script.topic().out_history), "5 0 0 9");
}

#[test]
fn a_group_falls_behind_catches_up_stalls_and_is_abandoned() {
    let mut script = Script::new();
    script.run(MINUTE_MS, 100, 100);
    assert_eq!(
        (script.group().lag_ms, script.group().trend()),
        (Some(0), LagTrend::KeepingUp)
    );
    script.members = 1;
    script.run(21 * MINUTE_MS, 100, 50);
    assert_eq!(script.group().trend(), LagTrend::FallingBehind);
    let fault = script.fault("groups_behind").unwrap();
    assert_eq!(
        [fault.title, fault.detail],
        ["Group g is 10 minutes behind", "It has 1 of its former 3 members."]
    );
    script.run(5 * MINUTE_MS, 100, 200);
    assert_eq!(script.group().catch_up_ms(), Some(330_000));
    assert_eq!(script.fault("groups_behind").unwrap().severity, Severity::Recovering);
    script.run(5 * MINUTE_MS, 100, 100);
    assert_eq!(script.group().trend(), LagTrend::Steady);
    script.run(5 * MINUTE_MS, 100, 0);
    assert_eq!(
        script.fault("groups_behind").unwrap().detail,
        "Its members commit no progress."
    );
    (script.members, script.elapsed_ms) = (0, script.elapsed_ms + DAY_MS);
    script.run(STEP_MS, 100, 0);
    assert!(script.group().is_behind() && script.fault("groups_behind").is_none());
}

#[test]
fn records_that_are_deleted_before_a_group_commits_them_are_a_fault_for_a_day() {
    let mut script = Script::new();
    (script.start, script.committed, script.end) = (50, 50, 100);
    script.run(STEP_MS, 0, 0);
    assert!(script.fault("group_missed_records").is_none());
    (script.start, script.members) = (51, 0);
    script.run(STEP_MS, 0, 0);
    script.restart();
    script.run(STEP_MS, 0, 0);
    assert_eq!(
        script.fault("group_missed_records").unwrap().title,
        "Group g has missed records"
    );
    script.elapsed_ms += 24 * 3_600_000;
    script.run(STEP_MS, 0, 0);
    assert!(script.fault("group_missed_records").is_none());
}

#[test]
fn records_that_are_deleted_before_a_queue_finishes_them_are_a_fault_for_a_day() {
    let mut script = Script::new();
    let mut is_reported = |log_start, queue_start, after_ms| {
        (script.start, script.end, script.elapsed_ms) = (log_start, 100, script.elapsed_ms + after_ms);
        let progress = ShareProgress {
            partition: partition(),
            start: Some(Offset::new(queue_start)),
            lag: None,
            in_flight: None,
        };
        let mut sample = script.sample();
        sample.queues.insert(GroupId::new("q").unwrap(), Some(vec![progress]));
        script.restart();
        script.observe(&sample);
        script.fault("queue_missed_records").is_some()
    };
    assert!(!is_reported(50, 50, STEP_MS));
    assert!(is_reported(51, 50, STEP_MS));
    assert!(!is_reported(51, 50, DAY_MS));
    assert!(is_reported(70, 60, STEP_MS));
    assert!(is_reported(70, 100, STEP_MS));
}

#[test]
fn a_queue_counts_as_a_reader_and_is_behind_while_its_records_wait() {
    let mut script = Script::new();
    let mut after = |millis, lag, locked| {
        (script.end, script.elapsed_ms) = (1000, script.elapsed_ms + millis);
        let mut progress = ShareProgress {
            partition: partition(),
            start: Some(Offset::ZERO),
            lag: Some(lag),
            in_flight: None,
        };
        progress.in_flight.get_or_insert_default().locked = locked;
        let mut sample = script.sample();
        sample.groups.clear();
        sample.queues.insert(GroupId::new("q").unwrap(), Some(vec![progress]));
        script.observe(&sample);
        let topic = &script.stats.topics.by_name[partition().topic.as_str()];
        assert_eq!(topic.current.groups, 1);
        (topic.rate_out.rate(), script.fault("queues_behind").map(|it| it.detail))
    };
    let says = |text: &str| Some(text.to_owned());
    assert_eq!(after(STEP_MS, 1000, 0).1, None);
    assert_eq!(
        after(MINUTE_MS, 1000, 0),
        (Some(0.0), says("No worker takes its records."))
    );
    assert_eq!(after(MINUTE_MS, 1000, 5).1, says("Its backlog is not shrinking."));
    assert_eq!(
        after(MINUTE_MS, 400, 5),
        (Some(10.0), says("Its backlog is shrinking."))
    );
    assert_eq!(after(MINUTE_MS, 5, 5).1, None, "only long jobs are left");
    assert_eq!(after(MINUTE_MS, 5, 0).1, says("No worker takes its records."));
    assert_eq!(after(DAY_MS, 5, 0).1, None, "the queue is abandoned");
}

#[test]
fn a_group_misses_nothing_if_only_the_markers_after_its_offset_are_deleted() {
    let mut script = Script::new();
    (script.committed, script.end) = (50, 52);
    let mut sample = script.sample();
    sample.caught_up = [(partition(), Offset::new(50)..Offset::new(52))].into_iter().collect();
    script.observe(&sample);
    script.start = 52;
    script.run(STEP_MS, 0, 0);
    script.restart();
    script.run(STEP_MS, 0, 0);
    assert_eq!(script.group().lag, Some(0));
    assert!(script.fault("group_missed_records").is_none());
    (script.start, script.end) = (53, 60);
    script.run(STEP_MS, 0, 0);
    assert!(script.fault("group_missed_records").is_some());
}

#[test]
fn a_group_beyond_the_end_is_a_fault_and_a_fast_reader_is_not() {
    let mut script = Script::new();
    script.committed = 50;
    script.run(STEP_MS, 0, 0);
    assert!(script.fault("group_beyond_end").is_none());
    script.run(STEP_MS, 0, 0);
    let fault = script.fault("group_beyond_end").unwrap();
    assert_eq!(
        (&*fault.title, script.group().lag),
        ("Group g may skip new records", None)
    );
    script.run(2 * STEP_MS, 100, 0);
    script.restart();
    script.run(STEP_MS, 0, 0);
    assert!(script.end > script.committed && script.fault("group_beyond_end").is_some());
    script.committed = 0;
    script.run(STEP_MS, 0, 0);
    assert!(script.fault("group_beyond_end").is_none());
}

#[test]
fn an_assigned_partition_without_a_commit_makes_the_lag_unknown() {
    let mut script = Script::new();
    script.run(10 * 60_000, 100, 10);
    script.run(10 * 60_000, 10, 20);
    assert_eq!(script.fault("groups_behind").unwrap().remedy, "No action is needed.");

    let second = TopicPartition {
        partition: PartitionIndex::new(1),
        ..partition()
    };
    let observe = |script: &mut Script, start: i64, end: i64| {
        script.elapsed_ms += STEP_MS;
        let mut sample = script.sample();
        sample
            .state
            .partitions
            .insert(second.clone(), sample.state.partitions[&partition()].clone());
        sample.starts.insert(second.clone(), Offset::new(start));
        sample.ends.insert(second.clone(), Offset::new(end));
        let group = sample.groups.values_mut().next().unwrap();
        group.description.members[0].assignment = [partition(), second.clone()].into();
        script.observe(&sample);
    };
    observe(&mut script, 7, 7);
    assert_eq!((script.group().lag, script.group().lag_range()), (Some(48_000), None));

    observe(&mut script, 7, 507);
    let range = LagRange {
        min: 48_000,
        max: 48_500,
    };
    assert_eq!((script.group().lag, script.group().lag_range()), (None, Some(range)));
    assert_eq!(script.group().lag_in(&second.topic), None);
    assert_eq!(script.group().trend(), LagTrend::Unknown);
    let fault = script.fault("groups_behind").unwrap();
    assert!(fault.severity == Severity::Warning && fault.detail.contains("no offset in 1 partition"));

    script.committed = script.end;
    observe(&mut script, 7, 507);
    assert_eq!(
        (script.group().lag_ms, script.group().trend()),
        (None, LagTrend::Unknown)
    );
}

#[test]
fn a_group_whose_members_have_left_keeps_the_lag_of_partitions_without_a_commit() {
    for (protocol_type, expected) in [("consumer", Some(500)), ("", None)] {
        let mut script = Script::new();
        script.run(MINUTE_MS, 10, 10);
        script.elapsed_ms += STEP_MS;
        let (mut sample, second) = (script.sample(), partition().topic.partition(PartitionIndex::new(1)));
        let state = sample.state.partitions[&partition()].clone();
        sample.state.partitions.insert(second.clone(), state);
        sample.starts.insert(second.clone(), Offset::new(7));
        sample.ends.insert(second, Offset::new(507));
        let group = &mut sample.groups.values_mut().next().unwrap().description;
        (group.members, group.protocol_type) = (Vec::new(), protocol_type.to_owned());
        script.observe(&sample);
        assert_eq!(script.group().lag_range().map(|it| it.max - it.min), expected);
    }
}

#[test]
fn records_written_before_a_group_existed_do_not_count_in_its_trend() {
    let mut script = Script::new();
    script.stats.groups.by_name.clear();
    script.run(STEP_MS, 300, 0);
    script.run(2 * MINUTE_MS, 8, 12);
    assert_eq!(script.group().trend(), LagTrend::CatchingUp);
}

#[test]
fn an_old_event_time_does_not_make_a_group_late() {
    let mut script = Script::new();
    script.run(STEP_MS, 100, 0);
    script.group().learn(&partition(), 0, Some(1), START + STEP_MS);
    assert_eq!(script.group().lag_ms, Some(9990));
    // Without earlier samples, the timestamp is all there is.
    script.restart();
    script.run(STEP_MS, 100, 0);
    assert_eq!(
        (script.group().lag_ms, script.group().positions[0].waiting.wanted()),
        (None, Some(0))
    );
    script.group().learn(&partition(), 0, Some(START), START + 2 * STEP_MS);
    assert_eq!(script.group().lag_ms, Some(2 * STEP_MS));
}

#[test]
fn a_filling_disk_is_announced_once_and_not_on_a_short_burst() {
    let mut script = Script::new();
    for minute in 1..=60 {
        script.free_bytes -= 100_000_000;
        script.run(MINUTE_MS, 0, 0);
        assert_eq!(script.fault("disk_filling").is_some(), minute >= 30);
    }
    let fault = script.fault("disk_filling").unwrap();
    assert_eq!(fault.title, "A disk of broker 1 will be full in about 15 hours");
    assert_eq!(
        fault.detail,
        "The file system of /data fills by 6.0 GB an hour. The broker's largest topic is t with 5.0 MB."
    );
    assert_eq!(
        script
            .stats
            .events
            .iter()
            .filter(|it| it.message.contains("full"))
            .count(),
        1
    );
    script.run(6 * HOUR_MS, 0, 0);
    assert!(script.fault("disk_filling").is_none());
}

#[test]
fn histories_and_events_are_bounded() {
    let mut script = Script::new();
    for members in [1, 0] {
        script.members = members;
        let mut sample = script.sample();
        sample
            .groups
            .extend((0..groups::HISTORIES_MAX).map(|number| script.group_sample(&number.to_string())));
        let names = (0..topics::HISTORIES_MAX).map(|number| TopicName::new(&number.to_string()).unwrap());
        sample.state.topic_ids.extend(names.map(|name| (name, Uuid::ONE)));
        script.observe(&sample);
    }
    let Stats {
        topics, groups, events, ..
    } = &script.stats;
    assert_eq!(
        topics.by_name.values().filter(|it| it.size_history.is_empty()).count(),
        1
    );
    assert_eq!(
        groups.by_name.values().filter(|it| it.lag_history.is_empty()).count(),
        1
    );
    assert_eq!(
        events
            .iter()
            .filter(|it| it.code == events::EventCode::MembersLeft)
            .count(),
        50
    );
    script.run(STEP_MS, 0, 0);
    assert_eq!(
        (script.stats.topics.by_name.len(), script.stats.groups.by_name.len()),
        (1, 1)
    );
}

#[test]
fn markers_count_neither_as_written_nor_as_read() {
    let mut script = Script::new();
    script.elapsed_ms += STEP_MS;
    script.end = 150;
    script.committed = 150;

    let sample = script.sample();
    let topics = &mut script.stats.topics;
    assert_eq!(topics.markers.unchecked(&sample).len(), 1);
    topics.markers.learn_producers(&sample, vec![(partition(), true)]);
    topics.follow_markers(&sample);
    topics.markers.learn(&client::MarkerScan {
        partition: partition(),
        markers: (20..150).map(Offset::new).collect(),
        next: Offset::new(150),
        size_bytes: 0,
    });
    script.observe(&sample);

    assert_eq!(script.topic().current.messages, Some(20));
    assert_eq!(
        [script.topic().rate_in.rate(), script.group().rate_read.rate()],
        [Some(2.0); 2]
    );

    // The topic is still known, but its old records are read only for someone who watches.
    script.restart();
    let topics = &mut script.stats.topics;
    topics.follow_markers(&sample);
    assert_eq!(
        [false, true].map(|is_watched| topics.markers.unread(&sample, is_watched).len()),
        [0, 1]
    );
}
