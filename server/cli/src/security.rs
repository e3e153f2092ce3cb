//! `security init`: writes the certificates and the configuration of a cluster with TLS, logins and ACLs.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, File};
use std::io::{ErrorKind, Write};
use std::net::IpAddr;
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use clap::Subcommand;
use client::admin::User;
use model::{Secret, Uuid};
use serde_json::{Value, json};
use tls::authority::Authority;

use crate::output::{joined, tell};

/// All nodes are one principal, so a new node needs no change on the others.
const NODE_NAME: &str = "millstream-node";
const VOTERS_MAX: usize = 5;
const HOST_BYTES_MAX: usize = 253;
const SECRET_MODE: u32 = 0o600;
const PUBLIC_MODE: u32 = 0o644;

const EXAMPLES: &str = "\
Examples:
  millstream security init secure
  millstream security init secure --node kafka-1.example.com --node kafka-2.example.com --node kafka-3.example.com";

#[derive(Subcommand, Debug)]
pub enum Verb {
    /// Create a certificate authority, a folder for each node, and the login of the super user `admin`.
    ///
    /// Repeating the command renews all certificates and adds brokers. It keeps the password and every properties file.
    #[command(after_help = EXAMPLES)]
    Init {
        /// Directory to write to. Keep it private: it holds the authority's key.
        #[arg(value_name = "DIR")]
        directory: PathBuf,
        /// Host name or IP address of a node. Repeat it for each node. Default: localhost.
        #[arg(long = "node", value_name = "HOST", value_parser = host)]
        nodes: Vec<String>,
    },
}

fn host(text: &str) -> Result<String, String> {
    let is_label = |label: &str| !label.is_empty() && label.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'-');
    match text.parse::<IpAddr>() {
        Ok(ip) if ip.is_unspecified() => Err("expected an address that clients can connect to".to_owned()),
        Ok(ip) => Ok(ip.to_string()),
        Err(_) if text.len() <= HOST_BYTES_MAX && text.split('.').all(is_label) => Ok(text.to_ascii_lowercase()),
        Err(_) => Err("expected a host name or an IP address, without a port".to_owned()),
    }
}

/// What a later run must know. It is kept in `cluster.json`.
struct Cluster {
    id: String,
    /// A node's id is its position, from 1.
    hosts: Vec<String>,
    /// The first nodes are the controllers.
    voters: usize,
}

pub fn run(Verb::Init { directory, nodes }: Verb) -> anyhow::Result<()> {
    let mut named = BTreeSet::new();
    if let Some(repeated) = nodes.iter().find(|node| !named.insert(*node)) {
        bail!(
            "--node {repeated} is given twice, but each node needs an address of its own; on one machine, use 127.0.0.1, \
             127.0.0.2 and so on"
        );
    }

    let created = DirBuilder::new().recursive(true).mode(0o700).create(&directory);
    created.with_context(|| format!("cannot create {}", directory.display()))?;
    let path = |name: &str| directory.join(name);
    let (cluster, now) = (Cluster::open(&path("cluster.json"), nodes)?, client::clock::now());
    let mut authority = match (read(&path("ca.pem"))?, read(&path("ca.key"))?) {
        (Some(certificate), Some(key)) => Authority::open(&certificate, &Secret::new(key))?,
        (certificate, _) => {
            ensure!(
                certificate.is_none(),
                "{} is missing, so no certificate can be issued",
                path("ca.key").display()
            );
            let authority = Authority::new(&format!("Millstream {}", cluster.id), now)?;
            replace(&path("ca.key"), authority.key().expose(), SECRET_MODE)?;
            replace(&path("ca.pem"), authority.certificate(), PUBLIC_MODE)?;
            authority
        }
    };
    if authority.needs_renewal(now) {
        authority = authority.renewed(now)?;
        replace(&path("ca.pem"), authority.certificate(), PUBLIC_MODE)?;
        tell(
            "The authority's certificate is renewed. Give the new ca.pem to all nodes and clients before the old one expires.",
        );
    }
    create(&path("admin.password"), User::new_password().expose())?;
    let password = read(&path("admin.password"))?.unwrap_or_default();
    let state = json!({"id": cluster.id, "hosts": cluster.hosts, "voters": cluster.voters});
    replace(&path("cluster.json"), &state.to_string(), PUBLIC_MODE)?;
    for (index, host) in cluster.hosts.iter().enumerate() {
        let folder = std::path::absolute(path(host))?;
        fs::create_dir_all(&folder).with_context(|| format!("cannot create {}", folder.display()))?;
        let names = Vec::from_iter(BTreeSet::from([host, "localhost", "127.0.0.1"].map(str::to_owned)));
        replace(
            &folder.join("node.pem"),
            authority.issue(NODE_NAME, &names, now)?.expose(),
            SECRET_MODE,
        )?;
        replace(&folder.join("ca.pem"), authority.certificate(), PUBLIC_MODE)?;
        create(
            &folder.join("server.properties"),
            &cluster.server_properties(index, &folder, password.trim()),
        )?;
    }
    create(
        &path("admin.properties"),
        &cluster.admin_properties(authority.certificate(), password.trim()),
    )?;
    let starts = cluster
        .hosts
        .iter()
        .map(|host| format!("  millstream serve {}", path(host).join("server.properties").display()));
    let copy = if cluster.hosts == ["localhost"] {
        ""
    } else {
        "Copy each node's folder to the same path on its host. "
    };
    tell(&format!(
        "The certificates are new. {copy}Start each node that does not run yet:\n{}\n\
         Commands log in with --command-config {}. The password of `admin` is in {}.",
        joined(starts, "\n"),
        path("admin.properties").display(),
        path("admin.password").display()
    ));
    Ok(())
}

impl Cluster {
    fn open(path: &Path, nodes: Vec<String>) -> anyhow::Result<Self> {
        let parse = |text: String| {
            let state: Value = serde_json::from_str(&text).ok()?;
            Some(Cluster {
                id: state["id"].as_str()?.to_owned(),
                hosts: state["hosts"]
                    .as_array()?
                    .iter()
                    .map(|it| host(it.as_str()?).ok())
                    .collect::<Option<_>>()?,
                voters: state["voters"].as_u64()?.try_into().ok().filter(|it| *it > 0)?,
            })
        };
        let known = read(path)?.map(|text| parse(text).with_context(|| format!("{} is damaged", path.display())));
        let mut cluster = known.transpose()?.unwrap_or_else(|| {
            let mut id = [0; 16];
            id.copy_from_slice(&tls::random()[..16]);
            // An id that begins with a dash would look like an option.
            id[0] &= 0x7f;
            Cluster {
                id: Uuid::from_bytes(id).to_string(),
                hosts: Vec::new(),
                voters: 0,
            }
        });
        for node in nodes {
            if !cluster.hosts.contains(&node) {
                cluster.hosts.push(node);
            }
        }
        if cluster.hosts.is_empty() {
            cluster.hosts.push("localhost".to_owned());
        }
        let is_local = |host: &String| host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback());
        ensure!(
            cluster.hosts.iter().all(is_local) || !cluster.hosts.iter().any(is_local),
            "the other nodes could not reach a node at a loopback address: use a new directory, and name each node's host"
        );
        if cluster.voters == 0 {
            // An even number of voters survives no more failures than the odd number below it.
            cluster.voters = (cluster.hosts.len().min(VOTERS_MAX) - 1) / 2 * 2 + 1;
        }
        Ok(cluster)
    }

    fn server_properties(&self, index: usize, folder: &Path, password: &str) -> String {
        let (host, is_voter) = (in_url(&self.hosts[index]), index < self.voters);
        let bound = match &*self.hosts[index] {
            "localhost" => "127.0.0.1",
            address if address.parse::<IpAddr>().is_ok() => &host,
            _ => "0.0.0.0",
        };
        let voters = self
            .hosts
            .iter()
            .take(self.voters)
            .zip(1..)
            .map(|(host, id)| format!("{id}@{}:9093", in_url(host)));
        let (roles, controller, first_user) = match is_voter {
            true => (
                "broker,controller",
                format!(",CONTROLLER://{bound}:9093"),
                format!(
                    "# It counts only when the cluster is founded, and can be removed afterwards.\nmillstream.bootstrap.scram=SCRAM-SHA-512=[name=admin,password={password}]\n"
                ),
            ),
            false => ("broker", String::new(), String::new()),
        };
        // Without it, a controller that is not among the listed voters would advertise a name that its certificate lacks.
        let advertised_controller = controller.replace(bound, &host);
        let (id, voters, replicas) = (index + 1, joined(voters, ","), self.hosts.len().min(3));
        let (cluster_id, in_sync, folder) = (&self.id, replicas / 3 + 1, escaped(&folder.to_string_lossy()));
        format!(
            "node.id={id}
process.roles={roles}
millstream.cluster.id={cluster_id}
controller.quorum.voters={voters}
log.dirs={folder}/data/log
default.replication.factor={replicas}
offsets.topic.replication.factor={replicas}
transaction.state.log.replication.factor={replicas}
share.coordinator.state.topic.replication.factor={replicas}
min.insync.replicas={in_sync}
transaction.state.log.min.isr={in_sync}
share.coordinator.state.topic.min.isr={in_sync}

listeners=CLIENTS://{bound}:9092,NODES://{bound}:9094{controller}
advertised.listeners=CLIENTS://{host}:9092,NODES://{host}:9094{advertised_controller}
listener.security.protocol.map=CLIENTS:SASL_SSL,NODES:SSL,CONTROLLER:SSL
inter.broker.listener.name=NODES
controller.listener.names=CONTROLLER
millstream.http.listeners=https://{bound}:8080
millstream.open.listeners=refuse

ssl.keystore.type=PEM
ssl.keystore.location={folder}/node.pem
ssl.truststore.type=PEM
ssl.truststore.location={folder}/ca.pem
ssl.client.auth=required
sasl.enabled.mechanisms=SCRAM-SHA-512,SCRAM-SHA-256

authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
super.users=User:admin;User:CN={NODE_NAME}
{first_user}"
        )
    }

    fn admin_properties(&self, certificate: &str, password: &str) -> String {
        let servers = joined(self.hosts.iter().map(|host| format!("{}:9092", in_url(host))), ",");
        let certificate = joined(certificate.lines(), "\\n\\\n  ");
        format!(
            "bootstrap.servers={servers}
security.protocol=SASL_SSL
sasl.mechanism=SCRAM-SHA-512
sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username=\"admin\" password=\"{password}\";
ssl.truststore.type=PEM
ssl.truststore.certificates={certificate}
"
        )
    }
}

fn in_url(host: &str) -> String {
    if host.contains(':') {
        format!("[{host}]")
    } else {
        host.to_owned()
    }
}

/// For a value in a properties file.
fn escaped(text: &str) -> String {
    text.replace('\\', "\\\\").replace('\n', "\\n").replace('\r', "\\r")
}

fn read(path: &Path) -> anyhow::Result<Option<String>> {
    match fs::read_to_string(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        text => text
            .map(Some)
            .with_context(|| format!("cannot read {}", path.display())),
    }
}

/// Writes a secret file unless it exists.
fn create(path: &Path, text: &str) -> anyhow::Result<()> {
    if path.exists() {
        Ok(())
    } else {
        replace(path, text, SECRET_MODE)
    }
}

/// A running node never reads half a file.
fn replace(path: &Path, text: &str, mode: u32) -> anyhow::Result<()> {
    let draft = path.with_added_extension("new");
    let write = || {
        // A draft that was left behind may have another mode.
        drop(fs::remove_file(&draft));
        let mut file = File::options().write(true).create_new(true).mode(mode).open(&draft)?;
        file.write_all(text.as_bytes())?;
        file.sync_all()?;
        fs::rename(&draft, path)
    };
    write().with_context(|| format!("cannot write {}", path.display()))
}
