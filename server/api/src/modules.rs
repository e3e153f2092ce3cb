//! Uploaded WebAssembly modules.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// All modules, sorted by digest.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Modules {
    pub modules: Vec<Module>,
}

/// An uploaded WebAssembly module.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct Module {
    /// The module's identifier: the SHA-256 of its bytes in lowercase hex.
    #[schema(min_length = 64, max_length = 64)]
    pub sha256: String,
    /// Size in bytes.
    pub size: u64,
    /// The plugin kind: `partitioner`, `serde`, `validator`, `transform`, `processor`, `joiner`, `keyed-joiner`,
    /// `window-aggregator`, `keyed-aggregator` or `migrating-aggregator`.
    pub world: String,
    /// The name that the module declares.
    pub name: String,
    pub version: String,
    pub doc: String,
    /// The parameters that can be set in `config`.
    pub parameters: Vec<ModuleParameter>,
    #[serde(default)]
    #[schema(required)]
    pub used_by: ModuleUsers,
}

/// The processors that run a module, and the topics that it is bound to.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct ModuleUsers {
    pub processors: Vec<String>,
    pub topics: Vec<String>,
}

/// A configuration parameter of a module.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ModuleParameter {
    pub name: String,
    pub doc: String,
    /// The value used if the parameter is not set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default: Option<String>,
    pub required: bool,
    /// Whether the value is omitted from responses.
    pub secret: bool,
}
