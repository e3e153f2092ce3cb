//! Runs the recorded cases in several batch sizes and with crashes.

use proptest::prelude::*;
use streams::window_cases::{Case, Crashes, Tally, Verdict, native, run};

const CASES: usize = 40;

fn cases() -> Vec<Case> {
    let directory = std::fs::read_dir(format!("{}/../../tests/cases/windows", env!("CARGO_MANIFEST_DIR")));
    let mut paths: Vec<_> = directory
        .expect("the cases are recorded")
        .flatten()
        .map(|entry| entry.path())
        .collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "json"));
    paths.sort();
    let read = |path| Case::parse(&std::fs::read_to_string(path).expect("a case is text")).expect("the case is sound");
    paths.iter().map(read).collect()
}

fn differences(case: &Case, mut cut: impl FnMut() -> usize) -> String {
    match run(case, &mut native, &mut cut, Crashes::None)
        .expect("the case is sound")
        .verdict
    {
        Verdict::Passed => String::new(),
        Verdict::Failed(lines) => lines.join("\n"),
    }
}

#[test]
fn every_case_passes_in_all_batch_sizes_and_with_crashes() {
    let mut tally = Tally::default();
    let lines: Vec<_> = cases()
        .iter()
        .flat_map(|case| tally.judge(case, &mut native).unwrap())
        .collect();
    assert_eq!(
        (tally.passed as usize, tally.failed),
        (CASES, 0),
        "{}",
        lines.join("\n")
    );
}

#[test]
fn a_wrong_outcome_fails() {
    type Change = fn(&mut Case);
    let changes: [(usize, Change, &str); 5] = [
        (1, |case| case.input[0].timestamp += 1, "- result"),
        (2, |case| case.params.grace_ms = Some(2_999), "+ dropped"),
        (15, |case| case.params.gap_ms = Some(9_999), "- store"),
        (26, |case| case.params.join = Some("inner".into()), "- result"),
        (34, |case| case.params.stop_words.clear(), "+ result"),
    ];
    for (number, change, expected) in changes {
        let mut case = cases().swap_remove(number - 1);
        change(&mut case);
        let lines = differences(&case, || 1);
        assert!(lines.contains(expected), "{number}: {lines}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(8))]

    #[test]
    fn cases_pass_however_the_input_is_cut(cuts in prop::collection::vec(1..12usize, 1..20)) {
        let mut cuts = cuts.into_iter().cycle();
        for case in cases() {
            prop_assert_eq!(differences(&case, || cuts.next().unwrap()), "", "{}", case.name);
        }
    }
}
