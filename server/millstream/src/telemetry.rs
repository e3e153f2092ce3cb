//! Logging: one line per event on standard error, filtered by `MILLSTREAM_LOG` (default `info`).

use std::io::IsTerminal;

use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;

const VARIABLE: &str = "MILLSTREAM_LOG";
const DEFAULT_FILTER: &str = "info";

/// Installs the process-wide logger. An invalid filter is reported and replaced by the default.
pub(crate) fn install() {
    let wanted = std::env::var(VARIABLE).ok().filter(|filter| !filter.trim().is_empty());
    let parsed = wanted.as_deref().map(with_default_level).map(EnvFilter::try_new);
    let (filter, wrong) = match parsed {
        Some(Ok(filter)) => (filter, None),
        Some(Err(error)) => (EnvFilter::new(DEFAULT_FILTER), Some(error)),
        None => (EnvFilter::new(DEFAULT_FILTER), None),
    };
    tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(std::io::stderr)
        .with_ansi(std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none())
        .init();
    if let Some(error) = wrong {
        tracing::warn!(variable = VARIABLE, %error, "invalid log filter; using the default");
    }
}

/// A word that is not a level selects a module. Without a default level, a misspelt level would hide all warnings.
fn with_default_level(filter: &str) -> String {
    let filter = filter.trim();
    if filter
        .split(',')
        .any(|word| !word.is_empty() && word.parse::<LevelFilter>().is_ok())
    {
        return filter.to_owned();
    }
    format!("warn,{filter}")
}
