//! The thread that owns the quorum node. It supplies time, entropy, syncs and the network.
//!
//! The thread has its own runtime. Votes and truncations block on the disk without delaying clients, and busy clients
//! do not delay the quorum's timers and requests. Operations are processed while a sync runs, and the next sync covers
//! all of them.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use metadata::Entropy;
use model::{Monotonic, Timestamp};
use network::{CallError, Lane, Pool};
use protocol::Response;
use raft::{Address, CallId, RequestId, SendError, SnapshotId};
use security::Accounts;
use storage::{Disk, GuardedDisk, RealDisk, SyncDone};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tracing::{debug, info, warn};

use crate::handle::{Command, ControllerError, ControllerHandle, Status};
use crate::image_publisher::Publisher;
use crate::metadata_log::WrittenSnapshot;
use crate::moment::Moment;
use crate::node::{Call, Node, NodeError, Output};
use crate::options::NodeOptions;
use crate::snapshot_file::SnapshotError;
use crate::waiting::Failures;
use crate::{broker_watch, registration};

/// The maximum number of queued operations. Further senders wait.
const COMMANDS_MAX: usize = 1024;
/// The maximum time that a stopping leader takes to tell the voters.
const HANDOVER_WAIT_MAX: Duration = Duration::from_millis(500);
/// The time without a leader after which the node says whom it waits for.
const FIRST_REPORT_AFTER: Duration = Duration::from_secs(1);
const REPORT_INTERVAL: Duration = Duration::from_secs(10);

/// A running node of the quorum. It stops when it is dropped.
pub struct Quorum {
    handle: ControllerHandle,
    stop: oneshot::Sender<()>,
    ended: oneshot::Receiver<Result<(), NodeError>>,
}

/// Opens the node and starts its thread. Blocks while the metadata log is read. The only voter of a quorum is the active
/// controller on return. Any other node has yet to find or elect a leader.
///
/// # Errors
/// See [`Node::open`].
#[inline(never)] // Otherwise the caller compiles the whole node, at a level that takes longer.
pub fn start(disk: GuardedDisk<RealDisk>, log_directory: &Path, options: NodeOptions) -> Result<Quorum, NodeError> {
    start_on(disk, log_directory, options)
}

fn start_on<D: Disk>(disk: D, log_directory: &Path, options: NodeOptions) -> Result<Quorum, NodeError> {
    let clock = Clock(Instant::now());
    let mut node = Node::open(disk, log_directory, options.clone(), clock.now())?;
    node.settle(clock.now())?;
    let (sender, commands) = mpsc::channel(COMMANDS_MAX);
    let status = watch::Sender::new(Status::of(&node));
    let waiting = watch::Sender::new(None);
    let handle = ControllerHandle {
        commands: sender,
        publisher: Publisher::new(),
        status: status.subscribe(),
        waiting: waiting.subscribe(),
        options: Arc::new(options),
    };
    let mut driver = Driver {
        report_at: clock.now().monotonic.plus(FIRST_REPORT_AFTER),
        clock,
        node,
        commands,
        status,
        waiting,
        failures: Failures::default(),
        publisher: handle.publisher.clone(),
        pool: Arc::new(Pool::eager(
            handle
                .options
                .connector
                .named(&format!("raft-client-{}", handle.node_id())),
        )),
        request_timeout: handle.options.tuning.request_timeout,
        accounts: handle.options.accounts.clone(),
        callers: BTreeMap::new(),
        calls: 0,
        requests: JoinSet::new(),
        snapshot_answers: Vec::new(),
        sync: None,
        snapshot: None,
    };
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()
        .map_err(NodeError::Thread)?;
    {
        let _inside = runtime.enter();
        driver.flush();
    }
    if !handle.options.endpoints.is_empty() {
        runtime.spawn(broker_watch::run(handle.clone()));
        runtime.spawn(registration::run(handle.clone()));
    }
    let ((stop, stopped), (end, ended)) = (oneshot::channel(), oneshot::channel());
    let thread = std::thread::Builder::new().name("quorum".to_owned()).spawn(move || {
        let _gone = end.send(runtime.block_on(driver.run(stopped)));
    });
    thread.map_err(NodeError::Thread)?;
    Ok(Quorum { handle, stop, ended })
}

impl Quorum {
    #[must_use]
    pub fn handle(&self) -> ControllerHandle {
        self.handle.clone()
    }

    /// Resolves when the node has ended by itself, which is always an error. The quorum must then be dropped.
    pub async fn ended(&mut self) -> NodeError {
        match (&mut self.ended).await {
            Ok(Err(error)) => error,
            Ok(Ok(())) | Err(_) => NodeError::Panicked,
        }
    }

    /// Hands over the lead and stops the node cleanly. Operations that are not committed yet fail.
    ///
    /// # Errors
    /// If the log could not be closed.
    pub async fn stop(self) -> Result<(), NodeError> {
        drop(self.stop);
        self.ended.await.map_err(|_| NodeError::Panicked)?
    }
}

struct Clock(Instant);

impl Clock {
    fn now(&self) -> Moment {
        let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Moment {
            wall: Timestamp::from_millis(i64::try_from(wall.as_millis()).unwrap_or(i64::MAX)),
            monotonic: Monotonic::from_start(self.0.elapsed()),
        }
    }
}

/// Entropy from the operating system.
#[derive(Debug)]
pub struct SystemEntropy;

impl Entropy for SystemEntropy {
    fn next_u64(&mut self) -> u64 {
        getrandom::u64().expect("the operating system has entropy")
    }
}

type Running<T> = Option<JoinHandle<T>>;

struct Driver<D: Disk> {
    clock: Clock,
    node: Node<D>,
    commands: mpsc::Receiver<Command>,
    status: watch::Sender<Status>,
    waiting: watch::Sender<Option<String>>,
    failures: Failures,
    publisher: Publisher,
    pool: Arc<Pool>,
    request_timeout: Duration,
    accounts: Accounts,
    /// The callers that wait for a response. The node bounds them.
    callers: BTreeMap<CallId, oneshot::Sender<Result<Response, ControllerError>>>,
    calls: u64,
    requests: JoinSet<(RequestId, Address, Result<Response, CallError>)>,
    snapshot_answers: Vec<oneshot::Sender<Option<SnapshotId>>>,
    sync: Running<SyncDone>,
    snapshot: Running<Result<WrittenSnapshot, SnapshotError>>,
    /// When to log that there is no leader.
    report_at: Monotonic,
}

impl<D: Disk> Driver<D> {
    async fn run(mut self, stopped: oneshot::Receiver<()>) -> Result<(), NodeError> {
        tokio::select! {
            served = self.serve_while(|_| true) => served?,
            _ = stopped => {}
        }
        self.node.begin_shutdown(self.clock.now())?;
        self.flush();
        let handover = self.serve_while(|node| node.raft().is_handing_over());
        timeout(HANDOVER_WAIT_MAX, handover).await.unwrap_or(Ok(()))?;
        self.publisher.end();
        // A running sync or snapshot still writes to the log's directory.
        if let Some(sync) = self.sync.take() {
            let done = sync.await.map_err(|_| NodeError::Panicked)?;
            self.node.synced(done, self.clock.now())?;
        }
        if let Some(snapshot) = self.snapshot.take() {
            let done = snapshot.await.map_err(|_| NodeError::Panicked)?;
            self.node.snapshot_done(done, self.clock.now());
        }
        self.node.stop(self.clock.now())
    }

    /// Cancel safe.
    async fn serve_while(&mut self, condition: impl Fn(&Node<D>) -> bool) -> Result<(), NodeError> {
        while condition(&self.node) {
            self.begin_work();
            let idle = self.node.wake_at().since(self.clock.now().monotonic);
            tokio::select! {
                Some(command) = self.commands.recv() => self.take_on(command)?,
                Some(done) = self.requests.join_next() => {
                    let (id, address, outcome) = done.map_err(|_| NodeError::Panicked)?;
                    self.failures.note(address, &outcome);
                    self.node.on_response(id, outcome.map_err(send_error), self.clock.now())?;
                }
                done = ended(&mut self.sync) => {
                    self.sync = None;
                    self.node.synced(done?, self.clock.now())?;
                }
                done = ended(&mut self.snapshot) => {
                    self.snapshot = None;
                    let written = self.node.snapshot_done(done?, self.clock.now());
                    for answer in self.snapshot_answers.drain(..) {
                        // The caller may have stopped waiting.
                        let _gone = answer.send(written);
                    }
                }
                () = sleep(idle) => {}
            }
            let now = self.clock.now();
            if self.node.wake_at() <= now.monotonic {
                self.node.tick(now, &mut SystemEntropy)?;
            }
            self.flush();
            self.report_waiting(now.monotonic);
        }
        Ok(())
    }

    /// Starts the sync and the snapshot that are due.
    fn begin_work(&mut self) {
        if self.sync.is_none() {
            self.sync = self
                .node
                .begin_sync()
                .map(|handle| tokio::task::spawn_blocking(|| handle.run()));
        }
        if self.snapshot.is_none() {
            let job = self.node.begin_snapshot(self.clock.now());
            self.snapshot = job.map(|job| tokio::task::spawn_blocking(|| job.run()));
            if self.snapshot.is_none() && self.sync.is_none() {
                // Nothing to write: everything committed is in the newest snapshot.
                for answer in self.snapshot_answers.drain(..) {
                    let _gone = answer.send(None);
                }
            }
        }
    }

    fn take_on(&mut self, command: Command) -> Result<(), NodeError> {
        match command {
            Command::Snapshot { answer } => {
                self.node.request_snapshot();
                self.snapshot_answers.push(answer);
            }
            Command::Call {
                request,
                version,
                answer,
            } => {
                self.calls += 1;
                let call = Call {
                    id: CallId(self.calls),
                    request: *request,
                    version,
                };
                self.callers.insert(call.id, answer);
                self.node.on_request(call, self.clock.now(), &mut SystemEntropy)?;
            }
            Command::BrokerDead(id, epoch) => self.node.on_broker_dead(id, epoch, self.clock.now())?,
            Command::BrokerReachable(id) => self.node.on_broker_reachable(id),
        }
        Ok(())
    }

    /// Publishes the node's status and carries out its outputs.
    fn flush(&mut self) {
        let (status, outputs) = (Status::of(&self.node), self.node.take_outputs());
        // The rights come first, so that they already apply when the image or the status is seen.
        let committed = outputs.iter().rev().find_map(|output| match output {
            Output::Committed(_, image) => Some(image.clone()),
            _ => None,
        });
        if committed.is_some() || status.has_caught_up != self.status.borrow().has_caught_up {
            let security = &committed.unwrap_or_else(|| self.publisher.latest()).security;
            self.accounts.set_users(security.users.clone());
            if status.has_caught_up {
                self.accounts.set_acls(security.acl_index.clone());
            }
        }
        self.renew_lease();
        if status != *self.status.borrow() {
            let before = self.status.send_replace(status.clone());
            if let Some((leader, address)) = &status.leader
                && !status.is_leader
                && before.leader != status.leader
            {
                info!(%leader, %address, epoch = %status.epoch, "following the leader of the controller quorum");
            }
        }
        for output in outputs {
            match output {
                Output::Committed(delta, image) => self.publisher.publish(&delta, image),
                Output::Respond { call, response } => {
                    if let Some(caller) = self.callers.remove(&call) {
                        let _gone = caller.send(response.map(|it| *it).ok_or(ControllerError::NotServed));
                    }
                }
                Output::Send { id, to, request } => {
                    let (pool, wait) = (self.pool.clone(), self.request_timeout);
                    self.requests.spawn(async move {
                        let outcome = pool
                            .call(&to.to_string(), Lane::Exclusive, *request, i16::MAX, wait)
                            .await;
                        (id, to, outcome)
                    });
                }
            }
        }
    }

    fn renew_lease(&self) {
        let (raft, lease) = (self.node.raft(), self.accounts.lease());
        match raft.caught_up_at() {
            Some(_) if raft.is_alone(self.node.log()) => lease.hold(),
            Some(at) => {
                // The age is measured last, so that a pause between the two clocks shortens the lease.
                let now = network::lease::monotonic();
                lease.renew(self.clock.now().monotonic.since(at), now);
            }
            None => {}
        }
    }

    fn report_waiting(&mut self, now: Monotonic) {
        let reason = self.failures.explain(&self.node);
        match &reason {
            None => self.report_at = now.plus(FIRST_REPORT_AFTER),
            Some(reason) if now >= self.report_at => {
                self.report_at = now.plus(REPORT_INTERVAL);
                warn!("{reason}");
            }
            Some(_) => {}
        }
        self.waiting.send_replace(reason);
    }
}

fn send_error(error: CallError) -> SendError {
    debug!(%error, "a request to another controller failed");
    if error.is_connection_refused() {
        SendError::Refused
    } else {
        SendError::Lost
    }
}

/// Waits for the result of a running job. Never resolves if there is none.
async fn ended<T>(running: &mut Running<T>) -> Result<T, NodeError> {
    match running {
        Some(job) => job.await.map_err(|_| NodeError::Panicked),
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests;
