//! Carries out the replay of a table in several turns. It reads the whole output, and other changes must not wait for that.
//!
//! ```text
//! check the rows ─► [plan, store the intent] ─► find rows ─► [delete them] ─► … ─► [plan, start over]          [a turn]
//! ```
//! Each turn begins by checking that no other request has changed the pipeline's record. A later request thus ends this one.

use std::sync::Arc;
use std::time::Duration;

use deployment::pipeline::{PipelineName, StoredPipeline};
use model::causes::describe;
use tokio::time::sleep;
use tracing::warn;

use super::earlier_rows::EarlierRows;
use super::plan::{Change, Plan};
use super::request::Request;
use crate::changes::Writer;
use crate::error::{Error, Refusal};
use crate::owner;
use crate::plugins::Plugins;

/// On one node. Each holds some megabytes of keys.
pub(crate) const TABLE_REPLAYS_MAX: usize = 4;
const RENEWAL_INTERVAL: Duration = Duration::from_secs(5);
/// After this long without a renewal, the status shows the replay as interrupted.
const SILENCE_MS_MAX: i64 = 20_000;
/// Each attempt waits half a minute for the change of another node.
const TURN_ATTEMPTS_MAX: usize = 10;

/// The record of a pipeline as a request has last seen or written it.
pub(super) struct Claim<'a> {
    pub(super) plugins: &'a Plugins,
    name: &'a PipelineName,
    record: Arc<StoredPipeline>,
}

/// The next value for [`StoredPipeline::at_work_until_ms`].
pub(super) fn at_work_until_ms() -> i64 {
    client::clock::now().millis().saturating_add(SILENCE_MS_MAX)
}

impl Request {
    pub(super) async fn replay_table(&self, rows: &EarlierRows, earlier: Arc<StoredPipeline>) -> Result<Plan, Error> {
        let plugins = &*self.plugins;
        let name = &self.text.name;
        let Ok(_permit) = plugins.table_replays.try_acquire() else {
            let detail = format!(
                "this node is already replaying {TABLE_REPLAYS_MAX} tables; repeat the request when one has finished"
            );
            return Err(Error::new(Refusal::ConcurrentChange, detail));
        };
        rows.check(plugins).await?;

        let mut claim = Claim {
            plugins,
            name,
            record: earlier.clone(),
        };
        let mut writer = claim.turn().await?;
        let (change, scripts) = self.plan_again(&mut writer).await?;
        let begun = writer.begin_change(&change, &scripts).await;
        claim.record = plugins.find_pipeline(name)?.record;
        drop(writer);

        let finishing = async {
            begun?;
            self.finish_table_replay(&claim, &change, &earlier).await
        };
        if let Err(error) = finishing.await {
            // A change that has failed before its intent must not end the signs of life of another one.
            if claim.record.version == change.record.version {
                claim.give_up().await;
            }
            // The pipeline may be running again, so the cause of this failure would mislead.
            if claim.is_lost() {
                return Err(claim.lost());
            }
            return Err(error);
        }
        Ok(change.plan)
    }

    async fn finish_table_replay(
        &self,
        claim: &Claim<'_>,
        begun: &Change,
        earlier: &StoredPipeline,
    ) -> Result<(), Error> {
        // The paused stages still end the transactions of their predecessors, and show a repeat how the rows were written.
        if let Some((rows, (_, stage))) = begun.earlier_rows.as_ref().zip(begun.stages.last()) {
            let owner = owner::of(stage);
            tokio::select! {
                deleted = rows.delete(claim, &owner) => deleted?,
                error = claim.renew_until_lost() => return Err(error),
            }
        }

        let mut writer = claim.turn().await?;
        let (mut change, _scripts) = self.plan_again(&mut writer).await?;
        change.set_version(begun.plan.version);
        writer.finish_change(&change, Some(earlier)).await
    }
}

impl<'a> Claim<'a> {
    /// Waits for a turn. Fails if another request has changed the pipeline.
    pub(super) async fn turn(&self) -> Result<Writer<'a>, Error> {
        let mut begun = Writer::begin(self.plugins).await;
        for _ in 1..TURN_ATTEMPTS_MAX {
            let Err(Error::Refused {
                kind: Refusal::ConcurrentChange,
                ..
            }) = begun
            else {
                break;
            };
            begun = Writer::begin(self.plugins).await;
        }

        let writer = begun?;
        if self.is_lost() {
            return Err(self.lost());
        }
        Ok(writer)
    }

    /// A renewal that fails for another reason only makes the status show a fault, until one succeeds.
    async fn renew_until_lost(&self) -> Error {
        while !self.is_lost() {
            sleep(RENEWAL_INTERVAL).await;
            let _ = self.set_at_work(true).await;
        }
        self.lost()
    }

    /// Makes the status show at once that the replay has failed.
    async fn give_up(&self) {
        if let Err(error) = self.set_at_work(false).await {
            warn!(pipeline = %self.name, error = describe(&error), "cannot note that a replay has failed");
        }
    }

    async fn set_at_work(&self, is_at_work: bool) -> Result<(), Error> {
        let mut writer = Writer::begin(self.plugins).await?;
        if self.is_lost() {
            return Ok(());
        }

        let record = self.with_time(is_at_work.then(at_work_until_ms));
        writer.write_pipeline(self.name, Some(&record), &[]).await
    }

    fn is_lost(&self) -> bool {
        let current = self.plugins.pipeline(self.name).map(|pipeline| pipeline.record);
        current.is_none_or(|current| *current != self.with_time(current.at_work_until_ms))
    }

    fn with_time(&self, at_work_until_ms: Option<i64>) -> StoredPipeline {
        StoredPipeline {
            at_work_until_ms,
            ..StoredPipeline::clone(&self.record)
        }
    }

    fn lost(&self) -> Error {
        let name = self.name;
        let detail = format!("another request has changed or deleted pipeline {name}, which ends this replay");
        Error::new(Refusal::ConcurrentChange, detail)
    }
}
