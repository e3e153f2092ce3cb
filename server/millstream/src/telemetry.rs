//! Logging: one line per event on standard error, filtered by `MILLSTREAM_LOG` (default `info`).
//!
//! The latest warnings and errors are also kept in memory, for the overview of the HTTP API.

mod levels;

use std::fmt;
use std::io::IsTerminal;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};

use client::admin::NodeReport;
use client::clock::now;
use tracing::field::Field;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::EnvFilter;
use tracing_subscriber::filter::LevelFilter;
use tracing_subscriber::layer::{Context, Layer, SubscriberExt};
use tracing_subscriber::util::SubscriberInitExt;

const VARIABLE: &str = "MILLSTREAM_LOG";
const DEFAULT_FILTER: &str = "info";
/// The crates and the fields of the warnings that can quote a record.
const QUOTING_TARGETS: [&str; 2] = ["processors", "gateway"];
const QUOTING_FIELDS: [&str; 3] = ["reason", "detail", "error"];

pub(crate) static LEVELS: levels::Levels = levels::Levels::new();
static HIDES_QUOTES: AtomicBool = AtomicBool::new(false);

/// Installs the process-wide logger. An invalid filter is reported and replaced by the default.
pub(crate) fn install() {
    let wanted = std::env::var(VARIABLE).ok().filter(|filter| !filter.trim().is_empty());
    let wanted = with_default_level(wanted.as_deref().unwrap_or(DEFAULT_FILTER));
    let wrong = EnvFilter::try_new(&wanted).err();
    let filter = if wrong.is_some() { DEFAULT_FILTER } else { &wanted };
    let logger = tracing_subscriber::fmt()
        .with_env_filter(EnvFilter::new(filter))
        .with_writer(std::io::stderr)
        .with_ansi(std::io::stderr().is_terminal() && std::env::var_os("NO_COLOR").is_none())
        .with_filter_reloading();
    let handle = logger.reload_handle();
    logger.finish().with(WarningLayer(report())).init();
    // A reload fails only if the logger is gone.
    LEVELS.start(filter, move |filter| drop(handle.reload(EnvFilter::new(filter))));
    if let Some(error) = wrong {
        tracing::warn!(variable = VARIABLE, %error, "invalid log filter; using the default");
    }
}

/// The start time and the latest warnings of this process.
pub(crate) fn report() -> Arc<Mutex<NodeReport>> {
    static REPORT: LazyLock<Arc<Mutex<NodeReport>>> = LazyLock::new(|| Arc::new(Mutex::new(NodeReport::new(now()))));
    REPORT.clone()
}

/// Keeps what can quote a record out of the [`report`], because that needs no right to read any topic.
pub(crate) fn hide_quotes() {
    HIDES_QUOTES.store(true, Ordering::Relaxed);
}

struct WarningLayer(Arc<Mutex<NodeReport>>);

impl<S: Subscriber> Layer<S> for WarningLayer {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if *event.metadata().level() > Level::WARN {
            return;
        }
        let (mut message, mut fields) = (String::new(), Vec::new());
        let target = event.metadata().target();
        let hides = HIDES_QUOTES.load(Ordering::Relaxed) && QUOTING_TARGETS.iter().any(|it| target.starts_with(it));
        event.record(&mut |field: &Field, value: &dyn fmt::Debug| match field.name() {
            "message" => message = format!("{value:?}"),
            name if hides && QUOTING_FIELDS.contains(&name) => {}
            name => fields.push(format!("{name}={value:?}")),
        });
        let mut report = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        report.warn(now(), &message, &fields.join(" "));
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
