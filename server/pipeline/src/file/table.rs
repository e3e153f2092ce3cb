//! The step `table`: which steps may follow it, and where a pipeline seems to lack it.

use deployment::operation::{EmitSpec, JoinKind, JoinSpec, WindowSpec};
use deployment::records::Guarantee;
use deployment::stage::Action;
use model::TopicName;

use super::Pipeline;
use super::chain::{Aggregator, Body, Join, Step, reads_value};
use super::error::FileError;
use super::rules::rekeyed_tables;
use crate::run::table::is_internal;

/// A warning that holds only if a topic is compacted, which the file need not say.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CompactionWarning {
    pub topic: TopicName,
    pub text: String,
}

/// The steps before the first `table`, and those from it on.
pub(crate) fn split(steps: &[Step]) -> (&[Step], &[Step]) {
    let start = steps.iter().position(|step| matches!(step.body, Body::Table(_)));
    steps.split_at(start.unwrap_or(steps.len()))
}

pub(super) fn errors(steps: &[Step], guarantee: Option<Guarantee>) -> Vec<FileError> {
    let (events, table) = split(steps);
    let mut errors = Vec::new();
    for step in events {
        if matches!(step.body, Body::Join(Join { on: Some(_), .. })) {
            let message = "`on` joins the rows of a table; put `- table: {}` before this step, or join events with a `key` step in \
                           place of `on`";
            errors.push(FileError::new(step.at, message));
        }

        let has_format = matches!(step.body, Body::Join(Join { format: Some(_), .. }));
        if has_format && rekeyed_tables(std::slice::from_ref(step)).next().is_some() {
            let message = "this join takes its `key` from rows that change, so a row would still match its earlier key; leave `key` \
                           out or take it from `key` or `key_json`, or add `stable_key: true` if that field never changes";
            errors.push(FileError::new(step.at, message));
        }
    }

    let mut open_group = None;
    for step in table.iter().skip(1) {
        errors.extend(refusal(step).map(|message| FileError::new(step.at, message)));
        match &step.body {
            Body::Stateless(Action::Key(_)) => open_group = Some(step),
            Body::Aggregate { .. } => open_group = None,
            Body::Join(_) => errors.extend(open_group.take().map(lacks_aggregate)),
            _ => {}
        }
    }
    errors.extend(open_group.map(lacks_aggregate));

    let moves_rows = |step: &&Step| matches!(step.body, Body::Aggregate { .. } | Body::Join(_));
    if let Some(step) = table.iter().find(moves_rows)
        && guarantee == Some(Guarantee::AtLeastOnce)
    {
        let message = format!(
            "this {} needs `guarantee: exactly_once`, because a crash could leave a row of the table where it no longer belongs",
            step.kind
        );
        errors.push(FileError::new(step.at, message));
    }
    errors
}

fn lacks_aggregate(step: &Step) -> FileError {
    let message = "in a table, `key` sets the group of a row, so an aggregate must follow; to set the row's id, put it before \
                   `table`, and to join by a field, give the join `on`";
    FileError::new(step.at, message)
}

/// Why a step cannot be in a table.
fn refusal(step: &Step) -> Option<String> {
    let cause = match &step.body {
        Body::Stateless(Action::Route(_)) => "a row that changes its route would stay in the earlier topic",
        Body::Stateless(Action::Explode { .. }) => "the records that it makes of a row would replace each other",
        Body::Stateless(Action::FilterWithoutTombstones(_)) => {
            return Some("`tombstones: drop` cannot follow `table`, because deleted rows would stay".to_owned());
        }
        Body::Stateless(Action::Headers(headers)) if headers.iter().any(|(name, _)| is_internal(name.as_bytes())) => {
            return Some("a table uses the headers that begin with `table.` itself; choose another name".to_owned());
        }
        Body::Stateless(_) => return None,
        Body::Wasm(_) if step.is_script() => return None,
        Body::Wasm(_) => "a module can change the key of a row",
        Body::Delay { .. } => {
            let message = "`delay` cannot follow `table`, because an earlier change of a row could overtake a later one; to delay \
                           the changes as events, use another pipeline that reads this one's output";
            return Some(message.to_owned());
        }
        Body::Table(_) => return Some("the records are already the rows of a table".to_owned()),
        Body::Aggregate { operation, aggregator } => {
            let message = match (&operation.window, operation.emit, aggregator) {
                (_, _, Aggregator::Module(_)) => "needs `fields`, because a module cannot take a row out again",
                (Some(WindowSpec::Global {}), Some(EmitSpec::Update), _) => return None,
                (Some(WindowSpec::Global {}), ..) => "gives a result for each change, so it takes no other `emit`",
                _ => "needs `window: { type: global }`; to group by day, put the day into the `key`",
            };
            return Some(format!("an aggregate of a table {message}"));
        }
        Body::Join(join) => {
            let message = match join.operation.join {
                Some(JoinSpec::TableTable {
                    kind: JoinKind::Outer, ..
                }) => "is `inner` or `left`; for an outer join by the key, put the join before `table`",
                Some(JoinSpec::TableTable { .. }) if !join.key.as_ref().is_some_and(reads_value) => return None,
                Some(JoinSpec::TableTable { .. }) => {
                    "must take its `key` from `key` or `key_json`, because a deletion in the other topic has no value"
                }
                _ => "needs `type: table-table`, and `on` if a field of the row has the other topic's key",
            };
            return Some(format!("a join of a table {message}"));
        }
        _ => "it would take the changes of a row for separate events",
    };
    Some(format!(
        "`{}` cannot follow `table`, because {cause}; move it before `table`, or into another pipeline",
        step.kind
    ))
}

/// For a script that has turned out to have state.
pub(crate) fn script_with_state(step: &Step) -> FileError {
    let message = "a script with state cannot follow `table`, because it would take the changes of a row for separate events; \
                   move it before `table`, or into another pipeline";
    FileError::new(step.at, message)
}

impl Pipeline {
    /// Where the pipeline takes the changes of rows for events, or writes several results under one key.
    #[must_use]
    pub fn compaction_warnings(&self) -> Vec<CompactionWarning> {
        let mut warnings = Vec::new();
        for topic in self.sources() {
            let text = self
                .takes_rows_for_events(topic)
                .or_else(|| self.loses_deletions(topic));
            warnings.extend(text.map(|text| CompactionWarning {
                topic: topic.clone(),
                text,
            }));
        }

        let texts = [self.leaves_outdated_results(), self.shares_keys_between_windows()];
        warnings.extend(texts.into_iter().flatten().map(|text| CompactionWarning {
            topic: self.to().clone(),
            text,
        }));
        warnings
    }

    fn loses_deletions(&self, topic: &TopicName) -> Option<String> {
        let (events, table) = split(&self.steps);
        let is_plain_table = table.first().is_some_and(|step| matches!(step.body, Body::Table(None)));
        if !is_plain_table || events.iter().any(|step| matches!(step.body, Body::Aggregate { .. })) {
            return None;
        }

        let is_by_value = |step: &&Step| matches!(&step.body, Body::Stateless(Action::Key(key)) if reads_value(key));
        let line = events.iter().find(is_by_value)?.at.line;
        Some(format!(
            "topic {topic} is compacted, and the key on line {line} comes from the value, which a tombstone lacks, so deleted rows \
             would stay; take the id from `key` or `key_json`"
        ))
    }

    fn takes_rows_for_events(&self, topic: &TopicName) -> Option<String> {
        let (events, table) = split(&self.steps);
        let (index, step) = events
            .iter()
            .enumerate()
            .find(|(_, step)| matches!(step.body, Body::Aggregate { .. }) || step.kind == "filter")?;
        let effect = match step.body {
            Body::Aggregate { .. } => "counts each version of a row again",
            _ => "leaves the earlier version of a row in place when the row no longer passes",
        };

        // The `key` right before an aggregate sets its group, and not the id.
        let is_group = |step: &&Step| step.kind == "key";
        let group = events[..index]
            .iter()
            .rev()
            .find(is_group)
            .filter(|_| step.kind == "aggregate");
        let remedy = if table.is_empty() {
            "add `- table: {}`"
        } else {
            "move `table`"
        };
        Some(format!(
            "topic {topic} is compacted, and the {} on line {} {effect}; if its records are rows that change, {remedy} before line {}",
            step.kind,
            step.at.line,
            group.unwrap_or(step).at.line
        ))
    }

    fn leaves_outdated_results(&self) -> Option<String> {
        let (events, _) = split(&self.steps);
        let last = events
            .iter()
            .rposition(|step| matches!(step.body, Body::Aggregate { .. }))?;
        let Body::Aggregate { operation, .. } = &events[last].body else {
            return None;
        };
        let filter = events[last..].iter().find(|step| step.kind == "filter")?;

        (operation.emit != Some(EmitSpec::Final)).then(|| {
            format!(
                "topic {} is compacted, and keeps the earlier result of a key when the filter on line {line} drops a later one; to \
                 delete that result, add `- table: {{}}` before line {line}",
                self.to(),
                line = filter.at.line
            )
        })
    }

    fn shares_keys_between_windows(&self) -> Option<String> {
        let sets_key = |step: &&Step| matches!(step.body, Body::Aggregate { .. } | Body::Wasm(_)) || step.kind == "key";
        let last = self
            .steps
            .iter()
            .rev()
            .filter(|step| !step.is_script())
            .find(sets_key)?;
        let Body::Aggregate { operation, .. } = &last.body else {
            return None;
        };

        (operation.window != Some(WindowSpec::Global {})).then(|| {
            format!(
                "topic {} is compacted, so it keeps only one window of each key; to keep all, add `- key: key + \"/\" + \
                 string(window.start)` after step {}",
                self.to(),
                last.state_name()
            )
        })
    }
}
