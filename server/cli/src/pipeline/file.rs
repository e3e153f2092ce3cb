//! Reads a file of pipelines with the modules that it names, and shows its errors in place.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use bytes::Bytes;
use pipeline::file::{FILE_BYTES_MAX, File, FileError};
use plugin::Digest;
use sha2::{Digest as _, Sha256};

use crate::examples;
use crate::output::{counted, printable, tell};
use crate::schema::file::SchemaFile;
use crate::wasm::read_module;

/// A file that has no errors that the text alone can show.
pub(super) struct Source {
    path: PathBuf,
    pub(super) text: String,
    pub(super) file: File,
    /// By the path as it is written.
    pub(super) modules: BTreeMap<String, ModuleFile>,
}

pub(super) struct ModuleFile {
    pub(super) digest: Digest,
    pub(super) bytes: Bytes,
}

impl Source {
    pub(super) fn read(path: &Path) -> anyhow::Result<Self> {
        let mut bytes = Vec::new();
        // With one more byte, the parser reports the limit.
        let read = std::fs::File::open(path).and_then(|it| it.take(FILE_BYTES_MAX as u64 + 1).read_to_end(&mut bytes));
        read.with_context(|| format!("reading {}", path.display()))?;
        let text = pipeline::yaml::decode(&bytes).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned());
        let file = File::parse(&bytes).map_err(|errors| refusal(path, &text, &errors))?;
        let mut modules = BTreeMap::new();
        for written in file.pipelines.iter().flat_map(|it| it.modules()) {
            if written.parse::<Digest>().is_err() && !modules.contains_key(written) {
                modules.insert(written.to_owned(), ModuleFile::read(path, written)?);
            }
        }
        Ok(Source {
            path: path.to_owned(),
            text,
            file,
            modules,
        })
    }

    pub(super) fn schemas(&self) -> impl Iterator<Item = SchemaFile> {
        let folder = self.path.parent().unwrap_or(Path::new(""));
        self.file
            .schemas
            .iter()
            .map(|(subject, written)| SchemaFile::at(subject, folder.join(written)))
    }

    /// Prints errors that a node has found in the file.
    pub(super) fn refusal(&self, errors: &[FileError]) -> anyhow::Error {
        refusal(&self.path, &self.text, errors)
    }
}

impl ModuleFile {
    /// `written` is relative to the file. Without such a file, it may name a built-in example.
    fn read(file: &Path, written: &str) -> anyhow::Result<Self> {
        let path = file.parent().unwrap_or(Path::new("")).join(written);
        let bytes = match examples::find(written) {
            Some(example) if !path.is_file() => Bytes::from_static(example),
            _ => read_module(&path)?,
        };
        let digest = Digest::new(Sha256::digest(&bytes).into());
        Ok(ModuleFile { digest, bytes })
    }
}

fn refusal(path: &Path, text: &str, errors: &[FileError]) -> anyhow::Error {
    for error in errors {
        tell(&in_place(path, text, error));
    }
    anyhow!(
        "{} has {}; nothing was changed",
        path.display(),
        counted(errors.len(), "error")
    )
}

/// The first line has the form that editors can follow.
fn in_place(path: &Path, text: &str, error: &FileError) -> String {
    let FileError { line, column, .. } = *error;
    let mut lines = vec![format!(
        "{}:{line}:{column}: {}",
        path.display(),
        printable(&error.message)
    )];
    // Each character stays one column wide.
    let plain = |line: &str| line.trim_end().replace(char::is_control, " ");
    if let Some(written) = text.lines().nth(line.saturating_sub(1)) {
        let indent = " ".repeat(column.saturating_sub(1).min(written.len()));
        lines.push(format!("    {}\n    {indent}^", plain(written)));
    }
    if let Some(corrected) = &error.corrected_line {
        lines.push(format!("  write instead:\n    {}", plain(corrected)));
    }
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_is_shown_with_its_line_and_the_corrected_one() {
        let mut error = FileError {
            line: 2,
            column: 4,
            message: "unknown step".to_owned(),
            corrected_line: Some("  - filter: a".to_owned()),
        };
        let shown = |error: &FileError| in_place(Path::new("a.yaml"), "steps:\r\n\t- fitler: a\r\n", error);
        let expected = "a.yaml:2:4: unknown step\n     - fitler: a\n       ^\n  write instead:\n      - filter: a";
        assert_eq!(shown(&error), expected);
        (error.line, error.corrected_line) = (3, None);
        assert_eq!(shown(&error), "a.yaml:3:4: unknown step");
    }
}
