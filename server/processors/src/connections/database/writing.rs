//! Writes a batch, and moves the row of its task in `millstream_offsets`, in one transaction.
//!
//! The row is locked from its check until the commit. So of two tasks that expect the same offset, only one writes.

use connector::postgres::{Blame, Statement, StoredPosition};
use futures_util::{StreamExt, stream};
use tokio_postgres::types::{ToSql, Type};

use super::catalog::Tables;
use super::{Failure, Session};

/// So many statements are sent before the first has been answered.
const STATEMENTS_IN_FLIGHT_MAX: usize = 64;
/// Two sessions that create the same table at once would collide. The number is arbitrary.
const CREATION_LOCK: i64 = 0x6d69_6c6c_7374_7265;
const OFFSETS_COLUMNS: &str = "sink text, topic_id text, partition integer, started_ms bigint, \
    next_offset bigint NOT NULL, leader_epoch integer, records bigint NOT NULL, PRIMARY KEY (sink, topic_id, partition, started_ms)";
const IS_OWN_ROW: &str = "sink = $1 AND topic_id = $2 AND partition = $3 AND started_ms = $4";

/// Names the row of a task.
pub(crate) struct TaskRow {
    pub(crate) sink: String,
    pub(crate) topic_id: String,
    pub(crate) partition: i32,
    pub(crate) started_ms: i64,
}

type Parameter<'a> = (&'a (dyn ToSql + Sync), Type);

impl Session<'_> {
    pub(crate) async fn lock_position(
        &self,
        tables: &Tables,
        task: &TaskRow,
    ) -> Result<Option<StoredPosition>, Failure> {
        if !tables.has_offsets {
            return Ok(None);
        }

        let offsets = &tables.offsets;
        let sql = format!("SELECT next_offset, leader_epoch, records FROM {offsets} WHERE {IS_OWN_ROW} FOR UPDATE");
        let Some(row) = self.link.client.query_typed_opt(&sql, &task.parameters()).await? else {
            return Ok(None);
        };

        let position = StoredPosition {
            next: row.try_get(0)?,
            leader_epoch: row.try_get(1)?,
            records: row.try_get(2)?,
        };
        if !(0..i64::MAX / 2).contains(&position.next) {
            return Err(format!("table {offsets} has the offset {}", position.next).into());
        }
        Ok(Some(position))
    }

    /// A missing row cannot be locked. If a rival adds it first, the primary key makes this fail.
    pub(crate) async fn store_position(
        &self,
        tables: &Tables,
        task: &TaskRow,
        position: StoredPosition,
        is_new: bool,
    ) -> Result<(), Failure> {
        let client = &self.link.client;
        let offsets = &tables.offsets;
        if !tables.has_offsets {
            let sql = format!(
                "SELECT pg_advisory_xact_lock({CREATION_LOCK}); CREATE TABLE IF NOT EXISTS {offsets} ({OFFSETS_COLUMNS})"
            );
            client.batch_execute(&sql).await?;
        }

        let sql = if is_new {
            format!(
                "INSERT INTO {offsets} (sink, topic_id, partition, started_ms, next_offset, leader_epoch, records) \
                 VALUES ($1, $2, $3, $4, $5, $6, $7)"
            )
        } else {
            format!("UPDATE {offsets} SET next_offset = $5, leader_epoch = $6, records = $7 WHERE {IS_OWN_ROW}")
        };
        let values: [Parameter<'_>; 3] = [
            (&position.next, Type::INT8),
            (&position.leader_epoch, Type::INT4),
            (&position.records, Type::INT8),
        ];
        client
            .execute_typed(&sql, &[&task.parameters()[..], &values].concat())
            .await?;
        Ok(())
    }

    /// Runs the statements in their order, and commits. A deferred constraint fails only at the commit.
    pub(crate) async fn commit(&self, statements: &[Statement]) -> Result<(), Failure> {
        let client = &self.link.client;
        // Each is sent when it is first polled, and `buffered` starts them in their order.
        let mut answers = stream::iter(0..statements.len())
            .map(|index| async move {
                let Statement { sql, rows } = &statements[index];
                client.execute_typed(sql, &[(rows, Type::TEXT)]).await
            })
            .buffered(STATEMENTS_IN_FLIGHT_MAX);

        while let Some(answer) = answers.next().await {
            answer.map_err(blamed)?;
        }
        client.batch_execute("COMMIT").await.map_err(blamed)
    }
}

impl TaskRow {
    fn parameters(&self) -> [Parameter<'_>; 4] {
        [
            (&self.sink, Type::TEXT),
            (&self.topic_id, Type::TEXT),
            (&self.partition, Type::INT4),
            (&self.started_ms, Type::INT8),
        ]
    }
}

fn blamed(error: tokio_postgres::Error) -> Failure {
    let blame = error
        .as_db_error()
        .map(|refusal| Blame::of(refusal.code().code(), refusal.where_().is_some()));
    Failure {
        blame: blame.unwrap_or(Blame::Database),
        ..Failure::from(error)
    }
}
