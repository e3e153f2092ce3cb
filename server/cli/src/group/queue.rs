//! `group describe` for a share group.

use client::admin::{GroupDescription, StableEnds};
use monitor::queue_documents::read_queue;

use super::group_json;
use super::lag::TotalLag;
use crate::options::{OutputArgs, Session};
use crate::output::{Table, cell, counted, print_json, print_line, printable};

pub(super) async fn describe(session: &Session, group: &GroupDescription, output: OutputArgs) -> anyhow::Result<()> {
    let queue = read_queue(&session.client, &session.context, &group.id).await;
    if output.is_json() {
        let mut document = TotalLag::of_queue(&queue).add_to(group_json(group, &[], &StableEnds::default()));
        document["queue"] = serde_json::to_value(&queue)?;
        return print_json(&document);
    }
    let (coordinator, members) = (cell(group.coordinator), counted(group.members.len(), "share consumer"));
    print_line(&format!("queue {}, coordinator {coordinator}, {members}\n", group.id))?;
    Table::of(&queue.partitions)
        .column("TOPIC", |row| &row.topic)
        .column("PARTITION", |row| row.partition)
        .column("START", |row| cell(row.start_offset))
        .column("WAITING", |row| match row.waiting {
            Some(count) if !row.waiting_is_exact => format!("at most {count}"),
            count => cell(count),
        })
        .column("IN FLIGHT", |row| cell(row.in_flight))
        .column("LAG", |row| cell(row.lag))
        .print()?;
    print_line(&format!("\ntotal lag {}", TotalLag::of_queue(&queue)))?;
    match queue.settings.map(|it| it.dead_letter_topic) {
        Some(Some(topic)) => {
            let held = queue.dead_letter_topic_records.map(|it| format!(", which holds {it}"));
            let held = held.unwrap_or_default();
            print_line(&printable(&format!("failed records go to topic {topic}{held}")))
        }
        Some(None) => print_line("failed records are skipped, because the queue has no dead-letter topic"),
        None => Ok(()),
    }
}
