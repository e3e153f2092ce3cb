//! One partition of `__transaction_state`: routes inputs to their transaction, and writes what each input has changed.

use std::collections::{BTreeMap, VecDeque};

use model::{ErrorCode, LeaderEpoch, Monotonic, Offset, ProducerId};
use protocol::{Request, Response, Text};

use super::config::{
    COMPLETION_WAIT_MAX, HELD_RESPONSES_MAX, ID_BYTES_MAX, RETRY_PAUSE_MAX, TransactionConfig, WAITING_REQUESTS_MAX,
};
use super::state::{Status, Transaction, elapsed};
use crate::shard::{Call, Effect, Now, Record, ReplayError, Replayed, Shard, Token, WriteId, append_error};
use crate::timers::Timers;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum TimerKey {
    /// The timeout of an ongoing transaction, or the next attempt to complete a prepared one or to store its completion.
    Transaction(Text),
    /// The oldest request for this id has waited too long.
    Waiting(Text),
    Expiry,
}

/// A request that may change a transaction.
#[derive(Debug)]
pub(super) struct Caller {
    token: Token,
    pub(super) request: Request,
    pub(super) version: i16,
    pub(super) connection: u64,
    pub(super) new_producer_id: Option<ProducerId>,
    arrived_at: Monotonic,
}

/// The response to a request, or `None` if it must wait until the prepared transaction is complete.
pub(super) type Decision = Result<Option<Response>, ErrorCode>;

/// What one input has changed, and the responses that wait for its commit.
#[derive(Debug, Default)]
struct Write {
    id: u64,
    /// The offset after its last record, once it is appended.
    end: Option<Offset>,
    /// The changed ids with their earlier state, to which a failed append returns.
    before: BTreeMap<Text, Option<Transaction>>,
    /// The transactions whose end it decides.
    prepared: Vec<Text>,
    responses: Vec<(Caller, Response)>,
}

/// One partition of `__transaction_state`.
#[derive(Debug)]
pub struct TransactionShard {
    pub(super) config: TransactionConfig,
    pub(super) coordinator_epoch: LeaderEpoch,
    loaded_end: Offset,
    next_connection: u64,
    pub(super) transactions: BTreeMap<Text, Transaction>,
    pub(super) timers: Timers<TimerKey>,
    waiting: BTreeMap<Text, VecDeque<Caller>>,
    /// The write of the current input. It is empty between inputs.
    current: Write,
    uncommitted: VecDeque<Write>,
    issued: u64,
    held_responses: usize,
}

impl TransactionShard {
    /// `coordinator_epoch` is the partition's leader epoch, and `log_end` the offset up to which it will be replayed.
    #[must_use]
    pub fn new(config: TransactionConfig, coordinator_epoch: LeaderEpoch, log_end: Offset) -> Self {
        TransactionShard {
            config,
            coordinator_epoch,
            loaded_end: log_end,
            next_connection: 0,
            transactions: BTreeMap::new(),
            timers: Timers::new(),
            waiting: BTreeMap::new(),
            current: Write::default(),
            uncommitted: VecDeque::new(),
            issued: 0,
            held_responses: 0,
        }
    }

    /// Sets the number of the next connection that the node accepts. The log does not say on which connection a transaction
    /// began, so all earlier ones count as [stale](super::STALE_CONNECTION) for those that are ongoing.
    #[must_use]
    pub fn with_next_connection(self, next_connection: u64) -> Self {
        TransactionShard {
            next_connection,
            ..self
        }
    }

    /// Replaces the state of an id, or deletes it. The input's write stores the last state that it was given.
    pub(super) fn store(&mut self, id: &Text, transaction: Option<Transaction>, now: Now) {
        let timer = TimerKey::Transaction(id.clone());
        let before = match transaction {
            Some(mut transaction) => {
                (transaction.updated_at, transaction.local.is_unstored) = (now.wall, false);
                match transaction.status {
                    Status::Ongoing => self.timers.set(timer, transaction.local.deadline),
                    _ => self.timers.cancel(&timer),
                }
                self.transactions.insert(id.clone(), transaction)
            }
            None => self.transactions.remove(id),
        };
        self.current.before.entry(id.clone()).or_insert(before);
    }

    /// Decides the requests that have waited for an id, in their order, until one must wait again.
    pub(super) fn resume(&mut self, id: &Text, now: Now) {
        for caller in self.waiting.remove(id).unwrap_or_default() {
            self.decide(id, caller, now);
        }
        if !self.waiting.contains_key(id) {
            self.timers.cancel(&TimerKey::Waiting(id.clone()));
        }
    }

    fn decide(&mut self, id: &Text, caller: Caller, now: Now) {
        let decision = match &caller.request {
            _ if id.is_empty() || id.len() > ID_BYTES_MAX => Err(ErrorCode::InvalidRequest),
            Request::InitProducerId(request) => self.init_producer(id, request, &caller, now),
            Request::EndTxn(request) => self.end(id, request, &caller, now),
            _ => self.add_partitions(id, &caller, now),
        };
        let wait_end = caller.arrived_at.plus(COMPLETION_WAIT_MAX);
        let waiting = self.waiting.get(id).map_or(0, VecDeque::len);
        let response = match decision {
            Ok(Some(response)) => response,
            Ok(None) if now.monotonic < wait_end && waiting < WAITING_REQUESTS_MAX => {
                if waiting == 0 {
                    self.timers.set(TimerKey::Waiting(id.clone()), wait_end);
                }
                return self.waiting.entry(id.clone()).or_default().push_back(caller);
            }
            Ok(None) => caller.response(ErrorCode::ConcurrentTransactions),
            Err(code) => caller.response(code),
        };
        self.current.responses.push((caller, response));
    }

    /// Ends an input: appends its changes, and holds its responses until all that they may depend on is committed.
    pub(super) fn finish_input(&mut self, effects: &mut Vec<Effect>) {
        let mut write = std::mem::take(&mut self.current);
        self.held_responses += write.responses.len();
        if write.before.is_empty() {
            match self.uncommitted.back_mut() {
                Some(last) => last.responses.append(&mut write.responses),
                None => self.release(write.responses, None, effects),
            }
            return;
        }
        let mut records = Vec::with_capacity(write.before.len());
        for id in write.before.keys() {
            let transaction = self.transactions.get(id);
            records.push(Transaction::encode(id, transaction));
            if transaction.is_some_and(|it| it.status.is_prepared()) {
                write.prepared.push(id.clone());
            }
        }
        self.issued += 1;
        write.id = self.issued;
        self.uncommitted.push_back(write);
        effects.push(Effect::Append {
            write: WriteId(self.issued),
            records,
            producer: None,
        });
    }

    /// Sends held responses, or `error` in their place.
    fn release(&mut self, responses: Vec<(Caller, Response)>, error: Option<ErrorCode>, effects: &mut Vec<Effect>) {
        self.held_responses -= responses.len();
        effects.extend(responses.into_iter().map(|(caller, response)| Effect::Respond {
            token: caller.token,
            response: error.map_or(response, |error| caller.response(error)),
        }));
    }

    /// Aborts a transaction that has timed out, or continues to complete a prepared one.
    fn on_transaction_timer(&mut self, id: &Text, now: Now, effects: &mut Vec<Effect>) {
        let Some(transaction) = self.transactions.get(id) else {
            return;
        };
        let deadline = transaction.local.deadline;
        match transaction.status {
            Status::Ongoing if deadline <= now.monotonic => self.abort_and_fence(id, now),
            Status::Ongoing => self.timers.set(TimerKey::Transaction(id.clone()), deadline),
            Status::Prepared { .. } => self.send_markers(id, now, effects),
            Status::Complete { .. } if transaction.local.is_unstored => self.store(id, Some(transaction.clone()), now),
            Status::Empty | Status::Complete { .. } => {}
        }
    }
}

impl Caller {
    /// The response that has only an error code, which may be NONE.
    pub(super) fn response(&self, code: ErrorCode) -> Response {
        let first_with_producer_fenced = match self.request {
            Request::InitProducerId(_) => 4,
            _ => 2,
        };
        let code = match code {
            ErrorCode::ProducerFenced if self.version < first_with_producer_fenced => ErrorCode::InvalidProducerEpoch,
            code => code,
        };
        crate::refusal(&self.request, self.version, code)
    }
}

impl Shard for TransactionShard {
    fn replay(&mut self, record: &Record) -> Result<Replayed, ReplayError> {
        match Transaction::decode(record)? {
            Ok((id, Some(transaction))) => self.transactions.insert(id, transaction),
            Ok((id, None)) => self.transactions.remove(&id),
            Err(record_type) => return Ok(Replayed::Unknown { record_type }),
        };
        Ok(Replayed::Applied)
    }

    fn loaded(&mut self, now: Now, _: &mut Vec<Effect>) {
        for (id, transaction) in &mut self.transactions {
            // If the previous coordinator's clock was ahead, the transaction gets its whole timeout once more.
            let age = elapsed(transaction.started_at.unwrap_or(now.wall), now.wall);
            transaction.local.deadline = now.monotonic.plus(transaction.timeout.saturating_sub(age));
            transaction.local.connection = self.next_connection;
            transaction.local.decision = transaction.status.is_prepared().then_some(self.loaded_end);
            if matches!(transaction.status, Status::Ongoing | Status::Prepared { .. }) {
                self.timers.set(TimerKey::Transaction(id.clone()), now.monotonic);
            }
        }
        self.schedule_expiry(self.config.expiration_check_interval, now);
    }

    fn handle(&mut self, token: Token, call: Call<'_>, now: Now, effects: &mut Vec<Effect>) {
        let at_once = match call.request {
            Request::DescribeTransactions(request) => Some(self.describe(request).into()),
            Request::ListTransactions(request) => Some(self.list(request, now).into()),
            request if self.held_responses >= HELD_RESPONSES_MAX => Some(crate::refusal(
                request,
                call.version,
                ErrorCode::CoordinatorLoadInProgress,
            )),
            _ => super::add_partitions::refuse_unknown_partitions(&call),
        };
        if let Some(response) = at_once {
            return effects.push(Effect::Respond { token, response });
        }
        let caller = Caller {
            token,
            request: call.request.clone(),
            version: call.version,
            connection: call.connection,
            new_producer_id: call.new_producer_id,
            arrived_at: now.monotonic,
        };
        let id = crate::fan_out::key_of(call.request, call.version).expect("the request names one transactional id");
        self.decide(id, caller, now);
        self.finish_input(effects);
    }

    fn next_deadline(&self) -> Option<Monotonic> {
        self.timers.next()
    }

    fn on_tick(&mut self, now: Now, effects: &mut Vec<Effect>) {
        for (key, due) in self.timers.due(now.monotonic) {
            if self.timers.take(&key, due) {
                match &key {
                    TimerKey::Transaction(id) => self.on_transaction_timer(id, now, effects),
                    TimerKey::Waiting(id) => self.resume(id, now),
                    TimerKey::Expiry => self.expire_ids(now),
                }
            }
        }
        self.finish_input(effects);
    }

    fn appended(&mut self, write: WriteId, end: Offset) {
        if let Some(last) = self.uncommitted.back_mut().filter(|last| last.id == write.0) {
            (last.end, last.before) = (Some(end), BTreeMap::new());
        }
    }

    fn append_failed(&mut self, write: WriteId, error: ErrorCode, now: Now, effects: &mut Vec<Effect>) {
        let Some(failed) = self.uncommitted.pop_back_if(|last| last.id == write.0) else {
            return;
        };
        for (id, before) in failed.before {
            match before {
                Some(before) => self.transactions.insert(id.clone(), before),
                None => self.transactions.remove(&id),
            };
            self.timers
                .set(TimerKey::Transaction(id), now.monotonic.plus(RETRY_PAUSE_MAX));
        }
        self.release(failed.responses, Some(append_error(error)), effects);
    }

    fn committed(&mut self, high_watermark: Offset, now: Now, effects: &mut Vec<Effect>) {
        let is_committed = |write: &mut Write| write.end.is_some_and(|end| end <= high_watermark);
        while let Some(write) = self.uncommitted.pop_front_if(is_committed) {
            self.release(write.responses, None, effects);
            for id in &write.prepared {
                if let Some(transaction) = self.transactions.get_mut(id) {
                    transaction.local.decision = write.end;
                }
                self.send_markers(id, now, effects);
            }
        }
        self.finish_input(effects);
    }

    fn resign(&mut self, error: ErrorCode, effects: &mut Vec<Effect>) {
        for write in std::mem::take(&mut self.uncommitted) {
            self.release(write.responses, Some(error), effects);
        }
        let waiting = std::mem::take(&mut self.waiting).into_values().flatten();
        effects.extend(waiting.map(|caller| Effect::Respond {
            token: caller.token,
            response: caller.response(error),
        }));
        self.transactions.clear();
        self.timers.clear();
    }
}
