//! Tests which faults a status has.

use model::{BrokerId, PartitionIndex, partition_for_key};

use super::*;
use crate::records::{ProcessorName, decode_value};
use crate::running::{Deployed, TaskStatus};
use crate::stage::{Laggard, StageProgress};
use crate::tally::TaskPartition;

fn join(partitions: i32, allow: &str) -> ProcessorStatus {
    let join = r#""join":{"type":"stream-table","kind":"left","with":"customers","grace_ms":0}"#;
    processor(partitions, &format!(r#""allow":[{allow}],{join}"#))
}

fn processor(partitions: i32, fields: &str) -> ProcessorStatus {
    let deployment =
        format!(r#"{{"version":1,"input":"orders","from":"earliest","output":"out","paused":false,{fields}}}"#);
    let task = |index| TaskStatus::new(PartitionIndex::new(index), BrokerId::new(1), TaskPhase::Running);
    ProcessorStatus {
        deployed: Deployed {
            name: ProcessorName::new("p").unwrap(),
            deployment: std::sync::Arc::new(decode_value(deployment.as_bytes()).unwrap()),
            since: Timestamp::from_millis(0),
        },
        tasks: (0..partitions).map(task).collect(),
        histories: Vec::new(),
        ignored_plugins: Vec::new(),
        upstream: Vec::new(),
    }
}

fn codes(status: &ProcessorStatus, now_ms: i64) -> Vec<&'static str> {
    let faults = status.faults(Timestamp::from_millis(now_ms));
    faults.iter().map(|fault| fault.code.name()).collect()
}

/// Writes keys to one side, `shift` partitions away from where murmur2 puts them.
fn write(status: &mut ProcessorStatus, side: usize, numbers: std::ops::Range<u32>, shift: u32) {
    write_with(status, side, numbers, |key, count| {
        partition_for_key(key, count).unwrap().get().unsigned_abs() + shift
    });
}

fn write_with(
    status: &mut ProcessorStatus,
    side: usize,
    numbers: std::ops::Range<u32>,
    hash: impl Fn(&[u8], u32) -> u32,
) {
    let count = u32::try_from(status.tasks.len()).unwrap();
    for key in numbers.map(|number| format!("customer-{number}")) {
        let task = &mut status.tasks[(hash(key.as_bytes(), count) % count) as usize];
        let (index, sample) = (task.partition, &mut task.tally.keys[side]);
        if let Some(key) = sample.candidate(key.as_bytes(), TaskPartition { index, count }) {
            sample.add(key, TaskPartition { index, count });
        }
    }
}

#[test]
fn a_high_share_of_enough_records_is_a_fault_unless_it_is_allowed() {
    for (read, counts, allow, expected) in [
        (200, r#"{"late":10}"#, "", &["late_records"][..]),
        (201, r#"{"late":10}"#, "", &[]),
        (18, r#"{"late":9}"#, "", &[]),
        (5, r#"{"late":3}"#, "", &["late_records"]),
        (2, r#"{"late":2}"#, "", &[]),
        (200, r#"{"late":4,"partly_late":6}"#, "", &["late_records"]),
        (900, r#"{"rejected_results":1}"#, "", &["rejected_results"]),
        (900, r#"{"rejected_results":1}"#, r#""rejected""#, &[]),
        (100, r#"{"filtered":50}"#, "", &[]),
        (
            900,
            r#"{"filtered":90,"table_updates":800}"#,
            "",
            &["valueless_records"],
        ),
        (99, r#"{"late":30,"rejected":30}"#, r#""late""#, &["rejected_records"]),
        (99, r#"{"without_key":30}"#, "", &["keyless_records"]),
        (100, r#"{"unmatched":89}"#, "", &[]),
        (
            900,
            r#"{"unmatched":90,"table_updates":800}"#,
            "",
            &["unmatched_records"],
        ),
        (100, r#"{"waiting":100}"#, "", &[]),
    ] {
        let mut status = join(2, allow);
        let unused = decode_value(counts.as_bytes()).unwrap();
        status.tasks[1].tally.add(read, 0, unused, None);
        assert_eq!(codes(&status, 0), expected, "{counts} of {read}");
    }
}

fn read(status: &mut ProcessorStatus, task: usize, records: u64, counts: &str) {
    let (unused, now) = (decode_value(counts.as_bytes()).unwrap(), Timestamp::from_millis(0));
    status.tasks[task].tally.add(records, 0, unused, Some(now));
}

#[test]
fn one_late_partition_among_many_is_a_fault() {
    let mut status = join(32, "");
    for task in 0..32 {
        read(&mut status, task, 100, if task == 7 { r#"{"late":99}"# } else { "{}" });
    }
    let detail = &status.faults(Timestamp::from_millis(0))[0].detail;
    assert!(detail.starts_with("In partition 7, 99 of the last 100"), "{detail}");
}

#[test]
fn a_lost_result_is_not_counted_as_one_record() {
    let mut status = join(1, "");
    read(&mut status, 0, 4, r#"{"rejected_results":1}"#);

    let detail = &status.faults(Timestamp::from_millis(0))[0].detail;
    let expected = "1 of the results for the last 4 records could not be computed or written";
    assert!(detail.starts_with(expected), "{detail}");
}

#[test]
fn a_loss_stays_a_fault_for_a_day_after_its_cause_is_gone() {
    for (counts, code) in [
        (r#"{"late":90}"#, "late_records"),
        (r#"{"late":12,"late_in_a_row":12}"#, "late_records"),
        (r#"{"unmatched":990}"#, "unmatched_records"),
        (r#"{"misordered":10}"#, "misordered_records"),
        (r#"{"without_key":90}"#, "keyless_records"),
        (r#"{"rejected_results":1}"#, "rejected_results"),
    ] {
        let mut status = join(1, "");
        read(&mut status, 0, 1000, counts);
        assert_eq!(codes(&status, 0), [code]);
        status.tasks[0].tally.set_revision(7);
        (0..3).for_each(|_| read(&mut status, 0, 10_000, "{}"));
        assert_eq!(codes(&status, DAY_MS - 1), ["uncorrected_results"], "{counts}");
        assert!(codes(&status, DAY_MS).is_empty());
    }
}

#[test]
fn each_kind_of_earlier_loss_is_named_with_its_remedy() {
    let mut status = join(1, "");
    read(
        &mut status,
        0,
        1000,
        r#"{"late":90,"late_in_a_row":90,"without_key":80}"#,
    );
    status.tasks[0].tally.set_revision(7);
    let [Fault { detail, remedy, .. }] = &status.faults(Timestamp::from_millis(0))[..] else {
        panic!()
    };
    assert_eq!(detail.matches(" of an earlier ").count(), 2, "{detail}");
    assert!(
        remedy.contains("`--history`") && remedy.contains("with a key"),
        "{remedy}"
    );
}

#[test]
fn a_fault_for_late_records_says_how_late_they_were() {
    for (behind_ms, shown) in [
        (2_999, "2999ms"),
        (90_001, "91s"),
        (600_000, "10m"),
        (3 * 86_400_000 + 1, "4d"),
    ] {
        let mut status = join(2, "");
        read(&mut status, 0, 100, r#"{"late":90}"#);
        status.tasks[1].tally.behind_ms = behind_ms;
        let detail = &status.faults(Timestamp::from_millis(0))[0].detail;
        assert!(detail.contains(&format!(" up to {shown} behind")), "{detail}");
    }
}

#[test]
fn disorder_beyond_the_grace_period_is_a_warning_for_sessions() {
    for (may_have_split, counts, expected) in [
        (false, "{}", &[][..]),
        (true, "{}", &["may have split sessions"]),
        (true, r#"{"late":1}"#, &["gets records too late"]),
    ] {
        let mut status = processor(
            1,
            r#""window":{"type":"session","gap_ms":60,"grace_ms":40},"emit":"update""#,
        );
        read(&mut status, 0, 100, counts);
        status.tasks[0].tally.had_harmful_disorder = may_have_split;
        let warnings = status.warnings(Timestamp::from_millis(0));
        assert_eq!(Vec::from_iter(warnings.iter().map(|it| it.condition)), expected);
    }
}

#[test]
fn waiting_results_are_a_warning_until_they_are_overdue_or_the_clock_has_closed_them() {
    let window = r#""window":{"type":"tumbling","size_ms":60000,"grace_ms":40000},"emit":"final""#;
    for (more, end_ms) in [("", OVERDUE_MS_MIN + 100_001), (r#","idle_after_ms":5"#, 100_000)] {
        let mut status = processor(2, &format!("{window}{more}"));
        read(&mut status, 1, 2, "{}");
        let warned = [QUIET_MS_MIN - 1, QUIET_MS_MIN, end_ms - 1, end_ms];
        let warned = warned.map(|now_ms| status.warnings(Timestamp::from_millis(now_ms)).len());
        assert_eq!(warned, [0, 1, 1, 0], "{more}");
    }
}

#[test]
fn no_redrive_is_advised_for_a_table_which_would_refuse_it() {
    for (fields, is_advised) in [(r#""table":{}"#, false), (r#""table":{"history_ms":1000}"#, true)] {
        let mut status = processor(1, fields);
        read(&mut status, 0, 1000, r#"{"rejected":1}"#);

        let remedy = &status.warnings(Timestamp::from_millis(0))[0].remedy;

        assert_eq!(remedy.contains("redrive"), is_advised, "{remedy}");
    }
}

#[test]
fn dead_letters_are_not_explained_by_a_record_without_a_key() {
    let mut status = join(2, "");
    read(&mut status, 1, 1000, r#"{"rejected":1}"#);
    status.tasks[0].null_keys = 1;
    status.tasks[0].last_rejection = Some("the record has no key".into());
    status.tasks[1].last_rejection = Some("not JSON".into());
    let detail = &status.warnings(Timestamp::from_millis(0))[0].detail;
    assert!(detail.contains("One reason: not JSON."), "{detail}");
}

#[test]
fn a_loss_that_is_no_fault_is_a_warning_unless_it_is_allowed() {
    let warnings = |status: &ProcessorStatus, now_ms| status.warnings(Timestamp::from_millis(now_ms));
    for (name, allow, code) in [
        ("late", "late", "late_records"),
        ("partly_late", "late", "late_records"),
        ("unmatched", "unmatched", "unmatched_records"),
        ("misordered", "misordered", "misordered_records"),
        ("without_key", "without_key", "keyless_records"),
        ("rejected", "rejected", "rejected_records"),
    ] {
        let [mut few, mut allowed, mut many] = [join(2, ""), join(2, &format!("{allow:?}")), join(2, "")];
        for (status, count) in [(&mut few, 1), (&mut allowed, 1), (&mut many, 990)] {
            read(status, 1, 1000, &format!(r#"{{"{name}":{count}}}"#));
        }
        let [warning] = &warnings(&few, 0)[..] else {
            panic!("{name}")
        };
        assert!(
            warning.code.name() == code && warning.detail.starts_with("1 of all 1000 records"),
            "{warning:?}"
        );
        assert!(codes(&few, 0).is_empty() && warnings(&allowed, 0).is_empty(), "{name}");
        assert_eq!((codes(&many, 0), warnings(&many, 0)), (vec![code], vec![]));
        (0..3).for_each(|_| read(&mut many, 1, 10_000, "{}"));
        assert_eq!(
            (codes(&many, DAY_MS), warnings(&many, DAY_MS).len()),
            (vec![], 1),
            "{name}"
        );
    }
}

#[test]
fn a_few_keys_from_another_partitioner_are_found_among_many() {
    type Hash = fn(&[u8], u32) -> u32;
    let java = |key: &[u8], count| partition_for_key(key, count).unwrap().get().unsigned_abs();
    let librdkafka = |key: &[u8], _| model::checksum::crc32(key);
    let third = |key: &[u8], _| model::checksum::crc32c(key) >> 7;
    let hashes: [Hash; 3] = [java, librdkafka, third];
    for partitions in [2, 3, 12] {
        for (usual, other) in [(0, 0), (1, 1), (2, 2), (0, 1), (1, 0), (0, 2), (1, 2)] {
            let mut status = processor(partitions, r#""table":{}"#);
            write_with(&mut status, 0, 0..20_000, hashes[usual]);
            write_with(&mut status, 0, 0..8, hashes[other]);
            assert_eq!(
                status.split_keys().is_some(),
                usual != other,
                "{partitions} {usual} {other}"
            );
        }
    }
}

#[test]
fn a_split_is_stated_as_a_fact_only_for_a_key_seen_in_two_partitions() {
    let mut status = processor(3, r#""table":{}"#);
    write(&mut status, 0, 0..20, 0);
    write(&mut status, 0, 20..21, 1);
    assert!(status.split_keys().unwrap().condition.starts_with("may get "));
    write(&mut status, 0, 0..20, 1);
    assert!(status.split_keys().unwrap().condition.starts_with("gets "));
}

#[test]
fn faults_depend_on_the_kind_of_processor() {
    let inner = r#""join":{"type":"stream-table","kind":"inner","with":"customers"}"#;
    for (fields, counts, expected) in [
        (inner, r#"{"unmatched":10}"#, &["unmatched_records"][..]),
        (r#""config":{}"#, r#"{"filtered":200}"#, &[]),
        (
            r#""table":{"count_by":"shpo"}"#,
            r#"{"without_key":200}"#,
            &["keyless_records"],
        ),
        (r#""table":{},"time":"field:at""#, "{}", &["unclear_time_unit"]),
        (r#""table":{},"time":"field:at:ms""#, "{}", &[]),
    ] {
        let mut status = processor(1, fields);
        read(&mut status, 0, 200, counts);
        status.tasks[0].stream_time = Some(Timestamp::from_millis(999_999_999));
        assert_eq!(codes(&status, 0), expected, "{fields}");
    }
}

#[test]
fn results_that_wait_for_a_quiet_partition_become_a_fault() {
    let window = r#""window":{"type":"tumbling","size_ms":60,"grace_ms":40}"#;
    let streams = r#""join":{"type":"stream-stream","with":"t","before_ms":10,"after_ms":50,"grace_ms":40"#;
    for (fields, counts, is_fault) in [
        (format!(r#"{window},"emit":"final""#), "{}", true),
        (format!(r#"{window},"emit":"final","idle_after_ms":5"#), "{}", false),
        (format!(r#"{window},"emit":"final","allow":["idle"]"#), "{}", false),
        (format!(r#"{window},"emit":"update""#), "{}", false),
        (format!(r#"{streams},"kind":"left"}}"#), r#"{"waiting":1}"#, true),
        (format!(r#"{streams},"kind":"left"}}"#), "{}", false),
        (format!(r#"{streams},"kind":"inner"}}"#), r#"{"waiting":1}"#, false),
    ] {
        let mut status = processor(2, &fields);
        read(&mut status, 1, 2, counts);
        assert!(codes(&status, OVERDUE_MS_MIN + 100).is_empty());
        assert_eq!(
            codes(&status, OVERDUE_MS_MIN + 101) == ["overdue_results"],
            is_fault,
            "{fields}"
        );
    }
}

#[test]
fn sides_that_are_partitioned_differently_are_found_whatever_their_sizes() {
    for (customers, shifts, to_copy) in [
        (100, [0, 0], None),
        (100, [1, 1], None),
        (100, [0, 1], Some("Copy customers with")),
        (100, [1, 2], Some("Copy orders and customers with")),
        (100_000, [0, 1], Some("Copy customers with")),
        (100_000, [1, 0], Some("Copy orders with")),
    ] {
        let mut status = join(3, "");
        write(&mut status, 0, 0..100, shifts[0]);
        write(&mut status, 1, 0..customers, shifts[1]);
        let remedy = status.split_keys().map(|fault| fault.remedy);
        assert_eq!(remedy.is_some(), to_copy.is_some(), "{customers} {shifts:?}");
        assert!(remedy.unwrap_or_default().starts_with(to_copy.unwrap_or_default()));
    }
}

#[test]
fn the_worst_task_gives_the_fault() {
    let (mut status, reason) = (join(3, ""), || "the cause".to_owned());
    status.tasks[0].phase = TaskPhase::BackingOff { reason: reason() };
    assert_eq!(codes(&status, 0), ["processor_retrying"]);
    for (is_stuck, impact) in [(true, Impact::Stalled), (false, Impact::Delayed)] {
        status.tasks[0].is_stuck = is_stuck;
        assert_eq!(status.task_fault().unwrap().impact, impact);
    }
    status.tasks[1].is_rejecting = true;
    assert_eq!(codes(&status, 0), ["processor_rejecting"]);
    status.tasks[2].phase = TaskPhase::Stopped { reason: reason() };
    assert_eq!(codes(&status, 0), ["processor_failed"]);
    assert_eq!(status.task_fault().unwrap().detail, "Partition 2: the cause.");
}

#[test]
fn a_pause_hides_a_retry_but_not_a_stopped_task() {
    let (mut status, reason) = (join(2, ""), || "the cause".to_owned());
    std::sync::Arc::make_mut(&mut status.deployed.deployment).paused = true;
    status.tasks[0].phase = TaskPhase::BackingOff { reason: reason() };
    assert!(codes(&status, 0).is_empty());
    status.tasks[1].phase = TaskPhase::Stopped { reason: reason() };
    assert_eq!(codes(&status, 0), ["processor_failed"]);
}

#[test]
fn a_deletion_is_shown_for_a_day() {
    let mut status = join(1, "");
    status.tasks[0].tally.deleted_at_ms = Some(5);
    assert_eq!(codes(&status, DAY_MS + 4), ["deleted_unread"]);
    assert!(codes(&status, DAY_MS + 5).is_empty());
}

#[test]
fn a_field_name_from_a_record_is_part_of_a_command_only_if_it_is_plain() {
    for (path, shown) in [
        ("order.at", "`--time field:order.at`"),
        ("$(reboot) at", "`--time field:NAME`"),
    ] {
        let (mut status, path) = (join(2, ""), path.to_owned());
        status.tasks[1]
            .tally
            .unused_times
            .fill(Some(crate::time_fields::TimeField {
                path,
                distance_ms: Some(5000),
            }));
        assert!(status.warnings(Timestamp::from_millis(0))[0].remedy.contains(shown));
    }
}

#[test]
fn no_result_waits_once_the_clock_has_closed_all_windows() {
    let window = r#""window":{"type":"tumbling","size_ms":600000,"grace_ms":0},"emit":"final","idle_after_ms":1000"#;
    let mut status = processor(1, window);
    let warns = |status: &ProcessorStatus| !status.warnings(Timestamp::from_millis(60_000)).is_empty();
    read(&mut status, 0, 1, "{}");
    status.tasks[0].tally.has_closed_all = true;
    assert!(!warns(&status));
    read(&mut status, 0, 1, "{}");
    assert!(warns(&status));
}

/// A stage whose one writer is the processor `p`.
fn stage(operation: &str) -> ProcessorStatus {
    let source = r#"{"type":"repartition","order":"strict","writers":[{"processor":"p","input":"orders"}]}"#;
    let mut status = processor(
        2,
        &format!(r#"{operation},"stage":{{"pipeline":"x","source":{source}}}"#),
    );
    for task in &mut status.tasks {
        task.stage = Some(StageProgress::default());
    }
    status
}

fn warning_codes(status: &ProcessorStatus, now_ms: i64) -> Vec<&'static str> {
    let warnings = status.warnings(Timestamp::from_millis(now_ms));
    warnings.iter().map(|fault| fault.code.name()).collect()
}

#[test]
fn a_fault_of_a_stage_says_how_its_pipeline_allows_it() {
    let join = r#""join":{"type":"stream-table","kind":"inner","with":"customers"}"#;
    for (allow, is_fault) in [("", true), (r#""unmatched""#, false)] {
        let mut status = stage(&format!(r#""allow":[{allow}],{join}"#));
        read(&mut status, 0, 100, r#"{"unmatched":50}"#);
        let faults = status.faults(Timestamp::from_millis(0));
        let fits = |it: &Fault| it.remedy.ends_with("`allow: [unmatched]`.") && !it.remedy.contains("--");
        assert!(
            faults.len() == usize::from(is_fault) && faults.iter().all(fits),
            "{faults:?}"
        );
    }
}

#[test]
fn a_redrive_is_advised_only_if_no_step_with_state_follows() {
    for (more, is_advised) in [("", true), (r#","writes_as":0"#, false)] {
        let stage = format!(r#""stage":{{"pipeline":"x","source":{{"type":"topic"}}{more}}}"#);
        let mut status = processor(1, &stage);
        status.tasks[0].is_rejecting = true;

        let remedy = &status.faults(Timestamp::from_millis(0))[0].remedy;

        assert!(remedy.contains("`millstream pipeline replay x`"), "{remedy}");
        assert_eq!(remedy.contains("redrive"), is_advised, "{remedy}");
    }
}

#[test]
fn late_records_of_a_stage_are_no_certain_loss_once_a_writer_has_repeated_some() {
    let mut status = stage(r#""window":{"type":"tumbling","size_ms":600000,"grace_ms":0},"emit":"final""#);
    status.upstream.push(processor(1, r#""config":{}"#));
    read(&mut status, 0, 100, r#"{"late":50}"#);
    for (repeated_from, is_doubtful) in [(Vec::new(), false), (vec![7], true)] {
        status.upstream[0].tasks[0].tally.repeated_from = repeated_from;
        let detail = status.faults(Timestamp::from_millis(0)).remove(0).detail;
        assert_eq!(detail.contains("no loss"), is_doubtful, "{detail}");
    }
}

#[test]
fn a_stage_names_the_partition_whose_slow_clock_holds_the_others_back() {
    let (mut status, mut writer) = (stage(r#""config":{}"#), processor(2, r#""config":{}"#));
    writer.tasks[0].stream_time = Some(Timestamp::from_millis(1_000_000));
    (writer.tasks[1].position, writer.tasks[1].tally.read_at_ms) = (Some(model::Offset::ZERO), Some(19_000));
    for (time_ms, lag, now_ms, is_named) in [
        (Some(0), 0, 24_000, true),
        (Some(0), 50, 20_000, true),
        (Some(0), 50, 24_000, false),
        (None, 0, 20_000, true),
        (Some(990_000), 0, 20_000, false),
        (Some(0), 5_000, 20_000, false),
    ] {
        let progress = status.tasks[0].stage.as_mut().unwrap();
        let laggard = Laggard {
            writer: 0,
            partition: 1,
            time_ms,
        };
        (progress.waiting_records, progress.waits_for) = (400, Some(laggard));
        writer.tasks[1].end_offset = Some(model::Offset::new(lag));
        status.upstream = vec![writer.clone()];
        assert_eq!(
            warning_codes(&status, now_ms).contains(&"clock_skew"),
            is_named,
            "{time_ms:?} {lag}"
        );

        // A quota explains the delay.
        status.upstream[0].tasks[1].quota = Some("consumer_byte_rate".into());
        assert!(!warning_codes(&status, now_ms).contains(&"clock_skew"));
    }
}

#[test]
fn a_stage_warns_of_dates_as_digits() {
    let mut status = stage(r#""window":{"type":"tumbling","size_ms":1,"grace_ms":0},"emit":"update""#);
    for (time_ms, expected) in [(202_503_011_000, &["unclear_time_unit"][..]), (1_740_823_200_000, &[])] {
        status.tasks[0].stream_time = Some(Timestamp::from_millis(time_ms));
        assert_eq!(warning_codes(&status, 0), expected);
    }
}

#[test]
fn waiting_results_name_the_command_and_the_time_that_is_left() {
    let window = r#""window":{"type":"tumbling","size_ms":86400000,"grace_ms":0},"emit":"final""#;
    for (more, advice) in [("", "With `idle_after`"), (r#","idle_after_ms":5"#, "within 60m.")] {
        let mut status = stage(&format!("{window}{more}"));
        read(&mut status, 0, 100, "{}");
        status.tasks[0].stream_time = Some(Timestamp::from_millis(23 * 3_600_000));
        status.tasks[0].stage = Some(StageProgress {
            closes_at_ms: Some(DAY_MS),
            ..StageProgress::default()
        });

        let warnings = status.warnings(Timestamp::from_millis(DAY_MS - 1));
        let remedy = &warnings
            .iter()
            .find(|warning| warning.code.name() == "overdue_results")
            .unwrap()
            .remedy;
        assert!(
            remedy.contains("`millstream pipeline close-windows ") && remedy.contains(advice),
            "{remedy}"
        );
    }
}

#[test]
fn a_stage_warns_only_of_what_its_windows_wait_for() {
    let mut status = stage(r#""window":{"type":"tumbling","size_ms":600000,"grace_ms":0},"emit":"final""#);
    status.upstream.push(processor(2, r#""config":{}"#));
    read(&mut status, 0, 100, r#"{"filtered":99}"#);
    assert!(codes(&status, 60_000).is_empty() && warning_codes(&status, 60_000).is_empty());

    let mut progress = StageProgress {
        closes_at_ms: Some(600_000),
        ..StageProgress::default()
    };
    status.tasks[0].stage = Some(progress.clone());
    assert_eq!(warning_codes(&status, 60_000), ["overdue_results"]);
    let detail = &status.warnings(Timestamp::from_millis(60_000))[0].detail;
    assert!(
        detail.starts_with("Partition 0 of orders has had no record"),
        "{detail}"
    );

    progress.waits_for = Some(Laggard {
        writer: 0,
        partition: 1,
        time_ms: None,
    });
    status.tasks[0].stage = Some(progress);
    status.upstream[0].tasks[0].phase = TaskPhase::Paused;
    assert!(warning_codes(&status, 60_000).is_empty());
    status.upstream[0].tasks[1].phase = TaskPhase::Paused;
    assert_eq!(warning_codes(&status, 60_000), ["waits_for_upstream"]);
}

#[test]
fn a_processor_names_the_paused_one_upstream_that_holds_its_time_back() {
    let mut status = processor(
        1,
        r#""window":{"type":"tumbling","size_ms":1,"grace_ms":0},"emit":"update""#,
    );
    status.tasks[0].tally.withheld_time = Some(Timestamp::from_millis(1));
    let mut source = processor(1, r#""rekey":{"field":"a"}"#);
    (source.tasks[0].phase, source.tasks[0].position) = (TaskPhase::Paused, Some(model::Offset::new(7)));
    for (end, expected) in [(7, &[][..]), (8, &["waits_for_upstream"][..])] {
        source.tasks[0].end_offset = Some(model::Offset::new(end));
        status.upstream = vec![source.clone()];
        assert_eq!(warning_codes(&status, 0), expected);
    }
}

#[test]
fn a_window_that_only_the_clock_can_close_names_the_paused_processor_upstream() {
    let window = r#""window":{"type":"tumbling","size_ms":1,"grace_ms":0},"emit":"final","idle_after_ms":1000"#;
    for mut status in [processor(1, window), stage(window)] {
        read(&mut status, 0, 1, "{}");
        if let Some(progress) = &mut status.tasks[0].stage {
            progress.closes_at_ms = Some(1);
        }
        let mut source = processor(1, r#""rekey":{"field":"a"}"#);
        source.deployed.name = ProcessorName::new("copy").unwrap();
        let task = &mut source.tasks[0];
        (task.phase, task.position) = (TaskPhase::Paused, Some(model::Offset::new(7)));
        task.stream_time = Some(Timestamp::from_millis(5));
        for (end, closed_ms, is_named) in [(7, 5, false), (8, 5, true), (7, 4, true)] {
            source.tasks[0].end_offset = Some(model::Offset::new(end));
            source.tasks[0].closed_time = Some(Timestamp::from_millis(closed_ms));
            status.upstream = vec![source.clone()];
            assert_eq!(warning_codes(&status, 0).contains(&"waits_for_upstream"), is_named);
        }
        status.tasks[0].tally.has_closed_all = true;
        let is_named = warning_codes(&status, 0).contains(&"waits_for_upstream");
        assert_eq!(is_named, status.deployed.deployment.stage.is_some());
    }
}

#[test]
fn a_pipeline_names_the_paused_processor_upstream_and_does_not_advise_closing_its_windows() {
    let mut status = stage(r#""window":{"type":"tumbling","size_ms":600000,"grace_ms":0},"emit":"final""#);
    read(&mut status, 0, 1, "{}");
    status.tasks[0].stage = Some(StageProgress {
        closes_at_ms: Some(600_000),
        ..StageProgress::default()
    });

    let mut source = processor(1, r#""rekey":{"field":"a"}"#);
    source.deployed.name = ProcessorName::new("copy").unwrap();
    source.tasks[0].phase = TaskPhase::Paused;
    source.tasks[0].position = Some(model::Offset::new(7));

    for (end, expected) in [(7, "overdue_results"), (8, "waits_for_upstream")] {
        source.tasks[0].end_offset = Some(model::Offset::new(end));
        status.upstream = vec![source.clone()];
        assert_eq!(warning_codes(&status, 60_000), [expected]);
    }
}

#[test]
fn lookups_that_nearly_all_miss_are_a_fault_and_fewer_are_a_warning() {
    for (missed, allow, faults, warnings) in [
        (90, "", 1, 0),
        (89, "", 0, 1),
        (0, "", 0, 0),
        (90, r#""unmatched""#, 0, 0),
    ] {
        let mut status = stage(&format!(r#""allow":[{allow}]"#));
        read(
            &mut status,
            0,
            5_000,
            &format!(r#"{{"looked_up":100,"missed":{missed}}}"#),
        );

        assert_eq!(codes(&status, 0), ["unmatched_records"][..faults]);
        assert_eq!(warning_codes(&status, 0), ["unmatched_records"][..warnings]);
    }
}

#[test]
fn the_join_of_a_stage_has_no_second_input_to_compare_its_keys_with() {
    let mut status = stage(r#""join":{"type":"table-table","kind":"inner","with":"customers"}"#);
    write(&mut status, 0, 0..100, 1);
    write(&mut status, 1, 0..100, 0);
    assert!(codes(&status, 0).is_empty());
}

#[test]
fn a_warning_about_clocks_names_the_topic_that_is_behind() {
    for (skew_ms, behind) in [(9000, "customers"), (-9000, "orders")] {
        let mut status = join(2, "");
        status.tasks[1].tally.skew_ms = skew_ms;
        let detail = &status.warnings(Timestamp::from_millis(0))[0].detail;
        assert!(
            detail.starts_with(&format!("Records of {behind} had event times about 9s")),
            "{detail}"
        );
    }
}

#[test]
fn a_rekey_that_has_read_records_again_after_a_crash_warns_its_readers_too() {
    let warnings = |status: &ProcessorStatus| {
        Vec::from_iter(
            status
                .warnings(Timestamp::from_millis(0))
                .iter()
                .map(|fault| fault.code.name()),
        )
    };
    for (fields, end, count) in [
        (r#""rekey":{"field":"a"}"#, 8, 1),
        (r#""rekey":{"field":"a"}"#, 7, 0),
        (r#""table":{}"#, 8, 0),
        (
            r#""window":{"type":"tumbling","size_ms":1,"grace_ms":0},"emit":"final""#,
            8,
            1,
        ),
        (
            r#""window":{"type":"tumbling","size_ms":1,"grace_ms":0},"emit":"update""#,
            8,
            0,
        ),
    ] {
        let (mut source, mut reader) = (processor(2, fields), join(1, ""));
        (source.tasks[1].tally.repeated_from, source.tasks[1].end_offset) = (vec![7], Some(model::Offset::new(end)));
        assert_eq!(warnings(&source), ["repeated_after_crash"][..count]);
        reader.upstream.push(source);
        assert_eq!(warnings(&reader), ["upstream_fault"][..count]);
    }
}
