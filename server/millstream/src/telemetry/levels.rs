//! The log filter of the running process, as Kafka's named loggers.

use std::collections::BTreeMap;
use std::sync::{Mutex, OnceLock, PoisonError};

use broker::{Loggers, ROOT_LOGGER};
use tracing_subscriber::filter::LevelFilter;

/// The crates that log. The filter can name further loggers, such as modules.
const CRATES: [&str; 11] = [
    "broker",
    "client",
    "gateway",
    "millstream",
    "monitor",
    "network",
    "processors",
    "quorum",
    "registry",
    "storage",
    "wasm",
];

type Apply = Box<dyn Fn(&str) + Send + Sync>;

pub(crate) struct Levels {
    /// The parts of the filter, such as `info` and `storage=debug`.
    directives: Mutex<Vec<String>>,
    apply: OnceLock<Apply>,
}

impl Levels {
    pub(super) const fn new() -> Self {
        Levels {
            directives: Mutex::new(Vec::new()),
            apply: OnceLock::new(),
        }
    }

    /// `apply` gets each later filter.
    pub(super) fn start(&self, filter: &str, apply: impl Fn(&str) + Send + Sync + 'static) {
        let directives = filter.split(',').filter(|it| !it.is_empty()).map(str::to_owned);
        *self.directives.lock().unwrap_or_else(PoisonError::into_inner) = directives.collect();
        self.apply.get_or_init(|| Box::new(apply));
    }
}

impl Loggers for Levels {
    fn levels(&self) -> BTreeMap<String, LevelFilter> {
        let directives = self.directives.lock().unwrap_or_else(PoisonError::into_inner);
        let own = BTreeMap::from_iter(directives.iter().map(|it| parse(it)));
        let root = own.get(ROOT_LOGGER).copied().unwrap_or(LevelFilter::OFF);
        let all = CRATES.map(|it| (it, root)).into_iter().chain(own);
        all.map(|(name, level)| (name.to_owned(), level)).collect()
    }

    fn set(&self, logger: &str, level: Option<LevelFilter>) {
        let mut directives = self.directives.lock().unwrap_or_else(PoisonError::into_inner);
        directives.retain(|it| parse(it).0 != logger);
        directives.extend(level.map(|level| match logger {
            ROOT_LOGGER => level.to_string(),
            _ => format!("{logger}={level}"),
        }));
        if let Some(apply) = self.apply.get() {
            apply(&directives.join(","));
        }
    }
}

/// A level alone is that of the root logger, and a name alone shows everything.
fn parse(directive: &str) -> (&str, LevelFilter) {
    let named = directive.rsplit_once('=');
    let named = named.and_then(|(name, level)| Some((name, level.parse().ok()?)));
    let root = || Some((ROOT_LOGGER, directive.parse().ok()?));
    named.or_else(root).unwrap_or((directive, LevelFilter::TRACE))
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;

    use super::*;

    #[test]
    fn a_logger_follows_the_root_logger_unless_it_has_a_level() {
        let (levels, (sender, applied)) = (Levels::new(), mpsc::channel());
        levels.start("warn,storage=debug,network::metrics", move |it| {
            sender.send(it.to_owned()).unwrap()
        });
        levels.set("root", Some(LevelFilter::INFO));
        levels.set("wasm", Some(LevelFilter::OFF));
        levels.set("storage", None);
        assert_eq!(applied.try_iter().last().unwrap(), "network::metrics,info,wasm=off");
        let shown = ["root", "storage", "wasm", "network::metrics"].map(|it| levels.levels()[it].to_string());
        assert_eq!(shown, ["info", "info", "off", "trace"]);
    }
}
