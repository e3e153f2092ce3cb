//! `token create|list|revoke`: manages the tokens with which programs log in to the HTTP API.

use anyhow::Context;
use api::Extensible;
use api::tokens::{CreateToken, Right, Token, Tokens};
use clap::{Args, Subcommand};
use client::http::percent_encoded;
use hyper::Method;
use model::rfc3339::utc;
use security::acl::{ALLOW, Acl, OPERATIONS, PREFIXED, RESOURCE_TYPES, name_of};
use serde_json::json;

use crate::acl::Rights;
use crate::duration::duration_argument;
use crate::http::{HttpArgs, Payload, document};
use crate::options::{ClusterArgs, OutputArgs};
use crate::output::{Table, api_name, joined, one_line, print_json, print_line, tell};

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
            let mut request = CreateToken {
                name,
                expires_in_ms: Some(expires_in),
                rights: None,
            };
            if rights.is_given() {
                request.rights = Some(rights.acls("", "", ALLOW)?.iter().map(right_of).collect());
            }

            let (_, response) = api.send(Method::POST, PATH, Payload::Json(json!(request))).await?;
            // The node shows the secret only once, so nothing may fail before it is printed.
            print_line(response["token"].as_str().context("the response has no token")?)?;

            let token: Token = document(&response)?;
            let expiry = utc(token.expires_at_ms);
            tell(&format!(
                "created token {} for {}; it expires at {expiry}",
                token.id,
                one_line(&token.owner)
            ));
            Ok(())
        }
        Verb::List { output } => {
            let listed = api.get(PATH).await?;
            if output.is_json() {
                return print_json(&listed["tokens"]);
            }
            Table::of(&document::<Tokens>(&listed)?.tokens)
                .column("ID", |token| &token.id)
                .column("NAME", |token| &token.name)
                .column("OWNER", |token| one_line(&token.owner))
                .column("STATE", |token| api_name(&token.state))
                .column("EXPIRES", |token| utc(token.expires_at_ms))
                .column("RIGHTS", |token| rights_text(token.rights.as_deref()))
                .print()
        }
        Verb::Revoke { id } => {
            let id = id_of(&api.get_document::<Tokens>(PATH).await?.tokens, id)?;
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

fn right_of(acl: &Acl) -> Right {
    Right {
        operation: name_of(&OPERATIONS, acl.operation).unwrap_or_default().to_owned(),
        resource_type: name_of(&RESOURCE_TYPES, acl.resource_type)
            .unwrap_or_default()
            .to_owned(),
        name: acl.name.to_string(),
        prefix: acl.pattern_type == PREFIXED,
    }
}

fn id_of(tokens: &[Token], given: String) -> anyhow::Result<String> {
    let named = Vec::from_iter(tokens.iter().filter(|token| token.name == given).map(|token| &token.id));
    match &named[..] {
        _ if tokens.iter().any(|token| token.id == given) => Ok(given),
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

fn rights_text(rights: Option<&[Extensible<Right>]>) -> String {
    let Some(rights) = rights else {
        return "all of the owner's".to_owned();
    };

    let shown = rights.iter().map(|right| {
        let Extensible::Known(right) = right else {
            return api_name(right);
        };
        let wildcard = if right.prefix { "*" } else { "" };
        format!("{} {} {}{wildcard}", right.operation, right.resource_type, right.name)
    });
    joined(shown, ", ")
}
