//! `user set|delete|list`: manages the users that log in with SCRAM, or over HTTP with a password.

use std::io::{IsTerminal, Read};

use anyhow::{Context, ensure};
use clap::Subcommand;
use client::admin::User;
use model::Secret;
use serde_json::json;

use crate::options::{ClusterArgs, ConfirmArgs, OutputArgs, Session};
use crate::output::{Table, joined, print_json, print_line, tell};

const SET_EXAMPLES: &str = "\
Examples:
  millstream user set billing
  millstream user set billing --password-stdin < password.txt";

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Create a user, or replace its password. Prints a new random password.
    ///
    /// The password works with SCRAM-SHA-256, SCRAM-SHA-512 and HTTP. A new one ends the user's API tokens and sessions.
    #[command(after_help = SET_EXAMPLES)]
    Set {
        /// User name, without `User:`.
        #[arg(value_parser = user_name)]
        name: String,
        /// Read the password from standard input instead.
        #[arg(long)]
        password_stdin: bool,
    },
    /// Delete a user, and end its API tokens and sessions. Its ACLs stay, and so do its open Kafka connections and its processors.
    Delete {
        /// User name, without `User:`.
        name: String,
        #[command(flatten)]
        confirm: ConfirmArgs,
    },
    /// List the users and their mechanisms.
    List {
        #[command(flatten)]
        output: OutputArgs,
    },
}

fn user_name(text: &str) -> Result<String, String> {
    let name = User::is_valid_name(text).then(|| text.to_owned());
    name.ok_or_else(|| User::NAME_RULE.to_owned())
}

pub(crate) async fn run(cluster: &ClusterArgs, verb: Verb) -> anyhow::Result<()> {
    let Session { client, context } = cluster.connect().await?;
    match verb {
        Verb::Set { name, password_stdin } => {
            let password = if password_stdin {
                read_password()?
            } else {
                User::new_password()
            };
            let existed = client.list_users(&context).await?.iter().any(|it| it.name == name);
            client.set_password(&context, &name, &password).await?;
            tell(&match existed {
                true => format!("replaced the password of user {name}; its API tokens and sessions have ended"),
                false => format!("created user {name}"),
            });
            if password_stdin {
                Ok(())
            } else {
                print_line(password.expose())
            }
        }
        Verb::Delete { name, confirm } => {
            let found = client
                .list_users(&context)
                .await?
                .into_iter()
                .find(|it| it.name == name);
            let user = found.with_context(|| format!("user {name} does not exist"))?;
            confirm.confirm(&format!("deleting user {name}"))?;
            client.delete_user(&context, &user).await?;
            tell(&format!(
                "deleted user {name}; remove its ACLs to end the access of its open connections, processors and pipelines"
            ));
            Ok(())
        }
        Verb::List { output } => {
            let users = client.list_users(&context).await?.into_iter();
            let rows = Vec::from_iter(
                users.map(|it| (it.name, Vec::from_iter(it.algorithms.iter().map(|it| it.mechanism())))),
            );
            if output.is_json() {
                return print_json(
                    &rows
                        .iter()
                        .map(|(name, mechanisms)| json!({"name": name, "mechanisms": mechanisms}))
                        .collect(),
                );
            }
            Table::of(&rows)
                .column("USER", |(name, _)| name)
                .column("MECHANISMS", |(_, all)| joined(all, ", "))
                .print()
        }
    }
}

/// A byte order mark and the last line ending belong to the file, not to the password.
fn read_password() -> anyhow::Result<Secret> {
    let (input, mut text) = (std::io::stdin(), String::new());
    ensure!(
        !input.is_terminal(),
        "--password-stdin needs a file or a pipe, because a terminal would show the password"
    );
    input
        .take(2 * User::PASSWORD_BYTES_MAX as u64)
        .read_to_string(&mut text)
        .context("cannot read the password")?;
    let password = text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']);
    ensure!(User::is_valid_password(password), User::PASSWORD_RULE);
    Ok(Secret::new(password))
}
