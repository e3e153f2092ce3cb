//! Asks the database about the table of a sink.
//!
//! A function that takes any type has its schema here, because another user's overload with exact types would otherwise win.

use connector::postgres::{Column, OFFSETS_TABLE, Table};
use deployment::sink::PostgresSink;
use tokio_postgres::Row;
use tokio_postgres::types::Type;

use super::{Failure, Session};

const RELATION: &str = "
    SELECT pg_catalog.format('%I.%I', nspname, relname), pg_catalog.format('%I.%I', nspname, $2),
           to_regclass(pg_catalog.format('%I.%I', nspname, $2)) IS NOT NULL
    FROM pg_catalog.pg_class class JOIN pg_catalog.pg_namespace namespace ON namespace.oid = relnamespace
    WHERE class.oid = to_regclass($1) AND relkind IN ('r', 'p', 'f', 'v')";

const COLUMNS: &str = "
    SELECT attname::text, format_type(atttypid, atttypmod), coalesce(element.typoutput, own.typoutput)::text, element.oid IS NOT NULL,
           attgenerated <> '', attidentity = 'a', (attnotnull OR own.typnotnull) AND NOT atthasdef AND attidentity = '' AND own.typdefault IS NULL
    FROM pg_catalog.pg_attribute JOIN pg_catalog.pg_type own ON own.oid = atttypid
    LEFT JOIN pg_catalog.pg_type base ON base.oid = own.typbasetype
    LEFT JOIN pg_catalog.pg_type element ON element.oid = coalesce(base.typelem, own.typelem) AND own.typcategory = 'A'
    WHERE attrelid = to_regclass($1) AND attnum > 0 AND NOT attisdropped ORDER BY attnum";

/// The columns of each index that `ON CONFLICT` can use without a condition.
const UNIQUE_INDEXES: &str = "
    SELECT array(SELECT attname::text FROM pg_catalog.pg_attribute
                 WHERE attrelid = indrelid AND attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1]))
    FROM pg_catalog.pg_index
    WHERE indrelid = to_regclass($1) AND indisunique AND indisvalid AND indimmediate AND indpred IS NULL AND indexprs IS NULL";

/// The first right that the user lacks. `$3` says whether the sink has `upsert`.
const MISSING_RIGHT: &str = "
    SELECT needed || ' on ' || $1 FROM pg_catalog.unnest(CASE WHEN $3 THEN '{INSERT,SELECT,UPDATE}' ELSE '{INSERT}' END::text[]) needed
    WHERE NOT has_any_column_privilege($1, needed)
    UNION ALL
    SELECT needed || ' on ' || $2 FROM pg_catalog.unnest('{INSERT,SELECT,UPDATE}'::text[]) needed
    WHERE NOT has_table_privilege(to_regclass($2), needed)
    UNION ALL
    SELECT 'CREATE on schema ' || relnamespace::regnamespace::text || ', for the table ' || $2 FROM pg_catalog.pg_class
    WHERE oid = to_regclass($1) AND to_regclass($2) IS NULL AND NOT has_schema_privilege(relnamespace, 'CREATE')
    LIMIT 1";

/// The table of a sink, and that for its positions.
pub(crate) struct Tables {
    pub(crate) target: Table,
    /// With its schema, and quoted for SQL.
    pub(super) offsets: String,
    pub(super) has_offsets: bool,
}

impl Session<'_> {
    /// Each transaction asks again, so a sink follows `ALTER TABLE`.
    pub(crate) async fn tables(&self, sink: &PostgresSink) -> Result<Tables, Failure> {
        let names = [sink.table.as_str(), OFFSETS_TABLE];
        let (relations, columns) = tokio::try_join!(self.ask(RELATION, &names), self.ask(COLUMNS, &names[..1]))?;
        let Some(relation) = relations.first() else {
            return Err(format!(
                "the database has no table {}; create it, or write SCHEMA.TABLE if it is not on the search path",
                sink.table
            )
            .into());
        };

        let name: String = relation.try_get(0)?;
        let offsets: String = relation.try_get(1)?;
        if name == offsets {
            return Err(format!("table {name} holds the positions of sinks").into());
        }

        let columns = columns.iter().map(column).collect::<Result<_, _>>()?;
        Ok(Tables {
            target: Table::new(name, columns, &sink.upsert).map_err(|misfit| misfit.to_string())?,
            offsets,
            has_offsets: relation.try_get(2)?,
        })
    }

    /// Fails for what would let every batch fail. It changes nothing.
    pub(crate) async fn check_sink(&self, sink: &PostgresSink) -> Result<Table, Failure> {
        let Tables { target, offsets, .. } = self.tables(sink).await?;
        let name = target.name();
        let is_upsert = !sink.upsert.is_empty();
        if is_upsert {
            self.check_index(&target).await?;
        }

        let parameters = [
            (&name as _, Type::TEXT),
            (&offsets as _, Type::TEXT),
            (&is_upsert as _, Type::BOOL),
        ];
        match self.link.client.query_typed_opt(MISSING_RIGHT, &parameters).await? {
            Some(row) => Err(format!("the user of the connection lacks {}", row.try_get::<_, &str>(0)?).into()),
            None => Ok(target),
        }
    }

    async fn check_index(&self, table: &Table) -> Result<(), Failure> {
        let wanted = Vec::from_iter(table.identity_names());
        let mut others = Vec::new();
        for index in self.ask(UNIQUE_INDEXES, &[table.name()]).await? {
            let columns: Vec<&str> = index.try_get(0)?;
            if columns.len() == wanted.len() && columns.iter().all(|column| wanted.contains(column)) {
                return Ok(());
            }
            others.push(format!("({})", columns.join(", ")));
        }

        let mut cause = format!(
            "`upsert` needs a primary key or a unique index on exactly ({}) in table {}",
            wanted.join(", "),
            table.name()
        );
        if !others.is_empty() {
            cause += &format!(", which has one on {}", others.join(" and "));
        }
        Err(cause.into())
    }

    async fn ask(&self, sql: &str, texts: &[&str]) -> Result<Vec<Row>, tokio_postgres::Error> {
        let parameters = Vec::from_iter(texts.iter().map(|text| (text as _, Type::TEXT)));
        self.link.client.query_typed(sql, &parameters).await
    }
}

fn column(row: &Row) -> Result<Column, tokio_postgres::Error> {
    Ok(Column {
        name: row.try_get(0)?,
        type_name: row.try_get(1)?,
        output_function: row.try_get(2)?,
        is_array: row.try_get(3)?,
        is_generated: row.try_get(4)?,
        is_always_identity: row.try_get(5)?,
        is_required: row.try_get(6)?,
    })
}
