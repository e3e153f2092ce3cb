//! Pipelines: reads their file, compiles it to processors, and has the native plugins that run their steps.
//!
//! 1. `file` reads the YAML and checks its expressions.
//! 2. `compile` cuts the steps into stages, and puts repartition topics between them. Each stage runs as a processor
//!    (docs/decisions/0034).
//! 3. `plan` decides whether an edit keeps the state.
//! 4. `run` turns a stage into native plugins. The steps without state share one parse of each value.
//!
//! `pipeline test` and the preview run pipelines in memory, with `trial`. The web UI's editor checks its text through the
//! preview. Each step has a transcript there (`plugin::logs`), which omits the lines that retries repeat.

pub mod compile;
pub mod duration;
pub mod file;
pub mod plan;
pub mod release;
pub mod run;
pub mod size;
pub mod trial;
pub mod yaml;
