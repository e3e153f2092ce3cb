//! `acl suggest`: prints the commands that grant what only the audit mode has allowed.
//!
//! Clients have chosen the names in these events, so a name that could change a command's meaning is only shown in a comment.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::{Context, bail};
use client::{FetchLimits, Start};
use model::{PartitionIndex, TopicName};
use security::audit::{AUDIT_TOPIC, WOULD_DENY};
use serde_json::Value;

use crate::options::Session;
use crate::output::{print_line, shell_word, tell};

/// The operations by principal, resource type and name.
#[derive(Default)]
struct Needs {
    rights: BTreeMap<[String; 3], BTreeSet<String>>,
    comments: BTreeSet<String>,
}

pub(super) async fn run(Session { client, context }: &Session, since_ms: Option<i64>) -> anyhow::Result<()> {
    let partition = TopicName::new(AUDIT_TOPIC)?.partition(PartitionIndex::new(0));
    let (mut needs, mut start, mut end) = (Needs::default(), Start::Earliest, None);
    loop {
        let fetched = match client.fetch(context, &partition, start, &FetchLimits::default()).await {
            Err(error) if error.is_unknown_topic() => {
                bail!("there are no audit events: set authorizer.class.name on every node")
            }
            fetched => fetched.context("reading the audit events")?,
        };
        let events = fetched
            .records
            .iter()
            .filter_map(|it| serde_json::from_slice(it.value.as_ref()?).ok());
        events
            .filter(|it: &Value| it["time"].as_i64() >= since_ms)
            .for_each(|it| needs.add(&it));
        if fetched.next >= *end.get_or_insert(fetched.end) {
            break;
        }
        start = Start::Resume(fetched.next, fetched.epoch);
    }
    let lines = needs.lines();
    if lines.is_empty() {
        tell("no recorded access has needed millstream.authorizer.mode=audit");
    }
    lines.iter().try_for_each(|line| print_line(line))
}

impl Needs {
    fn add(&mut self, event: &Value) {
        if event["event"] == "dropped" {
            self.comments
                .insert("Some events were dropped, so this list may be incomplete.".to_owned());
        }
        if event["result"] != WOULD_DENY {
            return;
        }
        let text = |field: &str| event[field].as_str().unwrap_or_default().to_owned();
        let (key, operation) = (["principal", "resource_type", "resource"].map(text), text("operation"));
        let is_plain = |it: &String| !it.is_empty() && !it.contains(|it: char| it == '*' || it.is_control());
        let obstacle = match &*text("reason") {
            "acl" => "an ACL denies it",
            _ if operation == "ClusterAction" => "that right is for nodes, because it lets its holder act as any user",
            "reserved" => "only nodes and super users may use that resource",
            _ if !key.iter().all(is_plain) || !key[0].starts_with("User:") => "only kafka-acls can name that",
            _ => return self.rights.entry(key).or_default().extend([operation]),
        };
        let [principal, resource_type, name] = key;
        self.comments.insert(format!(
            "{principal:?} needs {operation:?} on {resource_type:?} {name:?}, but {obstacle}."
        ));
    }

    fn lines(&self) -> Vec<String> {
        let writes = |user: &String| {
            let mut rights = self.rights.iter();
            rights.any(|([who, kind, _], operations)| who == user && kind == "topic" && operations.contains("Write"))
        };
        let commands = self.rights.iter().filter_map(|([user, kind, name], operations)| {
            let has = |any: &[&str]| any.iter().any(|it| operations.contains(*it));
            let is_implied = |operation: &str| match operation {
                "Describe" => has(&["Read", "Write", "Delete", "Alter"]),
                "DescribeConfigs" => has(&["AlterConfigs"]),
                "IdempotentWrite" => writes(user),
                _ => false,
            };
            let needed = Vec::from_iter(operations.iter().map(String::as_str).filter(|it| !is_implied(it))).join(",");
            let resource = match kind.as_str() {
                "cluster" => "--cluster".to_owned(),
                _ => shell_word(&format!("--{kind}={name}")),
            };
            (!needed.is_empty()).then(|| {
                format!(
                    "millstream acl allow {} --operation {} {resource}",
                    shell_word(user),
                    shell_word(&needed)
                )
            })
        });
        commands
            .chain(self.comments.iter().map(|it| format!("# {it}")))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn lines(accesses: &[(&str, &str, &str, &str)]) -> Vec<String> {
        let mut needs = Needs::default();
        for (result, operation, resource_type, resource) in accesses {
            needs.add(&json!({
                "principal": "User:ada", "result": result, "reason": "no_acl",
                "operation": operation, "resource_type": resource_type, "resource": resource,
            }));
        }
        needs.lines()
    }

    #[test]
    fn implied_rights_and_enforced_denials_are_left_out() {
        let found = lines(&[
            (WOULD_DENY, "Describe", "topic", "a"),
            (WOULD_DENY, "IdempotentWrite", "cluster", "kafka-cluster"),
            (WOULD_DENY, "Write", "topic", "a"),
            ("denied", "Read", "topic", "b"),
        ]);
        assert_eq!(found, ["millstream acl allow User:ada --operation Write --topic=a"]);
        assert!(lines(&[(WOULD_DENY, "ClusterAction", "cluster", "kafka-cluster")])[0].starts_with('#'));
    }

    #[test]
    fn a_name_cannot_run_a_command_or_widen_a_right() {
        let found = lines(&["it's $(id)", "*", "a\nid"].map(|name| (WOULD_DENY, "Read", "group", name)));
        assert_eq!(
            found[0],
            r"millstream acl allow User:ada --operation Read '--group=it'\''s $(id)'"
        );
        assert!(
            found.len() == 3 && found[1..].iter().all(|it| it.starts_with('#') && !it.contains('\n')),
            "{found:?}"
        );
    }
}
