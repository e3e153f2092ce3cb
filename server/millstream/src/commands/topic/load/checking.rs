//! Reads every record before any is written, so that a bad row at the end of a file leaves the topic unchanged.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::{bail, ensure};
use bytes::Bytes;
use client::clock::now;
use ingest::{BadItem, Record, Rules, Sample};
use model::Timestamp;
use serde_json::value::RawValue;

use super::LoadArgs;
use super::files::{Files, Origin};
use super::parts::{PartWriter, Parts};
use super::resume::Resume;
use super::sending::Sender;
use super::sorted::Sorted;
use super::summary::{SKIP_ADVICE, tell_skipped};

pub(super) struct Checked {
    /// The records that are to be sent.
    pub(super) records: u64,
    /// The items that could not be read.
    pub(super) skipped: u64,
    pub(super) earliest: Option<Timestamp>,
    pub(super) latest: Option<Timestamp>,
    /// The records whose time is before that of an earlier one.
    pub(super) out_of_order: u64,
    /// The number of partitions that exported records need.
    pub(super) partitions: u32,
    pub(super) sample: Sample,
    pub(super) sorted: Option<Sorted>,
}

/// Who checks the records against the topic.
enum Judge {
    /// Only a node can run the plugins and schemas.
    Node,
    /// A new topic has only the rules that this command gives it.
    NewTopic(Rules, Timestamp),
    /// The node judges them later, or has done so before an interruption.
    Nobody,
}

pub(super) async fn check(
    args: &Arc<LoadArgs>,
    files: &Arc<Files>,
    sender: &mut Sender,
    has_topic: bool,
) -> anyhow::Result<Checked> {
    let is_postponed = !has_topic && needs_created_topic(args);
    let judge = if is_postponed || args.resume.is_some() || (args.skips_errors() && !args.dry_run) {
        Judge::Nobody
    } else if has_topic || is_encoded_by_node(args) || args.skips_errors() {
        Judge::Node
    } else {
        Judge::NewTopic(Rules::new(args.new_topic_configs()), now())
    };

    let parts = Parts::make(Resume::default(), {
        let args = args.clone();
        let files = files.clone();
        move |out| files.with_progress("checking", || read(&args, &files, &judge, out))
    });

    let checked = sender.check(parts).await?;
    ensure!(
        checked.records > 0 || checked.skipped == 0,
        "every item is bad, so nothing was written"
    );
    ensure!(
        has_topic || args.partitions.is_none_or(|count| count >= checked.partitions),
        "the records are in {} partitions; pass --repartition to write them to fewer",
        checked.partitions
    );
    Ok(checked)
}

/// A node knows the --config of a new topic only once that exists.
pub(super) fn needs_created_topic(args: &LoadArgs) -> bool {
    is_encoded_by_node(args) && !args.configs.is_empty() && !args.dry_run && !args.skips_errors()
}

/// Has the node check the records that `check` has counted.
pub(super) async fn ask_node(args: &Arc<LoadArgs>, files: &Arc<Files>, sender: &mut Sender) -> anyhow::Result<()> {
    let args = args.clone();
    let files = files.clone();
    sender
        .check(Parts::make(Resume::default(), move |out| {
            files.with_progress("checking", || read_again(&args, &files, out))
        }))
        .await
}

fn is_encoded_by_node(args: &LoadArgs) -> bool {
    args.has_records() || args.key_format.is_some() || args.value_format.is_some()
}

/// Adds the values that the check has counted.
pub(super) fn read_again(args: &LoadArgs, files: &Files, out: &mut PartWriter) -> anyhow::Result<()> {
    files.for_each(|file, item| match item {
        Ok(record) => out.add(
            Origin {
                file,
                position: record.position,
            },
            &sent_value(args, record),
        ),
        Err(_) if args.skips_errors() => Ok(()),
        Err(bad) => bail!(
            "the file has changed since the check: {}",
            about_item(files, file, &bad)
        ),
    })
}

fn read(args: &LoadArgs, files: &Files, judge: &Judge, out: &mut PartWriter) -> anyhow::Result<Checked> {
    let mut checked = Checked {
        records: 0,
        skipped: 0,
        earliest: None,
        latest: None,
        out_of_order: 0,
        partitions: 1,
        sample: Sample::default(),
        sorted: (args.sort && !args.dry_run).then(Sorted::new).transpose()?,
    };

    files.for_each(|file, item| {
        let record = match item {
            Ok(record) => record,
            Err(bad) if args.skips_errors() => {
                tell_skipped(checked.skipped, &about_item(files, file, &bad));
                checked.skipped += 1;
                return Ok(());
            }
            Err(bad) => bail!("{}{SKIP_ADVICE}", about_item(files, file, &bad)),
        };

        let origin = Origin {
            file,
            position: record.position,
        };
        checked.add(args, origin, &record)?;
        match judge {
            Judge::Node => out.add(origin, &sent_value(args, record)),
            Judge::NewTopic(rules, now) => check_rules(rules, *now, &record, |message| files.about(origin, message)),
            Judge::Nobody => Ok(()),
        }
    })?;
    Ok(checked)
}

impl Checked {
    fn add(&mut self, args: &LoadArgs, origin: Origin, record: &Record) -> anyhow::Result<()> {
        let value = record.value.as_deref().unwrap_or_default();
        self.records += 1;
        self.sample.offer(record);

        if let Some(time) = record.timestamp {
            self.out_of_order += u64::from(Some(time) < self.latest);
            self.earliest = Some(self.earliest.map_or(time, |earliest| earliest.min(time)));
            self.latest = self.latest.max(Some(time));
            if let Some(sorted) = &mut self.sorted {
                sorted.add(time, origin, value)?;
            }
        }

        if args.has_records()
            && let Some(fields) = exported_fields(value)
        {
            let number = |name: &str| fields.get(name)?.get().parse::<i64>().ok();
            let partition = number("partition")
                .filter(|_| !args.repartition)
                .and_then(|index| u32::try_from(index).ok());
            self.partitions = self.partitions.max(partition.unwrap_or(0).saturating_add(1));
            self.latest = self.latest.max(number("timestamp").and_then(Timestamp::from_wire));
        }
        Ok(())
    }
}

fn check_rules(rules: &Rules, now: Timestamp, record: &Record, about: impl Fn(&str) -> String) -> anyhow::Result<()> {
    let content = rules.check_content(record.key.as_deref(), record.value.as_deref(), &record.headers);
    let Err(violation) = content.and(record.timestamp.map_or(Ok(()), |time| rules.check_time(time, now))) else {
        return Ok(());
    };

    let advice = violation
        .remedy()
        .map(|setting| format!("; to allow it, pass --config {setting}"));
    bail!(about(&format!("{violation}{}", advice.unwrap_or_default())))
}

fn sent_value(args: &LoadArgs, record: Record) -> Bytes {
    let value = record.value.unwrap_or_default();
    if args.repartition
        && let Some(mut fields) = exported_fields(&value)
    {
        fields.remove("partition");
        return serde_json::to_vec(&fields).expect("the fields are JSON").into();
    }
    value
}

/// The node reports a line that is no exported record.
fn exported_fields(line: &[u8]) -> Option<BTreeMap<String, &RawValue>> {
    serde_json::from_slice(line).ok()
}

fn about_item(files: &Files, file: usize, bad: &BadItem) -> String {
    files.about(
        Origin {
            file,
            position: bad.position,
        },
        &bad.flaw.to_string(),
    )
}
