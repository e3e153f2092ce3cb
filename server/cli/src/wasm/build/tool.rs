//! Runs a compiler or package manager in a project.

use std::io::{self, ErrorKind};
use std::path::Path;
use std::process::Command;

use anyhow::{Context, bail, ensure};

/// `package` names what the user must install if the program is missing.
pub(super) fn run(command: &mut Command, folder: &Path, package: &str) -> anyhow::Result<()> {
    let program = command.get_program().display().to_string();
    let status = match command.current_dir(folder).stdout(io::stderr()).status() {
        Err(error) if error.kind() == ErrorKind::NotFound => bail!("{program} was not found: install {package}"),
        started => started.with_context(|| format!("starting {program}"))?,
    };
    let arguments: Vec<_> = command.get_args().map(|word| word.to_string_lossy()).collect();
    ensure!(
        status.success(),
        "`{program} {}` failed in {} ({status})",
        arguments.join(" "),
        folder.display()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_missing_program_differs_from_one_that_fails() {
        let error = |program| {
            run(&mut Command::new(program), Path::new("."), "Go")
                .unwrap_err()
                .to_string()
        };
        assert_eq!(error("no-such-compiler"), "no-such-compiler was not found: install Go");
        assert!(error("false").contains("failed in . (exit status: 1)"));
    }
}
