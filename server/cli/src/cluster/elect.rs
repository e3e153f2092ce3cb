//! `cluster elect`: preferred and unclean leader elections.

use clap::Args;
use client::admin::Election;
use monitor::cluster_documents::leader_elections;
use serde_json::json;

use super::arguments::FilterArgs;
use crate::options::{ConfirmArgs, OutputArgs, Session};
use crate::output::{counted, ignore_closed_pipe, print_json, tell};

/// Return leadership to the preferred replicas, or force a leader for offline partitions.
#[derive(Args, Debug)]
pub struct ElectArgs {
    #[command(flatten)]
    filter: FilterArgs,
    /// Give partitions without a leader the live replica with the most complete log. This can lose committed records.
    #[arg(long)]
    unclean: bool,
    #[command(flatten)]
    confirm: ConfirmArgs,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) async fn run(Session { client, context }: &Session, args: ElectArgs) -> anyhow::Result<()> {
    let election = if args.unclean {
        args.confirm
            .confirm("electing leaders that may lack committed records")?;
        Election::Unclean
    } else {
        Election::Preferred
    };
    let elected = client
        .elect_leaders(context, election, args.filter.selection().as_ref())
        .await?;
    if args.output.is_json() {
        ignore_closed_pipe(print_json(&json!(leader_elections(&elected))))?;
    }
    let failures: Vec<_> = elected.values().filter_map(|result| result.as_ref().err()).collect();
    tell(&format!(
        "{} elected",
        counted(elected.len() - failures.len(), "leader")
    ));
    if args.unclean && elected.len() > failures.len() {
        tell(
            "warning: a group whose offset is beyond a partition's new end may skip new records; check with \
             `millstream group describe`, and run `millstream group seek` before producers resume",
        );
    }
    match failures.first() {
        Some(first) => anyhow::bail!("{} failed; {first}", counted(failures.len(), "election")),
        None => Ok(()),
    }
}
