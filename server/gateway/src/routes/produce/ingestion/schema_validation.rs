//! Runs the brokers' schema validation on records that are not sent yet. An export of another cluster can name any schema.

use std::collections::BTreeMap;

use config::SchemaValidation;
use registry::SchemaCheck;
use schemas::Part;

use crate::problem::Problem;
use crate::routes::produce::records::Destination;
use crate::schema_reading::schema_header;
use crate::streaming_produce::Drafted;

pub(super) struct Judged {
    /// As they were given.
    pub(super) drafts: Vec<Drafted>,
    /// The reasons, by the index of the draft.
    pub(super) misfits: BTreeMap<usize, String>,
}

/// Uses the schemas in memory. `wanted` is for keys and for values.
pub(super) async fn judge(
    to: &Destination,
    wanted: [Option<SchemaValidation>; 2],
    drafts: Vec<Drafted>,
) -> Result<Judged, Problem> {
    let registry = to.gateway.plugins.registry.clone();
    let topic = to.topic.clone();

    let judging = tokio::task::spawn_blocking(move || {
        let mut judged = Judged {
            drafts,
            misfits: BTreeMap::new(),
        };
        for (part, wanted) in [Part::Key, Part::Value].into_iter().zip(wanted) {
            if let Some(wanted) = wanted {
                judged.find_misfits(SchemaCheck::new(&registry, &topic, part, wanted));
            }
        }
        judged
    });
    Ok(judging.await?)
}

impl Judged {
    fn find_misfits(&mut self, mut check: SchemaCheck<'_>) {
        let part = check.part();
        for (index, draft) in self.drafts.iter().enumerate() {
            let Ok(record) = draft else { continue };
            let data = if part == Part::Key { &record.key } else { &record.value };
            let Some(data) = data else { continue };

            if let Err(reason) = check.judge(data, schema_header(&record.headers, part), &mut false) {
                self.misfits.entry(index).or_insert(reason);
            }
        }
    }
}
