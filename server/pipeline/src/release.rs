//! Finds what a node of release 0.3.0 could not run, so that a pipeline waits for the end of a rolling upgrade.
//!
//! The lists are of what that release has. Whatever is added later is therefore found without a change here.

use deployment::stage::{Action, Source, Stage, StateAction, Template};

use crate::file::quoting::characters;

/// Without their namespaces.
const FUNCTIONS: &str = "abs all bool bytes ceil contains decode double duration dyn encode endsWith exists exists_one extract \
    extractAll filter floor formatTime getDate getDayOfMonth getDayOfWeek getDayOfYear getFullYear getHours getMilliseconds getMinutes \
    getMonth getSeconds has hasValue in indexOf int join lastIndexOf lower lowerAscii map matches none of or orValue parse parseTime \
    replace round sha256 size split startsWith string substring timestamp trim type uint unixTime upper upperAscii value";
const AGGREGATE_FUNCTIONS: &str = "avg count count_distinct first last max min percentile sum";

/// Names the first such part of a stage, such as "the function `decimal`".
#[must_use]
pub fn newer_part(stage: &Stage) -> Option<String> {
    if let Source::Topic { time: Some(time) } = &stage.source
        && let Some(part) = of_expression(time, "")
    {
        return Some(part);
    }

    if let Some(part) = stage.steps().find_map(|step| of_action(&step.action)) {
        return Some(part);
    }
    let state = stage.state.as_ref()?;
    if stage.source.has_partials() {
        return Some(format!("the partial results that step {} gets", state.name));
    }
    match &state.action {
        // That release would look for the parts of an accumulator in other places.
        _ if state.layout.is_some() => Some(format!("an added or removed field of step {}", state.name)),
        StateAction::Aggregate(fields) => fields.iter().find_map(|(_, source)| of_field(source)),
        StateAction::Module | StateAction::Dedupe { .. } | StateAction::Join { .. } => None,
        _ => Some(format!("step {}", state.name)),
    }
}

fn of_action(action: &Action) -> Option<String> {
    match action {
        Action::Filter(source) | Action::Explode { items: source, .. } => of_expression(source, ""),
        Action::Map(template)
        | Action::Key(template)
        | Action::Lookup {
            key: template,
            format: None,
            ..
        }
        | Action::PrepareDedupe(template)
        | Action::PrepareJoin(Some(template)) => of_template(template),
        Action::Set(fields) => fields.iter().find_map(|(_, template)| of_template(template)),
        Action::Route(branches) => branches.iter().find_map(|branch| of_expression(&branch.when, "")),
        Action::Remove(_) | Action::Wasm { .. } | Action::PrepareAggregate | Action::PrepareJoin(None) => None,
        Action::PrepareDelay(_) => Some("the step `delay`".to_owned()),
        other => Some(format!("this form of the step `{}`", other.kind())),
    }
}

fn of_template(template: &Template) -> Option<String> {
    match template {
        Template::Expression(source) => of_expression(source, ""),
        Template::List(items) => items.iter().find_map(of_template),
        Template::Object(fields) => fields.iter().find_map(|(_, template)| of_template(template)),
    }
}

fn of_field(source: &str) -> Option<String> {
    let calls = crate::file::chain::aggregation(source).map(|field| field.calls());
    let is_exact = |(call, _): &(String, u32)| call.starts_with("count_distinct(") && call.ends_with(r#", "exact")"#);
    if calls.iter().flatten().any(is_exact) {
        return Some("exact distinct counts".to_owned());
    }
    of_expression(source, AGGREGATE_FUNCTIONS)
}

/// `plain_functions` are known too, unless they follow a dot.
fn of_expression(source: &str, plain_functions: &str) -> Option<String> {
    let code = characters(source).map(|(_, character, is_quoted)| if is_quoted { '"' } else { character });
    let code: String = code.collect();
    let is_letter = |character: char| character.is_alphanumeric() || character == '_';

    let mut rest = code.as_str();
    while let Some(start) = rest.find(is_letter) {
        let follows_dot = rest[..start].trim_end().ends_with(['.', '?']) && rest[..start].contains('.');
        let after = rest[start..].trim_start_matches(is_letter);
        let word = &rest[start..rest.len() - after.len()];
        rest = after;

        let is_in = |names: &str| names.split(' ').any(|name| name == word);
        let is_known = is_in(FUNCTIONS) || (!follows_dot && is_in(plain_functions));
        if after.trim_start().starts_with('(') && !is_known {
            return Some(format!("the function `{word}`"));
        }
        if word == "topic" && !follows_dot {
            return Some("the variable `topic`".to_owned());
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::compile::compile;
    use crate::file::Pipeline;

    fn newer_part_of(step: &str) -> Option<String> {
        let text = format!("from: in\nto: out\nsteps:\n- {step}\n");
        let pipeline = Pipeline::parse("p", text.as_bytes()).unwrap_or_else(|errors| panic!("{step}: {errors:#?}"));
        let stages = compile(&pipeline, &|_| None).unwrap().stages;
        stages.iter().find_map(|(_, stage)| newer_part(stage.stage.as_ref()?))
    }

    #[test]
    fn what_the_release_has_is_not_newer() {
        for step in [
            r#"filter: 'value.?topic.orValue("decimal(1)") in ("a".split(",")) && math.round(value.topic) > 0'"#,
            r#"map: { a: ['regex.extractAll(key, "a")', 'value.items.map(it, it)'] }"#,
            "aggregate: { window: { type: global }, fields: { n: sum(value.n) / count_distinct(value.exact) } }",
            "join: { topic: other, type: table-table, as: other }",
        ] {
            assert_eq!(newer_part_of(step), None, "{step}");
        }
    }

    #[test]
    fn an_aggregate_that_has_kept_its_state_for_other_fields_is_newer() {
        let stages = |fields: &str| {
            let text = format!(
                "from: in\nto: out\nsteps:\n- aggregate: {{ window: {{ type: global }}, fields: {{ {fields} }} }}"
            );
            compile(&Pipeline::parse("p", text.as_bytes()).unwrap(), &|_| None)
                .unwrap()
                .stages
        };
        let mut edited = stages("n: count(), total: sum(value)");
        crate::plan::keep_layouts(&stages("n: count()"), &mut edited);

        let part = newer_part(edited[0].1.stage.as_ref().unwrap());
        assert_eq!(part.as_deref(), Some("an added or removed field of step aggregate"));
    }

    #[test]
    fn a_newer_step_or_function_is_named() {
        let aggregate =
            |field: &str| format!("aggregate: {{ window: {{ type: global }}, fields: {{ n: '{field}' }} }}");

        for (step, part) in [
            ("set: { a: [value.items.sum()] }".to_owned(), "the function `sum`"),
            (
                "route: [{ when: math.sqrt (value) > 1, to: other }]".to_owned(),
                "the function `sqrt`",
            ),
            ("set: { a.b: 1 }".to_owned(), "this form of the step `set`"),
            ("sort: { grace: 1s }".to_owned(), "step sort"),
            ("delay: { until: timestamp }".to_owned(), "the step `delay`"),
            ("table: {}".to_owned(), "this form of the step `table`"),
            (
                "lookup: { topic: other, format: debezium, key: key, as: other }".to_owned(),
                "this form of the step `lookup`",
            ),
            (aggregate("top(1, value, value)"), "the function `top`"),
            (aggregate("max(value.items.max())"), "the function `max`"),
            (aggregate(r#"count_distinct(value, "exact")"#), "exact distinct counts"),
        ] {
            assert_eq!(newer_part_of(&step).as_deref(), Some(part), "{step}");
        }
    }
}
