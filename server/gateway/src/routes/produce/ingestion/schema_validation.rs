//! Runs the brokers' schema validation on records that are not sent yet. An export of another cluster can name any schema.

use config::SchemaValidation;
use registry::SchemaCheck;
use schemas::Part;

use crate::problem::{Problem, RecordProblem};
use crate::routes::produce::records::Destination;
use crate::streaming_produce::Drafted;

/// `wanted` is for keys and for values.
pub(super) async fn check(
    to: &Destination,
    wanted: [Option<SchemaValidation>; 2],
    mut drafts: Vec<Drafted>,
) -> Result<Vec<Drafted>, Problem> {
    // A worker has no copy of the registry, and its brokers may have other rules.
    if to.gateway.client.local_id().is_none() {
        return Ok(drafts);
    }

    let registry = to.gateway.plugins.registry.clone();
    registry.catch_up().await?;

    let topic = to.topic.clone();
    let checking = tokio::task::spawn_blocking(move || {
        for (part, wanted) in [Part::Key, Part::Value].into_iter().zip(wanted) {
            if let Some(wanted) = wanted {
                refuse_misfits(SchemaCheck::new(&registry, &topic, part, wanted), &mut drafts);
            }
        }
        drafts
    });
    Ok(checking.await?)
}

fn refuse_misfits(mut check: SchemaCheck<'_>, drafts: &mut [Drafted]) {
    let part = check.part();
    for draft in drafts {
        let Ok(record) = draft else { continue };
        let data = if part == Part::Key { &record.key } else { &record.value };
        let Some(data) = data else { continue };

        let header = record.headers.iter().rfind(|header| header.key == part.header());
        if let Err(reason) = check.judge(data, header.and_then(|header| header.value.as_deref()), &mut false) {
            *draft = Err(RecordProblem::invalid(reason));
        }
    }
}
