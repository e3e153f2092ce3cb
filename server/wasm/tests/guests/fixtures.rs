//! Guests, settings and batches for the tests.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::Duration;

use model::{Offset, PartitionIndex, Timestamp};
use plugin::descriptor::Task;
use plugin::host::{Host, InstanceLimits, InstanceSettings, Module};
use plugin::{Batch, BatchBuilder, Logs, Measurements, WindowAggregator};
use wasm::Engine;

static ENGINE: LazyLock<Engine> = LazyLock::new(|| Engine::new(None).expect("this machine runs WebAssembly"));

/// The modules in `demo/` are committed. A test that needs any other is ignored by default, because building it takes a
/// WebAssembly toolchain.
pub(crate) fn component(name: &str) -> Vec<u8> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let read = |folder: &str| std::fs::read(root.join(folder).join(format!("{name}.wasm")));

    read("demo")
        .or_else(|_| read("target/plugins"))
        .unwrap_or_else(|error| panic!("cannot read the plugin {name}; `cargo xtask plugins` builds it: {error}"))
}

/// Modules stay loaded, as they do where they are deployed.
pub(crate) fn module(name: &str) -> Arc<dyn Module> {
    static LOADED: Mutex<BTreeMap<String, Arc<dyn Module>>> = Mutex::new(BTreeMap::new());
    let mut loaded = LOADED.lock().unwrap_or_else(PoisonError::into_inner);
    let load = || ENGINE.load(&component(name)).expect("the module is sound");
    Arc::clone(loaded.entry(name.to_owned()).or_insert_with(load))
}

pub(crate) fn engine() -> &'static Engine {
    &ENGINE
}

/// With much time for a call: a test of something else must not depend on how busy the machine is.
pub(crate) fn settings(config: &[(&str, &str)]) -> InstanceSettings {
    let config: BTreeMap<String, String> = config
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect();
    let task = Task {
        application: "tests".into(),
        processor: "tests".into(),
        version: "1".into(),
        partition: PartitionIndex::new(3),
        inputs: vec!["input".into()],
        outputs: vec!["output".into()],
        stores: Vec::new(),
        attempt: 0,
        replaying: false,
    };
    InstanceSettings {
        task,
        config: Arc::new(config),
        limits: InstanceLimits {
            call_time: Duration::from_secs(60),
            ..InstanceLimits::PROCESSOR
        },
        logs: Arc::new(Logs::new()),
        measurements: Arc::new(Measurements::new()),
        schemas: None,
    }
}

pub(crate) fn aggregator(name: &str, config: &[(&str, &str)]) -> Box<dyn WindowAggregator> {
    module(name)
        .window_aggregator(settings(config))
        .expect("the instance starts")
}

/// Uses the deadline of a release build.
pub(crate) fn prompt_settings(config: &[(&str, &str)]) -> InstanceSettings {
    let mut settings = settings(config);
    settings.limits.call_time = Duration::from_millis(100);
    settings
}

pub(crate) struct Event<'a> {
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: Option<&'a [u8]>,
    pub(crate) time: i64,
}

/// Offsets begin at 0.
pub(crate) fn batch<'a>(events: impl IntoIterator<Item = Event<'a>>) -> Batch {
    let mut builder = BatchBuilder::new(0, PartitionIndex::new(3), Offset::ZERO);
    for (offset, event) in (0..).zip(events) {
        let time = Timestamp::from_millis(event.time);
        builder
            .push(Offset::new(offset), time, event.key, event.value, std::iter::empty())
            .expect("a test is small");
    }
    builder.finish()
}

/// One row of each value, all with the same key at the same time.
pub(crate) fn rows(values: &[&str]) -> Batch {
    batch(values.iter().map(|value| Event {
        key: Some(b"k"),
        value: Some(value.as_bytes()),
        time: 5,
    }))
}
