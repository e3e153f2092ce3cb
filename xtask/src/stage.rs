//! A stage is one command of CI or of a soak. It runs in its own process group, with a time limit and a log file.
//!
//! The group ends when this program does, even after Ctrl-C or a kill, so an interrupted run leaves no test behind.

use std::fs::File;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};

const CHECK_INTERVAL: Duration = Duration::from_millis(50);
/// Leads the group, and ends it when its input closes. The pause lets a test stop its nodes and unmount its disks.
const GUARD: &str = "trap '' TERM; read -r _; kill -TERM 0; sleep 30; kill -KILL 0";
const EXCERPT_LINES: usize = 20;

pub(crate) struct Stage {
    pub(crate) name: &'static str,
    /// Several times the duration on two cores with cold caches. The limit only detects hangs.
    pub(crate) limit_seconds: u32,
    pub(crate) command: &'static [&'static str],
    /// Follow the command, unless the user gives other arguments.
    pub(crate) default_arguments: &'static [&'static str],
    /// The stages that must pass first.
    pub(crate) needs: &'static [&'static str],
}

impl Stage {
    pub(crate) const fn new(name: &'static str, limit_seconds: u32, command: &'static [&'static str]) -> Self {
        Stage {
            name,
            limit_seconds,
            command,
            default_arguments: &[],
            needs: &[],
        }
    }

    pub(crate) const fn after(self, needs: &'static [&'static str]) -> Self {
        Stage { needs, ..self }
    }

    pub(crate) const fn with_defaults(self, default_arguments: &'static [&'static str]) -> Self {
        Stage {
            default_arguments,
            ..self
        }
    }

    pub(crate) fn command_line(&self) -> String {
        [self.command, self.default_arguments].concat().join(" ")
    }

    /// The command, without a time limit. `arguments` replace the default ones.
    pub(crate) fn process(&self, root: &Path, arguments: &[String]) -> Command {
        let mut process = Command::new(self.command[0]);
        process.args(&self.command[1..]).args(arguments).current_dir(root);
        if arguments.is_empty() {
            process.args(self.default_arguments);
        }

        // Cargo sets these for this program. The build script of ring watches them, so each new checkout would compile ring again.
        for (name, _) in std::env::vars_os() {
            let text = name.to_string_lossy();
            if text.starts_with("CARGO_MANIFEST_") || text.starts_with("CARGO_PKG_") {
                process.env_remove(name);
            }
        }
        process
    }

    /// Runs the stage and writes its output to `log`. The tests use `binary`, if there is one.
    pub(crate) fn run(&self, root: &Path, log: &Path, binary: Option<&Path>) -> anyhow::Result<()> {
        let output = File::create(log).with_context(|| format!("create {}", log.display()))?;
        let mut process = self.process(root, &[]);
        process.envs(binary.map(|path| ("MILLSTREAM", path)));
        process.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output);

        let mut guard = start_guard()?;
        let outcome = self.wait(process, &mut guard);
        guard.kill().context("end the guard of the process group")?;
        guard.wait()?;

        let status = outcome?;
        ensure!(status.success(), "stage {} failed: {status}", self.name);
        Ok(())
    }

    fn wait(&self, mut process: Command, guard: &mut Child) -> anyhow::Result<ExitStatus> {
        let started = process.process_group(guard.id().try_into()?).spawn();
        let mut child = started.with_context(|| format!("start stage {}", self.name))?;

        let deadline = Instant::now() + Duration::from_secs(self.limit_seconds.into());
        while Instant::now() < deadline {
            if let Some(status) = child.try_wait()? {
                return Ok(status);
            }
            std::thread::sleep(CHECK_INTERVAL);
        }

        drop(guard.stdin.take());
        child.wait()?;
        bail!("stage {} took longer than {} s", self.name, self.limit_seconds)
    }
}

fn start_guard() -> anyhow::Result<Child> {
    Command::new("sh")
        .args(["-c", GUARD])
        .process_group(0)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .context("start sh")
}

/// The lines of a log from the first test that has failed, or else the last ones.
pub(crate) fn excerpt(output: &str) -> String {
    let lines = Vec::from_iter(output.lines());
    let first_failure = lines
        .iter()
        .position(|line| line.starts_with("FAIL") || line.starts_with("---- "));
    let start = first_failure.unwrap_or(lines.len().saturating_sub(EXCERPT_LINES));
    lines[start..lines.len().min(start + EXCERPT_LINES)].join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_stage_that_hangs_is_ended_with_its_children() {
        let root = tempfile::tempdir().unwrap();
        // The shell outlives the signal, so the stage ends only if `sleep` gets it too.
        let stage = Stage::new("hangs", 1, &["sh", "-c", "trap : TERM; sleep 100000; true"]);

        let error = stage.run(root.path(), &root.path().join("log"), None).unwrap_err();

        assert_eq!(error.to_string(), "stage hangs took longer than 1 s");
    }

    #[test]
    fn given_arguments_replace_the_default_ones() {
        let stage = Stage::new("chaos", 1, &["run", "--all"]).with_defaults(&["--seconds", "60"]);
        let arguments = |given: &[String]| -> Vec<String> {
            let process = stage.process(Path::new("."), given);
            process.get_args().map(|word| word.display().to_string()).collect()
        };

        assert_eq!(arguments(&[]), ["--all", "--seconds", "60"]);
        assert_eq!(arguments(&["--dead-node".to_owned()]), ["--all", "--dead-node"]);
    }
}
