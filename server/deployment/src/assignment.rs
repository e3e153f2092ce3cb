//! How workers share the tasks of processors. Each sends a [`Candidate`] to the leader of their group, which answers all with
//! one [`Assignment`]. Both travel as JSON.
//!
//! Invariants:
//! - The numbers of tasks of any two workers differ by one at most, in each processor and in total.
//! - A task stays with its worker unless that balance needs it elsewhere.
//! - A task keeps its epoch only while it stays with a worker that has never left the group. Otherwise its epoch rises.

#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::{IpAddr, SocketAddr};

use model::{BrokerId, LeaderEpoch, PartitionIndex};
use serde::{Deserialize, Serialize};

/// The number of tasks of each processor.
pub type TaskCounts = BTreeMap<String, usize>;

/// Ends [`WorkerIdentity::process`] from release 0.4.0 on. It is no field of its own, because a leader of release 0.3.0 would drop that
/// from the assignment.
pub const RELEASE_MARK: &str = "+plugins.1";

/// One process of a worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WorkerIdentity {
    pub id: i32,
    /// New at each start. It tells apart two workers whose data directories are copies of each other.
    pub process: String,
    /// The address of its machine in connections to the cluster.
    pub host: IpAddr,
    /// The addresses to which its HTTP listeners are bound.
    pub listeners: Vec<SocketAddr>,
}

/// A worker that joins the group, and what it knows of the last assignment.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Candidate {
    worker: WorkerIdentity,
    /// That of its last assignment, or 0.
    epoch: i32,
    /// The highest epoch in the reports of tasks. Kafka forgets an empty group, so its generations cannot serve as epochs.
    reported_epoch: i32,
    has_stayed: bool,
    /// By processor and partition: the epoch of the task, if the worker has it.
    tasks: BTreeMap<String, Vec<Option<i32>>>,
}

/// The workers of one generation, and their tasks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    epoch: i32,
    /// Sorted by id. Of several candidates with one id, this has the one with the latest assignment.
    pub workers: Vec<WorkerIdentity>,
    /// By processor and partition: the id of the worker, and the epoch in which it got the task.
    tasks: BTreeMap<String, Vec<(i32, i32)>>,
}

impl Assignment {
    /// Without `wanted`, because the leader has not read the deployments yet, the tasks are those of the last assignment.
    #[must_use]
    pub fn new(mut candidates: Vec<Candidate>, wanted: Option<TaskCounts>) -> Self {
        let Some(latest) = candidates.iter().max_by_key(|it| it.epoch) else {
            return Assignment::default();
        };
        let latest_epoch = latest.epoch;
        let wanted = wanted.unwrap_or_else(|| counts(&latest.tasks));
        let highest = candidates
            .iter()
            .map(|it| it.reported_epoch)
            .fold(latest_epoch, i32::max);
        let epoch = highest.saturating_add(1);
        candidates.sort_by_key(|it| (it.worker.id, Reverse(it.epoch), it.worker.process.clone()));
        candidates.dedup_by_key(|it| it.worker.id);
        let claimant = |name: &str, partition: usize| {
            let claimants = (0..candidates.len()).filter(|at| candidates[*at].task_epoch(name, partition).is_some());
            claimants.max_by_key(|at| candidates[*at].epoch)
        };
        let claims: Vec<Vec<_>> = wanted
            .iter()
            .map(|(name, count)| (0..*count).map(|partition| claimant(name, partition)).collect())
            .collect();
        let mut tasks = BTreeMap::new();
        for ((name, count), shares) in wanted.into_iter().zip(share(&claims, candidates.len())) {
            let mut owners = vec![(0, 0); count];
            for (candidate, partitions) in candidates.iter().zip(shares) {
                let is_current = candidate.has_stayed && candidate.epoch == latest_epoch;
                for partition in partitions {
                    let kept = candidate.task_epoch(&name, partition).filter(|_| is_current);
                    owners[partition] = (candidate.worker.id, kept.unwrap_or(epoch));
                }
            }
            tasks.insert(name, owners);
        }
        Assignment {
            epoch,
            workers: candidates.into_iter().map(|it| it.worker).collect(),
            tasks,
        }
    }

    /// What a worker with this assignment sends when it joins again. `has_stayed` is false if the group has gone on without it.
    #[must_use]
    pub fn candidate(
        &self,
        worker: WorkerIdentity,
        has_stayed: bool,
        reported_epoch: Option<LeaderEpoch>,
    ) -> Candidate {
        let own = |owners: &[(i32, i32)]| -> Vec<Option<i32>> {
            let epochs = owners.iter().map(|(id, epoch)| (*id == worker.id).then_some(*epoch));
            epochs.collect()
        };
        let tasks = self
            .tasks
            .iter()
            .map(|(name, owners)| (name.clone(), own(owners)))
            .collect();
        Candidate {
            worker,
            epoch: self.epoch,
            reported_epoch: reported_epoch.map_or(0, LeaderEpoch::get),
            has_stayed,
            tasks,
        }
    }

    #[must_use]
    pub fn task_counts(&self) -> TaskCounts {
        counts(&self.tasks)
    }

    /// The workers of release 0.3.0.
    #[must_use]
    pub fn outdated_workers(&self) -> Vec<BrokerId> {
        let outdated = self
            .workers
            .iter()
            .filter(|worker| !worker.process.contains(RELEASE_MARK));
        outdated.filter_map(|worker| BrokerId::from_wire(worker.id)).collect()
    }

    /// The worker that runs a task, and the task's epoch.
    #[must_use]
    pub fn owner(&self, processor: &str, partition: PartitionIndex) -> Option<(BrokerId, LeaderEpoch)> {
        let (id, epoch) = *self.tasks.get(processor)?.get(partition.get() as usize)?;
        BrokerId::from_wire(id).zip(LeaderEpoch::from_wire(epoch))
    }

    /// The addresses at which worker `from` reaches the HTTP API of worker `to`.
    #[must_use]
    pub fn http_addresses(&self, from: BrokerId, to: BrokerId) -> Vec<SocketAddr> {
        let find = |id: BrokerId| self.workers.iter().find(|it| it.id == id.get());
        let Some((from, to)) = find(from).zip(find(to)) else {
            return Vec::new();
        };
        let reachable = to.listeners.iter().filter_map(|listener| match listener.ip() {
            ip if ip.is_unspecified() => Some(SocketAddr::new(to.host, listener.port())),
            // The loopback address of another machine would lead to some program on this one.
            ip if ip.is_loopback() && from.host != to.host => None,
            _ => Some(*listener),
        });
        reachable.collect()
    }
}

impl Candidate {
    fn task_epoch(&self, processor: &str, partition: usize) -> Option<i32> {
        *self.tasks.get(processor)?.get(partition)?
    }
}

fn counts<T>(tasks: &BTreeMap<String, Vec<T>>) -> TaskCounts {
    tasks.iter().map(|(name, tasks)| (name.clone(), tasks.len())).collect()
}

/// Returns the partitions of each worker, by processor. `claims` has the last worker of each task, by processor and partition.
///
/// A share ends with the tasks that are new to its worker. They have no local state there, so they move first.
fn share(claims: &[Vec<Option<usize>>], workers: usize) -> Vec<Vec<Vec<usize>>> {
    let mut totals = vec![0_usize; workers];
    for worker in claims.iter().flatten().flatten() {
        totals[*worker] += 1;
    }
    let mut shares: Vec<_> = claims.iter().map(|it| share_processor(it, &mut totals)).collect();
    loop {
        let (least, most) = extremes(workers, |worker| totals[worker]);
        if totals[most] <= totals[least] + 1 {
            return shares;
        }
        let uneven = (0..shares.len()).filter(|at| shares[*at][most].len() > shares[*at][least].len());
        let ends_with_new = |at: &usize| {
            shares[*at][most]
                .last()
                .is_some_and(|it| claims[*at][*it] != Some(most))
        };
        let at = uneven
            .max_by_key(ends_with_new)
            .expect("a higher total comes from some processor");
        hand_over(&mut shares[at], &mut totals, most, least);
    }
}

/// `totals` already counts the claimed tasks.
fn share_processor(claims: &[Option<usize>], totals: &mut [usize]) -> Vec<Vec<usize>> {
    let mut shares: Vec<Vec<usize>> = vec![Vec::new(); totals.len()];
    for (partition, claim) in claims.iter().enumerate() {
        if let Some(worker) = claim {
            shares[*worker].push(partition);
        }
    }
    let mut free = (0..claims.len()).filter(|partition| claims[*partition].is_none());
    loop {
        let (least, most) = extremes(totals.len(), |worker| (shares[worker].len(), totals[worker]));
        if let Some(partition) = free.next() {
            shares[least].push(partition);
            totals[least] += 1;
        } else if shares[most].len() > shares[least].len() + 1 {
            hand_over(&mut shares, totals, most, least);
        } else {
            return shares;
        }
    }
}

fn hand_over(shares: &mut [Vec<usize>], totals: &mut [usize], from: usize, to: usize) {
    let partition = shares[from].pop().expect("the larger share is not empty");
    shares[to].push(partition);
    totals[from] -= 1;
    totals[to] += 1;
}

/// The workers with the lowest and the highest load.
fn extremes<T: Ord>(workers: usize, load: impl Fn(usize) -> T) -> (usize, usize) {
    let least = (0..workers).min_by_key(|worker| load(*worker));
    let most = (0..workers).max_by_key(|worker| load(*worker));
    least.zip(most).expect("an assignment has a worker")
}
