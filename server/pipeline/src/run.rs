//! The native plugins that run the steps of a stage.
//!
//! The reason for a rejected record names its step, counted from 1, then the expression and the cause.

mod aggregate;
mod chain;
mod dedupe;
mod edits;
mod join;
mod keys;
mod lookup;
mod module;
mod plain_keys;
pub mod rows;
mod step;
pub(crate) mod table;
mod template;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use deployment::Deployment;
use deployment::stage::{Action, LookupTable, RowFormat, Source, Stage, StageSteps, StateAction, Step, Steps};
use expression::{Header, Payload, Record, Scope};
use model::{Timestamp, TopicName};
use plugin::schemas::Decoder;
use plugin::{Digest, InstanceLimits, Row, Transform, WindowAggregator};
use streams::Plugin;
use streams::emit::{WINDOW_END, WINDOW_START};

use crate::file::chain::reads_value;
use aggregate::Aggregate;
pub(crate) use aggregate::aggregator_of;
use chain::Chain;
use dedupe::Dedupe;
use join::Join;
pub use keys::decodes_keys;
use plain_keys::PlainKeys;
pub use plain_keys::with_plain_keys;
use table::{Completion, Groups, Partners, Rows};

/// Reading the file has refused the variables that a step does not have.
pub(crate) const SCOPE: Scope = Scope {
    has_window: true,
    has_position: true,
};

/// What steps need from the node that runs them.
pub trait Resources {
    fn transform(
        &mut self,
        step: &str,
        module: Digest,
        config: &BTreeMap<String, String>,
        limits: InstanceLimits,
    ) -> Result<Box<dyn Transform>, String>;

    fn table(&mut self, topic: &TopicName, format: Option<RowFormat>) -> Result<Arc<dyn LookupTable>, String>;

    /// The wall clock for modules without state. Without one, they see the latest event time of their call.
    fn clock(&self) -> Option<fn() -> Timestamp> {
        None
    }

    /// Whether the rows and the results have [typed keys](deployment::typed_keys).
    fn has_typed_keys(&self) -> bool {
        false
    }

    /// For the values of a topic that name a schema. Without one, the steps get their bytes.
    fn decoder(&self, _topic: &TopicName) -> Option<Arc<dyn Decoder>> {
        None
    }
}

/// The steps without state of one task.
///
/// # Errors
/// If an expression does not compile, or a module or a table is not available.
pub fn steps(stage: &Stage, input: &TopicName, resources: &mut dyn Resources) -> Result<StageSteps, String> {
    let time = match &stage.source {
        Source::Topic { time } => time.as_deref(),
        Source::Repartition { .. } => None,
    };
    let is_last = stage.writes_as.is_none();
    let before = List {
        time,
        steps: &stage.before,
        decodes: !stage.is_repartitioned(),
        ends_pipeline: is_last && stage.state.is_none(),
        begins_in_table: false,
    };
    let after = List {
        time: None,
        steps: &stage.after,
        decodes: stage.dedupes() || stage.delays(),
        ends_pipeline: is_last,
        begins_in_table: stage.has_rows_in_state(),
    };

    Ok(StageSteps {
        before: before.start(stage, input, resources)?,
        after: after.start(stage, input, resources)?,
        combiner: combiner(stage, resources)?,
    })
}

/// It sees each record as the aggregate itself would.
fn combiner(stage: &Stage, resources: &dyn Resources) -> Result<Option<Box<dyn WindowAggregator>>, String> {
    let Some((combining, prepare)) = stage.combining.as_ref().zip(stage.steps().last()) else {
        return Ok(None);
    };

    let inner: Box<dyn WindowAggregator> = Box::new(Aggregate::new(
        prepare.index,
        &combining.fields,
        combining.layout.as_ref(),
    )?);
    if resources.has_typed_keys() {
        return Ok(Some(Box::new(PlainKeys { inner })));
    }
    Ok(Some(inner))
}

/// The steps of a stage on one side of its step with state.
struct List<'a> {
    time: Option<&'a str>,
    steps: &'a [Step],
    /// Whether its records still have the bytes of the user's topic.
    decodes: bool,
    ends_pipeline: bool,
    begins_in_table: bool,
}

impl List<'_> {
    /// `None` if the records pass as they are.
    fn start(
        &self,
        stage: &Stage,
        input: &TopicName,
        resources: &mut dyn Resources,
    ) -> Result<Option<Box<dyn Steps>>, String> {
        let keeps_bytes = self.keeps_bytes();
        let [decoder, key_decoder] = keys::decoders(resources.decoder(input), self.time, self.steps);
        let decoder = decoder.filter(|_| self.decodes);
        if self.time.is_none() && self.steps.is_empty() && (keeps_bytes || decoder.is_none()) {
            return Ok(None);
        }

        // In a repartition topic, only the key may decide.
        let keeps_partitions = stage.writes_as.is_none();
        let mut chain = Chain::new(self.time, self.steps, keeps_partitions, self.begins_in_table, resources)?;
        chain.topic = input.to_string();
        chain.key_decoder = key_decoder;
        chain.prepare_as(stage);
        Ok(Some(Box::new(chain.decoding(decoder, keeps_bytes))))
    }

    /// Whether no later step looks at the values. `dedupe` and `delay` pass them on as they are, and so does a table that is
    /// only written.
    fn keeps_bytes(&self) -> bool {
        match self.steps.last().map(|step| &step.action) {
            Some(Action::PrepareDedupe(_) | Action::PrepareDelay(_)) => true,
            Some(Action::PrepareRows(_) | Action::PrepareJoin(_)) => false,
            _ => self.ends_pipeline || self.steps.iter().any(|step| step.action.begins_table()),
        }
    }
}

/// Like [`steps`], for any list.
///
/// # Errors
/// See [`steps`].
pub fn steps_of(time: Option<&str>, steps: &[Step], resources: &mut dyn Resources) -> Result<Box<dyn Steps>, String> {
    Ok(Box::new(Chain::new(time, steps, true, false, resources)?))
}

/// Like [`steps_of`], for the records of one topic. With `is_in_table`, the steps follow `table`.
pub(crate) fn steps_on(
    topic: &TopicName,
    time: Option<&str>,
    steps: &[Step],
    is_in_table: bool,
    resources: &mut dyn Resources,
) -> Result<Box<dyn Steps>, String> {
    let mut chain = Chain::new(time, steps, true, is_in_table, resources)?;
    chain.topic = topic.to_string();
    Ok(Box::new(chain))
}

/// The plugin of the step with state. `None` if that is a module, or if there is no such step.
///
/// # Errors
/// If an expression does not compile.
pub fn state_plugin(deployment: &Deployment) -> Result<Option<Plugin>, String> {
    let Some(state) = deployment.stage.as_ref().and_then(|stage| stage.state.as_ref()) else {
        return Ok(None);
    };
    let has_typed_keys = deployment.stage.as_ref().is_some_and(|stage| stage.stores_typed_keys);
    let label = Label {
        index: state.index,
        kind: state.kind(),
    };

    Ok(match &state.action {
        StateAction::Aggregate(fields) => Some(Plugin::Aggregator(Box::new(Aggregate::new(
            state.index,
            fields,
            state.layout.as_ref(),
        )?))),
        StateAction::Dedupe { within_ms } => Some(Plugin::Transform(Box::new(Dedupe::new(state.index, *within_ms)))),
        StateAction::Join { field } => Some(Plugin::Joiner(Box::new(Join::new(state.index, field)))),
        StateAction::Rows(target) => Some(Plugin::Transform(Box::new(Rows { label, target: *target }))),
        StateAction::CompleteRows { .. } => {
            let mut after = deployment.stage.iter().flat_map(|stage| &stage.after);
            let joins_by_value =
                after.any(|step| matches!(&step.action, Action::PrepareJoin(Some(key)) if reads_value(key)));
            Some(Plugin::Transform(Box::new(Completion::new(label, joins_by_value))))
        }
        StateAction::GroupRows(fields) => {
            let fields = aggregate::compile(label, fields)?;
            Some(Plugin::Transform(Box::new(Groups::new(label, fields, has_typed_keys))))
        }
        StateAction::JoinRows(join) => Some(Plugin::Transform(Box::new(Partners::new(
            label,
            join.clone(),
            has_typed_keys,
        )))),
        // The task holds these records by itself.
        StateAction::Sort { .. } | StateAction::Delay => Some(Plugin::None),
        StateAction::Module => None,
    })
}

/// A step, as messages name it.
#[derive(Clone, Copy)]
struct Label {
    index: u16,
    kind: &'static str,
}

impl Label {
    fn blame(self, cause: impl fmt::Display) -> String {
        deployment::stage::blame(self.index, self.kind, cause)
    }
}

/// A row as expressions see it.
#[inline]
fn record_of<'a>(row: &Row<'_>, key: &'a Payload<'a>, value: &'a Payload<'a>, headers: &'a [Header<'a>]) -> Record<'a> {
    Record {
        headers,
        offset: row.offset(),
        timestamp: row.timestamp(),
        window: window_of(headers.iter().copied()),
        ..Record::new(key, value)
    }
}

fn window_of<'a>(headers: impl Iterator<Item = Header<'a>>) -> Option<[Timestamp; 2]> {
    let millis = |value: Option<&[u8]>| std::str::from_utf8(value?).ok()?.parse::<i64>().ok();
    let (mut start, mut end) = (None, None);
    for (name, value) in headers {
        if name == WINDOW_START.as_bytes() {
            start = start.or(millis(value));
        } else if name == WINDOW_END.as_bytes() {
            end = end.or(millis(value));
        }
    }
    Some([start?, end?].map(Timestamp::from_millis))
}
