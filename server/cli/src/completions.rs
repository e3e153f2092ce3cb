//! `completions SHELL`: prints a shell completion script.

use std::io::Write;

use clap::Command;
use clap_complete::Shell;

pub fn run(shell: Shell, mut root: Command) -> anyhow::Result<()> {
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut root, "millstream", &mut script);
    std::io::stdout().lock().write_all(&script)?;
    Ok(())
}
