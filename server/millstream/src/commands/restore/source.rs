//! The archive that a restore reads. A read outlasts a short outage, and nothing can be written.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::Context;
use archive::{At, Condition, Object, Point, Store, StoreError, Version};
use bucket::Bucket;
use bytes::Bytes;
use cli::output::{counted, tell};
use config::Configs;
use tokio::time::sleep;

use super::progress::Downloaded;

const READ_ATTEMPTS_MAX: u32 = 6;
/// It doubles with each attempt.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

pub(super) struct Source {
    bucket: Bucket,
    /// Set while the records are read. Before that, a failure is likelier a wrong setting than an outage.
    progress: Option<Downloaded>,
    is_cancelled: AtomicBool,
}

impl Source {
    pub(super) fn open(configs: &Configs, url: &str) -> anyhow::Result<Self> {
        let bucket = crate::config::archive::open(configs, Some(url)).context("cannot open the archive of --from")?;
        Ok(Source {
            bucket,
            progress: None,
            is_cancelled: AtomicBool::new(false),
        })
    }

    pub(super) async fn choose(&self, at: Option<At>, allows_partial: bool) -> anyhow::Result<Point> {
        let url = self.bucket.url();
        let listing = archive::list_points(self).await;
        let listing = listing.with_context(|| format!("cannot list the backups in {url}"))?;

        for (id, damage) in &listing.unreadable {
            if at == Some(At::Point(*id)) {
                return Err(damage.clone().into());
            }
            tell(&format!("warning: passing over point {id}: {damage}"));
        }
        let chosen = archive::choose(&listing.points, at, allows_partial);
        let chosen = chosen.with_context(|| format!("cannot restore from {url}"))?;

        let newest = archive::choose(&listing.points, at, true)?;
        if let Some(gap) = newest.gaps.first().filter(|_| newest.id != chosen.id) {
            tell(&format!(
                "warning: passing over the later point {}, which lacks the latest records of {}, such as {}; --allow-partial takes it",
                newest.id,
                counted(newest.gaps.len(), "partition"),
                gap.name()
            ));
        }
        Ok(chosen.clone())
    }

    pub(super) fn with_progress(self, progress: Downloaded) -> Self {
        Source {
            progress: Some(progress),
            ..self
        }
    }

    /// Makes all further reads fail. Returns whether this is the first call.
    pub(super) fn cancel(&self) -> bool {
        !self.is_cancelled.swap(true, Ordering::Relaxed)
    }

    pub(super) fn is_cancelled(&self) -> bool {
        self.is_cancelled.load(Ordering::Relaxed)
    }
}

impl Store for Source {
    async fn get(&self, name: &str) -> Result<Option<Object>, StoreError> {
        let attempts_max = self.progress.as_ref().map_or(1, |_| READ_ATTEMPTS_MAX);
        let mut attempts = 0;

        let found = loop {
            if self.is_cancelled() {
                return Err(StoreError("the restore has failed".to_owned()));
            }
            let error = match self.bucket.get(name).await {
                Ok(found) => break found,
                Err(error) => StoreError(format!("cannot read the object {name} of the archive: {error}")),
            };

            let pause = FIRST_PAUSE * (1 << attempts);
            attempts += 1;
            if attempts == attempts_max {
                return Err(error);
            }
            tell(&format!("warning: {error}; trying again in {} s", pause.as_secs()));
            sleep(pause).await;
        };

        if let Some((progress, object)) = self.progress.as_ref().zip(found.as_ref()) {
            progress.add(object.content.len() as u64);
        }
        Ok(found)
    }

    async fn list(&self, folder: &str, found: &mut (dyn FnMut(&str, u64) + Send)) -> Result<(), StoreError> {
        self.bucket.list(folder, found).await
    }

    async fn put(&self, _: &str, _: Bytes, _: Condition) -> Result<Option<Version>, StoreError> {
        Err(read_only())
    }

    async fn delete(&self, _: &str) -> Result<(), StoreError> {
        Err(read_only())
    }
}

fn read_only() -> StoreError {
    StoreError("a restore only reads its archive".to_owned())
}
