//! `token create|list|revoke`: manages the tokens with which programs log in to the HTTP API.

use anyhow::Context;
use clap::{Args, Subcommand};
use client::http::percent_encoded;
use hyper::Method;
use security::acl::ALLOW;
use serde_json::{Value, json};

use crate::acl::Rights;
use crate::duration::duration_argument;
use crate::http::{HttpArgs, Payload, items};
use crate::options::{ClusterArgs, OutputArgs};
use crate::output::{Table, joined, print_json, print_line, tell};
use crate::wasm::show::{cell, text, time};

const PATH: &str = "/api/v1/tokens";

const EXAMPLES: &str = "\
Examples:
  millstream token create deployments > token.txt
  millstream token create dashboard --expires-in 30d --operation Read --topic orders";

#[derive(Args, Debug)]
pub struct TokenArgs {
    #[command(flatten)]
    api: HttpArgs,
    #[command(subcommand)]
    verb: Verb,
}

#[derive(Subcommand, Debug)]
enum Verb {
    /// Create a token for your user, and print it. It is shown only once.
    ///
    /// The token has your current rights. If you name rights, it has only those. It ends when your password changes.
    /// Send it as `Authorization: Bearer TOKEN`, or set MILLSTREAM_TOKEN for the commands that use the HTTP API.
    #[command(after_help = EXAMPLES)]
    Create {
        /// What the token is for.
        name: String,
        /// How long the token is valid.
        #[arg(long, value_name = "DURATION", default_value = "90d", value_parser = duration_argument)]
        expires_in: i64,
        #[command(flatten)]
        rights: Rights,
    },
    /// List your tokens, or with Describe on the cluster those of all users.
    List {
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Revoke a token.
    Revoke {
        /// The token's id, or its name if no other token in `token list` has it.
        #[arg(value_name = "TOKEN")]
        id: String,
    },
}

pub(crate) async fn run(cluster: &ClusterArgs, TokenArgs { api, verb }: TokenArgs) -> anyhow::Result<()> {
    let api = api.client(cluster).await?;
    match verb {
        Verb::Create {
            name,
            expires_in,
            rights,
        } => {
            let mut body = json!({"name": name, "expires_in_ms": expires_in});
            if rights.is_given() {
                let mut documents = Vec::from_iter(rights.acls("", "", ALLOW)?.iter().map(|it| it.document()));
                for document in documents.iter_mut().filter_map(Value::as_object_mut) {
                    document.retain(|field, _| !["principal", "permission", "host"].contains(&field.as_str()));
                }
                body["rights"] = documents.into();
            }
            let (_, token) = api.send(Method::POST, PATH, Payload::Json(body)).await?;
            let [id, owner] = ["id", "owner"].map(|field| cell(&token, field));
            tell(&format!(
                "created token {id} for {owner}; it expires at {}",
                time(&token, "expires_at_ms")
            ));
            print_line(token["token"].as_str().context("the response has no token")?)
        }
        Verb::List { output } => {
            let listed = api.get(PATH).await?;
            if output.is_json() {
                return print_json(&listed["tokens"]);
            }
            Table::of(items(&listed["tokens"]))
                .column("ID", |it| cell(it, "id"))
                .column("NAME", |it| cell(it, "name"))
                .column("OWNER", |it| cell(it, "owner"))
                .column("STATE", |it| cell(it, "state"))
                .column("EXPIRES", |it| time(it, "expires_at_ms"))
                .column("RIGHTS", |it| rights_text(&it["rights"]))
                .print()
        }
        Verb::Revoke { id } => {
            let id = id_of(items(&api.get(PATH).await?["tokens"]), id)?;
            api.send(
                Method::DELETE,
                &format!("{PATH}/{}", percent_encoded(&id)),
                Payload::Nothing,
            )
            .await?;
            tell(&format!("revoked token {id}"));
            Ok(())
        }
    }
}

fn id_of(tokens: &[Value], given: String) -> anyhow::Result<String> {
    let named = Vec::from_iter(tokens.iter().filter(|it| it["name"] == given).map(|it| text(it, "id")));
    match &named[..] {
        _ if tokens.iter().any(|it| it["id"] == given) => Ok(given),
        // The text is not repeated, because it may be a token's secret by mistake.
        [] => anyhow::bail!("no token has this id or name; `millstream token list` shows both"),
        [id] => Ok(id.to_string()),
        ids => anyhow::bail!(
            "{} tokens have this name; give the id of one: {}",
            ids.len(),
            joined(ids, ", ")
        ),
    }
}

fn rights_text(rights: &Value) -> String {
    let shown = items(rights).iter().map(|it| {
        let [operation, kind, name] = ["operation", "resource_type", "name"].map(|field| text(it, field));
        format!(
            "{operation} {kind} {name}{}",
            if it["prefix"] == true { "*" } else { "" }
        )
    });
    match rights.is_null() {
        true => "all of the owner's".to_owned(),
        false => joined(shown, ", "),
    }
}
