//! `acl allow|deny|remove|list|suggest`: manages the same entries as `kafka-acls`.

mod suggest;

use anyhow::ensure;
use clap::{Args, Subcommand};
use security::Operation;
use security::acl::{
    ALLOW, Acl, CLUSTER, CLUSTER_NAME, DENY, Filter, GROUP, Hosts, LITERAL, OPERATIONS, PREFIXED, RESOURCE_TYPES,
    TOPIC, TRANSACTIONAL_ID, WILDCARD, code_of, name_of,
};

use crate::options::{ClusterArgs, OutputArgs, Session};
use crate::output::{Table, cell, counted, print_json, tell};
use crate::time::time_argument;

const EXAMPLES: &str = "\
Examples:
  millstream acl allow billing --consumer --topic orders --group billing
  millstream acl allow shop --producer --topic 'shop-*'
  millstream acl allow monitor --operation Describe --cluster";

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Grant rights to a user.
    #[command(after_help = EXAMPLES)]
    Allow(Grant),
    /// Deny rights to a user, whatever other ACLs allow.
    Deny(Grant),
    /// Remove the ACLs that `allow` creates with the same arguments.
    Remove {
        #[command(flatten)]
        grant: Grant,
        /// Remove those of `deny` instead.
        #[arg(long)]
        deny: bool,
    },
    /// List ACLs.
    List {
        /// List only those of this user.
        #[arg(value_parser = principal)]
        user: Option<String>,
        #[command(flatten)]
        output: OutputArgs,
    },
    /// Print the commands that grant what only millstream.authorizer.mode=audit has allowed.
    Suggest {
        /// Use only the audit events from this time on.
        #[arg(long, value_name = "TIME", allow_hyphen_values = true, value_parser = time_argument)]
        since: Option<i64>,
    },
}

/// Who may do what.
#[derive(Args, Debug)]
pub struct Grant {
    /// User name, or * for all users.
    #[arg(value_parser = principal)]
    user: String,
    #[command(flatten)]
    rights: Rights,
    /// Only for clients at this IP address or in this CIDR block.
    #[arg(long, value_name = "ADDRESS", default_value = WILDCARD, value_parser = host)]
    host: String,
}

/// Operations on resources. Each resource can be repeated.
#[derive(Args, Debug)]
pub(crate) struct Rights {
    /// Topic. Here and for the other resources, a * at the end makes the name a prefix.
    #[arg(long, value_name = "NAME")]
    topic: Vec<String>,
    /// Consumer group.
    #[arg(long, value_name = "NAME")]
    group: Vec<String>,
    /// Transactional ID.
    #[arg(long, value_name = "ID")]
    transactional_id: Vec<String>,
    /// The cluster itself.
    #[arg(long)]
    cluster: bool,
    /// Read on the topics and the groups.
    #[arg(long, requires_all = ["topic", "group"], conflicts_with = "cluster")]
    consumer: bool,
    /// Write on the topics and the transactional IDs.
    #[arg(long, requires = "topic", conflicts_with = "cluster")]
    producer: bool,
    /// Operations on all the given resources, separated by commas, such as Read,Describe or All.
    #[arg(long, value_name = "OPERATION", value_delimiter = ',', value_parser = operation)]
    operation: Vec<i8>,
}

fn principal(text: &str) -> Result<String, String> {
    match text.strip_prefix("User:").unwrap_or(text) {
        "" => Err("expected a user name".to_owned()),
        name => Ok(format!("User:{name}")),
    }
}

fn operation(text: &str) -> Result<i8, String> {
    code_of(&OPERATIONS, text).ok_or_else(|| format!("expected one of {}", OPERATIONS.join(", ")))
}

/// An ACL with a host name would never apply.
fn host(text: &str) -> Result<String, String> {
    Hosts::parse(text)
        .map(|_| text.to_owned())
        .ok_or_else(|| "expected an IP address, a CIDR block or *".to_owned())
}

impl Grant {
    fn acls(&self, permission: i8) -> anyhow::Result<Vec<Acl>> {
        self.rights.acls(&self.user, &self.host, permission)
    }
}

impl Rights {
    pub(crate) fn is_given(&self) -> bool {
        let names = [&self.topic, &self.group, &self.transactional_id];
        self.cluster || !self.operation.is_empty() || names.iter().any(|it| !it.is_empty())
    }

    pub(crate) fn acls(&self, principal: &str, host: &str, permission: i8) -> anyhow::Result<Vec<Acl>> {
        let cluster = Vec::from_iter(self.cluster.then(|| CLUSTER_NAME.to_owned()));
        let (read, write) = (
            self.consumer.then_some(Operation::Read),
            self.producer.then_some(Operation::Write),
        );
        let mut acls = Vec::new();
        for (resource_type, names, implied) in [
            (TOPIC, &self.topic, [read, write]),
            (GROUP, &self.group, [read, None]),
            (TRANSACTIONAL_ID, &self.transactional_id, [None, write]),
            (CLUSTER, &cluster, [None, None]),
        ] {
            let operations = Vec::from_iter(
                implied
                    .into_iter()
                    .flatten()
                    .map(Operation::code)
                    .chain(self.operation.iter().copied()),
            );
            for name in names {
                let prefix = name.strip_suffix('*').filter(|it| !it.is_empty());
                ensure!(
                    !operations.is_empty(),
                    "no right is given for {name}: add --consumer, --producer or --operation"
                );
                ensure!(
                    name == WILDCARD || !prefix.unwrap_or(name).contains('*'),
                    "{name}: a * can stand only at the end"
                );
                acls.extend(operations.iter().map(|operation| Acl {
                    resource_type,
                    name: prefix.unwrap_or(name).into(),
                    pattern_type: if prefix.is_some() { PREFIXED } else { LITERAL },
                    principal: principal.into(),
                    host: host.into(),
                    operation: *operation,
                    permission,
                }));
            }
        }
        ensure!(
            !acls.is_empty(),
            "name a resource with --topic, --group, --transactional-id or --cluster"
        );
        acls.sort();
        acls.dedup();
        Ok(acls)
    }
}

pub(crate) async fn run(cluster: &ClusterArgs, verb: Verb) -> anyhow::Result<()> {
    let Session { client, context } = cluster.connect().await?;
    let added = match verb {
        Verb::Allow(grant) => grant.acls(ALLOW)?,
        Verb::Deny(grant) => grant.acls(DENY)?,
        Verb::Remove { grant, deny } => {
            let wanted = grant.acls(if deny { DENY } else { ALLOW })?;
            let mut found = client.list_acls(&context, &Filter::EVERYTHING).await?;
            found.retain(|it| wanted.contains(it));
            ensure!(
                !found.is_empty(),
                "no such ACL exists; see `millstream acl list`, or override a wider one with `millstream acl deny`"
            );
            client.delete_acls(&context, &found).await?;
            tell(&format!("removed {}", counted(found.len(), "ACL")));
            return table(&found);
        }
        Verb::Suggest { since } => return suggest::run(&Session { client, context }, since).await,
        Verb::List { user, output } => {
            let filter = Filter {
                principal: user.map(Into::into),
                ..Filter::EVERYTHING
            };
            let found = client.list_acls(&context, &filter).await?;
            return if output.is_json() {
                print_json(&found.iter().map(Acl::document).collect())
            } else {
                table(&found)
            };
        }
    };
    client.create_acls(&context, &added).await?;
    table(&added)
}

fn table(acls: &[Acl]) -> anyhow::Result<()> {
    Table::of(acls)
        .column("PRINCIPAL", |it| &it.principal)
        .column("PERMISSION", Acl::permission_name)
        .column("OPERATION", |it| cell(name_of(&OPERATIONS, it.operation)))
        .column("RESOURCE", |it| cell(name_of(&RESOURCE_TYPES, it.resource_type)))
        .column("NAME", |it| {
            format!("{}{}", it.name, if it.pattern_type == PREFIXED { "*" } else { "" })
        })
        .column("HOST", |it| &it.host)
        .print()
}
