//! Divides a request whose caller lacks a right. As in Kafka, each topic, group or resource is judged separately.
//!
//! ```text
//!   request ──► allowed entries ──► handler ──┐
//!          └──► denied entries ──► refusals ──┴─► merge ──► response
//! ```
//! An entry is judged as a request that has only this entry, so the rules of `apis` stay the only ones.

use std::mem::take;

use model::ErrorCode;
use protocol::{Request, Response};

use crate::apis::TopicNames;
use crate::authorizer::Authorizer;
use crate::caller::CallContext;

/// What a node does with a request.
#[derive(Debug)]
pub enum Verdict {
    Allowed,
    /// The denied entries were removed from the request. [`merge`] adds this response for them to that of the handler.
    Partly(Box<Response>),
    /// `None` if the API has no response that says so.
    Refused(Option<Box<Response>>),
}

/// Calls a macro with each API whose entries are judged separately, and their lists in its request and its response.
macro_rules! divisible {
    ($then:ident) => {
        $then! {
            Produce topic_data responses,
            Fetch topics responses,
            ListOffsets topics topics,
            OffsetForLeaderEpoch topics topics,
            DeleteRecords topics topics,
            DescribeProducers topics topics,
            OffsetCommit topics topics,
            TxnOffsetCommit topics topics,
            OffsetDelete topics topics,
            OffsetFetch groups groups,
            CreateTopics topics topics,
            CreatePartitions topics results,
            DeleteTopics topics responses,
            DescribeConfigs resources results,
            AlterConfigs resources responses,
            IncrementalAlterConfigs resources responses,
            FindCoordinator coordinator_keys coordinators,
            DescribeGroups groups groups,
            ConsumerGroupDescribe group_ids groups,
            ShareGroupDescribe group_ids groups,
            DescribeShareGroupOffsets groups groups,
            AlterShareGroupOffsets topics responses,
            DeleteShareGroupOffsets topics responses,
            DeleteGroups groups_names results,
            DescribeTransactions transactional_ids transaction_states,
            AddPartitionsToTxn v3_and_below_topics results_by_topic_v3_and_below
        }
    };
}

impl Authorizer {
    /// Judges a request, and removes the entries that are denied.
    pub fn judge(&self, caller: &CallContext, request: &mut Request, version: i16, names: TopicNames<'_>) -> Verdict {
        let Err(denial) = self.check_request(caller, request, version, names) else {
            return Verdict::Allowed;
        };
        let whole = request
            .refusal(version, denial.code, Some(&denial.reason))
            .map(Box::new);
        let mut refusals: Option<Box<Response>> = None;
        let allowed = retain(request, &mut |entry| {
            let Err(denial) = self.check_request(caller, entry, version, names) else {
                return true;
            };
            match (&mut refusals, entry.refusal(version, denial.code, Some(&denial.reason))) {
                (Some(refusals), Some(refusal)) => merge(refusals, refusal),
                (_, refusal) => refusals = refusals.take().or(refusal.map(Box::new)),
            }
            false
        });
        match (refusals, &*request) {
            // The API has no entries, or the rights have just changed.
            (None, _) => Verdict::Refused(whole),
            (refusals, _) if allowed == 0 => Verdict::Refused(refusals),
            // A transaction gets all of its new partitions or none.
            (Some(mut refusals), Request::AddPartitionsToTxn(_)) => {
                let others = request.refusal(version, ErrorCode::OperationNotAttempted, None);
                others.into_iter().for_each(|others| merge(&mut refusals, others));
                Verdict::Refused(Some(refusals))
            }
            (Some(refusals), _) => Verdict::Partly(refusals),
        }
    }
}

/// Shows `keeps` the request with each of its entries alone. Returns the number of entries that are kept.
fn retain(request: &mut Request, keeps: &mut dyn FnMut(&Request) -> bool) -> usize {
    macro_rules! list {
        ($api:ident $list:ident) => {
            retain_in(request, keeps, |request| match request {
                Request::$api(it) => &mut it.$list,
                _ => unreachable!("a request keeps its API"),
            })
        };
    }
    macro_rules! by_api {
        ($($api:ident $list:ident $results:ident),+) => {
            match request {
                // Versions before 6 have this list instead.
                Request::DeleteTopics(it) if it.topics.is_empty() => list!(DeleteTopics topic_names),
                $(Request::$api(_) => list!($api $list),)+
                _ => 0,
            }
        };
    }
    divisible!(by_api)
}

fn retain_in<T>(
    request: &mut Request,
    keeps: &mut dyn FnMut(&Request) -> bool,
    list: fn(&mut Request) -> &mut Vec<T>,
) -> usize {
    let mut kept = Vec::new();
    for entry in take(list(request)) {
        list(request).push(entry);
        let is_kept = keeps(request);
        kept.extend(list(request).pop().filter(|_| is_kept));
    }
    *list(request) = kept;
    list(request).len()
}

/// Adds the entries of `other` to `response`, which is of the same API.
pub fn merge(response: &mut Response, other: Response) {
    macro_rules! by_api {
        ($($api:ident $list:ident $results:ident),+) => {
            match (response, other) {
                $((Response::$api(it), Response::$api(mut other)) => it.$results.append(&mut other.$results),)+
                _ => {}
            }
        };
    }
    divisible!(by_api);
}
