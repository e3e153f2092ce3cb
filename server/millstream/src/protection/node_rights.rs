//! Checks that a node's own user may do what nodes do. The other nodes are assumed to log in as the same user, or as one with the same rights.

use std::net::Ipv4Addr;

use config::security::ClientAuth;
use model::{BrokerId, Fault, FaultCode};
use network::Gate;
use security::{CallContext, Operation, Principal, Resource};
use tracing::warn;

use super::Protection;

impl Protection {
    /// For a node that starts. It has no ACLs yet, so only `super.users` counts.
    pub(crate) fn warn_about_super_users(&self) {
        for (listener, user) in self.users_without_node_rights() {
            warn!(
                "super.users lacks {user}, as which this node logs in on listener {listener}; the nodes may refuse each other \
                 until it is listed on all of them"
            );
        }
    }

    /// For a cluster with other nodes.
    pub(crate) fn node_rights_fault(&self, broker: BrokerId) -> Option<Fault> {
        // ACLs grant nothing then, and that has its own fault.
        if self.authorizer.is_outdated(client::clock::monotonic()) {
            return None;
        }

        let (listener, user) = self.users_without_node_rights().pop()?;
        let detail = format!(
            "Broker {broker} logs in on listener {listener} as {user}, but itself refuses nodes with that user. It is not in \
             the broker's super.users, and lacks ClusterAction."
        );
        let remedy = format!("Add {user} to super.users on that broker, and restart it.");

        Some(Fault::of_cluster(FaultCode::UnauthorizedNodes, detail, remedy).caused_by(&[broker]))
    }

    /// Always true if certificates name no users on the listener.
    pub(super) fn has_node_rights(&self, gate: &Gate, subject: &str) -> bool {
        let Some(rules) = &gate.principal_rules else {
            return true;
        };
        rules
            .user_of(subject)
            .is_some_and(|user| self.may_act_as_node(Principal::user(&user)))
    }

    /// Each with the listener on which this node serves the others.
    fn users_without_node_rights(&self) -> Vec<(&str, Principal)> {
        if !self.settings.acls.as_ref().is_some_and(|acls| acls.is_enforced) {
            return Vec::new();
        }
        let names = &self.node.listeners;
        let roles = &self.node.roles;
        let of_controllers = names.controller_names.first().filter(|_| roles.controller);
        let of_brokers = roles.broker.then_some(&names.inter_broker_name);

        let mut found = Vec::new();
        for (listener, login) in [
            (of_controllers, &self.settings.controller_login),
            (of_brokers, &self.settings.broker_login),
        ] {
            let Some(listener) = listener else { continue };
            let user = match login {
                Some(login) => Some(Principal::user(&login.user)),
                None => self.user_without_sasl(listener),
            };
            let user = user.filter(|user| !self.may_act_as_node(user.clone()));
            found.extend(user.map(|user| (listener.as_str(), user)));
        }
        found
    }

    fn user_without_sasl(&self, listener: &str) -> Option<Principal> {
        let tls = self.settings.listeners.get(listener)?.tls.as_ref();
        if tls.is_none_or(|tls| tls.client_auth == ClientAuth::None) {
            return Some(CallContext::anonymous().principal);
        }

        let gate = self.gates.get(listener)?;
        let user = gate.principal_rules.as_ref()?.user_of(&gate.tls.as_ref()?.subject()?)?;
        Some(Principal::user(&user))
    }

    fn may_act_as_node(&self, user: Principal) -> bool {
        let caller = CallContext::new(user, (Ipv4Addr::LOCALHOST, 0).into());
        self.authorizer
            .grants(&caller, Operation::ClusterAction, Resource::Cluster)
    }
}
