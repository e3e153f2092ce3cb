//! `topic load`: writes the rows or values of files as records.
//!
//! ```text
//!   files ──► plan ──► check every record ──► create the topic ──► write
//!                        └─ with --sort: a temporary copy ───────────┘
//! ```
//! This process reads the files, so the types hold for all their rows. It sends the values in parts to the route `ingest`, where the
//! topic's serdes, schemas and validator apply as for any other sender. Each part is one transaction, so an interrupted load has written
//! exactly the records before some point.

mod arguments;
mod checking;
mod files;
mod parts;
mod progress;
mod resume;
mod sending;
mod sorted;
mod summary;

use std::sync::Arc;

use anyhow::{Context, bail, ensure};
use cli::options::ClusterArgs;
use cli::output::{counted, print_json, print_line, tell};
use cli::schema::remote::Remote;
use cli::stop::Stop;
use cli::topic::loading::TopicApi;
use client::clock::now;
use serde_json::json;
use tokio::task::spawn_blocking;

pub(crate) use arguments::LoadArgs;
use checking::Checked;
use files::Files;
use parts::Parts;
use progress::Progress;
use sending::{Interruption, Sender};

const WRONG_COUNT: &str = "cannot resume, because a load of these files never stops at that number of records";

pub(crate) async fn run(cluster: &ClusterArgs, args: LoadArgs) -> anyhow::Result<()> {
    let args = Arc::new(args);
    let stop = Stop::on_signal()?;
    let mut load = tokio::select! {
        prepared = Load::prepare(cluster, &args) => prepared?,
        () = stop.requested() => bail!("interrupted; nothing was written"),
    };

    if args.dry_run {
        return load.report_dry_run();
    }
    if !load.has_topic {
        load.create_topic().await?;
        if checking::needs_created_topic(&args) {
            tokio::select! {
                checked = checking::ask_node(&args, &load.files, &mut load.sender) => checked?,
                () = stop.requested() => bail!("interrupted; nothing was written"),
            }
        }
    }
    load.write(&stop).await?;
    load.report()
}

/// A load whose files have passed the check.
struct Load {
    args: Arc<LoadArgs>,
    files: Arc<Files>,
    sender: Sender,
    checked: Checked,
    has_topic: bool,
}

impl Load {
    async fn prepare(cluster: &ClusterArgs, args: &Arc<LoadArgs>) -> anyhow::Result<Self> {
        let mut options = args.reader_options()?;
        if let Some(resume) = &args.resume {
            resume.check_age(now())?;
        }

        let api = TopicApi::connect(&args.api, cluster, &args.topic).await?;
        let has_topic = api.exists().await?;
        ensure!(
            has_topic || args.resume.is_none(),
            "cannot resume, because topic {} does not exist",
            args.topic
        );
        if has_topic && args.resume.is_none() {
            tell(&format!(
                "topic {} exists, and keeps the records that it has",
                args.topic
            ));
            if args.describes_topic() {
                tell("warning: --partitions, --replicas and --config do not change an existing topic");
            }
        }

        if args.has_value_schema() && !args.has_records() {
            let registry = Remote::connect(args.api.clone(), cluster).await?;
            let (_, schema) = registry
                .latest(&schemas::Part::Value.subject(args.topic.as_str()))
                .await?;
            options.schema = schema.outline(None).ok();
        }

        let paths = args.files.clone();
        let files = Arc::new(spawn_blocking(move || Files::survey(&paths, options)).await??);
        summary::describe_files(&files);

        let mut sender = Sender::new(api, cluster, args, files.clone());
        let checked = checking::check(args, &files, &mut sender, has_topic).await?;
        summary::describe_records(args, &files, &checked);
        Ok(Load {
            args: args.clone(),
            files,
            sender,
            checked,
            has_topic,
        })
    }

    async fn create_topic(&self) -> anyhow::Result<()> {
        const FUTURE_KEY: &str = "message.timestamp.after.max.ms";

        let args = &self.args;
        let partitions = args.partitions.unwrap_or(self.checked.partitions);

        let mut configs = args.new_topic_configs();
        if self.checked.latest.is_some_and(|latest| latest > now()) {
            configs.entry(FUTURE_KEY.to_owned()).or_insert(i64::MAX.to_string());
        }

        let mut own_keys = Vec::from_iter(configs.keys().cloned());
        own_keys.retain(|key| args.configs.iter().all(|(given, _)| given != key));

        let definition = json!({"name": args.topic.as_str(), "partitions": partitions, "replication_factor": args.replicas, "configs": configs});
        if self
            .sender
            .api
            .create(definition, own_keys)
            .await
            .with_context(|| format!("cannot create topic {}", args.topic))?
        {
            tell(&format!(
                "{} created with {}",
                args.topic,
                counted(partitions, "partition")
            ));
        }
        Ok(())
    }

    async fn write(&mut self, stop: &Stop) -> anyhow::Result<()> {
        let mut resume = self.args.resume.unwrap_or_default();
        let total = self.checked.records;
        ensure!(
            resume.records <= total,
            "cannot resume after record {}, because the files have only {total}",
            resume.records
        );

        // A count of the topic's records lacks those that the node has skipped. Dry runs of the same parts find where it ends.
        let mut unmatched = 0;
        if self.args.skips_errors() && resume.checksum.is_none() {
            unmatched = std::mem::take(&mut resume.records);
        }

        let args = self.args.clone();
        let files = self.files.clone();
        let sorted = self.checked.sorted.take();
        let mut parts = Parts::make(resume, move |out| match sorted {
            Some(sorted) => sorted.read(out),
            None => checking::read_again(&args, &files, out),
        });

        let mut progress = Progress::new("writing", total);
        while let Some(part) = parts.next().await {
            if unmatched > 0 {
                ensure!(!stop.is_requested(), "interrupted; nothing was written");
                let accepted = self.sender.count_accepted(&part).await?;
                unmatched = unmatched.checked_sub(accepted).context(WRONG_COUNT)?;
            } else if let Err(Interruption { cause, open_part }) =
                self.sender.write(&part, resume.open_part.take(), stop).await
            {
                resume.open_part = open_part;
                progress.clear();
                tell(&resume.advice(total));
                return Err(cause);
            }
            resume.records += part.origins.len() as u64;
            resume.checksum = Some(part.checksum);
            progress.show(resume.records);
        }

        if unmatched > 0 {
            // No advice on resuming: the topic may have more than was matched so far.
            parts.finish().await?;
            bail!(WRONG_COUNT);
        }
        parts.finish().await.inspect_err(|_| tell(&resume.advice(total)))?;
        ensure!(
            resume.records == total,
            "the files have changed since the check: they had {total} records, and now have {}",
            resume.records
        );
        Ok(())
    }

    fn skipped(&self) -> u64 {
        self.checked.skipped + self.sender.skipped
    }

    fn report(&self) -> anyhow::Result<()> {
        let written = self.sender.written;
        ensure!(
            written > 0 || self.sender.skipped == self.sender.skipped_earlier,
            "the topic has refused every record, so nothing was written"
        );

        if self.args.output.is_json() {
            return print_json(&json!({"written": written, "skipped": self.skipped()}));
        }
        tell(&format!(
            "{} written to {}{}",
            counted(written, "record"),
            self.args.topic,
            summary::skipped(self.skipped())
        ));
        Ok(())
    }

    fn report_dry_run(&self) -> anyhow::Result<()> {
        let count = self.checked.records - self.sender.skipped;
        ensure!(
            count > 0 || self.sender.skipped == 0,
            "the topic would refuse every record"
        );

        if self.args.output.is_json() {
            return print_json(&json!({"written": 0, "skipped": self.skipped(), "count": count}));
        }
        for record in &self.checked.sample.records {
            print_line(&summary::record_line(record))?;
        }
        tell(&format!(
            "{} would be written to {}{}",
            counted(count, "record"),
            self.args.topic,
            summary::skipped(self.skipped())
        ));
        Ok(())
    }
}
