//! Keeps the subjects in memory, and tells when they are current.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard};
use std::time::Duration;

use client::follower::{Follower, Progress};
use client::{CallContext, Client, Isolation, Start};
use model::causes::describe;
use model::record_batch::Record;
use model::{ErrorCode, Offset, PartitionIndex, TopicId, TopicName, TopicPartition};
use schemas::SchemaKey;
use schemas::store::{Code, Error, Reading, Store, TOPIC, Which};
use security::Authorizer;
use tokio::runtime::Handle;
use tokio::sync::Mutex;
use tokio::time::{sleep, timeout};

use crate::ledger_file::LedgerFile;
use crate::remote::Remote;
use crate::writing::Permission;

/// Longer than the election of a leader.
const CATCH_UP_WAIT_MAX: Duration = Duration::from_secs(10);
const TOPIC_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// What a caller is about to look for in the store. A broker has everything, but a worker has to ask for each.
#[derive(Clone, Debug)]
pub enum Wanted {
    /// A schema, as the records of a subject name it.
    Schema(SchemaKey, String),
    /// A live version.
    Version(String, Which),
    /// The live versions and the level, which decide about a new version.
    Subject(String),
}

pub struct Registry {
    pub(crate) client: Client,
    pub(crate) remote: Option<Remote>,
    /// The schemas that the remote registry has found for the records of a subject.
    pub(crate) asked: std::sync::Mutex<BTreeSet<(SchemaKey, String)>>,
    /// For the inquiries of modules, which run on other threads.
    pub(crate) runtime: Handle,
    store: RwLock<Store>,
    pub(crate) progress: Progress,
    /// Work that reads the store for long holds it, and so does a change of the store. A quick reader then never queues behind a change
    /// that waits for such work.
    turn: Arc<Mutex<()>>,
    /// Held during a write.
    pub(crate) permission: Mutex<Option<Permission>>,
    pub(crate) ledger: LedgerFile,
}

impl Registry {
    #[must_use]
    pub fn new(client: Client, remote: Option<Remote>, ledger_directory: &Path) -> Arc<Self> {
        let ledger = LedgerFile::open(ledger_directory);
        let store = ledger.current().new_store();
        Arc::new(Registry {
            client,
            remote,
            asked: std::sync::Mutex::default(),
            runtime: Handle::current(),
            store: RwLock::new(store),
            progress: Progress::default(),
            turn: Arc::default(),
            permission: Mutex::default(),
            ledger,
        })
    }

    fn update(&self, change: impl FnOnce(&mut Store)) {
        let _turn = self.turn.blocking_lock();
        change(&mut self.store.write().unwrap_or_else(PoisonError::into_inner));
    }

    pub(crate) async fn edit<T>(&self, change: impl FnOnce(&mut Store) -> T) -> T {
        let _turn = self.turn.lock().await;
        change(&mut self.store.write().unwrap_or_else(PoisonError::into_inner))
    }

    /// False on a worker that has none configured.
    pub fn exists(&self) -> bool {
        self.remote.is_some() || self.client.local_id().is_some()
    }

    pub(crate) fn has_read_records(&self) -> bool {
        self.progress.next() > Offset::ZERO
    }

    pub(crate) fn authorizer(&self) -> &Authorizer {
        self.client.authorizer()
    }

    /// The store as it is. What it has is right, but it may lack the latest changes. `None` during the first reading of the topic.
    pub fn known(&self) -> Option<RwLockReadGuard<'_, Store>> {
        let is_right = self.remote.is_some() || self.progress.has_reached_end();
        is_right.then(|| self.store())
    }

    /// Like [`Registry::known`], if the store can tell what the key means in the records of the subject. A worker may have the same id
    /// from another context, or the schema only under another subject.
    pub fn knowing(&self, key: SchemaKey, subject: &str) -> Option<RwLockReadGuard<'_, Store>> {
        let was_asked = || {
            self.asked
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .contains(&(key, subject.to_owned()))
        };
        (self.remote.is_none() || was_asked())
            .then(|| self.known())?
            .filter(|it| it.holders(key, subject).next().is_some())
    }

    /// The store with every change that any node has acknowledged. Keep it only briefly.
    ///
    /// # Errors
    /// If the topic cannot be read.
    pub async fn current(&self) -> Result<RwLockReadGuard<'_, Store>, Error> {
        self.catch_up().await.map(|()| self.store())
    }

    /// Like [`Registry::current`] for what is wanted. It also works on a worker.
    ///
    /// # Errors
    /// If the registry cannot be read. What does not exist is no error.
    pub async fn load(&self, wanted: &[Wanted]) -> Result<RwLockReadGuard<'_, Store>, Error> {
        let Some(remote) = &self.remote else {
            return self.current().await;
        };
        for wanted in wanted {
            Box::pin(self.fetch(remote, wanted)).await?;
        }
        Ok(self.store())
    }

    /// Like [`Registry::examine`], for work on one subject. It also works on a worker.
    ///
    /// # Errors
    /// That of the work, or if the registry cannot be read.
    pub async fn examine_subject<T: Send + 'static>(
        self: &Arc<Self>,
        subject: String,
        work: impl FnOnce(&Store, &str) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        drop(self.load(&[Wanted::Subject(subject.clone())]).await?);
        self.examine_as_it_is(move |store| work(store, &subject))
            .await
            .map(|(found, _)| found)
    }

    /// Runs work that parses or compares schemas on the current store. One piece runs at a time, which also bounds its memory.
    ///
    /// # Errors
    /// That of the work, or if the topic cannot be read.
    pub async fn examine<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Store) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        self.catch_up().await?;
        self.examine_as_it_is(work).await.map(|(found, _)| found)
    }

    /// Also returns an offset below which the store had all records.
    pub(crate) async fn examine_as_it_is<T: Send + 'static>(
        self: &Arc<Self>,
        work: impl FnOnce(&Store) -> Result<T, Error> + Send + 'static,
    ) -> Result<(T, Offset), Error> {
        let (turn, registry) = (self.turn.clone().lock_owned().await, self.clone());
        let worked = tokio::task::spawn_blocking(move || {
            let (_turn, store) = (turn, registry.store());
            let next = registry.progress.next();
            work(&store).map(|found| (found, next))
        });
        worked
            .await
            .map_err(|_| Code::Storage.because("the schema could not be processed"))?
    }

    /// # Errors
    /// If the topic cannot be read.
    pub async fn catch_up(&self) -> Result<(), Error> {
        if self.client.local_id().is_none() {
            return Err(Code::NotPermitted.because(match &self.remote {
                Some(remote) => format!("this node is a worker; send the request to the schema registry at {}", remote.urls.join(",")),
                None => "this node is a worker, which has no schema registry; set schema.registry.url in the file of --command-config".to_owned(),
            }));
        }
        let waiting = async {
            self.progress.catch_up(self.end().await?).await;
            Ok(())
        };
        let cause = match timeout(CATCH_UP_WAIT_MAX, Box::pin(waiting)).await {
            Ok(Ok::<_, client::Error>(())) => return Ok(()),
            Ok(Err(error)) => describe(&error),
            Err(_) => self
                .progress
                .position()
                .failure
                .clone()
                .unwrap_or_else(|| "its leader does not answer, or this broker is still reading it".to_owned()),
        };
        Err(Code::Timeout.because(format!("the schema registry cannot read topic {TOPIC}: {cause}")))
    }

    async fn end(&self) -> Result<Offset, client::Error> {
        let (context, partition) = (CallContext::node(), partition());
        loop {
            match self.client.topic(&context, &partition.topic).await {
                Ok(_) => {
                    return self
                        .client
                        .position(&context, &partition, Start::Latest, Isolation::ReadUncommitted)
                        .await;
                }
                Err(error) if error.code() != ErrorCode::UnknownTopicOrPartition => return Err(error),
                // The first write may have gone through a broker that has newer metadata.
                Err(_) if self.client.is_unknown_to_all(&context, &partition.topic).await? => return Ok(Offset::ZERO),
                Err(_) => sleep(TOPIC_POLL_INTERVAL).await,
            }
        }
    }

    /// The store as it is, for a caller that has caught up.
    pub fn store(&self) -> RwLockReadGuard<'_, Store> {
        self.store.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// The number of versions, and of the records that could not be read.
    pub fn counts(&self) -> (usize, u64) {
        let store = self.store();
        (store.version_count(), store.skipped())
    }
}

impl Follower for Registry {
    fn progress(&self) -> &Progress {
        &self.progress
    }

    fn reset(&self) {
        // This runs on an async thread, which must not wait for a turn. It is rare enough to delay quick readers.
        self.store.write().unwrap_or_else(PoisonError::into_inner).reset();
        self.ledger.current().note_reset();
    }

    fn take(&self, records: Vec<Record>, _at_end: bool) {
        if records.is_empty() {
            return;
        }

        self.update(|store| {
            for record in records {
                store.apply(
                    record.key.as_deref(),
                    record.value.as_deref(),
                    record.timestamp.millis(),
                );
            }
        });
    }

    fn reached_end(&self, topic: TopicId, offsets: Range<Offset>) {
        self.note_end(Reading {
            topic_id: topic.to_string(),
            start_offset: offsets.start.get(),
            end_offset: offsets.end.get(),
        });
    }
}

pub(crate) fn partition() -> TopicPartition {
    TopicName::new(TOPIC)
        .expect("the name is valid")
        .partition(PartitionIndex::new(0))
}
