//! Finds what a deployment removes from an existing processor by leaving it out.

use api::processors::Processor;
use serde_json::Value;

use crate::duration::shown;
use crate::http::items;

/// Each is written as the option that would have kept it.
pub(super) fn removals(current: &Processor, request: &Value) -> Vec<String> {
    let mut removed = Vec::new();

    // The new module may declare a value secret.
    for name in current.config.keys() {
        if request["config"].get(name).is_none() {
            removed.push(format!("--config {name}"));
        }
    }

    for topic in &current.extra_outputs {
        if !items(&request["extra_outputs"]).iter().any(|wanted| wanted == topic) {
            removed.push(format!("--extra-output {topic}"));
        }
    }

    let omits = |field: &str| request[field].is_null();
    if let Some(topic) = current.late_topic.as_ref().filter(|_| omits("late_topic")) {
        removed.push(format!("--late-topic {topic}"));
    }
    // Release 0.1 reports no time.
    if omits("time") && !matches!(current.time.as_str(), "record" | "") {
        removed.push(format!("--time {}", current.time));
    }
    if let Some(idle_after_ms) = current.idle_after_ms.filter(|_| omits("idle_after_ms")) {
        removed.push(format!("--idle-after {}", shown(idle_after_ms.cast_signed())));
    }
    removed
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::http::document;

    #[test]
    fn omitted_settings_are_listed_and_changed_ones_are_not() {
        let whole = json!({
            "name": "p", "version": 1, "state": "running", "module": "", "input": "a", "from": "earliest", "output": "b",
            "window": {"type": "none", "size_ms": 0, "grace_ms": 0}, "emit": "update", "dead_letter_topic": "d", "changelog_topic": "c",
            "config": {"text": "ERROR", "others": "route"}, "extra_outputs": ["kept", "rest"],
            "late_topic": "late", "time": "field:at", "idle_after_ms": 5_000,
        });
        let mut current: Processor = document(&whole).unwrap();
        let request = json!({"config": {"text": "FATAL"}, "extra_outputs": ["kept"]});

        assert_eq!(
            removals(&current, &request).join(" "),
            "--config others --extra-output rest --late-topic late --time field:at --idle-after 5s"
        );
        assert!(removals(&current, &whole).is_empty());

        current.time = "record".to_owned();
        assert!(!removals(&current, &request).join(" ").contains("--time"));
    }
}
