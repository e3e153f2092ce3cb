//! `connection`: shows and checks the connections of one node. Only the node's own file defines them.

use api::sinks::{ConnectionCheck, Connections};
use clap::{Args, Subcommand};
use client::http::percent_encoded;
use hyper::Method;

use crate::http::{HttpArgs, Payload, document};
use crate::options::{ClusterArgs, OutputArgs};
use crate::output::{Table, cell, joined, print_json, printable, tell};

/// The node gives up after ten seconds.
const CHECK_WAIT: std::time::Duration = std::time::Duration::from_secs(10);

#[derive(Args, Debug)]
pub struct ConnectionArgs {
    #[command(flatten)]
    api: HttpArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// List the connections of a node, without their secrets.
    List {
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Let a node connect and verify the certificate. It logs in to a database and writes to a bucket, but calls no receiver.
    Check {
        /// Connection name.
        name: String,
    },
}

pub(crate) async fn run(cluster: &ClusterArgs, args: ConnectionArgs) -> anyhow::Result<()> {
    let api = args.api.client(cluster).await?;
    match args.verb {
        Verb::List { output } => {
            let response = api.get("/api/v1/connections").await?;
            if output.is_json() {
                return print_json(&response["connections"]);
            }

            Table::of(&document::<Connections>(&response)?.connections)
                .column("NAME", |row| &row.name)
                .column("ORIGIN", |row| cell(row.origin.as_ref()))
                .column("HEADERS", |row| {
                    cell((!row.headers.is_empty()).then(|| joined(&row.headers, ",")))
                })
                .column("SECRETS", |row| row.secrets)
                .print()
        }
        Verb::Check { name } => {
            let path = format!("/api/v1/connections/{}/check", percent_encoded(&name));
            let (_, response) = api
                .waiting_longer(CHECK_WAIT)
                .send(Method::POST, &path, Payload::Nothing)
                .await?;

            let ConnectionCheck { origin, duration_ms } = document(&response)?;
            tell(&format!("connected to {} in {duration_ms} ms", printable(&origin)));
            Ok(())
        }
    }
}
