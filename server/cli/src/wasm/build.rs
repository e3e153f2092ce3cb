//! `wasm build DIR`: compiles a plugin to a WebAssembly component.
//!
//! Standard output carries only the path of the component. The output of the tools goes to standard error.

mod go;
mod rust;
mod scripts;
mod tool;

use std::path::PathBuf;

use anyhow::{Context, ensure};
use clap::Args;

use super::language::Language;
use crate::output::{print_line, tell};

/// Where the component goes within a project, except with Rust.
const COMPONENT: &str = "build/plugin.wasm";

/// Build a plugin in Rust, JavaScript, TypeScript, Python or Go, and print the path of the component.
///
/// The build needs cargo, Node with npm, Python or Go. For JavaScript and Python, the first build installs a compiler
/// inside the project. To run the component, name it as the `module` of a pipeline's step, or pass it to `wasm bind`.
#[derive(Args, Debug)]
pub(crate) struct BuildArgs {
    /// Directory that contains the plugin's Cargo.toml, plugin.js, plugin.ts, plugin.py or go.mod.
    #[arg(value_name = "DIR", default_value = ".")]
    folder: PathBuf,
    /// File to write the component to. Default: DIR/build/plugin.wasm, or next to cargo's output for Rust.
    #[arg(
        long = "output-file",
        visible_alias = "output",
        short_alias = 'o',
        value_name = "FILE"
    )]
    output: Option<PathBuf>,
}

struct Built {
    component: Vec<u8>,
    default_file: PathBuf,
}

pub(super) fn run(args: &BuildArgs) -> anyhow::Result<()> {
    let folder = &args.folder;
    ensure!(folder.is_dir(), "{} is not a directory", folder.display());
    let language = Language::of(folder).with_context(|| {
        format!(
            "{} has no Cargo.toml, plugin.js, plugin.ts, plugin.py or go.mod: create a project with `millstream wasm init`",
            folder.display()
        )
    })?;
    let built = match language {
        Language::Rust => rust::build(folder),
        Language::Javascript | Language::Typescript => scripts::build_javascript(folder),
        Language::Python => scripts::build_python(folder),
        Language::Go => go::build(folder),
    }?;
    let file = args.output.as_ref().unwrap_or(&built.default_file);
    std::fs::write(file, &built.component).with_context(|| format!("writing {}", file.display()))?;
    tell(&format!("{} KiB", built.component.len().div_ceil(1024)));
    print_line(&file.display().to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error_with(files: &[&str]) -> String {
        let folder = tempfile::tempdir().unwrap();
        for file in files {
            std::fs::write(folder.path().join(file), "").unwrap();
        }
        let args = BuildArgs {
            folder: folder.path().to_owned(),
            output: None,
        };
        run(&args).unwrap_err().to_string()
    }

    #[test]
    fn a_folder_without_a_project_is_rejected() {
        assert!(error_with(&[]).contains("no Cargo.toml, plugin.js, plugin.ts, plugin.py or go.mod"));
    }

    #[test]
    fn a_script_without_the_sdk_is_rejected_before_anything_is_installed() {
        assert!(error_with(&["plugin.js", "package.json"]).contains("no sdk/build.js"));
        assert!(error_with(&["plugin.py"]).contains("no requirements.txt"));
    }
}
