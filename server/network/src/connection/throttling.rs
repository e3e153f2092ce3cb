//! Applies quotas to a connection (KIP-219). A response is sent at once and has the throttle time. The connection is then not read
//! for that time, so a client that ignores it gains nothing.

use std::net::IpAddr;
use std::time::Duration;

use protocol::messages::fetch_request::FetchRequest;
use protocol::messages::fetch_response::FetchResponse;
use protocol::{Request, Response};
use security::quotas::{QuotaKind, address_name};
use tokio::time::{Instant, sleep, sleep_until};

use super::login::Session;
use super::{Connection, ConnectionError};
use crate::answers::RequestIdentity;
use crate::dispatch::{Answer, Dispatch, RequestContext};
use crate::quotas::{Budget, Quotas, timed};

/// A new connection that would have to wait longer is closed (KIP-612).
const CONNECTION_DELAY_MAX: Duration = Duration::from_secs(1);

/// The quotas that apply to one request.
pub(super) struct Budgets {
    bytes: Option<Budget>,
    time: Option<Budget>,
}

/// Returns false if the connection must close.
pub(super) async fn admit(quotas: &Quotas, address: IpAddr) -> bool {
    let Some(budget) = quotas.budget(QuotaKind::Connections, &address_name(address), "") else {
        return true;
    };
    let delay = budget.charge(1);
    if delay > CONNECTION_DELAY_MAX {
        budget.refund(1);
    }
    // Also before a close, so that the client does not come back at once.
    sleep(delay.min(CONNECTION_DELAY_MAX)).await;
    delay <= CONNECTION_DELAY_MAX
}

impl<N: Dispatch> Connection<N> {
    pub(super) fn budgets(&self, context: &RequestContext, request: &Request) -> Option<Budgets> {
        let is_known = !matches!(self.session, Session::Awaited);
        let quotas = self
            .node
            .quotas()
            .filter(|_| is_known && !self.node.is_from_node(context))?;
        let client_id = context.client_id.as_deref().unwrap_or_default();
        let budget = |kind| quotas.budget(kind, &context.caller.principal.name, client_id);
        let bytes = match request {
            Request::Produce(_) => budget(QuotaKind::ProducedBytes),
            Request::Fetch(it) if is_consumer(it) => budget(QuotaKind::FetchedBytes),
            Request::ShareFetch(_) => budget(QuotaKind::FetchedBytes),
            _ => None,
        };
        let time = budget(QuotaKind::RequestTime);
        (bytes.is_some() || time.is_some()).then_some(Budgets { bytes, time })
    }

    /// Starts a request that has a quota. Returns false if the connection must close.
    pub(super) async fn start_within(
        &mut self,
        Budgets { bytes, time }: Budgets,
        asked: RequestIdentity,
        context: RequestContext,
        mut request: Request,
    ) -> Result<bool, ConnectionError> {
        let mut delay = Duration::ZERO;
        match (&bytes, &mut request) {
            (Some(budget), Request::Fetch(fetch)) => {
                delay = budget.delay();
                if !delay.is_zero() {
                    self.push_throttled(asked, Answer::now(FetchResponse::default()), delay);
                    return Ok(true);
                }
                fetch.max_bytes = fetch.max_bytes.min(budget.quota.burst() as i32);
            }
            // Its acknowledgements count even if it gets no records.
            (Some(budget), Request::ShareFetch(fetch)) if !budget.delay().is_zero() => {
                (fetch.max_records, fetch.max_wait_ms) = (0, 0)
            }
            (Some(budget), Request::ShareFetch(fetch)) => {
                fetch.max_bytes = fetch.max_bytes.min(budget.quota.burst() as i32)
            }
            (Some(budget), _) => delay = budget.charge(asked.size_bytes),
            (None, _) => {}
        }
        let may_be_dropped = !matches!(request, Request::Produce(_));
        let (node, decoding) = (self.node.clone(), asked.received.elapsed());
        let started = Box::pin(timed(async move { node.dispatch(context, request).await }));
        let Some((answer, busy)) = self.first_half(started, may_be_dropped).await? else {
            return Ok(false);
        };
        if let (Some(budget), Answer::Response(response, _)) = (&bytes, &answer)
            && let Some(fetched) = fetched_bytes(response)
        {
            delay = budget.charge(fetched);
        }
        let for_time = time.map(|it| it.charge_time(decoding + busy));
        self.push_throttled(asked, answer, delay.max(for_time.unwrap_or_default()));
        Ok(true)
    }

    fn push_throttled(&mut self, asked: RequestIdentity, mut answer: Answer, delay: Duration) {
        if !delay.is_zero() {
            self.muted_until = Some(Instant::now() + delay);
            answer = answer.throttled(asked.version, delay);
        }
        self.answers.push(asked, answer);
    }

    /// Sends responses, and reads nothing. Returns false if the connection must close.
    pub(super) async fn stay_muted(&mut self, until: Instant) -> Result<bool, ConnectionError> {
        while !self.is_stopping {
            tokio::select! {
                biased;
                outgoing = self.answers.take_ready(&self.metrics), if !self.answers.is_empty() => {
                    if !self.send(outgoing).await? {
                        return Ok(false);
                    }
                }
                () = sleep_until(until) => break,
                () = &mut self.stop => self.is_stopping = true,
            }
        }
        self.idle_timer.heard();
        Ok(true)
    }
}

fn fetched_bytes(response: &Response) -> Option<usize> {
    Some(match response {
        Response::Fetch(it) => it
            .responses
            .iter()
            .flat_map(|it| &it.partitions)
            .flat_map(|it| &it.records)
            .map(|it| it.len())
            .sum(),
        Response::ShareFetch(it) => it
            .responses
            .iter()
            .flat_map(|it| &it.partitions)
            .map(|it| it.records.len())
            .sum(),
        _ => return None,
    })
}

fn is_consumer(fetch: &FetchRequest) -> bool {
    fetch.replica_id < 0 && fetch.replica_state.replica_id < 0
}
