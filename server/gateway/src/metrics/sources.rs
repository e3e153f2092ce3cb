//! The metrics of sources. Each node counts the requests that it has answered.

use processors::Plugins;
use processors::sources::Outcome;

use super::Figure;

pub(super) fn figures(plugins: &Plugins) -> Vec<Figure> {
    let mut figures = Vec::new();
    for deployed in plugins.sources() {
        let counts = deployed.counts();
        figures.extend(Outcome::ALL.map(|outcome| {
            Figure::counter(
                "millstream_source_requests_total",
                "The webhooks that have arrived.",
                counts.of(outcome),
            )
            .with("outcome", outcome.name())
            .with("source", deployed.name.as_str())
        }));
    }
    figures
}
