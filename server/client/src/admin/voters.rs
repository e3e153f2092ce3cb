//! Describes the controller quorum, and adds and removes its voters (KIP-853).

use std::time::Duration;

use bytes::Bytes;
use model::{BrokerId, ErrorCode};
use protocol::messages::add_raft_voter_request::{AddRaftVoterRequest, Listener};
use protocol::messages::describe_cluster_request::DescribeClusterRequest;
use protocol::messages::describe_quorum_request::{DescribeQuorumRequest, PartitionData, TopicData};
use protocol::messages::describe_quorum_response::ReplicaState;
use protocol::messages::remove_raft_voter_request::RemoveRaftVoterRequest;
use protocol::{ApiKey, Request, Response};

use super::answer_of;
use super::probe::node_from;
use super::state::{Quorum, QuorumMember, refusal};
use crate::call::Route;
use crate::retry::{Retry, retrying};
use crate::routing::unexpected;
use crate::{CallContext, Client, Error, Node, Target};

/// The tagged field of DescribeCluster with which a broker lists the controllers. It holds the name of their listener.
pub const CONTROLLER_LISTENER_TAG: u32 = 0x4d43;
const METADATA_TOPIC: &str = "__cluster_metadata";
const ENDPOINT_TYPE_CONTROLLERS: i8 = 2;
const CHANGE_WAIT_MS: i32 = 10_000;
/// How long a controller that has just started, or followers of a new leader, may take to show up.
const APPEAR_WAIT_MAX: Duration = Duration::from_secs(3);

impl Client {
    /// # Errors
    /// If no active controller answers.
    pub async fn describe_quorum(&self, context: &CallContext) -> Result<Quorum, Error> {
        self.administer(context, Target::AnyBroker, quorum_request(), quorum_from)
            .await
    }

    /// Gives a vote to a running controller that follows the quorum.
    ///
    /// # Errors
    /// If the node is a voter already, is not a running controller, or does not catch up in time.
    pub async fn add_voter(&self, context: &CallContext, id: BrokerId) -> Result<(), Error> {
        let mut retry = Retry::within(APPEAR_WAIT_MAX);
        let request = loop {
            match self.addition(context, id).await {
                Err(error) if error.code() == ErrorCode::ResourceNotFound && retry.pause().await => {}
                found => break found?,
            }
        };
        self.change_voters(
            context,
            request,
            ErrorCode::DuplicateVoter,
            &format!("adding voter {id}"),
        )
        .await
    }

    async fn addition(&self, context: &CallContext, id: BrokerId) -> Result<Request, Error> {
        let refuse = |code, reason| refusal(code, format!("adding voter {id}"), reason);
        let quorum = self.describe_quorum(context).await?;
        if let Some(voter) = quorum.voter(id) {
            let reason = match quorum.is_replaced(voter) {
                true => "its old directory still has the vote; remove the voter first",
                false => "it is a voter already",
            };
            return Err(refuse(ErrorCode::DuplicateVoter, reason));
        }
        let reason = "it does not follow the quorum; start it with controller.quorum.bootstrap.servers";
        let observer = quorum
            .observer(id)
            .ok_or_else(|| refuse(ErrorCode::ResourceNotFound, reason))?;
        let controllers = self.registered_controllers(context, &quorum).await?;
        let node = controllers.into_iter().find(|node| node.id == id);
        let node = node.ok_or_else(|| {
            refuse(
                ErrorCode::ResourceNotFound,
                "it is not a controller; check its process.roles",
            )
        })?;
        let listener = Listener {
            name: quorum.listener.as_deref().unwrap_or_default().into(),
            host: node.host.into(),
            port: node.port,
            ..Default::default()
        };
        Ok(Request::from(AddRaftVoterRequest {
            cluster_id: None,
            timeout_ms: CHANGE_WAIT_MS,
            voter_id: id.get(),
            voter_directory_id: observer.directory,
            listeners: vec![listener],
            ..Default::default()
        }))
    }

    /// Asks a broker, because a controller's listener may be out of reach or take another login. Kafka's brokers and those of
    /// earlier releases do not answer that, so the active controller is asked then.
    async fn registered_controllers(&self, context: &CallContext, quorum: &Quorum) -> Result<Vec<Node>, Error> {
        let mut request = DescribeClusterRequest {
            endpoint_type: ENDPOINT_TYPE_CONTROLLERS,
            ..Default::default()
        };
        let listener = Bytes::from(quorum.listener.clone().unwrap_or_default());
        request.unknown_tagged_fields.push(CONTROLLER_LISTENER_TAG, listener);

        match self
            .administer(context, Target::AnyBroker, request.clone(), controllers_from)
            .await
        {
            Err(error) if error.code() == ErrorCode::MismatchedEndpointType => {}
            listed => return listed,
        }

        let leader = quorum.voter(quorum.leader).and_then(|voter| voter.endpoint.as_ref());
        let route = Route::Remote(leader.ok_or_else(|| lacking("the address of the leader"))?.address());
        let wait = self.options().call_wait_max;
        controllers_from(self.exchange(context, &route, request.into(), wait).await?)
    }

    /// Takes a controller's vote away. It goes on as an observer.
    ///
    /// # Errors
    /// If the node is not a voter, or the remaining voters would have no running majority.
    pub async fn remove_voter(&self, context: &CallContext, id: BrokerId) -> Result<(), Error> {
        let mut retry = Retry::within(APPEAR_WAIT_MAX);
        let request = loop {
            let quorum = self.describe_quorum(context).await?;
            match removal(&quorum, id) {
                Err(_) if quorum.voters.iter().any(|it| it.since_caught_up.is_none()) && retry.pause().await => {}
                found => break found?,
            }
        };
        self.change_voters(
            context,
            request,
            ErrorCode::VoterNotFound,
            &format!("removing voter {id}"),
        )
        .await
    }

    /// Retries while another change is pending. The error `done` may mean that an earlier attempt took effect. It is
    /// also the answer for the last voter and for a voter with another directory, so the quorum must confirm it.
    async fn change_voters(
        &self,
        context: &CallContext,
        request: Request,
        done: ErrorCode,
        what: &str,
    ) -> Result<(), Error> {
        let changed = retrying(self.options().call_wait_max, || async {
            let (code, message) = match self.call(context, Target::AnyBroker, request.clone()).await? {
                Response::AddRaftVoter(response) => (response.error_code, response.error_message),
                Response::RemoveRaftVoter(response) => (response.error_code, response.error_message),
                _ => return Err(unexpected(request.api_key())),
            };
            Error::check(code, message.as_deref(), || what.to_owned())
        });
        match changed.await {
            Err(error) if error.code() == done => match is_applied(&request, &self.describe_quorum(context).await?) {
                true => Ok(()),
                false => Err(error),
            },
            other => other,
        }
    }
}

fn controllers_from(response: Response) -> Result<Vec<Node>, Error> {
    let response = answer_of!(response, DescribeCluster);
    Error::check(response.error_code, response.error_message.as_deref(), || {
        "listing the controllers".to_owned()
    })?;
    Ok(response.brokers.iter().filter_map(node_from).collect())
}

fn is_applied(change: &Request, quorum: &Quorum) -> bool {
    let directory = |id| Some(quorum.voter(BrokerId::from_wire(id)?)?.directory);
    match change {
        Request::AddRaftVoter(added) => directory(added.voter_id) == Some(added.voter_directory_id),
        Request::RemoveRaftVoter(removed) => directory(removed.voter_id).is_none(),
        _ => false,
    }
}

/// The new voters count as soon as the change is written. Without a running majority of them, it could not be undone.
fn removal(quorum: &Quorum, id: BrokerId) -> Result<Request, Error> {
    let refuse = |code, reason| refusal(code, format!("removing voter {id}"), reason);
    let voter = quorum
        .voter(id)
        .ok_or_else(|| refuse(ErrorCode::VoterNotFound, "it is not a voter"))?;
    let running = quorum
        .voters
        .iter()
        .filter(|it| it.id != id && !it.is_lagging() && !quorum.is_replaced(it));
    if running.count() * 2 < quorum.voters.len() {
        return Err(refuse(
            ErrorCode::PolicyViolation,
            "no running majority of voters would remain",
        ));
    }
    Ok(Request::from(RemoveRaftVoterRequest {
        cluster_id: None,
        voter_id: id.get(),
        voter_directory_id: voter.directory,
        ..Default::default()
    }))
}

#[must_use]
pub fn quorum_request() -> Request {
    let topic = TopicData {
        topic_name: METADATA_TOPIC.into(),
        partitions: vec![PartitionData::default()],
        ..Default::default()
    };
    DescribeQuorumRequest {
        topics: vec![topic],
        ..Default::default()
    }
    .into()
}

pub(super) fn quorum_from(response: Response) -> Result<Quorum, Error> {
    let response = answer_of!(response, DescribeQuorum);
    let what = || "describing the controller quorum".to_owned();
    Error::check(response.error_code, response.error_message.as_deref(), what)?;
    let row = response.topics.first().and_then(|topic| topic.partitions.first());
    let row = row.ok_or_else(|| lacking("the metadata partition"))?;
    Error::check(row.error_code, row.error_message.as_deref(), what)?;
    // The leader reports its own log end and clock, which are the greatest.
    let replicas = || row.current_voters.iter().chain(&row.observers);
    let log_end = replicas().map(|it| it.log_end_offset).max().unwrap_or(0);
    let now = replicas()
        .map(|it| it.last_fetch_timestamp.max(it.last_caught_up_timestamp))
        .max()
        .unwrap_or(0);
    let behind = |head: i64, value: i64| (value >= 0).then(|| head.abs_diff(value));
    let listener = |id: i32| response.nodes.iter().find(|node| node.node_id == id)?.listeners.first();
    let members = |replicas: &[ReplicaState]| {
        let members = replicas.iter().filter_map(|it| {
            let id = BrokerId::from_wire(it.replica_id)?;
            Some(QuorumMember {
                id,
                directory: it.replica_directory_id,
                endpoint: listener(it.replica_id).map(|at| Node {
                    id,
                    host: at.host.to_string(),
                    port: at.port,
                    rack: None,
                }),
                lag: behind(log_end, it.log_end_offset),
                since_fetch: behind(now, it.last_fetch_timestamp).map(Duration::from_millis),
                since_caught_up: behind(now, it.last_caught_up_timestamp).map(Duration::from_millis),
            })
        });
        let mut members: Vec<QuorumMember> = members.collect();
        members.sort_by_key(|member| member.id);
        members
    };
    Ok(Quorum {
        leader: BrokerId::from_wire(row.leader_id).ok_or_else(|| lacking("the leader"))?,
        epoch: row.leader_epoch,
        voters: members(&row.current_voters),
        observers: members(&row.observers),
        listener: listener(row.leader_id).map(|it| it.name.to_string()),
    })
}

fn lacking(what: &str) -> Error {
    Error::lacking(ApiKey::DescribeQuorum, what)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::state::fixture::cluster;

    #[test]
    fn a_change_is_applied_only_if_the_quorum_shows_it() {
        let mut quorum = cluster("aaa", &[]).quorum.unwrap();
        let remove = removal(&quorum, BrokerId::new(3)).unwrap();
        let add = Request::from(AddRaftVoterRequest {
            voter_id: 3,
            voter_directory_id: quorum.voters[2].directory,
            ..Default::default()
        });
        let applied = |quorum: &Quorum| [&add, &remove].map(|change| is_applied(change, quorum));
        assert_eq!(applied(&quorum), [true, false]);
        quorum.voters[2].directory = model::DirectoryId::ONE;
        assert_eq!(applied(&quorum), [false, false]);
        quorum.voters.pop();
        assert_eq!(applied(&quorum), [false, true]);
    }

    #[test]
    fn a_removal_must_leave_a_running_majority() {
        let removable = |quorum: &Quorum| [1, 2, 3].map(|id| removal(quorum, BrokerId::new(id)).is_ok());
        let mut quorum = cluster("aaa", &[]).quorum.unwrap();
        assert_eq!(removable(&quorum), [true; 3]);
        quorum.voters[2].since_caught_up = None;
        assert_eq!(removable(&quorum), [false, false, true]);
        quorum.voters.truncate(1);
        assert_eq!(removable(&quorum), [false; 3]);
    }
}
