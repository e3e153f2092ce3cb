//! Runs cases and counts the results.

use super::{Case, CaseError, Crashes, Plugins, Verdict, run};

/// The batch sizes and crashes that each case runs with.
const RUNS: &[(usize, Crashes)] = &[
    (1, Crashes::None),
    (2, Crashes::None),
    (7, Crashes::None),
    (usize::MAX, Crashes::None),
    (1, Crashes::Uncommitted),
    (1, Crashes::Committed),
    (1, Crashes::Aborted),
];

/// The results so far.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Default)]
pub struct Tally {
    pub passed: u32,
    pub failed: u32,
    pub guest_calls: u64,
}

impl Tally {
    /// Runs a case with every batch size and kind of crash, and returns the report lines. All runs must pass.
    ///
    /// # Errors
    /// If the case is invalid.
    pub fn judge(&mut self, case: &Case, plugins: Plugins<'_>) -> Result<Vec<String>, CaseError> {
        for (cut, crashes) in RUNS {
            let run = run(case, plugins, &mut || *cut, *crashes)?;
            self.guest_calls += run.guest_calls;
            match run.verdict {
                Verdict::Passed => {}
                Verdict::Failed(differences) => {
                    self.failed += 1;
                    let rows = if *cut == usize::MAX {
                        "all".to_owned()
                    } else {
                        cut.to_string()
                    };
                    let (name, description) = (&case.name, &case.description);
                    let head = format!("FAIL {name} ({description}), {rows} rows a call, crashes: {crashes:?}");
                    let differences = differences.iter().map(|line| format!("     {line}"));
                    return Ok(std::iter::once(head).chain(differences).collect());
                }
            }
        }
        self.passed += 1;
        Ok(vec![format!("pass {}", case.name)])
    }

    /// The closing lines.
    #[must_use]
    pub fn summary(&self) -> Vec<String> {
        let Tally {
            passed,
            failed,
            guest_calls,
        } = self;
        vec![
            format!("{guest_calls} plugin calls"),
            format!("{passed} passed, {failed} failed"),
        ]
    }
}
