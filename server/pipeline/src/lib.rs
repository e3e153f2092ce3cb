//! Pipelines: reads their file, compiles it to processors, and has the native plugins that run their steps.

pub mod compile;
pub mod duration;
pub mod file;
pub mod plan;
pub mod run;
pub mod size;
pub mod trial;
pub mod yaml;
