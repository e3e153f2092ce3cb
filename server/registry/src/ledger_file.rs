//! Keeps a broker's [`Ledger`] in a file, and reports the schemas that the topic has lost.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Mutex, MutexGuard, PoisonError};

use model::{BrokerId, Fault, FaultCode};
use schemas::SchemaKey;
use schemas::store::{Ledger, Reading, Store, TOPIC};
use tracing::warn;

use crate::registry::Registry;

const FILE_NAME: &str = "schema-ids.json";

pub(crate) struct LedgerFile {
    path: PathBuf,
    current: Mutex<Ledger>,
    /// Locked while the file is written.
    saved: Mutex<Ledger>,
    last_save_failed: AtomicBool,
}

impl LedgerFile {
    pub(crate) fn open(directory: &Path) -> Self {
        let path = directory.join(FILE_NAME);
        let read = fs::read(&path).and_then(|it| Ok(serde_json::from_slice::<Ledger>(&it)?));
        if let Some(error) = read.as_ref().err().filter(|it| it.kind() != io::ErrorKind::NotFound) {
            warn!(path = %path.display(), %error, "cannot read the used schema ids; taking them from the topic");
        }
        let ledger = read.unwrap_or_default();
        LedgerFile {
            path,
            current: ledger.clone().into(),
            saved: ledger.into(),
            last_save_failed: AtomicBool::new(false),
        }
    }

    pub(crate) fn current(&self) -> MutexGuard<'_, Ledger> {
        self.current.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns only the first error of a series. While the disk is full, every read of the topic ends in another one.
    fn save(&self) -> Option<io::Error> {
        let error = self.write().err();
        let failed_before = self.last_save_failed.swap(error.is_some(), Ordering::Relaxed);
        error.filter(|_| !failed_before)
    }

    fn write(&self) -> io::Result<()> {
        let mut saved = self.saved.lock().unwrap_or_else(PoisonError::into_inner);
        let current = self.current().clone();
        if current != *saved {
            let temporary = self.path.with_extension("tmp");
            let mut file = File::create(&temporary)?;
            file.write_all(&serde_json::to_vec(&current)?)?;
            file.sync_all()?;
            fs::rename(&temporary, &self.path)?;
            self.path.parent().map_or(Ok(()), |it| File::open(it)?.sync_all())?;
            *saved = current;
        }
        Ok(())
    }
}

impl Registry {
    /// The store has all records of the topic. It may block.
    pub(crate) fn note_end(&self, reading: Reading) {
        let store = self.store();
        self.ledger.current().update(&store, reading);
        drop(store);
        if let Some(error) = self.ledger.save() {
            warn!(path = %self.ledger.path.display(), %error, "cannot save the used schema ids; will retry");
        }
    }

    /// For a caller that has caught up.
    ///
    /// # Errors
    /// If the schema is unknown, and may be one that the topic has lost.
    pub fn check_not_lost(&self, store: &Store, key: SchemaKey, subject: &str) -> Result<(), String> {
        let has_records = self.has_read_records();
        match store.holders(key, subject).next().is_none()
            && self.ledger.current().may_have_lost(store, has_records, key)
        {
            true => Err(format!(
                "{key} is missing, because topic {TOPIC} has lost schemas; see `millstream cluster health`"
            )),
            false => Ok(()),
        }
    }

    pub fn fault(&self, broker: BrokerId, has_topic: bool) -> Option<Fault> {
        let store = self.store();
        let lost = Some(self.ledger.current().missing(&store, has_topic)).filter(|it| *it > 0)?;
        let detail = format!(
            "Topic {TOPIC} was deleted or has lost records. It lacks {lost} of the schemas that broker {broker} has seen."
        );
        let remedy = format!(
            "Write a backup back to the topic, or run `millstream schema copy` from another registry. If no record needs \
             the schemas, stop the broker, delete {FILE_NAME} in its metadata log directory, and start it again."
        );

        Some(Fault::of_cluster(FaultCode::LostSchemas, detail, remedy).caused_by(&[broker]))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn save_at(ledger: &LedgerFile, end_offset: i64) -> Option<io::Error> {
        let reading = Reading {
            topic_id: "id".to_owned(),
            start_offset: 0,
            end_offset,
        };
        let store = ledger.current().new_store();
        ledger.current().update(&store, reading);
        ledger.save()
    }

    #[test]
    fn a_failing_save_is_retried_and_reported_once_until_it_has_worked() {
        let parent = tempfile::tempdir().unwrap();
        let directory = parent.path().join("metadata");
        let ledger = LedgerFile::open(&directory);

        assert!(save_at(&ledger, 1).is_some());
        assert!(save_at(&ledger, 1).is_none());

        fs::create_dir(&directory).unwrap();
        assert!(save_at(&ledger, 1).is_none());
        assert!(*LedgerFile::open(&directory).current() == *ledger.current());

        fs::remove_dir_all(&directory).unwrap();
        assert!(save_at(&ledger, 2).is_some());
    }
}
