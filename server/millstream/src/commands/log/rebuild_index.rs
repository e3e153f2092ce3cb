//! `log rebuild-index`: rebuilds indexes and missing producer snapshots.

use std::path::PathBuf;

use clap::Args;
use cli::options::OutputArgs;
use cli::output::{counted, print_json, print_line, tell};
use serde_json::json;
use storage::RealDisk;
use storage::inspect::rebuild::{RebuildObserver, RebuildOptions, Rebuilt, Tally, rebuild};
use storage::inspect::{Finding, Watcher};

/// Rebuild indexes and missing producer snapshots from the logs. The node must be stopped.
#[derive(Args, Debug)]
pub(crate) struct RebuildIndexArgs {
    /// Data directories, log directories or partition directories.
    #[arg(required = true, value_name = "DIRECTORY")]
    paths: Vec<PathBuf>,
    /// The index.interval.bytes value of the logs.
    #[arg(long, value_name = "BYTES", default_value = "4096")]
    index_interval_bytes: u32,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(args: &RebuildIndexArgs) -> anyhow::Result<()> {
    let options = RebuildOptions {
        index_interval_bytes: args.index_interval_bytes,
    };
    let mut printer = Printer {
        output: args.output,
        failed: None,
    };
    let mut tally = Tally::default();
    for path in &args.paths {
        let one = rebuild(&RealDisk, &super::target(path)?, options, &mut printer)?;
        tally.partitions += one.partitions;
        tally.segments += one.segments;
        tally.files_changed += one.files_changed;
        tally.bytes_unreadable += one.bytes_unreadable;
    }
    if let Some(error) = printer.failed {
        return Err(error);
    }
    if args.output.is_json() {
        print_json(&json!({
            "kind": "summary", "partitions": tally.partitions, "segments": tally.segments,
            "files_changed": tally.files_changed, "bytes_unreadable": tally.bytes_unreadable,
        }))?;
    } else {
        tell(&format!(
            "{}, {}: {} rebuilt",
            counted(tally.partitions, "partition"),
            counted(tally.segments, "segment"),
            counted(tally.files_changed, "file")
        ));
        if tally.bytes_unreadable > 0 {
            tell(&format!(
                "{} bytes are not valid batches and were not indexed: run `millstream log verify` for details",
                tally.bytes_unreadable
            ));
        }
    }
    Ok(())
}

struct Printer {
    output: OutputArgs,
    /// A failure to print. Rebuilding continues regardless.
    failed: Option<anyhow::Error>,
}

impl Watcher for Printer {
    fn found(&mut self, _finding: Finding) {}

    fn read(&mut self, _bytes: u64) {}
}

impl RebuildObserver for Printer {
    fn rebuilt(&mut self, file: Rebuilt) {
        if self.failed.is_some() {
            return;
        }
        let printed = if self.output.is_json() {
            let path = file.path.to_string_lossy();
            print_json(&json!({"kind": "file", "path": path, "changed": file.changed}))
        } else if file.changed {
            print_line(&format!("rebuilt: {}", file.path.display()))
        } else {
            Ok(())
        };
        self.failed = printed.err();
    }
}
