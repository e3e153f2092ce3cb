//! The interface to a plugin runtime.
//!
//! A [`Host`] hides how modules are implemented. A module is loaded once and creates one instance per task. Each
//! instance implements a plugin trait and replaces itself after a trap.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use model::{PartitionIndex, TopicName};
use serde::{Deserialize, Serialize};

use crate::descriptor::{Descriptor, Task};
use crate::logs::Logs;
use crate::measurements::Measurements;
use crate::schemas::Catalog;
use crate::script::Script;
use crate::{Joiner, Partitioner, Serde, Transform, Validator, WindowAggregator};

/// Largest module that is accepted, in bytes.
pub const MODULE_BYTES_MAX: usize = 64 << 20;

/// The module's identifier: the SHA-256 of its bytes in lowercase hex.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Digest([u8; 32]);

impl Digest {
    #[must_use]
    pub const fn new(bytes: [u8; 32]) -> Self {
        Digest(bytes)
    }

    #[must_use]
    pub const fn bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Display for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// The text is not 64 hex digits.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a module digest must be 64 hex digits")]
pub struct DigestError;

impl FromStr for Digest {
    type Err = DigestError;

    fn from_str(text: &str) -> Result<Self, DigestError> {
        let text = text.as_bytes();
        let mut bytes = [0; 32];
        if text.len() != 2 * bytes.len() {
            return Err(DigestError);
        }
        for (byte, digits) in bytes.iter_mut().zip(text.chunks_exact(2)) {
            let digit = |digit: u8| char::from(digit).to_digit(16).ok_or(DigestError);
            let value = digit(digits[0])? << 4 | digit(digits[1])?;
            *byte = u8::try_from(value).expect("two hex digits make a byte");
        }
        Ok(Digest(bytes))
    }
}

/// The plugin kind: the WIT world that a module was built for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum World {
    Partitioner,
    Serde,
    Validator,
    WindowAggregator,
    /// A window aggregator that also chooses keys or event times.
    KeyedAggregator,
    /// A keyed aggregator that can also take over another version's state.
    MigratingAggregator,
    /// A transform that takes typed rows.
    Transform,
    /// A transform that takes columns and can set timers.
    Processor,
    Joiner,
    /// A joiner that also chooses keys or event times.
    KeyedJoiner,
}

impl World {
    pub const ALL: [World; 10] = [
        World::Partitioner,
        World::Serde,
        World::Validator,
        World::WindowAggregator,
        World::KeyedAggregator,
        World::MigratingAggregator,
        World::Transform,
        World::Processor,
        World::Joiner,
        World::KeyedJoiner,
    ];

    /// The name of the WIT world.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            World::Partitioner => "partitioner",
            World::Serde => "serde",
            World::Validator => "validator",
            World::WindowAggregator => "window-aggregator",
            World::KeyedAggregator => "keyed-aggregator",
            World::MigratingAggregator => "migrating-aggregator",
            World::Transform => "transform",
            World::Processor => "processor",
            World::Joiner => "joiner",
            World::KeyedJoiner => "keyed-joiner",
        }
    }
}

impl fmt::Display for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

/// Metadata of a validated module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ModuleInfo {
    pub digest: Digest,
    pub size_bytes: u64,
    pub world: World,
    /// The name, version and other details that the module declares.
    pub descriptor: Descriptor,
}

/// An error loading or instantiating a module.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ModuleError {
    #[error("the module has {size} bytes, the limit is {limit}")]
    TooLarge { size: usize, limit: usize },
    #[error("the file is not WebAssembly: it does not start with \\0asm")]
    NotWasm,
    #[error("the file is a core module, not a component; convert it with `wasm-tools component new`")]
    CoreModule,
    #[error("the component does not compile: {0}")]
    Compile(String),
    #[error(
        "the component imports {0}, but plugins get only the clocks, random numbers and standard output of WASI 0.2"
    )]
    Wasi(String),
    #[error("the component imports {0}, which is not available to this kind of plugin")]
    Import(String),
    #[error("the component lacks the export {0}")]
    MissingExport(String),
    #[error("the component exports {0}, which is not part of a supported plugin kind")]
    Export(String),
    #[error("the component exports both {0} and {1}; a module must implement only one plugin kind")]
    Ambiguous(String, String),
    #[error("the component does not match the plugin interface: {0}")]
    Interface(String),
    #[error("cannot read the component's descriptor: {0}")]
    Describe(String),
    /// An interpreter has refused its program. The text begins with the file and the line, if they are known.
    #[error("{0}")]
    Program(String),
    #[error("expected a {wanted}, but the module is a {got}")]
    Kind { wanted: &'static str, got: World },
    #[error("the plugin failed to start: {0}")]
    Start(String),
    /// The node lacks memory or a schema, so a later attempt may succeed.
    #[error("the plugin cannot start now: {0}")]
    Unavailable(String),
    #[error("`{option}` is {wanted}, but this node allows at most {max} ({key})")]
    AboveLimit {
        option: &'static str,
        wanted: u64,
        max: u64,
        key: &'static str,
    },
}

/// A call's CPU time includes the host's work for it, such as copying records and reading stores. The quick build of `make run` does
/// that up to 20 times slower, and must still accept the records that a release build accepts.
const BUILD_SLOWDOWN: u64 = if cfg!(debug_assertions) { 20 } else { 1 };

/// Resource limits of one instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InstanceLimits {
    /// Linear memory.
    pub memory_bytes: usize,
    /// CPU time per call. Time used by other threads does not count.
    pub call_time: Duration,
    /// CPU time for starting. Some language runtimes initialize slowly.
    pub start_time: Duration,
    /// What the user has set. `None` where these limits cannot be set.
    pub chosen: Option<ModuleLimits>,
}

impl InstanceLimits {
    /// The default limits for processors.
    pub const PROCESSOR: InstanceLimits = InstanceLimits {
        memory_bytes: 64 << 20,
        call_time: Duration::from_millis(100 * BUILD_SLOWDOWN),
        start_time: Duration::from_secs(1),
        chosen: Some(ModuleLimits::UNSET),
    };
    /// Limits for plugins on the request path: partitioners, serdes and validators.
    pub const REQUEST: InstanceLimits = InstanceLimits {
        call_time: Duration::from_millis(10 * BUILD_SLOWDOWN),
        chosen: None,
        ..InstanceLimits::PROCESSOR
    };

    #[must_use]
    pub fn of_processor(chosen: ModuleLimits) -> Self {
        let mut limits = InstanceLimits {
            chosen: Some(chosen),
            ..InstanceLimits::PROCESSOR
        };
        if let Some(call_time_ms) = chosen.call_time_ms {
            limits.call_time = Duration::from_millis(call_time_ms.saturating_mul(BUILD_SLOWDOWN));
            limits.start_time = limits.start_time.max(limits.call_time);
        }
        if let Some(memory_bytes) = chosen.memory_bytes {
            limits.memory_bytes = usize::try_from(memory_bytes).unwrap_or(usize::MAX);
        }
        limits
    }

    /// The time for a call whose largest record or accumulator has this size. A call can be split, but a record cannot.
    #[must_use]
    pub fn time_for(&self, largest_bytes: usize) -> Duration {
        /// Several times what Go and the interpreters need to parse and write JSON.
        const TIME_PER_KIB: Duration = Duration::from_millis(4);
        const ADDED_TIME_MAX: Duration = Duration::from_secs(10);

        let kibibytes = u32::try_from(largest_bytes >> 10).unwrap_or(u32::MAX);
        self.call_time
            .saturating_add(ADDED_TIME_MAX.min(TIME_PER_KIB * kibibytes))
    }
}

/// The limits that a deployment or a step sets for its module, or the most that an operator lets them set.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ModuleLimits {
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub call_time_ms: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none", default)]
    pub memory_bytes: Option<u64>,
}

impl ModuleLimits {
    pub const UNSET: ModuleLimits = ModuleLimits {
        call_time_ms: None,
        memory_bytes: None,
    };
    pub const CALL_TIME_MS: RangeInclusive<u64> = 1..=30_000;
    /// A module has addresses of 32 bits.
    pub const MEMORY_BYTES: RangeInclusive<u64> = 1 << 20..=4 << 30;

    #[must_use]
    pub fn is_unset(&self) -> bool {
        *self == ModuleLimits::UNSET
    }

    /// # Errors
    /// If a limit is above the operator's.
    pub fn check_within(self, allowed: ModuleLimits) -> Result<(), ModuleError> {
        let check = |option, wanted: Option<u64>, max: Option<u64>, key| match wanted.zip(max) {
            Some((wanted, max)) if wanted > max => Err(ModuleError::AboveLimit {
                option,
                wanted,
                max,
                key,
            }),
            _ => Ok(()),
        };

        check(
            "call_time_ms",
            self.call_time_ms,
            allowed.call_time_ms,
            "millstream.plugin.call.time.max.ms",
        )?;
        check(
            "memory_bytes",
            self.memory_bytes,
            allowed.memory_bytes,
            "millstream.plugin.memory.max.bytes",
        )
    }
}

/// The task, configuration, limits, log and metrics of an instance.
#[derive(Clone, Debug)]
pub struct InstanceSettings {
    pub task: Task,
    /// The deployment's configuration. The plugin looks up values by name.
    pub config: Arc<BTreeMap<String, String>>,
    pub limits: InstanceLimits,
    /// Shared by the instances of a deployment.
    pub logs: Arc<Logs>,
    /// Shared by the instances of a deployment.
    pub measurements: Arc<Measurements>,
    /// Without it, the module finds no schema.
    pub schemas: Option<Arc<dyn Catalog>>,
}

impl InstanceSettings {
    /// The settings of a plugin that is bound to a topic, with a new log and new metrics.
    #[must_use]
    pub fn for_topic(topic: &TopicName, config: Arc<BTreeMap<String, String>>, schemas: Arc<dyn Catalog>) -> Self {
        InstanceSettings {
            task: Task {
                application: String::new(),
                processor: topic.to_string(),
                version: String::new(),
                partition: PartitionIndex::new(0),
                inputs: vec![topic.to_string()],
                outputs: vec![topic.to_string()],
                stores: Vec::new(),
                attempt: 0,
                replaying: false,
            },
            config,
            limits: InstanceLimits::REQUEST,
            logs: Arc::default(),
            measurements: Arc::default(),
            schemas: Some(schemas),
        }
    }
}

/// Runs modules.
pub trait Host: Send + Sync {
    /// Validates a module, compiles it if needed and reads its descriptor. This takes from milliseconds to many seconds
    /// of CPU time.
    ///
    /// # Errors
    /// If the module is invalid.
    fn load(&self, module: &[u8]) -> Result<Arc<dyn Module>, ModuleError>;

    /// The module that runs the script.
    fn script_module(&self, script: &Script) -> Vec<u8>;

    /// The program of a module that is an interpreter.
    fn program<'a>(&self, _module: &'a [u8]) -> Option<&'a [u8]> {
        None
    }

    /// Frees instances that are not in a call, until `is_enough`. Each starts again at its next call.
    fn free_idle_instances(&self, _is_enough: &dyn Fn() -> bool) {}
}

/// A module that can be run.
pub trait Module: Send + Sync {
    fn info(&self) -> &ModuleInfo;

    /// Whether it imports WASI or is the program of an interpreter. Release 0.3.0 can load neither.
    fn needs_wasi(&self) -> bool {
        false
    }

    /// # Errors
    /// If the module is another kind of plugin, or the instance refuses its settings.
    fn partitioner(&self, settings: InstanceSettings) -> Result<Box<dyn Partitioner>, ModuleError>;

    /// # Errors
    /// If the module is another kind of plugin, or the instance refuses its settings.
    fn serde(&self, settings: InstanceSettings) -> Result<Box<dyn Serde>, ModuleError>;

    /// # Errors
    /// If the module is another kind of plugin, or the instance refuses its settings.
    fn validator(&self, settings: InstanceSettings) -> Result<Box<dyn Validator>, ModuleError>;

    /// # Errors
    /// If the module is another kind of plugin, or the instance refuses its settings.
    fn window_aggregator(&self, settings: InstanceSettings) -> Result<Box<dyn WindowAggregator>, ModuleError>;

    /// # Errors
    /// If the module is another kind of plugin, or the instance refuses its settings.
    fn transform(&self, settings: InstanceSettings) -> Result<Box<dyn Transform>, ModuleError>;

    /// # Errors
    /// If the module is another kind of plugin, or the instance refuses its settings.
    fn joiner(&self, settings: InstanceSettings) -> Result<Box<dyn Joiner>, ModuleError>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_is_read_as_it_is_shown() {
        let digest = Digest::new(std::array::from_fn(|place| u8::try_from(7 * place).unwrap()));
        assert_eq!(digest.to_string().parse(), Ok(digest));
        assert_eq!(digest.to_string().len(), 64);
        for text in ["", "00", &"g0".repeat(32), &"ä".repeat(32), &"0".repeat(65)] {
            assert_eq!(text.parse::<Digest>(), Err(DigestError), "{text}");
        }
    }

    #[test]
    fn a_release_has_the_documented_limits() {
        for (limits, call_time_ms) in [(InstanceLimits::PROCESSOR, 100), (InstanceLimits::REQUEST, 10)] {
            assert_eq!(limits.call_time, Duration::from_millis(call_time_ms * BUILD_SLOWDOWN));
            assert_eq!(limits.start_time, Duration::from_secs(1));
            assert_eq!(limits.memory_bytes, 64 << 20);

            let added_ms =
                [1_023, 200 << 10, usize::MAX].map(|size| (limits.time_for(size) - limits.call_time).as_millis());
            assert_eq!(added_ms, [0, 800, 10_000]);
        }
        assert_eq!(
            InstanceLimits::of_processor(ModuleLimits::UNSET),
            InstanceLimits::PROCESSOR
        );
    }
}
