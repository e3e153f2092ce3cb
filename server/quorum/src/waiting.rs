//! Says why a node does not follow or lead its quorum.

use std::collections::BTreeMap;
use std::error::Error;

use model::ErrorCode;
use network::CallError;
use protocol::Response;
use raft::Address;
use storage::Disk;

use crate::node::Node;

/// The maximum number of addresses whose failure is remembered.
const FAILURES_MAX: usize = 64;

/// Why the last request to each controller failed.
#[derive(Default)]
pub(crate) struct Failures(BTreeMap<Address, String>);

impl Failures {
    pub(crate) fn note(&mut self, address: Address, outcome: &Result<Response, CallError>) {
        self.0.remove(&address);
        let failure = match outcome {
            Err(error) => {
                let cause = error.source().map(|cause| format!(": {cause}")).unwrap_or_default();
                format!("{error}{cause}")
            }
            Ok(response) if is_denied(response) => {
                format!("{address} refuses this node, whose user is missing from its super.users")
            }
            Ok(_) => return,
        };

        if self.0.len() >= FAILURES_MAX {
            self.0.pop_first();
        }
        self.0.insert(address, failure);
    }

    /// `None` if the node takes part in a working quorum.
    pub(crate) fn explain<D: Disk>(&self, node: &Node<D>) -> Option<String> {
        if node.waits_for_space() {
            return Some("waiting for free space: the disk of the metadata log is full".to_owned());
        }

        let unlisted = node.raft().unlisted_voters(node.log());
        if !unlisted.is_empty() {
            let ids: Vec<String> = unlisted.iter().map(ToString::to_string).collect();
            return Some(format!(
                "waiting for the addresses of the other voters ({}): the configuration has none of those in the metadata log, as in a \
                 copy of another cluster; list all voters in controller.quorum.voters, or make this node the only one with \
                 `millstream cluster recover`",
                ids.join(", ")
            ));
        }

        let state = |address: &Address| match self.0.get(address) {
            Some(failure) => failure.clone(),
            None if node.raft().is_foreign(address) => format!("{address} belongs to another cluster or founding"),
            None => format!("{address} knows no working leader"),
        };
        let states: Vec<String> = node.raft().awaited(node.log()).iter().map(state).collect();
        (!states.is_empty()).then(|| format!("waiting for other controllers: {}", states.join("; ")))
    }
}

fn is_denied(response: &Response) -> bool {
    let code = match response {
        Response::Fetch(response) => response.error_code,
        Response::FetchSnapshot(response) => response.error_code,
        Response::Vote(response) => response.error_code,
        Response::BeginQuorumEpoch(response) => response.error_code,
        _ => return false,
    };
    code == ErrorCode::ClusterAuthorizationFailed.code()
}
