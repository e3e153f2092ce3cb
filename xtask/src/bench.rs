//! `bench [ARGS…]`: runs `tests/bench/bench.py`, which prints Millstream's figures beside Apache Kafka's.

use std::process::Command;

use crate::root;

const SCRIPT: &str = "tests/bench/bench.py";

pub(crate) fn run(arguments: &[String]) -> anyhow::Result<()> {
    root::run("bench", Command::new(root::path()?.join(SCRIPT)).args(arguments))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Tests how results are parsed, computed and checked, not the results themselves.
    #[test]
    #[ignore = "needs Python; `make test-all` runs it"]
    fn the_checks_of_the_report_hold() {
        let output = Command::new(root::path().unwrap().join("tests/python"))
            .arg("tests/bench/checks.py")
            .current_dir(root::path().unwrap())
            .output()
            .unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }
}
