//! Merges the logs that the brokers keep of a processor.
//!
//! Each read first copies the new entries of all live brokers. They get this node's sequence numbers in the order of their
//! times, so one number is enough to continue reading. A gap in a broker's numbers stays a gap. On a single broker, the numbers
//! are therefore those of its own log.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use api::processor_logs::{LogEntries, ProcessorLogEntry};
use axum::http::{Request, StatusCode};
use bytes::Bytes;
use client::CallContext;
use client::clock::now;
use deployment::ProcessorName;
use model::BrokerId;
use plugin::logs::{KEPT_BYTES_MAX, KEPT_ENTRIES_MAX, Logs};

use crate::consumers::{Forwarded, Peers};
use crate::problem::Problem;

/// The merged log that was read least recently makes room. It is built again at its next read.
const MERGED_LOGS_MAX: usize = 64;
const MERGED_BYTES_MAX: usize = 4 * KEPT_BYTES_MAX;
const BROKER_WAIT_MAX: Duration = Duration::from_secs(5);

/// The merged logs of this node, each with this node's own log of the deployment. The last was read most recently.
#[derive(Default)]
pub struct MergedLogs(Mutex<Vec<(Weak<Logs>, SharedLog)>>);

type SharedLog = Arc<Mutex<MergedLog>>;

#[derive(Default)]
struct MergedLog {
    sources: BTreeMap<Option<BrokerId>, Source>,
    entries: VecDeque<ProcessorLogEntry>,
    size_bytes: usize,
    next: u64,
}

/// How far the log of one broker has been copied.
#[derive(Default)]
struct Source {
    next: u64,
    left_out: u64,
    is_missing: bool,
}

/// The answer of one broker to a request for its entries from `from` on.
struct Fetched {
    broker: Option<BrokerId>,
    from: u64,
    page: Option<LogEntries>,
}

impl MergedLogs {
    /// Returns up to `limit` entries from `from` on, or without `from` the newest ones. `own` is this node's log.
    pub async fn read(
        &self,
        peers: &Peers,
        caller: &CallContext,
        name: &ProcessorName,
        own: &Arc<Logs>,
        from: Option<u64>,
        limit: usize,
    ) -> Result<LogEntries, Problem> {
        let log = self.of(own);
        let own_id = peers.own_id();
        let positions: BTreeMap<_, _> = lock(&log).sources.iter().map(|(id, it)| (*id, it.next)).collect();
        let position = |broker| positions.get(&broker).copied().unwrap_or(0);
        let request = |broker| {
            let from = position(Some(broker));
            Request::get(format!(
                "/api/v1/processors/{name}/logs?from={from}&limit={KEPT_ENTRIES_MAX}"
            ))
            .body(Bytes::new())
            .expect("a processor's name needs no escapes")
        };
        let answers = peers.ask_all(caller, request, BROKER_WAIT_MAX).await?;
        let mut fetched = vec![Fetched {
            broker: own_id,
            from: position(own_id),
            page: Some(LogEntries::of_broker(own, own_id, position(own_id))),
        }];
        fetched.extend(answers.into_iter().map(|(broker, answer)| Fetched {
            broker: Some(broker),
            from: position(Some(broker)),
            page: match answer {
                Forwarded::Answered(it) if it.status() == StatusCode::OK => serde_json::from_slice(it.body()).ok(),
                _ => None,
            },
        }));
        let missing = fetched.iter().filter(|it| it.page.is_none());
        let missing_brokers = missing.filter_map(|it| it.broker.map(BrokerId::get)).collect();
        let mut log = lock(&log);
        log.merge(fetched, own_id);
        Ok(LogEntries {
            broker: own_id.filter(|_| log.sources.len() == 1).map(BrokerId::get),
            missing_brokers,
            ..log.page(from, limit)
        })
    }

    fn of(&self, own: &Arc<Logs>) -> SharedLog {
        let (mut logs, own) = (lock(&self.0), Arc::downgrade(own));
        logs.retain(|(it, _)| it.strong_count() > 0);
        let log = match logs.iter().position(|(it, _)| it.ptr_eq(&own)) {
            Some(index) => logs.remove(index).1,
            None => SharedLog::default(),
        };
        if logs.len() >= MERGED_LOGS_MAX {
            logs.remove(0);
        }
        logs.push((own, log.clone()));
        log
    }
}

impl MergedLog {
    fn merge(&mut self, fetched: Vec<Fetched>, own_id: Option<BrokerId>) {
        // Each entry with the time that places it, and the gap before it.
        let mut added = Vec::new();
        for Fetched { broker, from, page } in fetched {
            let source = self.sources.entry(broker).or_default();
            let was_missing = std::mem::replace(&mut source.is_missing, page.is_none());
            let Some(mut page) = page else {
                let time = now().millis();
                added.extend((!was_missing).then(|| (time, 0, ProcessorLogEntry::of_missing(broker, time))));
                continue;
            };
            if source.next != from {
                // Another read has copied entries meanwhile.
                page.entries.retain(|entry| entry.sequence >= source.next);
            } else if page.next < from {
                // The broker has restarted.
                source.next = 0;
            }
            source.left_out = page.left_out;
            let mut time = i64::MIN;
            for mut entry in page.entries {
                let gap = entry.sequence.saturating_sub(source.next);
                source.next = entry.sequence.saturating_add(1);
                // Every broker logs the processor's faults.
                if broker == own_id || !entry.is_fault() {
                    (time, entry.broker) = (time.max(entry.time), broker.map(BrokerId::get));
                    added.push((time, gap, entry));
                }
            }
        }
        added.sort_by_key(|(time, ..)| *time);
        for (_, gap, mut entry) in added {
            entry.sequence = self.next.saturating_add(gap);
            self.next = entry.sequence.saturating_add(1);
            self.size_bytes += entry.size_bytes();
            self.entries.push_back(entry);
        }
        while self.entries.len() > KEPT_ENTRIES_MAX || self.size_bytes > MERGED_BYTES_MAX {
            self.size_bytes -= self.entries.pop_front().map_or(0, |entry| entry.size_bytes());
        }
    }

    fn page(&self, from: Option<u64>, limit: usize) -> LogEntries {
        let from = from.map(|from| if from > self.next { 0 } else { from });
        let first = match from {
            Some(from) => self.entries.partition_point(|entry| entry.sequence < from),
            None => self.entries.len().saturating_sub(limit),
        };
        let entries: Vec<_> = self.entries.range(first..).take(limit).cloned().collect();
        let left_out = self.sources.values().map(|it| it.left_out);
        LogEntries {
            broker: None,
            missing_brokers: Vec::new(),
            left_out: left_out.fold(0, u64::saturating_add),
            next: entries.last().map_or(self.next, |it| it.sequence.saturating_add(1)),
            entries,
        }
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use model::{PartitionIndex, Timestamp};
    use plugin::logs::Level;

    use super::*;

    const OWN: Option<BrokerId> = Some(BrokerId::new(1));
    const PEER: Option<BrokerId> = Some(BrokerId::new(2));

    /// A log whose messages are their times.
    fn logs(times: &[i64]) -> Logs {
        let (logs, partition) = (Logs::new(), PartitionIndex::new(0));
        for time in times {
            let now = Timestamp::from_millis(*time);
            logs.push(now, partition, Level::Info, time.to_string(), Vec::new());
        }
        logs
    }

    fn fetched(broker: Option<BrokerId>, from: u64, times: &[i64]) -> Fetched {
        let page = Some(LogEntries::of_broker(&logs(times), broker, from));
        Fetched { broker, from, page }
    }

    fn times(log: &MergedLog, from: u64) -> Vec<i64> {
        log.page(Some(from), 100).entries.iter().map(|it| it.time).collect()
    }

    #[test]
    fn a_reader_gets_each_entry_once_although_clocks_differ() {
        let mut log = MergedLog::default();
        log.merge(vec![fetched(OWN, 0, &[10, 30, 29]), fetched(PEER, 0, &[20])], OWN);
        assert_eq!((times(&log, 0), log.next), (vec![10, 20, 30, 29], 4));
        log.merge(vec![fetched(PEER, 1, &[20, 21])], OWN);
        // A concurrent read asked from the same position.
        log.merge(vec![fetched(PEER, 1, &[20, 21, 22])], OWN);
        assert_eq!(times(&log, 4), [21, 22]);
    }

    #[test]
    fn a_restarted_broker_is_read_from_its_start() {
        let mut log = MergedLog::default();
        log.merge(vec![fetched(PEER, 0, &[1, 2])], OWN);
        log.merge(vec![fetched(PEER, 2, &[])], OWN);
        let from = log.sources[&PEER].next;
        log.merge(vec![fetched(PEER, from, &[3, 4, 5])], OWN);
        assert_eq!(times(&log, 0), [1, 2, 3, 4, 5]);
    }
}
