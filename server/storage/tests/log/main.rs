//! Tests of the log through its public interface. They are one program, because each would compile the generic log again.

#![cfg(test)]

mod compaction_simulation;
mod crash_simulation;
mod damage;
mod damage_simulation;
mod kafka_files;
mod ledger;
mod model;
mod new_logs;
mod pinned;
mod relocation;
mod relocation_simulation;
mod repair;
mod seeds;
mod transactions;
