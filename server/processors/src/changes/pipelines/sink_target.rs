//! Checks the target of a sink against its connection on this node, and describes it for a plan.

use std::time::Duration;

use connector::postgres::Table;
use deployment::Deployment;
use deployment::sink::{FilesSink, HttpSink, PostgresSink, Target};
use pipeline::duration::shown;
use pipeline::file::Sink;
use pipeline::file::fields::FieldUse;
use tokio::time::timeout;

use super::plan::{PlanAction, Planner};
use super::sink_plan::SinkPlan;
use crate::connections::{Database, Endpoint, Failure, Outside};
use crate::error::{Error, Refusal};

/// Other changes wait meanwhile.
const CHECK_WAIT_MAX: Duration = Duration::from_secs(12);

impl Planner<'_> {
    /// The caller has the right to the connection.
    pub(super) async fn check_target(&self, sink: &Sink, plan: &mut SinkPlan) -> Result<(), Error> {
        let connection = sink.target.connection();
        match (&sink.target, self.plugins.connections.get(connection)) {
            (Target::Http(http), Some(Outside::Receiver(endpoint))) => check_path(sink, http, &endpoint),
            (Target::Postgres(postgres), Some(Outside::Database(database))) => {
                let fields = self.planned_fields.get(&sink.from).map_or(&[][..], Vec::as_slice);
                match describe_table(sink, postgres, &database).await {
                    Ok(table) => check_fields(sink, &table?, fields),
                    // An outage of the database does not keep the rest of a file from being applied.
                    Err(_) if plan.action == PlanAction::None => Ok(()),
                    Err(cause) => {
                        let name = &sink.name;
                        let detail =
                            format!("sink {name} cannot check its table with connection {connection}: {cause}");
                        Err(Error::new(Refusal::ConnectionFailed, detail))
                    }
                }
            }
            (Target::Files(files), Some(Outside::Bucket(_))) => self.check_folder(sink, files),
            (target, _) => {
                let detail = format!(
                    "sink {} needs a connection {connection} with {}, which this node does not have; define it in \
                     millstream.connections.file, or start the node with `--connection {connection}=URL`",
                    sink.name,
                    target.needed_url()
                );
                Err(Error::new(Refusal::UnknownConnection, detail))
            }
        }
    }

    /// Two such sinks would give their files the same names, and each would take the other's for its own.
    fn check_folder(&self, sink: &Sink, files: &FilesSink) -> Result<(), Error> {
        let has_folder = |deployment: &Deployment| {
            let target = deployment.sink.as_ref().map(|other| &other.target);
            matches!(target, Some(Target::Files(other)) if other.connection == files.connection && other.prefix == files.prefix)
        };
        let mut others = self.processors.iter().filter(|other| other.name != sink.name);
        let Some(other) = others.find(|other| other.deployment.input == sink.from && has_folder(&other.deployment))
        else {
            return Ok(());
        };

        let reason = format!(
            "sink {} already writes {} to the folder {}; give sink {} another `prefix`",
            other.name, sink.from, files.prefix, sink.name
        );
        Err(Error::field("prefix", reason))
    }
}

/// The outer error says why the database cannot be reached.
async fn describe_table(
    sink: &Sink,
    postgres: &PostgresSink,
    database: &Database,
) -> Result<Result<Table, Error>, String> {
    let checking = async {
        let session = database.session(&sink.name).await.map_err(Failure::into_answer)?;
        let checked = session.check_sink(postgres).await;
        session.release();
        Ok(checked
            .map_err(|failure| Error::field("postgres", format!("in sink {}, {}", sink.name, failure.into_answer()))))
    };

    let checked = timeout(CHECK_WAIT_MAX, checking).await;
    checked.unwrap_or_else(|_| Err("the database does not answer in time".to_owned()))
}

/// Every result of the pipeline would become a dead letter.
fn check_fields(sink: &Sink, table: &Table, fields: &[FieldUse]) -> Result<(), Error> {
    let errors = Vec::from_iter(fields.iter().filter_map(|field| {
        let misfit = table.check_field(&field.path.first()?.0).err()?;
        Some(field.error(format!("sink {} cannot write these results: {misfit}", sink.name)))
    }));

    if errors.is_empty() {
        return Ok(());
    }
    Err(Error::InvalidPipeline(errors))
}

fn check_path(sink: &Sink, http: &HttpSink, endpoint: &Endpoint) -> Result<(), Error> {
    let Some(parameter) = endpoint.connection.overridden_by(&http.path) else {
        return Ok(());
    };

    let reason = format!(
        "sink {} cannot set `{parameter}`, because the URL of connection {} sets it",
        sink.name, http.connection
    );
    Err(Error::field("path", reason))
}

/// Each field of a target, as a plan shows it.
pub(super) fn settings(target: &Target, deployment: &Deployment) -> Vec<(&'static str, String)> {
    let duration = |millis: u64| shown(millis.cast_signed());
    let or_none = |text: String| if text.is_empty() { "none".to_owned() } else { text };
    let mut settings = vec![("connection", target.connection().to_owned())];

    match target {
        Target::Http(http) => {
            let parameters = Vec::from_iter(http.parameters.iter().map(|(name, value)| format!("{name}: {value}")));
            let reply = http
                .reply_as
                .as_ref()
                .map(|field| format!("{field} in {}", deployment.output));
            settings.extend([
                ("method", http.method.name().to_owned()),
                ("path", or_none(http.path.clone())),
                ("parameters", or_none(parameters.join(", "))),
                ("concurrency", http.concurrency.to_string()),
                ("timeout", duration(http.timeout_ms)),
                ("give_up_after", duration(http.give_up_after_ms)),
                ("reply", or_none(reply.unwrap_or_default())),
            ]);
        }
        Target::Postgres(postgres) => {
            settings.extend([
                ("table", postgres.table.clone()),
                ("upsert", or_none(postgres.upsert.join(", "))),
            ]);
        }
        Target::Files(files) => {
            settings.extend([("prefix", files.prefix.clone()), ("every", duration(files.every_ms))])
        }
    }
    settings
}
