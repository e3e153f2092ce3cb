//! `backup now|list|verify`. With `--from` or `--config`, the last two read the archive themselves and need no cluster.

use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};
use archive::commands::{Command, PointSummary, Status};
use archive::{At, PointId, Verification};
use bucket::Bucket;
use clap::{Args, Subcommand};
use model::{Timestamp, rfc3339};
use monitor::backups::{backup_point, backups, send};
use serde_json::json;
use tokio::time::sleep;

use crate::options::{ClusterArgs, OutputArgs, Session};
use crate::output::{
    Progress, Table, counted, ignore_closed_pipe, joined, print_json, print_line, printable, size, tell,
};
use crate::time::{TIME_FORMS, now_ms, time_ms};

const EXAMPLES: &str = "\
Examples:
  millstream backup list
  millstream backup list --from s3://backups/production --config server.properties";

/// `now` gives up when the attempts have failed for this long. A broker that has died is fenced sooner.
const FAILING_MAX: Duration = Duration::from_secs(20);
const NAMED_POINTS_MAX: usize = 10;
const LISTING_WAIT_MAX: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Opens an archive from a node's configuration file, a URL or both.
pub type OpenArchive = fn(Option<&Path>, Option<&str>) -> anyhow::Result<Bucket>;

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Take a backup point, and wait until it is complete.
    ///
    /// The point has everything that was committed before the command began.
    Now {
        #[command(flatten)]
        output: OutputArgs,
    },
    /// List the backup points, the newest first.
    #[command(after_help = EXAMPLES)]
    List {
        #[command(flatten)]
        source: SourceArgs,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Read every object of the backup points, and check it against its checksum.
    ///
    /// Exits with 1 if an object is missing or has changed. A running cluster then uploads those records again for its next point.
    Verify {
        /// Verify only this point.
        #[arg(long, value_name = "POINT")]
        at: Option<PointId>,
        #[command(flatten)]
        source: SourceArgs,
        #[command(flatten)]
        output: OutputArgs,
    },
}

#[derive(Args, Debug)]
pub struct SourceArgs {
    /// Read this archive directly, without a cluster, such as s3://backups/production or file:///mnt/backup.
    #[arg(long, value_name = "URL")]
    from: Option<String>,
    /// Read the archive directly, with the keys millstream.archive.* of this node configuration.
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
}

pub(crate) async fn run(options: &ClusterArgs, verb: Verb, open: OpenArchive) -> anyhow::Result<()> {
    match verb {
        Verb::Now { output } => now(&options.connect().await?, output).await,
        Verb::List { source, output } => match source.open(open)? {
            Some(bucket) => list_archive(&bucket, output).await,
            None => list(&options.connect().await?, output).await,
        },
        Verb::Verify { at, source, output } => {
            let found = match source.open(open)? {
                Some(bucket) => verify_archive(&bucket, at).await?,
                None => verify(&options.connect().await?, at).await?,
            };
            print_verification(&found, output)
        }
    }
}

/// Reads `--at` of a restore.
///
/// # Errors
/// If it is neither a point nor a time.
pub fn at_argument(text: &str) -> Result<At, String> {
    let time = || time_ms(text, now_ms()).map(|millis| At::Time(Timestamp::from_millis(millis)));
    let at = text.parse().ok().map(At::Point).or_else(time);
    at.ok_or_else(|| {
        format!("expected the id of a point from `millstream backup list`, or a time such as {TIME_FORMS}")
    })
}

impl SourceArgs {
    fn open(&self, open: OpenArchive) -> anyhow::Result<Option<Bucket>> {
        let is_given = self.from.is_some() || self.config.is_some();
        is_given
            .then(|| open(self.config.as_deref(), self.from.as_deref()))
            .transpose()
    }
}

async fn now(Session { client, context }: &Session, output: OutputArgs) -> anyhow::Result<()> {
    let asked = send(client, context, Command::TakePoint { after_ms: None }).await?.now;
    let mut failing_since = None;
    let mut progress = Progress::begin();

    loop {
        let after_ms = Some(asked.millis());
        let status = send(client, context, Command::TakePoint { after_ms }).await?;
        if let Some(point) = status.newest_whole().filter(|point| point.id.time > asked) {
            return print_taken(point, output);
        }

        // An attempt that is still uploading has not failed, however long it takes.
        if let Some(failure) = status.failure.filter(|failure| failure.began >= asked) {
            let since = *failing_since.get_or_insert(failure.began);
            let has_failed_long =
                u128::from(failure.began.millis().abs_diff(since.millis())) >= FAILING_MAX.as_millis();
            ensure!(
                !failure.is_lasting && !has_failed_long,
                "cannot take a backup point: {}",
                failure.cause
            );
            progress.tell(|| format!("trying again: {}", failure.cause));
        }
        progress.tell(|| "uploading".to_owned());
    }
}

fn print_taken(point: &PointSummary, output: OutputArgs) -> anyhow::Result<()> {
    if output.is_json() {
        return print_json(&json!(backup_point(point)));
    }
    print_line(&format!(
        "backup point {} is complete: {}, {}",
        point.id,
        counted(point.partitions, "partition"),
        size(point.size_bytes)
    ))
}

async fn list(Session { client, context }: &Session, output: OutputArgs) -> anyhow::Result<()> {
    let began = Instant::now();
    let status = loop {
        let status = send(client, context, Command::Status).await?;
        match (&status.points, &status.failure) {
            (Some(_), _) => break status,
            (None, Some(failure)) if failure.is_lasting || began.elapsed() > POLL_INTERVAL * 20 => {
                bail!("cannot list the archive {}: {}", status.url, failure.cause)
            }
            (None, _) => ensure!(
                began.elapsed() < LISTING_WAIT_MAX,
                "the archive {} does not answer",
                status.url
            ),
        }
        sleep(POLL_INTERVAL).await;
    };

    print_points(&status, output)?;
    if let Some(failure) = status.failure.filter(|_| !output.is_json()) {
        tell(&format!("warning: the last attempt has failed: {}", failure.cause));
    }
    Ok(())
}

async fn list_archive(bucket: &Bucket, output: OutputArgs) -> anyhow::Result<()> {
    let listing = archive::list_points(bucket).await;
    let listing = listing.with_context(|| format!("cannot list the archive {}", bucket.url()))?;
    for (_, damage) in &listing.unreadable {
        tell(&format!("warning: {damage}"));
    }

    let status = Status {
        url: bucket.url().to_owned(),
        is_enabled: false,
        now: client::clock::now(),
        interval_ms: None,
        points: Some(
            listing
                .points
                .iter()
                .map(|point| PointSummary::of(point, false))
                .collect(),
        ),
        failure: None,
        verification: None,
        restores: Vec::new(),
    };
    print_points(&status, output)
}

fn print_points(status: &Status, output: OutputArgs) -> anyhow::Result<()> {
    let backups = backups(Some(status));
    if output.is_json() {
        return print_json(&json!(backups));
    }

    let points = backups.points.unwrap_or_default();
    if points.is_empty() {
        tell(&format!("{} has no backup point", status.url));
        return Ok(());
    }
    Table::of(&points)
        .column("POINT", |point| &point.id)
        .column("TIME", |point| rfc3339::utc(point.time_ms))
        .column("TOPICS", |point| point.topics)
        .column("PARTITIONS", |point| point.partitions)
        .column("SIZE", |point| size(point.size_bytes))
        .column("STATE", |point| &point.state)
        .print()
}

async fn verify(Session { client, context }: &Session, point: Option<PointId>) -> anyhow::Result<Verification> {
    let started = send(client, context, Command::Verify { point }).await?;
    let id = started.verification.map(|run| run.id);
    let mut progress = Progress::begin();

    loop {
        sleep(POLL_INTERVAL).await;
        let run = send(client, context, Command::Status).await?.verification;
        let run = run.filter(|run| Some(run.id) == id);
        let run = run.context("another broker has taken over the backups meanwhile: run the command again")?;

        match run.failure {
            Some(failure) => bail!("cannot verify the archive: {failure}"),
            None if run.is_over => return Ok(run.found),
            None => progress.tell(|| format!("{} verified", size(run.found.size_bytes))),
        }
    }
}

async fn verify_archive(bucket: &Bucket, point: Option<PointId>) -> anyhow::Result<Verification> {
    let mut progress = Progress::begin();
    let mut report = |found: &Verification| progress.tell(|| format!("{} verified", size(found.size_bytes)));

    let verified = archive::verify_archive(bucket, point, &mut report).await;
    verified.with_context(|| format!("cannot verify the archive {}", bucket.url()))
}

fn print_verification(found: &Verification, output: OutputArgs) -> anyhow::Result<()> {
    // A closed pipe must not turn the exit code into success.
    ignore_closed_pipe(if output.is_json() {
        let damage = found
            .damage
            .iter()
            .map(|damage| json!({"object": damage.object, "problem": damage.problem}));
        print_json(&json!({
            "points": found.points,
            "pieces": found.pieces,
            "size_bytes": found.size_bytes,
            "damaged_points": found.damaged_points,
            "damaged_objects": found.damaged_objects,
            "damage": Vec::from_iter(damage),
        }))
    } else if found.damaged_objects == 0 {
        print_line(&format!(
            "verified {}, {}",
            counted(found.points, "backup point"),
            size(found.size_bytes)
        ))
    } else {
        let mut lines = found
            .damage
            .iter()
            .map(|damage| format!("{}: {}", damage.object, damage.problem));
        lines.try_for_each(|line| print_line(&printable(&line)))
    })?;

    ensure!(
        found.damaged_objects == 0,
        "found {}, so {} of {} cannot be restored as a whole, such as {}",
        counted(found.damaged_objects, "damaged object"),
        found.damaged_points.len(),
        counted(found.points, "backup point"),
        joined(found.damaged_points.iter().rev().take(NAMED_POINTS_MAX), ", "),
    );
    Ok(())
}
