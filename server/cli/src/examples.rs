//! The example modules that the binary embeds, so that the manual's commands need no files.
//!
//! `plugins/demo-module` generates the components. They are committed, so a build needs no WebAssembly toolchain.

pub(crate) const DEDICATED_KEYS: &[u8] = include_bytes!("../../../demo/dedicated-keys.wasm");
pub(crate) const DELAY_STATISTICS: &[u8] = include_bytes!("../../../demo/delay-statistics.wasm");
pub(crate) const JSON_BINARY_SERDE: &[u8] = include_bytes!("../../../demo/json-binary-serde.wasm");
pub(crate) const ROUTE_BY_TEXT: &[u8] = include_bytes!("../../../demo/route-by-text.wasm");

const EXAMPLES: [(&str, &[u8]); 6] = [
    ("dedicated-keys", DEDICATED_KEYS),
    ("delay-statistics", DELAY_STATISTICS),
    ("json-binary-serde", JSON_BINARY_SERDE),
    ("required-fields", include_bytes!("../../../demo/required-fields.wasm")),
    ("route-by-text", ROUTE_BY_TEXT),
    (
        "window-aggregates",
        include_bytes!("../../../demo/window-aggregates.wasm"),
    ),
];

pub(crate) fn find(name: &str) -> Option<&'static [u8]> {
    let (_, module) = EXAMPLES.into_iter().find(|(known, _)| *known == name)?;
    Some(module)
}

/// All names, separated by commas.
pub(crate) fn names() -> String {
    EXAMPLES.map(|(name, _)| name).join(", ")
}
