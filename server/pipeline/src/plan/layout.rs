//! Decides whether the accumulators of an aggregate fit its edited fields, and where each aggregate function then has its parts.
//!
//! A function that stays keeps its place, and a new one comes after all places that were ever used. An earlier accumulator is
//! therefore the beginning of a later one, and nothing is rewritten. A function that comes back gets a new place too, because its old
//! parts lack the records in between.

use std::collections::{BTreeMap, BTreeSet};

use deployment::stage::{CallPlace, Layout, StateAction, StateStep};
use deployment::{Deployment, ProcessorName};

use crate::file::chain::aggregation;
use crate::file::error::brief;

/// Each place of a removed function takes a byte in every accumulator.
const UNUSED_PARTS_MAX: u32 = 1_024;

type Fields = [(String, String)];

/// What an edit of `fields` does to the state.
#[derive(Default)]
pub(super) struct FieldEdit {
    pub changes: Vec<String>,
    /// Why the state is lost.
    pub losses: Vec<String>,
}

/// Gives each aggregate of `wanted` the layout with which it can read the state of `current`. Call it if the edit
/// [keeps the state](super::Edit::KeepsState), or if there is none.
pub fn keep_layouts(current: &[(ProcessorName, Deployment)], wanted: &mut [(ProcessorName, Deployment)]) {
    for (name, deployment) in wanted {
        let known = current.iter().find(|(known, _)| known == name);
        let old = known.and_then(|(_, known)| known.stage.as_ref()?.state.as_ref());
        let new = deployment.stage.as_mut().and_then(|stage| stage.state.as_mut());

        if let (Some(old), Some(new)) = (old, new)
            && let (StateAction::Aggregate(before), StateAction::Aggregate(after)) = (&old.action, &new.action)
        {
            new.layout = old.layout.clone();
            if part_counts(before) != part_counts(after) {
                new.layout = Some(extended(&layout_of(old, before), after));
            }
        }
    }
}

pub(super) fn compare_fields(old: &StateStep, before: &Fields, after: &Fields) -> FieldEdit {
    let step = &old.name;
    let old_layout = layout_of(old, before);
    let new_layout = extended(&old_layout, after);
    let is_kept = |call: &String| old_layout.calls.contains_key(call);
    let mut edit = FieldEdit::default();

    for (name, source) in after {
        let calls = calls_of(source);
        let is_new_field = before.iter().all(|(known, _)| known != name);
        let edit_of = |call: &String| new_layout.calls.get(call).map(|place| place.added_by);
        let latest = calls.iter().max_by_key(|call| edit_of(call));
        let earliest = calls.iter().min_by_key(|call| edit_of(call));
        let (Some(latest), Some(earliest)) = (latest, earliest) else {
            continue;
        };

        if !is_kept(latest) && !is_new_field {
            // Readers would see a field start over without a sign.
            edit.losses.push(format!(
                "it now needs {} for its field {name}; a field with a new name can start without a replay",
                brief(latest)
            ));
        } else if edit_of(latest) != edit_of(earliest) {
            edit.losses.push(format!(
                "its field {name} would combine {} with {}, which has also counted earlier records",
                brief(latest),
                brief(earliest)
            ));
        } else if !is_kept(latest) {
            edit.changes.push(format!(
                "field {name} of step {step} is added, and counts from the first record after this edit; it lacks the records that \
                 the pipeline has already read, also in windows that have no result yet"
            ));
        } else if is_new_field && edit_of(latest) > Some(0) {
            edit.changes.push(format!(
                "field {name} of step {step} is added, and counts from the earlier edit that added {}",
                brief(latest)
            ));
        }
    }

    let used_parts: u32 = part_counts(after).values().sum();
    if new_layout.part_count.saturating_sub(used_parts) > UNUSED_PARTS_MAX {
        edit.losses.push(format!(
            "more than {UNUSED_PARTS_MAX} aggregate functions were removed since its last replay"
        ));
    }
    if !old_layout.calls.is_empty() && !new_layout.calls.keys().any(is_kept) && edit.losses.is_empty() {
        edit.losses.push("it keeps none of its aggregate functions".to_owned());
    }

    for call in old_layout
        .calls
        .keys()
        .filter(|call| !new_layout.calls.contains_key(*call))
    {
        edit.changes.push(format!(
            "step {step} no longer computes {}, and drops that state",
            brief(call)
        ));
    }
    edit.changes.push(if old_layout.calls == new_layout.calls {
        format!("the fields of step {step} change, and use the same aggregate functions")
    } else {
        format!("the other fields of step {step} keep their state")
    });
    edit
}

/// Without a stored layout, the functions are in the order of their texts.
fn layout_of(step: &StateStep, fields: &Fields) -> Layout {
    step.layout
        .clone()
        .unwrap_or_else(|| with_calls(Layout::default(), fields))
}

/// The layout after an edit.
fn extended(layout: &Layout, fields: &Fields) -> Layout {
    let mut layout = layout.clone();
    layout.edit_count = layout.edit_count.saturating_add(1);
    with_calls(layout, fields)
}

/// Makes the functions of the layout those of these fields.
fn with_calls(mut layout: Layout, fields: &Fields) -> Layout {
    let wanted = part_counts(fields);
    layout.calls.retain(|call, _| wanted.contains_key(call));

    for (call, part_count) in wanted {
        layout.calls.entry(call).or_insert_with(|| {
            let first_part = layout.part_count;
            layout.part_count = first_part.saturating_add(part_count);
            CallPlace {
                first_part,
                added_by: layout.edit_count,
            }
        });
    }
    layout
}

/// The calls of aggregate functions, which are all that an accumulator depends on.
pub(super) fn part_counts(fields: &Fields) -> BTreeMap<String, u32> {
    let compiled = fields.iter().filter_map(|(_, source)| aggregation(source));
    compiled.flat_map(|field| field.calls()).collect()
}

fn calls_of(source: &str) -> BTreeSet<String> {
    let calls = aggregation(source).map(|field| field.calls()).unwrap_or_default();
    calls.into_iter().map(|(call, _)| call).collect()
}
