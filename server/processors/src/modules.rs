//! The cluster's modules: files named by digest, and the metadata of each module.
//!
//! The files are a cache of the topic. An existing file is used if its digest matches. A missing file is rebuilt from
//! the pieces in the topic. A module stays loaded only while it is in use.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, RwLock, Weak};

use client::follower::{Follower, Progress};
use deployment::records::{ModuleRecord, PLUGINS_TOPIC, PluginsKey, RecordError, decode_value};
use deployment::running::DeploymentError;
use model::record_batch::Record;
use plugin::{Digest, Host, Module, ModuleError, ModuleInfo};
use sha2::{Digest as _, Sha256};
use tokio::sync::watch;
use tracing::{info, warn};

use crate::incoming::{AssemblyError, Incoming, has_digest, ignore_not_found};

const ENDING: &str = "wasm";

pub(crate) struct Modules {
    folder: PathBuf,
    host: Arc<dyn Host>,
    known: RwLock<BTreeMap<Digest, Known>>,
    reading: Mutex<Reading>,
    pub(crate) progress: Progress,
    /// Notified when modules are added or removed.
    changes: watch::Sender<()>,
}

struct Known {
    info: Result<ModuleInfo, ModuleError>,
    loaded: Option<Weak<dyn Module>>,
}

/// The private state of the topic follower.
struct Reading {
    incoming: Incoming,
    /// The files verified since startup.
    checked: BTreeSet<Digest>,
    /// Whether the files of deleted modules have been removed. This happens when the end of the topic is first reached.
    tidied: bool,
}

/// Why a record of the topic has no effect.
#[derive(Debug, thiserror::Error)]
enum Refused {
    #[error(transparent)]
    Record(#[from] RecordError),
    #[error("module {0}")]
    Module(Digest, #[source] AssemblyError),
}

impl Modules {
    pub(crate) fn new(folder: PathBuf, host: Arc<dyn Host>) -> Self {
        Modules {
            host,
            known: RwLock::default(),
            reading: Mutex::new(Reading {
                incoming: Incoming::new(folder.clone()),
                checked: BTreeSet::new(),
                tidied: false,
            }),
            folder,
            progress: Progress::default(),
            changes: watch::Sender::new(()),
        }
    }

    /// Subscribes to additions and removals of modules.
    pub(crate) fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    pub(crate) fn infos(&self) -> Vec<ModuleInfo> {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        known
            .values()
            .filter_map(|known| known.info.as_ref().ok().cloned())
            .collect()
    }

    pub(crate) fn info(&self, digest: &Digest) -> Option<ModuleInfo> {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        known.get(digest).and_then(|known| known.info.as_ref().ok().cloned())
    }

    /// Whether the module's upload has been read. It may still fail to load.
    pub(crate) fn has(&self, digest: &Digest) -> bool {
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        known.contains_key(digest)
    }

    /// Loads a module unless it is already loaded. Blocks on the disk and may compile.
    pub(crate) fn load(&self, digest: &Digest) -> Result<Arc<dyn Module>, DeploymentError> {
        {
            let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
            let known = known.get(digest).ok_or(DeploymentError::UnknownModule(*digest))?;
            if let Some(module) = known.loaded.as_ref().and_then(Weak::upgrade) {
                return Ok(module);
            }
            known.info.as_ref().map_err(Clone::clone)?;
        }
        let module = self.read(digest)?;
        let mut known = self.known.write().unwrap_or_else(PoisonError::into_inner);
        if let Some(known) = known.get_mut(digest) {
            known.loaded = Some(Arc::downgrade(&module));
        }
        Ok(module)
    }

    fn read(&self, digest: &Digest) -> Result<Arc<dyn Module>, ModuleError> {
        self.host.load(&self.bytes(digest)?)
    }

    /// Blocks on the disk.
    pub(crate) fn bytes(&self, digest: &Digest) -> Result<Vec<u8>, ModuleError> {
        let path = self.path(digest);
        let bytes = fs::read(&path).map_err(|error| ModuleError::Start(format!("{}: {error}", path.display())))?;
        if Digest::new(Sha256::digest(&bytes).into()) != *digest {
            let reason = format!("{} is corrupt: restart the node to rebuild it", path.display());
            return Err(ModuleError::Start(reason));
        }
        Ok(bytes)
    }

    fn path(&self, digest: &Digest) -> PathBuf {
        self.folder.join(format!("{digest}.{ENDING}"))
    }

    /// Ignores lock poisoning. The next piece or the next startup repairs any partial state.
    fn reading(&self) -> MutexGuard<'_, Reading> {
        self.reading.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn apply(&self, reading: &mut Reading, record: &Record) -> Result<(), Refused> {
        let key = PluginsKey::decode(record.key.as_deref().unwrap_or_default())?;
        match (key, &record.value) {
            (PluginsKey::Piece(_, _), None) => Ok(()),
            (PluginsKey::Piece(digest, piece), Some(bytes)) => {
                let kept = self.keep(reading, digest, piece, bytes);
                kept.map_err(|error| Refused::Module(digest, error))
            }
            (PluginsKey::Module(digest), None) => {
                let removed = self.remove(reading, digest);
                removed.map_err(|error| Refused::Module(digest, error.into()))
            }
            (PluginsKey::Module(digest), Some(value)) => {
                let record: ModuleRecord = decode_value(value)?;
                let made = self.make(reading, digest, &record);
                made.map_err(|error| Refused::Module(digest, error))
            }
        }
    }

    fn keep(&self, reading: &mut Reading, digest: Digest, piece: u32, bytes: &[u8]) -> Result<(), AssemblyError> {
        if self.is_sound(reading, digest)? {
            return Ok(());
        }
        reading.incoming.keep(digest, piece, bytes)
    }

    /// Whether the module's file exists and is valid. Each file is verified only once.
    fn is_sound(&self, reading: &mut Reading, digest: Digest) -> std::io::Result<bool> {
        let path = self.path(&digest);
        if reading.checked.contains(&digest) {
            return Ok(true);
        }
        if has_digest(&path, digest)? {
            reading.checked.insert(digest);
            return Ok(true);
        }
        ignore_not_found(fs::remove_file(path))?;
        Ok(false)
    }

    fn make(&self, reading: &mut Reading, digest: Digest, record: &ModuleRecord) -> Result<(), AssemblyError> {
        if !self.is_sound(reading, digest)? {
            fs::create_dir_all(&self.folder)?;
            reading.incoming.assemble(digest, record, &self.path(&digest))?;
            reading.checked.insert(digest);
        }
        let loaded = self.read(&digest);
        let known = match &loaded {
            Ok(module) => {
                let info = module.info();
                info!(module = %digest, plugin = info.descriptor.name, world = %info.world, "module registered");
                Known {
                    info: Ok(info.clone()),
                    loaded: Some(Arc::downgrade(module)),
                }
            }
            Err(error) => {
                warn!(module = %digest, %error, "cannot load the module");
                Known {
                    info: Err(error.clone()),
                    loaded: None,
                }
            }
        };
        self.known
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .insert(digest, known);
        Ok(())
    }

    fn remove(&self, reading: &mut Reading, digest: Digest) -> std::io::Result<()> {
        info!(module = %digest, "module deleted");
        self.known
            .write()
            .unwrap_or_else(PoisonError::into_inner)
            .remove(&digest);
        reading.checked.remove(&digest);
        reading.incoming.forget(digest)?;
        ignore_not_found(fs::remove_file(self.path(&digest)))
    }

    /// Removes the files of modules that are not in the topic. Keeps a module whose pieces have arrived but whose final
    /// record has not, because its pieces were skipped in favour of the existing file.
    fn tidy(&self, checked: &BTreeSet<Digest>) -> std::io::Result<()> {
        let entries = match fs::read_dir(&self.folder) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(()),
            entries => entries?,
        };
        let known = self.known.read().unwrap_or_else(PoisonError::into_inner);
        for entry in entries {
            let path = entry?.path();
            let digest = path.file_stem().and_then(|stem| stem.to_str()?.parse::<Digest>().ok());
            let is_module = path.extension().is_some_and(|ending| ending == ENDING);
            let is_kept = |digest| known.contains_key(&digest) || checked.contains(&digest);
            if is_module && !digest.is_some_and(is_kept) {
                ignore_not_found(fs::remove_file(path))?;
            }
        }
        Ok(())
    }
}

impl Follower for Modules {
    fn progress(&self) -> &Progress {
        &self.progress
    }

    fn reset(&self) {
        let mut reading = self.reading();
        reading.checked.clear();
        reading.tidied = false;
        if let Err(error) = reading.incoming.clear() {
            warn!(%error, "cannot delete unfinished uploads");
        }
        self.known.write().unwrap_or_else(PoisonError::into_inner).clear();
    }

    fn take(&self, records: Vec<Record>, at_end: bool) {
        let mut reading = self.reading();
        for record in records {
            if let Err(error) = self.apply(&mut reading, &record) {
                let error = model::causes::describe(&error);
                warn!(topic = PLUGINS_TOPIC, offset = %record.offset, error, "skipping a record that cannot be applied");
            }
        }
        if at_end && !reading.tidied {
            reading.tidied = true;
            if let Err(error) = self.tidy(&reading.checked) {
                warn!(%error, "cannot remove the files of deleted modules");
            }
        }
        drop(reading);
        self.changes.send_replace(());
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use deployment::records::encode_value;
    use model::Offset;

    use super::*;

    /// Rejects every module, so that a test can see whether it was called.
    struct Refusing;

    impl Host for Refusing {
        fn script_module(&self, script: &plugin::script::Script) -> Vec<u8> {
            script.code().into()
        }

        fn load(&self, _: &[u8]) -> Result<Arc<dyn Module>, ModuleError> {
            Err(ModuleError::NotWasm)
        }
    }

    fn record(key: PluginsKey, value: Bytes) -> Record {
        Record {
            offset: Offset::new(0),
            timestamp: model::Timestamp::from_millis(0),
            key: Some(key.encode()),
            value: Some(value),
            headers: Vec::new(),
        }
    }

    #[test]
    fn a_module_whose_upload_is_half_read_at_the_end_of_the_topic_keeps_its_file() {
        let folder = tempfile::tempdir().unwrap();
        let digest = Digest::new(Sha256::digest("ab").into());
        let gone = Digest::new(Sha256::digest("gone").into());
        let modules = Modules::new(folder.path().to_owned(), Arc::new(Refusing));
        fs::write(modules.path(&digest), "ab").unwrap();
        fs::write(modules.path(&gone), "gone").unwrap();
        modules.reset();
        let piece = |piece, byte| record(PluginsKey::Piece(digest, piece), Bytes::from_static(byte));
        modules.take(vec![piece(0, b"a")], true);
        assert!(!modules.path(&gone).exists());
        let module = ModuleRecord {
            size_bytes: 2,
            pieces: 2,
        };
        let last = record(PluginsKey::Module(digest), encode_value(&module));
        modules.take(vec![piece(1, b"b"), last], true);
        let loaded = modules.load(&digest).map(|_| ());
        assert!(
            matches!(loaded, Err(DeploymentError::Module(ModuleError::NotWasm))),
            "{loaded:?}"
        );
    }
}
