//! The identity on whose behalf a request is made.

use std::fmt;
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;

use crate::limit::Limit;

/// A type and a name, as in Kafka (`User:ANONYMOUS`).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Principal {
    pub kind: Arc<str>,
    pub name: Arc<str>,
}

impl Principal {
    #[must_use]
    pub fn user(name: &str) -> Self {
        Principal {
            kind: "User".into(),
            name: name.into(),
        }
    }

    /// Reads `TYPE:NAME`.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        let (kind, name) = text.split_once(':')?;
        Some(Principal {
            kind: kind.into(),
            name: name.into(),
        })
    }

    /// The principal of an unauthenticated client.
    #[must_use]
    pub fn anonymous() -> Self {
        Principal::user("ANONYMOUS")
    }

    #[must_use]
    pub fn is_anonymous(&self) -> bool {
        (&*self.kind, &*self.name) == ("User", "ANONYMOUS")
    }
}

impl fmt::Display for Principal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.kind, self.name)
    }
}

/// How a caller has reached the node.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Interface {
    Kafka,
    Http,
    /// A task, on behalf of its owner.
    Processor,
}

impl Interface {
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Interface::Kafka => "kafka",
            Interface::Http => "http",
            Interface::Processor => "processor",
        }
    }
}

/// A caller.
#[derive(Clone, Debug)]
pub struct CallContext {
    pub principal: Principal,
    pub address: SocketAddr,
    pub interface: Interface,
    /// The id of the API token with which the caller has logged in.
    pub token: Option<u64>,
    /// That of the token.
    pub limit: Option<Arc<Limit>>,
    pub(crate) is_node: bool,
}

impl CallContext {
    #[must_use]
    pub fn new(principal: Principal, address: SocketAddr) -> Self {
        CallContext {
            principal,
            address,
            interface: Interface::Kafka,
            token: None,
            limit: None,
            is_node: false,
        }
    }

    #[must_use]
    pub fn via(self, interface: Interface) -> Self {
        CallContext { interface, ..self }
    }

    /// An unauthenticated caller on this machine.
    #[must_use]
    pub fn anonymous() -> Self {
        CallContext::new(Principal::anonymous(), (Ipv4Addr::LOCALHOST, 0).into())
    }

    /// The node itself, in its background work. It may do everything, and no connection or stored record yields it. Other nodes see
    /// the principal with which this node logs in to them.
    #[must_use]
    pub fn node() -> Self {
        CallContext {
            is_node: true,
            ..CallContext::anonymous()
        }
    }

    #[must_use]
    pub fn is_node(&self) -> bool {
        self.is_node
    }
}
