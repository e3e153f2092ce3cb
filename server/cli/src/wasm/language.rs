//! The languages that have an SDK.

use std::path::Path;

use clap::ValueEnum;

#[derive(ValueEnum, Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Language {
    Rust,
    #[value(alias = "js")]
    Javascript,
    #[value(alias = "ts")]
    Typescript,
    Python,
    Go,
}

impl Language {
    /// The language of the project in a directory.
    pub(super) fn of(folder: &Path) -> Option<Self> {
        let mut languages = Language::value_variants().iter().copied();
        languages.find(|language| folder.join(language.marker()).is_file())
    }

    /// The file that identifies a project.
    pub(super) fn marker(self) -> &'static str {
        match self {
            Language::Rust => "Cargo.toml",
            Language::Javascript => "plugin.js",
            Language::Typescript => "plugin.ts",
            Language::Python => "plugin.py",
            Language::Go => "go.mod",
        }
    }

    /// The file that holds the plugin in a new project.
    pub(super) fn source(self) -> &'static str {
        match self {
            Language::Rust => "src/lib.rs",
            Language::Go => "main.go",
            Language::Javascript | Language::Typescript | Language::Python => self.marker(),
        }
    }
}
