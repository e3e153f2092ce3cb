//! Gives a peer the leader's address for the listener that the peer uses.
//!
//! Raft knows only this node's first controller listener. While a cluster moves to another one, such as one with TLS, a peer could not
//! connect to that address.

use metadata::image::Image;
use protocol::Response;

/// An address that the leader has not registered for `listener` is left out. The peer then looks in its own set of voters.
pub(super) fn translate(response: &mut Response, image: &Image, listener: &str) {
    let endpoint = |id: i32| {
        let controller = image.cluster.controllers.values().find(|it| it.id.get() == id)?;
        controller
            .endpoints
            .iter()
            .find(|it| it.name.eq_ignore_ascii_case(listener))
    };
    macro_rules! by_api {
        ($($api:ident),+) => {
            match response {
                $(Response::$api(it) => it.node_endpoints.retain_mut(|node| {
                    let found = endpoint(node.node_id);
                    found.map(|it| (node.host, node.port) = (it.host.clone(), it.port.into())).is_some()
                }),)+
                _ => {}
            }
        };
    }
    by_api!(Vote, BeginQuorumEpoch, EndQuorumEpoch, Fetch, FetchSnapshot);
}
