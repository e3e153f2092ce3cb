//! A plugin's descriptor, read at upload, and the task passed to it at startup (`lifecycle` in WIT).

use model::PartitionIndex;

/// A configuration parameter. The deploy form is generated from these.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Parameter {
    pub name: String,
    pub doc: String,
    pub fallback: Option<String>,
    pub required: bool,
    pub secret: bool,
}

/// A plugin's own description.
#[derive(Clone, Debug, PartialEq, Eq, Default)]
pub struct Descriptor {
    pub name: String,
    pub version: String,
    pub doc: String,
    pub parameters: Vec<Parameter>,
    pub inputs: Vec<String>,
    pub outputs: Vec<String>,
    pub stores: Vec<String>,
}

/// The task that an instance serves.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Task {
    pub application: String,
    pub processor: String,
    pub version: String,
    pub partition: PartitionIndex,
    pub inputs: Vec<String>,
    pub outputs: Vec<String>,
    pub stores: Vec<String>,
    /// The number of earlier attempts at the same rows.
    pub attempt: u32,
    pub replaying: bool,
}
