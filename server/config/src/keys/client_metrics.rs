//! Keys of client metrics subscriptions (KIP-714).

use crate::check::Check;
use crate::definition::{KeyDefinition, int, list};

pub(super) const KEYS: &[KeyDefinition] = &[
    int("interval.ms")
        .default("300000")
        .doc("The interval at which a client pushes its metrics."),
    list("match")
        .default("")
        .check(Check::Entries)
        .doc("The clients that the subscription applies to, as parameter=pattern."),
    list("metrics")
        .default("")
        .check(Check::Entries)
        .doc("The name prefixes of the metrics to collect. Use * for all metrics."),
];
