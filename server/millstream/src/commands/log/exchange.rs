//! Shared parts of `log import` and `log export`: paths, progress and reports.

use std::path::{Path, PathBuf};

use anyhow::{Context, bail};
use clap::Args;
use cli::options::OutputArgs;
use cli::output::{counted, print_json, print_line, tell};
use client::clock::now;
use quorum::exchange::{Direction, Exchange, ExtraFile, Plan, Request};
use serde_json::json;
use storage::RealDisk;
use storage::inspect::Target;
use storage::transfer::{CopyOptions, Tally};

use super::progress::Progress;

/// Number of bytes between progress messages.
const PROGRESS_BYTES: u64 = 1 << 30;

/// Options of both `import` and `export`.
#[derive(Args, Debug)]
pub(super) struct ExchangeArgs {
    /// Directory of the metadata log, if it is separate (metadata.log.dir).
    #[arg(long, value_name = "DIRECTORY")]
    metadata_dir: Option<PathBuf>,
    /// Hard-link closed segments instead of copying them. Source and target must be on the same file system.
    #[arg(long)]
    link: bool,
    /// Show the plan without writing anything.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    output: OutputArgs,
}

impl ExchangeArgs {
    /// Inspects the source, which is a log directory or a data directory.
    pub(super) fn examine(&self, source: &Path, direction: Direction) -> anyhow::Result<Exchange<RealDisk>> {
        let request = Request {
            source: log_directory(source)?,
            metadata_directory: self.metadata_dir.as_deref().map(log_directory).transpose()?,
            direction,
        };
        Ok(Exchange::examine(RealDisk, &request)?)
    }

    /// Creates the target and prints the report. Returns false for a dry run.
    pub(super) fn carry_out(
        &self,
        exchange: Exchange<RealDisk>,
        target: &Path,
        beside: &[ExtraFile<'_>],
    ) -> anyhow::Result<bool> {
        let plan = exchange.plan().clone();
        if self.dry_run {
            self.show_notices(&plan)?;
            self.show_plan(&plan, exchange.size_bytes())?;
            return Ok(false);
        }
        let options = CopyOptions {
            link_complete_logs: self.link,
            ..CopyOptions::default()
        };
        let mut progress = Progress::new(exchange.size_bytes(), PROGRESS_BYTES);
        let tally = exchange.carry_out(target, options, beside, now(), &mut |bytes| progress.add(bytes))?;
        self.show_notices(&plan)?;
        self.show_tally(&plan, tally)?;
        Ok(true)
    }

    fn show_notices(&self, plan: &Plan) -> anyhow::Result<()> {
        for notice in &plan.notices {
            self.show_notice(notice.name(), &notice.to_string())?;
        }
        Ok(())
    }

    /// Reports a configuration key that is not exported.
    pub(super) fn show_left_out(&self, key: &str) -> anyhow::Result<()> {
        let what = format!("{key} is omitted from the configuration: Kafka does not support it");
        self.show_notice("config-left-out", &what)
    }

    fn show_notice(&self, name: &str, what: &str) -> anyhow::Result<()> {
        if self.output.is_json() {
            return print_json(&json!({"kind": "notice", "notice": name, "what": what}));
        }
        print_line(&format!("note: {what}"))
    }

    /// Prints what would be copied.
    fn show_plan(&self, plan: &Plan, bytes: u64) -> anyhow::Result<()> {
        let (topics, partitions) = (plan.image.topics.len(), plan.partition_count());
        let Plan {
            cluster_id, node_id, ..
        } = plan;
        if self.output.is_json() {
            print_json(&json!({
                "kind": "plan", "cluster_id": cluster_id, "node_id": node_id.get(), "topics": topics,
                "partitions": partitions, "bytes": bytes, "notices": plan.notices.len(),
            }))?;
        } else {
            tell(&format!(
                "cluster {cluster_id}, node {node_id}: {}, {}, {bytes} bytes would be copied",
                counted(topics, "topic"),
                counted(partitions, "partition")
            ));
        }
        Ok(())
    }

    fn show_tally(&self, plan: &Plan, tally: Tally) -> anyhow::Result<()> {
        let topics = plan.image.topics.len();
        if self.output.is_json() {
            print_json(&json!({
                "kind": "summary", "cluster_id": plan.cluster_id, "node_id": plan.node_id.get(), "topics": topics,
                "partitions": plan.partition_count(), "files": tally.files, "copied_bytes": tally.copied_bytes,
                "linked_bytes": tally.linked_bytes, "notices": plan.notices.len(),
            }))?;
        } else {
            tell(&format!(
                "cluster {}, node {}: {}, {}, {}, {} bytes copied, {} linked",
                plan.cluster_id,
                plan.node_id,
                counted(topics, "topic"),
                counted(plan.partition_count(), "partition"),
                counted(tally.files, "file"),
                tally.copied_bytes,
                tally.linked_bytes
            ));
        }
        Ok(())
    }
}

/// The log directory at a path or in its `log` folder.
fn log_directory(path: &Path) -> anyhow::Result<PathBuf> {
    match super::target(path)? {
        Target::Directory(directory) => Ok(directory),
        Target::Partition { path, .. } => {
            bail!("{} is a partition directory: specify the log directory", path.display())
        }
    }
}

/// The absolute path of a directory that may not exist yet. Symbolic links in its ancestors are resolved.
pub(super) fn target_directory(path: &Path) -> anyhow::Result<PathBuf> {
    let whole = std::path::absolute(path).with_context(|| format!("resolving {}", path.display()))?;
    let (mut there, mut below) = (whole.as_path(), Vec::new());
    let real = loop {
        if let Ok(real) = std::fs::canonicalize(there) {
            break real;
        }
        let (Some(parent), Some(name)) = (there.parent(), there.file_name()) else {
            break there.to_owned();
        };
        below.push(name);
        there = parent;
    };
    Ok(below.into_iter().rev().fold(real, |path, name| path.join(name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_that_is_still_to_be_made_is_found_behind_links() {
        let temporary = tempfile::tempdir().unwrap();
        let real = std::fs::canonicalize(temporary.path()).unwrap();
        std::fs::create_dir(real.join("data")).unwrap();
        std::os::unix::fs::symlink(real.join("data"), real.join("link")).unwrap();
        let target = target_directory(&real.join("link/new/one")).unwrap();
        assert_eq!(target, real.join("data/new/one"));
        assert_eq!(target_directory(&real.join("link")).unwrap(), real.join("data"));
    }
}
