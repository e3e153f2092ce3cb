//! A plugin host for tests, whose modules are native.
//!
//! ```text
//! a module   \0asm WORLD BEHAVIOUR [padding]        as in "\0asm serde angle"
//! refused    anything else, "\0asm core", "\0asm lacks NAME", "\0asm wasi NAME"
//! ```

use std::sync::{Arc, Mutex};

use bytes::Bytes;
use model::PartitionIndex;
use plugin::partitioner::Topic;
use plugin::serde::{Datum, Part};
use plugin::testing::{Aggregate, JsonAggregate};
use plugin::{
    Batch, Descriptor, Digest, Host, InstanceSettings, Module, ModuleError, ModuleInfo, Parameter, Partitioner, Serde,
    Trap, TrapKind, Validator, WindowAggregator, World,
};
use sha2::{Digest as _, Sha256};

#[derive(Default)]
pub(crate) struct NativeHost {
    /// How many instances were made.
    pub(crate) instances: Arc<Mutex<usize>>,
}

impl NativeHost {
    fn native(&self, module: &[u8]) -> Result<NativeModule, ModuleError> {
        let text = std::str::from_utf8(module).unwrap_or_default();
        let text = text.strip_prefix("\0asm ").ok_or(ModuleError::NotWasm)?;
        let mut words = text.split(' ');
        let (first, second) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let world = match first {
            "serde" => World::Serde,
            "partitioner" => World::Partitioner,
            "aggregator" => World::WindowAggregator,
            "core" => return Err(ModuleError::CoreModule),
            "wasi" => return Err(ModuleError::Wasi(second.to_owned())),
            _ => return Err(ModuleError::MissingExport(second.to_owned())),
        };
        let parameter = |name: &str, required, secret| Parameter {
            name: name.to_owned(),
            doc: format!("what {name} is"),
            fallback: None,
            required,
            secret,
        };
        let descriptor = Descriptor {
            name: second.to_owned(),
            version: "1.0.0".to_owned(),
            doc: "A double.".to_owned(),
            parameters: match second {
                "needy" => vec![parameter("field", true, false), parameter("token", false, true)],
                _ => Vec::new(),
            },
            ..Descriptor::default()
        };
        Ok(NativeModule {
            info: ModuleInfo {
                digest: digest_of(module),
                size_bytes: module.len() as u64,
                world,
                descriptor,
            },
            instances: self.instances.clone(),
        })
    }
}

pub(crate) fn digest_of(module: &[u8]) -> Digest {
    Digest::new(Sha256::digest(module).into())
}

impl Host for NativeHost {
    fn script_module(&self, script: &plugin::script::Script) -> Vec<u8> {
        script.code().into()
    }

    fn load(&self, module: &[u8]) -> Result<Arc<dyn Module>, ModuleError> {
        Ok(Arc::new(self.native(module)?))
    }
}

struct NativeModule {
    info: ModuleInfo,
    instances: Arc<Mutex<usize>>,
}

impl NativeModule {
    fn start(&self, wanted: World, name: &'static str, settings: &InstanceSettings) -> Result<(), ModuleError> {
        if self.info.world != wanted {
            let got = self.info.world;
            return Err(ModuleError::Kind { wanted: name, got });
        }
        if settings.config.contains_key("unwelcome") {
            return Err(ModuleError::Start("`unwelcome` is set".to_owned()));
        }
        *self.instances.lock().unwrap() += 1;
        Ok(())
    }
}

impl Module for NativeModule {
    fn info(&self) -> &ModuleInfo {
        &self.info
    }

    fn partitioner(&self, settings: InstanceSettings) -> Result<Box<dyn Partitioner>, ModuleError> {
        self.start(World::Partitioner, "partitioner", &settings)?;
        Ok(Box::new(Last))
    }

    fn serde(&self, settings: InstanceSettings) -> Result<Box<dyn Serde>, ModuleError> {
        self.start(World::Serde, "serde", &settings)?;
        let (open, close) = match self.info.descriptor.name.as_str() {
            "curly" => ('{', '}'),
            _ => ('<', '>'),
        };
        Ok(Box::new(Brackets { open, close, settings }))
    }

    fn validator(&self, _: InstanceSettings) -> Result<Box<dyn Validator>, ModuleError> {
        let got = self.info.world;
        Err(ModuleError::Kind {
            wanted: "validator",
            got,
        })
    }

    fn transform(&self, _: InstanceSettings) -> Result<Box<dyn plugin::Transform>, ModuleError> {
        Err(ModuleError::Kind {
            wanted: "transform",
            got: self.info().world,
        })
    }

    fn joiner(&self, _: InstanceSettings) -> Result<Box<dyn plugin::Joiner>, ModuleError> {
        Err(ModuleError::Kind {
            wanted: "joiner",
            got: self.info().world,
        })
    }

    fn window_aggregator(&self, settings: InstanceSettings) -> Result<Box<dyn WindowAggregator>, ModuleError> {
        self.start(World::WindowAggregator, "window aggregator", &settings)?;
        Ok(Box::new(JsonAggregate {
            aggregate: Aggregate::Count,
            value_field: None,
            keying: None,
        }))
    }
}

/// Wraps JSON in brackets. Rejects items that contain `refuse` and traps on those that contain `trap`.
struct Brackets {
    open: char,
    close: char,
    settings: InstanceSettings,
}

impl Serde for Brackets {
    fn encode(&mut self, _: &str, _: Part, items: &[Datum]) -> Result<Vec<Result<Bytes, String>>, Trap> {
        self.settings
            .measurements
            .count("encoded".to_owned(), Vec::new(), items.len() as u64);
        let text = |item: &Datum| match item {
            Datum::Json(text) => text.clone(),
            other => panic!("{other:?}"),
        };
        let texts: Vec<String> = items.iter().map(text).collect();
        if texts.iter().any(|text| text.contains("trap")) {
            return Err(Trap::new(TrapKind::Fault, "a trap was asked for"));
        }
        let encoded = texts.into_iter().map(|text| match text.contains("refuse") {
            true => Err("a refusal was asked for".to_owned()),
            false => Ok(Bytes::from(format!("{}{text}{}", self.open, self.close))),
        });
        Ok(encoded.collect())
    }

    fn decode(&mut self, _: &str, _: Part, items: &[Bytes]) -> Result<Vec<Result<Datum, String>>, Trap> {
        if items.iter().any(|item| item.windows(4).any(|four| four == b"TRAP")) {
            return Err(Trap::new(TrapKind::Fault, "a trap was stored"));
        }
        let decode = |item: &Bytes| {
            let text = std::str::from_utf8(item).map_err(|_| "no text".to_owned())?;
            let inner = text
                .strip_prefix(self.open)
                .and_then(|text| text.strip_suffix(self.close));
            let inner = inner.ok_or("no brackets")?;
            Ok(match inner {
                "text" => Datum::Text("some text".to_owned()),
                "raw" => Datum::Raw(Bytes::from_static(b"\xff\x00")),
                json => Datum::Json(json.to_owned()),
            })
        };
        Ok(items.iter().map(decode).collect())
    }

    fn json_schema(&mut self, _: &str, _: Part) -> Result<Option<String>, Trap> {
        Ok(None)
    }
}

/// Picks the last partition for keyed rows, an invalid one for the key `nowhere`, and none for other rows.
struct Last;

impl Partitioner for Last {
    fn partition(&mut self, topic: &Topic, rows: &Batch) -> Result<Vec<Option<PartitionIndex>>, Trap> {
        let last = PartitionIndex::new(i32::try_from(topic.partitions).unwrap() - 1);
        let choose = |key: Option<&[u8]>| match key {
            Some(b"nowhere") => Some(PartitionIndex::new(99)),
            Some(_) => Some(last),
            None => None,
        };
        Ok(rows.rows().map(|row| choose(row.key())).collect())
    }
}
