//! `wasm init DIR`: creates a plugin project from an example, with its test file and a copy of the SDK.

mod project;

use std::fs;
use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::{Args, ValueEnum};

use super::language::Language;
use crate::output::tell;

pub(super) use project::WIT;

const NEXT_COMMANDS: &str = "  millstream wasm build --output-file plugin.wasm
  millstream wasm test plugin.wasm test.yaml";

const JOINER_USAGE: &str = "Then deploy it as a single processor, because a pipeline's join takes no module:
  millstream wasm deploy NAME --module plugin.wasm --input LEFT --join stream-table --with RIGHT --output-topic TOPIC";

/// Create a plugin project that builds and passes its tests.
///
/// The project contains a copy of the SDK, so it needs no clone of Millstream. Existing files are never overwritten.
#[derive(Args, Debug)]
pub(crate) struct InitArgs {
    /// Directory of the project. It is created if it does not exist.
    #[arg(value_name = "DIR")]
    folder: PathBuf,
    /// Language of the plugin.
    #[arg(short, long, value_enum)]
    language: Language,
    /// Kind of plugin.
    #[arg(short, long, value_enum, default_value_t = Kind::Transform)]
    kind: Kind,
}

#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    /// Filters, maps or routes records.
    Transform,
    /// Aggregates records in windows.
    Aggregator,
    /// Combines the records of a join.
    Joiner,
    /// Rejects invalid records.
    Validator,
    /// Chooses the partition of each record.
    Partitioner,
    /// Converts between JSON and the bytes that a topic stores.
    Serde,
}

impl Kind {
    /// How to run the example of this kind on a node, with the parameters that it requires.
    fn usage(self) -> String {
        let as_step = "Then add this step to a pipeline, and run `millstream apply` on its file:\n  -";
        let on_topic = "Then bind it to a topic:\n  millstream wasm bind TOPIC";

        match self {
            Kind::Transform => format!("{as_step} wasm: {{ module: plugin.wasm, config: {{ text: error }} }}"),
            Kind::Aggregator => {
                format!("{as_step} aggregate: {{ module: plugin.wasm, window: {{ type: tumbling, size: 1m }} }}")
            }
            Kind::Joiner => JOINER_USAGE.to_owned(),
            Kind::Validator => format!("{on_topic} --validator plugin.wasm --config fields=id"),
            Kind::Partitioner => format!("{on_topic} --partitioner plugin.wasm --config keys=acme"),
            Kind::Serde => format!("{on_topic} --value-serde plugin.wasm"),
        }
    }
}

pub(super) fn run(args: &InitArgs) -> anyhow::Result<()> {
    let folder = &args.folder;
    let files = project::files(args.language, args.kind);
    // A project in another language would hide this one from `wasm build`, or be hidden by it.
    let markers = Language::value_variants().iter().map(|language| language.marker());
    for name in files.iter().map(|(name, _)| name.as_str()).chain(markers) {
        let path = folder.join(name);
        ensure!(
            path.symlink_metadata().is_err(),
            "{} already exists: choose a new directory",
            path.display()
        );
    }
    for (name, text) in &files {
        let path = folder.join(name);
        let parent = path.parent().unwrap_or(folder);
        fs::create_dir_all(parent).with_context(|| format!("creating {}", parent.display()))?;
        fs::write(&path, text).with_context(|| format!("writing {}", path.display()))?;
    }
    tell(&format!(
        "created {}. In {}, run:\n{NEXT_COMMANDS}\n{}",
        folder.join(args.language.source()).display(),
        folder.display(),
        args.kind.usage()
    ));
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use super::*;

    fn init(folder: &Path, language: Language) -> anyhow::Result<()> {
        run(&InitArgs {
            folder: folder.to_owned(),
            language,
            kind: Kind::Transform,
        })
    }

    #[test]
    fn the_build_recognizes_each_new_project() {
        for language in Language::value_variants() {
            let folder = tempfile::tempdir().unwrap();
            init(folder.path(), *language).unwrap();
            assert_eq!(Language::of(folder.path()), Some(*language));
        }
    }

    #[test]
    fn the_suggested_steps_are_valid() {
        for kind in [Kind::Transform, Kind::Aggregator] {
            let usage = kind.usage();
            let step = usage.lines().last().unwrap();
            let text = format!("from: orders\nto: results\nsteps:\n{step}\n");

            let parsed = pipeline::file::Pipeline::parse("example", text.as_bytes());
            assert_eq!(parsed.err(), None, "{text}");
        }
    }

    #[test]
    fn nothing_is_written_if_a_file_is_in_the_way() {
        for existing in ["test.yaml", "Cargo.toml"] {
            let folder = tempfile::tempdir().unwrap();
            fs::write(folder.path().join(existing), "mine").unwrap();
            let error = init(folder.path(), Language::Go).unwrap_err().to_string();
            assert!(error.contains(&format!("{existing} already exists")), "{error}");
            assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
        }
    }
}
