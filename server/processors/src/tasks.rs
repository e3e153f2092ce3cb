//! The tasks of processors. There is one task for each input partition that this node leads.
//!
//! ```text
//! supervisor: deployments × partitions led by this node ──► starts, pauses and stops runs
//! run:        restore ──► fetch ──► rows ──► streams::Task (off the async threads) ──► effects
//!                ▲                                                                       │
//!                └────── any failure ◄────── results, dead letters ──► changelog batch ──┘
//! ```
//! Invariants:
//! - Each partition of a processor has at most one run on a node. The next starts after the previous one has ended.
//! - A deposed leader may still have a run. It cannot damage the state: see `changelog`.
//! - The commits of a step are executed in order, each with the results first and the changelog last. If a commit
//!   fails, the task is discarded and restored. With `exactly_once`, its results are aborted: see `task_log`.
//! - A plugin failure stops only its own task.
//!
//! If a plugin call traps, the task retries each half of the records until it isolates the bad one. After any other failure, it
//! restarts from its local store and changelog. A task that has failed for good stays, and answers state queries from its
//! changelog.
//!
//! In a pipeline, `stage` trims the repartition topic and makes a writer wait that is far ahead. `pace` keeps the writers on one
//! node in step, so that readers need not fetch their records twice. `tables` holds the lookup tables.
//!
//! A sink has a run of its own in `sink`, because it must read on while its requests are under way.

mod answers;
mod board;
mod changelog;
mod changelog_topic;
mod closing;
mod commit;
mod conversion;
mod dead_letters;
mod ends;
mod fencing;
mod halt;
mod inputs;
mod key_schemas;
mod landmarks;
mod launch;
mod local_store;
mod lookups;
mod on_worker;
mod pace;
mod parts;
mod queries;
mod quotas;
mod refused_rows;
mod restore;
mod rows;
mod run;
mod sink;
mod stage;
mod step_size;
mod supervisor;
mod tables;
mod task_log;
#[cfg(test)]
pub(crate) mod tests;
mod topic_plugins;
mod turns;
mod upstream;

pub(crate) use board::TaskBoard;
pub(crate) use changelog::{check_kept, input_id, progress_of};
pub(crate) use ends::high_watermarks;
pub(crate) use local_store::{Stores, StoresSettings};
pub(crate) use parts::TaskParts;
pub(crate) use run::launch;
pub(crate) use supervisor::Supervisor;
pub(crate) use upstream::{await_results, processors_upstream};
