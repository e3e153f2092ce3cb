//! `soak NAME [ARGS…]`: runs a test that takes too long for CI. `soak all` runs all of them. Without a name, it lists them.

mod all;
mod broken_rules;
mod log;
pub(crate) mod stages;

use anyhow::Context;

use crate::{ci, console, root};

pub(crate) fn run(arguments: &[String]) -> anyhow::Result<()> {
    let Some((name, rest)) = arguments.split_first() else {
        for stage in stages::all() {
            console::line(&format!("{:<19} {}", stage.name, stage.command_line()));
        }
        return Ok(());
    };

    match name.as_str() {
        "all" => all::run(rest),
        "acceptance" => ci::run_one_by_one(stages::ACCEPTANCE, rest),
        "log" => log::run(arguments),
        "broken-rules" => broken_rules::run(rest),
        _ => {
            let stage = stages::all().into_iter().find(|stage| stage.name == name);
            let stage = stage.with_context(|| format!("unknown soak {name}; `cargo xtask soak` lists them"))?;
            root::run(name, &mut stage.process(&root::path()?, rest))
        }
    }
}
