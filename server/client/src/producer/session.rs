//! A transactional producer's epoch, and the requests to its coordinator that change it.
//!
//! A request that got no answer may still arrive. It must not become part of a later transaction, so that transaction gets a
//! higher epoch. With transactions V2 (KIP-890), each end raises the epoch. With the older protocol, this session asks for
//! a higher one (KIP-360) after an abort, and after a commit that has left such a request.
//!
//! Kafka 2.8 cannot describe a transaction. To learn when its markers are written, this session repeats its last EndTxn request,
//! which the coordinator refuses until then. It does so only before the next transaction begins.

use std::sync::Arc;
use std::time::Duration;

use model::{ErrorCode, TopicName};
use protocol::messages::api_versions_request::ApiVersionsRequest;
use protocol::messages::end_txn_request::EndTxnRequest;
use protocol::messages::init_producer_id_request::InitProducerIdRequest;
use protocol::{ApiKey, Request, Text};
use tokio::runtime::Handle;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};

use super::delivery::Identity;
use super::markers::{Ending, Markers};
use super::transactional::is_fencing;
use crate::admin::answer_of;
use crate::clock::wire_millis;
use crate::retry::{Retry, retrying};
use crate::{CallContext, Client, Error, Target};

const TRANSACTION_FEATURE: &str = "transaction.version";
const FEATURE_LEVEL_V2: i16 = 2;
/// The version of AddPartitionsToTxn with which leaders verify a batch.
const FIRST_VERIFYING_VERSION: i16 = 4;
/// The pauses between two questions about the markers.
const MARKERS_PAUSE_FIRST: Duration = Duration::from_millis(1);
const MARKERS_PAUSE_MAX: Duration = Duration::from_millis(16);
/// How long a lost marker waits for its partition to get a leader.
const LOST_MARKER_WAIT_MAX: Duration = Duration::from_secs(24 * 60 * 60);

/// How the cluster runs transactions.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Protocol {
    /// Kafka before 3.6. A leader accepts a batch of the current epoch even after its transaction has ended.
    Unverified,
    /// The producer adds each partition, and leaders check that with the coordinator.
    Verified,
    /// Leaders add their partitions themselves.
    V2,
}

impl Protocol {
    /// The version of a request tells the broker which protocol the producer follows.
    pub(super) fn version_limit(self, api_key: ApiKey) -> i16 {
        match api_key {
            _ if self == Protocol::V2 => i16::MAX,
            ApiKey::Produce => 11,
            ApiKey::EndTxn | ApiKey::TxnOffsetCommit => 4,
            _ => i16::MAX,
        }
    }
}

/// One owner of a transactional id. All methods are cancel safe.
pub(super) struct Session {
    pub(super) client: Client,
    pub(super) context: CallContext,
    pub(super) transactional_id: Arc<str>,
    pub(super) protocol: Protocol,
    pub(super) markers: Markers,
    /// Whether the coordinator serves DescribeTransactions.
    pub(super) is_describable: bool,
    timeout: Duration,
    epoch: Mutex<Epoch>,
}

/// The identity, and what has to happen before a transaction can use it.
struct Epoch {
    identity: Identity,
    must_abort: bool,
    must_raise: bool,
    /// The last end, while only a repeated request can tell that it is complete.
    must_repeat: Option<Ending>,
}

impl Session {
    /// Fences the earlier owners. Returns when their last transaction has ended.
    pub(super) async fn start(
        client: Client,
        context: CallContext,
        transactional_id: Arc<str>,
        timeout: Duration,
        inherited_topics: &[TopicName],
    ) -> Result<Self, Error> {
        let wait = client.options().call_wait_max;
        let (protocol, is_describable) = retrying(wait, || find_protocol(&client, &context, &transactional_id)).await?;
        let markers = Markers::new(client.clone(), context.clone());
        let take_over = || async {
            if protocol == Protocol::V2 && is_describable {
                markers.inherit(&transactional_id, inherited_topics).await?;
            }
            init(&client, &context, &transactional_id, timeout, None).await
        };
        let identity = retrying(wait, take_over).await?;
        let epoch = Epoch {
            identity,
            must_abort: false,
            must_raise: false,
            must_repeat: None,
        };
        Ok(Session {
            client,
            context,
            transactional_id,
            protocol,
            markers,
            is_describable,
            timeout,
            epoch: Mutex::new(epoch),
        })
    }

    pub(super) fn coordinator(&self) -> Target {
        Target::TransactionCoordinatorOf(self.transactional_id.clone())
    }

    pub(super) fn wire_id(&self) -> Text {
        Text::from(&*self.transactional_id)
    }

    /// The identity for the current transaction. First completes what the previous one has left to do.
    pub(super) async fn identity(&self) -> Result<Identity, Error> {
        let mut epoch = self.epoch.lock().await;
        self.settle(&mut epoch).await
    }

    /// Commits. Sets `may_have_arrived` if an attempt fails in a way that does not rule out the commit. With `raises`, the
    /// next transaction gets a higher epoch in any protocol.
    pub(super) async fn commit(&self, raises: bool, may_have_arrived: &mut bool) -> Result<(), Error> {
        let mut epoch = self.epoch.lock().await;
        let mut retry = Retry::within(self.client.options().call_wait_max);
        loop {
            let error = match self.end(epoch.identity, true).await {
                Ok(next) => {
                    self.note_end(&mut epoch, next, true);
                    epoch.must_raise = self.protocol != Protocol::V2 && (raises || *may_have_arrived);
                    return Ok(());
                }
                Err(error) => error,
            };
            // A coordinator that moves, or lacks its followers, refuses a decision that is already in its log.
            let is_interrupted = matches!(error, Error::Refused { .. })
                && error.is_retriable()
                && error.code() != ErrorCode::ConcurrentTransactions;
            *may_have_arrived |= is_interrupted || error.leaves_outcome_open();
            if !error.is_retriable() || !retry.pause().await {
                return Err(error);
            }
        }
    }

    /// Aborts a transaction that has sent requests. After an error, [`Session::identity`] goes on with it.
    pub(super) async fn abort(&self, has_unanswered_requests: bool) -> Result<(), Error> {
        let mut epoch = self.epoch.lock().await;
        // A batch that arrived after markers of the same epoch would be committed with the next transaction. Raising the epoch
        // at once aborts with higher markers, at the price that the coordinator may then count this producer as fenced.
        epoch.must_abort = !(self.protocol == Protocol::Unverified && has_unanswered_requests);
        epoch.must_raise = self.protocol != Protocol::V2;
        self.settle(&mut epoch).await.map(drop)
    }

    /// Returns when the last transaction has its marker in every partition.
    pub(super) async fn await_markers(&self) -> Result<(), Error> {
        if self.markers.has_unconfirmed() || !self.is_describable {
            return self.identity().await.map(drop);
        }
        self.await_coordinator(None).await
    }

    /// Writes any marker that the last transaction lacks, even if its producer is never used again.
    pub(super) fn confirm_in_background(self: &Arc<Self>) {
        // A producer can be dropped after its runtime.
        let (true, Ok(runtime)) = (self.markers.has_unconfirmed(), Handle::try_current()) else {
            return;
        };
        let (session, mut retry) = (self.clone(), Retry::within(LOST_MARKER_WAIT_MAX));
        runtime.spawn(async move {
            loop {
                let confirmed = session.confirm_markers(&mut *session.epoch.lock().await).await;
                if confirmed.is_ok() || !retry.pause().await {
                    return;
                }
            }
        });
    }

    /// The lock on the epoch keeps the next transaction from beginning meanwhile.
    async fn confirm_markers(&self, epoch: &mut Epoch) -> Result<(), Error> {
        if epoch.must_repeat.is_some() {
            self.await_coordinator(Some(epoch)).await?;
        } else if self.is_describable && self.markers.has_unconfirmed() {
            self.await_coordinator(None).await?;
        }
        self.markers.confirm().await
    }

    /// Returns when the coordinator has no markers left to write. With `repeating`, it asks with that epoch's last end.
    async fn await_coordinator(&self, mut repeating: Option<&mut Epoch>) -> Result<(), Error> {
        let (client, id, mut pause) = (&self.client, &*self.transactional_id, MARKERS_PAUSE_FIRST);
        let (start, waited) = (Instant::now(), client.options().call_wait_max);
        while start.elapsed() < waited {
            sleep(pause).await;
            let is_ending = match &mut repeating {
                Some(epoch) => self.repeat_end(epoch).await?,
                None => client.describe_transaction(&self.context, id).await?.is_ending(),
            };
            if !is_ending {
                return Ok(());
            }
            pause = (pause * 2).min(MARKERS_PAUSE_MAX);
        }
        let what = format!("waiting for the partitions of {id} to accept its markers");
        Err(Error::Timeout { what, waited })
    }

    /// Returns whether the coordinator still writes the markers of the last transaction.
    async fn repeat_end(&self, epoch: &mut Epoch) -> Result<bool, Error> {
        let Some(ending) = epoch.must_repeat else {
            return Ok(false);
        };

        // Without an answer, this request could arrive during the next transaction and end it early.
        let had_to_raise = std::mem::replace(&mut epoch.must_raise, true);
        let answer = self.end(ending.writer, ending.has_committed).await;
        if !answer.as_ref().is_err_and(Error::leaves_outcome_open) {
            epoch.must_raise = had_to_raise;
        }

        match answer {
            Err(error) if error.code() == ErrorCode::ConcurrentTransactions => Ok(true),
            // The id gets another owner only when its transaction is complete.
            Err(error) if !is_fencing(error.code()) => Err(error),
            _ => {
                epoch.must_repeat = None;
                Ok(false)
            }
        }
    }

    fn note_end(&self, epoch: &mut Epoch, next: Identity, has_committed: bool) {
        let writer = std::mem::replace(&mut epoch.identity, next);
        let ending = Ending { writer, has_committed };
        epoch.must_repeat = (!self.is_describable && self.protocol != Protocol::V2).then_some(ending);
        self.markers.note_end(ending);
    }

    async fn settle(&self, epoch: &mut Epoch) -> Result<Identity, Error> {
        let wait = self.client.options().call_wait_max;
        if epoch.must_abort {
            let identity = epoch.identity;
            match retrying(wait, || self.end(identity, false)).await {
                Ok(next) => self.note_end(epoch, next, false),
                // None of the transaction's requests has reached the coordinator.
                Err(error) if error.code() == ErrorCode::InvalidTxnState => epoch.must_raise = true,
                Err(error) => return Err(error),
            }
            epoch.must_abort = false;
        }
        if self.markers.has_unconfirmed() || epoch.must_repeat.is_some() {
            let mut retry = Retry::within(wait);
            while let Err(error) = self.confirm_markers(epoch).await {
                if !error.is_retriable() || !retry.pause().await {
                    return Err(error);
                }
            }
        }
        if epoch.must_raise {
            self.markers.forget_written();
            let current = Some(epoch.identity);
            let raise = || {
                init(
                    &self.client,
                    &self.context,
                    &self.transactional_id,
                    self.timeout,
                    current,
                )
            };
            epoch.identity = retrying(wait, raise).await?;
            epoch.must_raise = false;
        }
        Ok(epoch.identity)
    }

    /// Sends one EndTxn request, and returns the identity that follows.
    async fn end(&self, identity: Identity, committed: bool) -> Result<Identity, Error> {
        let request = Request::from(EndTxnRequest {
            transactional_id: self.wire_id(),
            producer_id: identity.id.get(),
            producer_epoch: identity.epoch.get(),
            committed,
            ..Default::default()
        });
        let (client, version_limit) = (&self.client, self.protocol.version_limit(ApiKey::EndTxn));
        let wait = client.options().call_wait_max;
        let response = client.call_up_to(&self.context, self.coordinator(), request, version_limit, wait);
        let response = answer_of!(response.await?, EndTxn);
        let verb = if committed { "committing" } else { "aborting" };
        Error::check(response.error_code, None, || {
            format!("{verb} the transaction of {}", self.transactional_id)
        })
        .inspect_err(|error| client.invalidate_route(&self.coordinator(), error))?;
        match self.protocol {
            Protocol::V2 => Identity::from_wire(ApiKey::EndTxn, response.producer_id, response.producer_epoch),
            Protocol::Unverified | Protocol::Verified => Ok(identity),
        }
    }
}

/// Also returns whether the coordinator describes transactions.
async fn find_protocol(
    client: &Client,
    context: &CallContext,
    transactional_id: &Arc<str>,
) -> Result<(Protocol, bool), Error> {
    let request = ApiVersionsRequest {
        client_software_name: Text::from("millstream"),
        client_software_version: Text::from(env!("CARGO_PKG_VERSION")),
        ..Default::default()
    };
    let target = Target::TransactionCoordinatorOf(transactional_id.clone());
    let response = client.call(context, target, Request::from(request)).await?;
    let response = answer_of!(response, ApiVersions);
    Error::check(response.error_code, None, || {
        "looking up the cluster's features".to_owned()
    })?;

    let serves = |api_key: ApiKey, version: i16| {
        let mut apis = response.api_keys.iter();
        apis.any(|api| api.api_key == api_key.code() && api.max_version >= version)
    };
    let mut features = response.finalized_features.iter();
    let has_v2 =
        features.any(|feature| feature.name == TRANSACTION_FEATURE && feature.max_version_level >= FEATURE_LEVEL_V2);

    let protocol = if has_v2 {
        Protocol::V2
    } else if serves(ApiKey::AddPartitionsToTxn, FIRST_VERIFYING_VERSION) {
        Protocol::Verified
    } else {
        Protocol::Unverified
    };
    Ok((protocol, serves(ApiKey::DescribeTransactions, 0)))
}

/// Sends one InitProducerId request. With `current`, it succeeds only for the present owner of the transactional id.
async fn init(
    client: &Client,
    context: &CallContext,
    transactional_id: &Arc<str>,
    timeout: Duration,
    current: Option<Identity>,
) -> Result<Identity, Error> {
    let request = InitProducerIdRequest {
        transactional_id: Some(Text::from(&**transactional_id)),
        transaction_timeout_ms: wire_millis(timeout),
        producer_id: current.map_or(-1, |it| it.id.get()),
        producer_epoch: current.map_or(-1, |it| it.epoch.get()),
        ..Default::default()
    };
    let target = Target::TransactionCoordinatorOf(transactional_id.clone());
    let response = client.call(context, target.clone(), Request::from(request)).await?;
    let response = answer_of!(response, InitProducerId);
    let hint = (response.error_code == ErrorCode::InvalidTransactionTimeout.code())
        .then_some("the timeout must be positive and at most the broker's transaction.max.timeout.ms");
    Error::check(response.error_code, hint, || {
        format!("requesting an epoch for transactional id {transactional_id}")
    })
    .inspect_err(|error| client.invalidate_route(&target, error))?;
    Identity::from_wire(ApiKey::InitProducerId, response.producer_id, response.producer_epoch)
}
