//! The caller of a request that one node forwards to another. The sender signs it with a key that the receiver gives only to nodes.
//!
//! The signature covers the target and the body, and the key expires. So a signature that was seen on a listener without TLS
//! serves for no other request, and not for long.

use std::net::SocketAddr;
use std::sync::Arc;

use axum::http::request::Parts;
use axum::http::{HeaderName, HeaderValue};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use client::CallContext;
use security::scram::{Algorithm, is_equal};
use security::{Interface, Limit, Principal, Right};
use serde::{Deserialize, Serialize};

/// `CLAIM.SIGNATURE`, both in base64. The claim is JSON.
pub(crate) const CALLER: HeaderName = HeaderName::from_static("x-millstream-caller");

/// What a node has signed.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Claim {
    pub(crate) body_bytes: usize,
    digest: String,
    address: SocketAddr,
    principal: String,
    token: Option<u64>,
    /// The limit of the caller's token.
    rights: Option<Vec<Right>>,
}

impl Claim {
    /// The caller, if this is the body that was signed.
    pub(crate) fn caller(self, body: &[u8]) -> Option<CallContext> {
        let mut caller = CallContext::new(Principal::parse(&self.principal)?, self.address).via(Interface::Http);
        caller.token = self.token;
        caller.limit = self.rights.map(|rights| Arc::new(Limit::new(rights)));
        (digest(body) == self.digest).then_some(caller)
    }
}

pub(crate) fn sign(key: &[u8], caller: &CallContext, head: &mut Parts, body: &[u8]) {
    let claim = Claim {
        body_bytes: body.len(),
        digest: digest(body),
        address: caller.address,
        principal: caller.principal.to_string(),
        token: caller.token,
        rights: caller.limit.as_ref().map(|it| it.rights().to_vec()),
    };
    let text = URL_SAFE_NO_PAD.encode(serde_json::to_vec(&claim).expect("a claim is JSON"));
    let value = HeaderValue::try_from(format!("{text}.{}", signature(key, &text, head)));
    head.headers.insert(CALLER, value.expect("base64 is valid in a header"));
}

pub(crate) fn verify(key: &[u8], head: &Parts) -> Option<Claim> {
    let (text, given) = head.headers.get(CALLER)?.to_str().ok()?.split_once('.')?;
    if !is_equal(signature(key, text, head).as_bytes(), given.as_bytes()) {
        return None;
    }
    serde_json::from_slice(&URL_SAFE_NO_PAD.decode(text).ok()?).ok()
}

fn digest(body: &[u8]) -> String {
    URL_SAFE_NO_PAD.encode(Algorithm::Sha256.sign(b"body", body))
}

fn signature(key: &[u8], claim: &str, head: &Parts) -> String {
    let signed = format!("{claim} {} {}", head.method, head.uri);
    URL_SAFE_NO_PAD.encode(Algorithm::Sha256.sign(key, signed.as_bytes()))
}

#[cfg(test)]
mod tests {
    use axum::http::Request;

    use super::*;

    #[test]
    fn a_signature_holds_for_one_key_one_target_and_one_body() {
        let caller = CallContext::new(Principal::user("CN=Zoë, O=a.b"), "[::1]:7".parse().unwrap());
        let mut head = Request::post("/a?b").body(()).unwrap().into_parts().0;
        sign(b"key", &caller, &mut head, b"body");
        let found = verify(b"key", &head).unwrap().caller(b"body").unwrap();
        assert_eq!((found.principal, found.address), (caller.principal, caller.address));
        assert!(verify(b"key", &head).unwrap().caller(b"Body").is_none());
        assert!(verify(b"other", &head).is_none());
        head.uri = "/a?c".parse().unwrap();
        assert!(verify(b"key", &head).is_none());
    }
}
