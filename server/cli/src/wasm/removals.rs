//! Finds what a deployment removes from an existing processor by leaving it out.

use serde_json::Value;

use crate::duration::shown;
use crate::http::items;

/// Each is written as the option that would have kept it. `current` is the processor as the HTTP API shows it.
pub(super) fn removals(current: &Value, request: &Value) -> Vec<String> {
    let mut removed = Vec::new();

    // The new module may declare a value secret.
    for (name, _) in current["config"].as_object().into_iter().flatten() {
        if request["config"].get(name).is_none() {
            removed.push(format!("--config {name}"));
        }
    }

    for topic in items(&current["extra_outputs"]) {
        if !items(&request["extra_outputs"]).contains(topic) {
            removed.extend(topic.as_str().map(|name| format!("--extra-output {name}")));
        }
    }

    let omitted = |field: &str| current.get(field).filter(|_| request[field].is_null());
    if let Some(topic) = omitted("late_topic").and_then(Value::as_str) {
        removed.push(format!("--late-topic {topic}"));
    }
    if let Some(time) = omitted("time").and_then(Value::as_str)
        && time != "record"
    {
        removed.push(format!("--time {time}"));
    }
    if let Some(idle_after_ms) = omitted("idle_after_ms").and_then(Value::as_i64) {
        removed.push(format!("--idle-after {}", shown(idle_after_ms)));
    }
    removed
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn omitted_settings_are_listed_and_changed_ones_are_not() {
        let current = json!({
            "config": {"text": "ERROR", "others": "route"}, "extra_outputs": ["kept", "rest"],
            "late_topic": "late", "time": "field:at", "idle_after_ms": 5_000,
        });
        let request = json!({"config": {"text": "FATAL"}, "extra_outputs": ["kept"]});

        assert_eq!(
            removals(&current, &request).join(" "),
            "--config others --extra-output rest --late-topic late --time field:at --idle-after 5s"
        );
        assert!(removals(&current, &current).is_empty());
        assert!(removals(&json!({"time": "record"}), &request).is_empty());
    }
}
