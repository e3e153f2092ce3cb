//! The request handlers, one file per API, and the definitions they share.
//!
//! Handlers are stateless and do not call each other. Each file's module comment describes versions and behaviour.
//! ApiVersions advertises each handler's `VERSIONS`.

use std::collections::BTreeSet;

use model::ErrorCode;
use network::{Answer, RequestContext};
use protocol::Request;

pub(crate) mod alter_replica_log_dirs;
pub(crate) mod api_versions;
pub(crate) mod delete_records;
pub(crate) mod describe_cluster;
pub(crate) mod describe_configs;
pub(crate) mod describe_log_dirs;
pub(crate) mod describe_producers;
pub(crate) mod describe_topic_partitions;
pub(crate) mod fetch;
pub(crate) mod find_coordinator;
pub(crate) mod forwarded;
pub(crate) mod groups;
pub(crate) mod init_producer_id;
pub(crate) mod list_config_resources;
pub(crate) mod list_offsets;
pub(crate) mod loggers;
pub(crate) mod metadata;
pub(crate) mod offset_for_leader_epoch;
pub(crate) mod produce;
pub(crate) mod share_fetch;
pub(crate) mod share_offsets;
pub(crate) mod survey;
pub(crate) mod transactions;
pub(crate) mod txn_offset_commit;
pub(crate) mod write_txn_markers;

/// Where a request names a partition more than once, Kafka's Fetch and DeleteRecords use the last entry. This removes the
/// others. `topics` yields each topic's key and entries, and `index` returns an entry's partition.
pub(crate) fn keep_last_entries<'a, K: Ord + Copy, P: 'a>(
    topics: impl DoubleEndedIterator<Item = (K, &'a mut Vec<P>)>,
    index: impl Fn(&P) -> i32,
) {
    let mut seen = BTreeSet::new();
    for (topic, entries) in topics.rev() {
        entries.reverse();
        entries.retain(|entry| seen.insert((topic, index(entry))));
        entries.reverse();
    }
}

fn refuse(request: &Request, context: &RequestContext, code: ErrorCode, reason: &str) -> Answer {
    request
        .refusal(context.api_version, code, Some(reason))
        .map_or(Answer::Close, Answer::now)
}
