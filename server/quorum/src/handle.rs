//! The in-process handle to a quorum node, used by the controller listener and by the node's broker.

use std::sync::Arc;

use metadata::Image;
use metadata::image::BrokerEpoch;
use model::{BrokerId, ControllerEpoch, Uuid};
use protocol::{Request, Response};
use raft::{Address, KRaftVersion, Mark, RoleName, SnapshotId};
use storage::Disk;
use tokio::sync::{mpsc, oneshot, watch};

use crate::image_publisher::{ImageStream, Publisher};
use crate::node::Node;
use crate::options::NodeOptions;

/// What a node knows about its quorum.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Status {
    pub epoch: ControllerEpoch,
    pub leader: Option<(BrokerId, Address)>,
    pub is_leader: bool,
    pub is_voter: bool,
    /// Whether this controller is meant to have a vote, and has none yet.
    pub lacks_vote: bool,
    /// Whether this process has had all records that a leader had committed.
    pub has_caught_up: bool,
    pub voter_count: usize,
    pub kraft_version: KRaftVersion,
    pub mark: Option<Mark>,
}

impl Status {
    pub(crate) fn of<D: Disk>(node: &Node<D>) -> Self {
        let (raft, log) = (node.raft(), node.log());
        Status {
            epoch: raft.epoch(),
            leader: raft.leader(),
            is_leader: raft.role() == RoleName::Leader,
            is_voter: log.voters().is_voter(raft.node()),
            lacks_vote: raft.lacks_vote(log),
            has_caught_up: raft.has_caught_up(),
            voter_count: log.voters().len(),
            kraft_version: log.history().kraft_version(),
            mark: raft.identity().mark,
        }
    }
}

/// Why there is no response.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ControllerError {
    #[error("the controller does not support this API, or its disk is too full to respond")]
    NotServed,
    #[error("the controller has stopped")]
    Stopped,
}

/// A command for the driver task.
pub(crate) enum Command {
    Call {
        request: Box<Request>,
        version: i16,
        answer: oneshot::Sender<Result<Response, ControllerError>>,
    },
    Snapshot {
        answer: oneshot::Sender<Option<SnapshotId>>,
    },
    BrokerDead(BrokerId, BrokerEpoch),
    BrokerReachable(BrokerId),
}

/// The quorum node in this process. Cheap to clone; calls from all clones are committed together.
#[derive(Clone)]
pub struct ControllerHandle {
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) publisher: Publisher,
    pub(crate) status: watch::Receiver<Status>,
    pub(crate) waiting: watch::Receiver<Option<String>>,
    pub(crate) options: Arc<NodeOptions>,
}

impl ControllerHandle {
    /// Submits a request. Returns once its records are durable on a majority of the voters. A rejection is reported in
    /// the response's error codes.
    ///
    /// # Errors
    /// If the controller does not support the API, or stops before the commit. After a stop, the outcome is unknown.
    pub async fn call(&self, request: impl Into<Request>, version: i16) -> Result<Response, ControllerError> {
        let (answer, response) = oneshot::channel();
        let command = Command::Call {
            request: Box::new(request.into()),
            version,
            answer,
        };
        self.commands
            .send(command)
            .await
            .map_err(|_| ControllerError::Stopped)?;
        response.await.map_err(|_| ControllerError::Stopped)?
    }

    /// Subscribes to the committed metadata: first the full image, then each change.
    #[must_use]
    pub fn subscribe(&self) -> ImageStream {
        self.publisher.subscribe()
    }

    /// The latest committed image.
    #[must_use]
    pub fn image(&self) -> Arc<Image> {
        self.publisher.latest()
    }

    /// The first committed image, from now on, that satisfies `condition`; `None` if the controller stops before.
    pub async fn image_when(&self, mut condition: impl FnMut(&Image) -> bool) -> Option<Arc<Image>> {
        self.publisher.wait_for(|image| condition(image)).await
    }

    /// Writes a snapshot now. `None` if nothing is committed beyond the newest, or the disk fails.
    pub async fn snapshot(&self) -> Option<SnapshotId> {
        let (answer, written) = oneshot::channel();
        self.commands.send(Command::Snapshot { answer }).await.ok()?;
        written.await.ok()?
    }

    #[must_use]
    pub fn node_id(&self) -> BrokerId {
        self.options.controller.node_id
    }

    #[must_use]
    pub fn status(&self) -> Status {
        self.status.borrow().clone()
    }

    /// The id of the quorum's founding and, after a recovery, the id that it replaces. An observer learns both from its leader.
    /// `None` until then, and under a leader that is Apache Kafka or an earlier release.
    #[must_use]
    pub fn founding(&self) -> Option<(Uuid, Option<Uuid>)> {
        let mark = self.status.borrow().mark?;
        let replaces = mark.recovery.map(|recovery| recovery.replaces);
        Some((mark.id, replaces.filter(|id| !id.is_zero())))
    }

    /// What the node waits for and why, unless it takes part in a working quorum.
    #[must_use]
    pub fn waiting(&self) -> Option<String> {
        self.waiting.borrow().clone()
    }

    #[must_use]
    pub fn cluster_id(&self) -> &str {
        &self.options.controller.cluster_id
    }
}
