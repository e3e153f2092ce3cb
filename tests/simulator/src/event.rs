//! Everything that can be scheduled.

use model::{BrokerId, Monotonic};
use protocol::{Request, Response};
use raft::{CallId, RequestId, SendError};
use replication::PartitionKey;

use crate::backups::bucket;
use crate::backups::messages::{BackupInput, Caller};
use crate::transactions::messages::{Answer, Ask, Ticket};

pub(crate) type Outcome = Result<Box<Response>, SendError>;

#[derive(Debug)]
pub(crate) enum Event {
    /// A request reaches a machine, whichever process runs there.
    Request {
        to: BrokerId,
        call: CallId,
        request: Box<Request>,
    },
    /// A response, a connection error or a timeout reaches the sender. The first one counts.
    Outcome {
        call: CallId,
        outcome: Outcome,
    },
    /// An input for one process. It is dropped if that process has ended.
    Input(ProcessId, Input),
    /// A request of a transaction reaches a machine.
    Ask(BrokerId, Ticket, Box<Ask>),
    /// A transactional producer gets the answer to the request with that number, or wakes up.
    Producer(u64, Option<(u64, Answer)>),
    /// A request of a point's coordinator reaches a machine.
    BackupAsk(BrokerId, Caller, Box<archive::messages::Ask>),
    /// A request takes effect in the bucket.
    Bucket(Option<Caller>, Box<bucket::Request>),
    Supervise,
    Start(BrokerId),
    /// The end of a clean shutdown.
    Exit(ProcessId),
    Reconnect,
    Fault,
    Admin,
}

#[derive(Debug)]
pub(crate) enum Input {
    Request(CallId, Box<Request>),
    Response(Part, Outcome),
    Ask(Ticket, Box<Ask>),
    Answer(u64, Answer),
    Quorum(QuorumInput),
    Broker(BrokerInput),
    Backup(BackupInput),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum BrokerInput {
    Tick,
    Client,
    /// The transaction coordinator may have reached a deadline.
    Wake,
    ApplyImage,
    Synced(PartitionKey),
    /// The fetcher for this leader may send its next request.
    Fetch(BrokerId),
    FetchWaitOver(BrokerId, CallId),
}

#[derive(Debug)]
pub(crate) enum QuorumInput {
    Tick,
    Synced,
    SnapshotWritten,
    Shutdown,
}

/// One run of a node's program.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct ProcessId {
    pub(crate) node: BrokerId,
    pub(crate) run: u32,
}

/// The part of a process that waits for a response.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Part {
    Quorum(RequestId),
    Broker(BrokerCall),
}

#[derive(Clone, Copy, Debug)]
pub(crate) enum BrokerCall {
    Lifecycle,
    /// With the time at which it was sent.
    Heartbeat(Monotonic),
    AlterPartition,
    /// With the number of the call that a point waits for.
    DescribeQuorum(u64),
    Fetch(BrokerId),
}

/// The sender of a request.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Sender {
    Process(ProcessId, Part),
    /// The operator, with the number of the write if the request is one. No partition cuts the operator off.
    Admin(Option<i32>),
}
