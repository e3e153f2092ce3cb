//! Builds a node's TLS, logins and authorizer from its settings, and keeps them up to date.

mod certificates;
mod node_rights;
mod token_keys;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use anyhow::Context;
use config::security::{
    HTTP_LISTENER, HttpAuthentication, HttpSecurity, ListenerSecurity, Login, OAuthSettings, SecuritySettings,
};
use config::{BrokerConfigs, BrokerSettings};
use gateway::{Figure, Logins, SignOn};
use model::{BrokerId, Fault, FaultCode, Timestamp};
use network::security_configs::SecuredListeners;
use network::{Connector, Gate, TokenVerifier};
use security::acl::Hosts;
use security::audit::Audit;
use security::scram::{Algorithm, Credential, salt_from};
use security::{Accounts, Authorizer, Principal, PrincipalRules, StandardPolicy};
use tls::{Tls, Usage};
use tokio::time::sleep;
use tracing::{info, warn};

use crate::dynamic_configs::DynamicConfigs;
use token_keys::TokenKeys;

pub(crate) const RELOAD_INTERVAL: Duration = Duration::from_secs(10);
const ACLS_REMEDY: &str = "Set authorizer.class.name and super.users on that broker as on the others, and restart it. If the \
    cluster is meant to be open, delete the ACLs while its nodes have an authorizer.";
const LEASE_REMEDY: &str = "Check its connection to the controllers and the free space for its metadata log. Without a quorum, \
    start a majority of the brokers. It then serves all users again by itself.";
const CERTIFICATE_REMEDY: &str = "Replace the store's file with a valid one. The node loads it within 10 seconds. Do this \
    before the node restarts. Clients need a renewed authority too.";

pub(crate) struct Protection {
    pub(crate) settings: SecuritySettings,
    pub(crate) authorizer: Authorizer,
    pub(crate) accounts: Accounts,
    pub(crate) to_brokers: Connector,
    pub(crate) to_controllers: Connector,
    pub(crate) http_logins: Logins,
    /// The settings that the node started with.
    node: BrokerSettings,
    /// By listener name.
    gates: BTreeMap<String, Arc<Gate>>,
    token_keys: Vec<Arc<TokenKeys>>,
    /// Why the last reload has kept earlier stores, by listener name.
    reload_failures: Mutex<BTreeMap<String, String>>,
}

impl Protection {
    /// Reads the stores, and fails if one cannot be used.
    pub(crate) fn load(settings: SecuritySettings, node: &BrokerSettings) -> anyhow::Result<Self> {
        let (accounts, mut token_keys, mut gates) = (Accounts::default(), Vec::new(), BTreeMap::new());
        for (name, listener) in &settings.listeners {
            let gate = load_gate(listener, &accounts, &mut token_keys).with_context(|| format!("listener {name}"))?;
            gates.insert(name.clone(), Arc::new(gate));
        }
        let connector = |listener: &str, login: Option<Login>| {
            Connector::new(gates.get(listener).and_then(|it| it.tls.clone()), login)
        };
        let controller = node.listeners.controller_names.first().map_or("", String::as_str);
        let proxies = settings.http.trusted_proxies.iter().map(|it| {
            Hosts::parse(it)
                .with_context(|| format!("millstream.http.trusted.proxies: {it} is no IP address or CIDR block"))
        });
        // A node without HTTPS of its own can still verify the others with the certificates between brokers.
        let between_brokers = &node.listeners.inter_broker_name;
        let trusting = if gates.contains_key(HTTP_LISTENER) {
            HTTP_LISTENER
        } else {
            between_brokers
        };
        let mut authorizer = settings.acls.as_ref().map_or(Authorizer::OPEN, |acls| {
            if !acls.is_enforced {
                warn!(
                    "millstream.authorizer.mode=audit: every caller may do everything, and denials are only recorded"
                );
            }
            let policy = StandardPolicy {
                accounts: accounts.clone(),
                super_users: acls.super_users.iter().filter_map(|it| Principal::parse(it)).collect(),
                allows_without_acls: acls.allows_without_acls,
            };
            let audit = Audit::new(node.node_id, tls::random(), client::clock::now);
            Authorizer::audited(policy, Arc::new(audit), acls.is_enforced)
        });
        if checks_passwords(&settings) {
            authorizer = authorizer.with_logins(accounts.clone(), trusted_users(&settings));
        }
        let jwts = verifier(settings.http.oauth.as_ref(), &mut token_keys)?;
        let http_logins = Logins {
            sign_on: sign_on(&settings.http, jwts.clone())?,
            authorizer: authorizer.clone(),
            authentication: settings.http.authentication,
            has_public_metrics: settings.http.has_public_metrics,
            trusted_proxies: proxies.collect::<anyhow::Result<_>>()?,
            accounts: accounts.clone(),
            jwts,
            to_other_nodes: connector(trusting, None),
        };
        Ok(Protection {
            to_brokers: connector(between_brokers, settings.broker_login.clone()),
            to_controllers: connector(controller, settings.controller_login.clone()),
            settings,
            authorizer,
            accounts,
            http_logins,
            node: node.clone(),
            gates,
            token_keys,
            reload_failures: Mutex::default(),
        })
    }

    pub(crate) fn gate(&self, listener: &str) -> Arc<Gate> {
        self.gates[listener].clone()
    }

    /// The credentials of `millstream.bootstrap.scram`.
    pub(crate) fn first_users(&self) -> Vec<(String, Credential)> {
        let users = self.settings.first_users.iter().filter_map(|user| {
            let (algorithm, salt) = (
                Algorithm::from_mechanism(user.mechanism.name())?,
                salt_from(&tls::random()),
            );
            let salted = algorithm.salt_password(user.password.expose().as_bytes(), &salt, user.iterations);
            Some((
                user.name.clone(),
                Credential::new(algorithm, &salted, &salt, user.iterations),
            ))
        });
        users.collect()
    }

    pub(crate) fn figures(&self) -> impl Iterator<Item = Figure> {
        let dropped = self.authorizer.audit().map(|audit| {
            let help = "Audit events that were not recorded, because there were too many.";
            Figure::counter("millstream_audit_events_dropped_total", help, audit.dropped())
        });
        self.certificate_figures().into_iter().chain(dropped)
    }

    pub(crate) fn faults(&self, broker: BrokerId, now: Timestamp) -> Vec<Fault> {
        let fault = |code, detail: String, remedy: &str| Fault::of_cluster(code, detail, remedy).caused_by(&[broker]);
        let mut faults = Vec::new();
        if !self.authorizer.has_policy() && self.accounts.has_acls() {
            let detail = format!("The cluster has ACLs, but broker {broker} has no authorizer and allows everything.");
            faults.push(fault(FaultCode::UnenforcedAcls, detail, ACLS_REMEDY));
        }
        if self.authorizer.is_outdated(client::clock::monotonic()) {
            let detail = format!(
                "Broker {broker} cannot follow the controllers, so its users and ACLs may be out of date. It serves only super users."
            );
            faults.push(fault(FaultCode::OutdatedAcls, detail, LEASE_REMEDY));
        }
        let causes = self.certificate_troubles(now);
        if !causes.is_empty() {
            let detail = format!("On broker {broker}, {}.", causes.join("; "));
            faults.push(fault(FaultCode::Certificate, detail, CERTIFICATE_REMEDY));
        }
        faults
    }

    pub(crate) fn fetch_token_keys(&self) {
        for keys in &self.token_keys {
            let is_for_http = self.settings.http.oauth.as_ref() == Some(&keys.settings);
            let sign_on = self.http_logins.sign_on.clone().filter(|_| is_for_http);
            tokio::spawn(keys.clone().follow(sign_on));
        }
    }

    /// Applies changed files and dynamic values until the controller stops. What cannot be used changes nothing. A worker has no `changes`.
    pub(crate) async fn follow(self: Arc<Self>, mut changes: Option<DynamicConfigs>) {
        if self
            .settings
            .listeners
            .values()
            .all(|it| it.tls.is_none() && it.sasl.is_none())
        {
            return;
        }
        let mut wanted = Arc::new(self.settings.clone());
        loop {
            tokio::select! {
                () = sleep(RELOAD_INTERVAL) => {}
                Some(changed) = async { Some(changes.as_mut()?.next().await) } => match changed.map(|it| SecuritySettings::resolve(&it, &self.node)) {
                    Some(Ok(settings)) => wanted = Arc::new(settings),
                    Some(Err(error)) => warn!(%error, "ignoring the dynamic security settings"),
                    None => return,
                },
            }
            let (protection, settings) = (self.clone(), wanted.clone());
            let failed = tokio::task::spawn_blocking(move || protection.reload(&settings))
                .await
                .unwrap_or_default();
            let mut failures = self.reload_failures.lock().unwrap_or_else(PoisonError::into_inner);
            for (_, failure) in failed
                .iter()
                .filter(|(name, failure)| failures.get(*name) != Some(failure))
            {
                warn!("{failure}");
            }
            *failures = failed;
        }
    }

    /// Returns what has failed, by listener name.
    fn reload(&self, settings: &SecuritySettings) -> BTreeMap<String, String> {
        let mut failures = BTreeMap::new();
        for (name, gate) in &self.gates {
            let Some(wanted) = settings.listeners.get(name) else {
                continue;
            };
            if let Some(sasl) = &wanted.sasl {
                gate.sasl.store(Some(Arc::new(sasl.clone())));
            }
            let has_node_rights = |subject: &str| self.has_node_rights(gate, subject);
            let usage = self.usage(name, &has_node_rights);
            match gate.tls.as_ref().map(|tls| tls.reload(wanted.tls.as_ref(), &usage)) {
                Some(Ok(true)) => info!(listener = name, "loaded new TLS stores"),
                Some(Err(error)) => {
                    failures.insert(
                        name.clone(),
                        format!("listener {name} keeps its earlier certificates: {error}"),
                    );
                }
                _ => {}
            }
        }
        failures
    }

    fn usage<'a>(&self, listener: &str, has_node_rights: &'a dyn Fn(&str) -> bool) -> Usage<'a> {
        let all = &self.node.listeners;
        let is_to_controllers = all.controller_names.first().is_some_and(|name| name == listener);
        let is_between_brokers = self.node.roles.broker && all.inter_broker_name == listener;

        let advertised = all.advertised.iter().chain(&all.advertised_controller);
        let advertised = advertised
            .filter(|endpoint| endpoint.name == listener)
            .map(|endpoint| &endpoint.address);
        let voters = self.node.quorum.voters.iter();
        let as_voter = voters
            .filter(|voter| is_to_controllers && voter.id == self.node.node_id)
            .map(|voter| &voter.address);

        Usage {
            is_served: self.node.roles.controller || !is_to_controllers,
            is_between_nodes: is_to_controllers || is_between_brokers,
            hosts: advertised.chain(as_voter).map(|address| address.host.clone()).collect(),
            has_node_rights,
        }
    }
}

impl SecuredListeners for Protection {
    fn try_configs(&self, configs: &BrokerConfigs, keys: &[String]) -> Result<(), Box<dyn std::error::Error>> {
        let settings = SecuritySettings::resolve(configs, &self.node)?;

        for (name, gate) in &self.gates {
            let prefix = format!("listener.name.{}.", name.to_ascii_lowercase());
            let applies = |key: &String| key.starts_with("ssl.") || key.to_ascii_lowercase().starts_with(&prefix);
            let Some((tls, wanted)) = gate.tls.as_ref().zip(settings.listeners.get(name)) else {
                continue;
            };

            if keys.iter().any(applies) {
                let has_node_rights = |subject: &str| self.has_node_rights(gate, subject);
                tls.try_reload(wanted.tls.as_ref(), &self.usage(name, &has_node_rights))
                    .map_err(|error| format!("listener {name}: {error}"))?;
            }
        }
        Ok(())
    }
}

/// Whether callers can log in as the users of the cluster's metadata.
fn checks_passwords(settings: &SecuritySettings) -> bool {
    let all = settings.listeners.values().filter_map(|it| it.sasl.as_ref());
    let mut served = all.flat_map(|it| &it.mechanisms);
    settings.http.authentication != HttpAuthentication::None
        || served.any(|it| Algorithm::from_mechanism(it.mechanism.name()).is_some())
}

/// The super users, and the users as which the nodes log in to each other.
fn trusted_users(settings: &SecuritySettings) -> Vec<Principal> {
    let super_users = settings.acls.iter().flat_map(|it| &it.super_users);
    let nodes = settings.broker_login.iter().chain(&settings.controller_login);
    let nodes = nodes.map(|it| Principal::user(&it.user));
    nodes.chain(super_users.filter_map(|it| Principal::parse(it))).collect()
}

fn load_gate(
    listener: &ListenerSecurity,
    accounts: &Accounts,
    token_keys: &mut Vec<Arc<TokenKeys>>,
) -> anyhow::Result<Gate> {
    let rules = PrincipalRules::parse(&listener.principal_rules).map_err(anyhow::Error::msg);
    // With SASL, the login names the user.
    let uses_rules = listener.tls.is_some() && listener.sasl.is_none();
    Ok(Gate {
        tls: listener.tls.as_ref().map(Tls::load).transpose()?.map(Arc::new),
        principal_rules: uses_rules
            .then_some(rules)
            .transpose()
            .context("ssl.principal.mapping.rules")?,
        sasl: listener.sasl.clone().map(Arc::new).into(),
        accounts: accounts.clone(),
        tokens: verifier(listener.sasl.as_ref().and_then(|it| it.oauth.as_ref()), token_keys)?,
    })
}

fn sign_on(http: &HttpSecurity, jwts: Option<Arc<TokenVerifier>>) -> anyhow::Result<Option<Arc<SignOn>>> {
    let (Some(client), Some(oauth), Some(jwts)) = (&http.oidc, &http.oauth, jwts) else {
        return Ok(None);
    };
    let connector = token_keys::connector(oauth).context("the trust store for the identity provider")?;
    Ok(Some(Arc::new(SignOn::new(
        client.clone(),
        oauth.issuer.clone(),
        connector,
        jwts,
    ))))
}

/// Listeners with the same settings share their keys.
fn verifier(
    settings: Option<&OAuthSettings>,
    all: &mut Vec<Arc<TokenKeys>>,
) -> anyhow::Result<Option<Arc<TokenVerifier>>> {
    let Some(settings) = settings else { return Ok(None) };
    if !all.iter().any(|it| it.settings == *settings) {
        all.push(Arc::new(
            TokenKeys::load(settings).context("sasl.oauthbearer.jwks.endpoint.url")?,
        ));
    }
    Ok(all
        .iter()
        .find(|it| it.settings == *settings)
        .map(|it| it.verifier.clone()))
}
