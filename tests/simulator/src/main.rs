//! Runs whole clusters over a simulated clock, network and disks. One seed determines a run completely.
//!
//! A run has a period of faults and a period without. The checkers watch every step, and at the end the cluster must
//! work again. A violated rule is a panic.

mod admin;
mod backups;
mod balancing;
mod batches;
mod broker_half;
mod checkers;
mod cluster;
mod event;
mod faults;
mod groups;
mod network;
mod node;
mod quorum_half;
mod random;
mod scenario;
mod snapshot;
mod surroundings;
mod topic_admin;
mod transactions;
mod workload;
mod world;

use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use clap::Parser;

use cluster::Totals;
use world::Trace;

/// Deterministic simulation of Millstream clusters.
#[derive(Parser)]
struct Args {
    /// Run one seed and print its trace.
    #[arg(long, conflicts_with_all = ["from", "seeds"])]
    seed: Option<u64>,
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// The number of seeds to run, on all cores.
    #[arg(long, default_value_t = 500)]
    seeds: u64,
    /// Simulate only groups and queues, which takes a fraction of the time.
    #[arg(long)]
    only_groups: bool,
}

fn main() -> ExitCode {
    let args = Args::parse();
    let (from, count, trace) = args
        .seed
        .map_or((args.from, args.seeds, Trace::Off), |seed| (seed, 1, Trace::Print));
    match run_seeds(from, from.saturating_add(count), trace, args.only_groups) {
        Err(seed) => {
            eprintln!("seed {seed} failed; replay: cargo run -p simulator -- --seed {seed}");
            ExitCode::FAILURE
        }
        Ok(Totals {
            committed,
            aborted,
            results,
            taken,
            delivered,
            moves,
            points,
            swept,
        }) => {
            eprintln!("{count} seeds from {from} passed");
            eprintln!("{committed} transactions committed, {aborted} aborted, {results} results of processors");
            eprintln!("{taken} partitions taken by members, {delivered} records delivered by queues");
            eprintln!("{moves} moves asked for by balancing");
            eprintln!("{points} whole backup points restored and checked, {swept} objects swept");
            ExitCode::SUCCESS
        }
    }
}

/// Fails with the lowest seed in `from..end` that fails.
fn run_seeds(from: u64, end: u64, trace: Trace, only_groups: bool) -> Result<Totals, u64> {
    let totals = Mutex::new(Totals::default());
    let (next, limit) = (AtomicU64::new(from), AtomicU64::new(end));
    let work = || loop {
        let seed = next.fetch_add(1, Ordering::Relaxed);
        if seed >= limit.load(Ordering::Relaxed) {
            return;
        }
        let run = || {
            let (taken, delivered) = groups::run(seed, trace);
            let others = if only_groups {
                Totals::default()
            } else {
                cluster::run(seed, trace).1
            };
            Totals {
                taken,
                delivered,
                ..others
            }
        };
        match std::panic::catch_unwind(run) {
            Ok(run) => totals.lock().expect("adding does not panic").add(run),
            Err(_) => drop(limit.fetch_min(seed, Ordering::Relaxed)),
        }
    };
    std::thread::scope(|scope| {
        for _ in 0..std::thread::available_parallelism().map_or(1, usize::from) {
            scope.spawn(work);
        }
    });
    match limit.into_inner() {
        seed if seed < end => Err(seed),
        _ => Ok(totals.into_inner().expect("adding does not panic")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `make test-all` goes on from this seed, with an optimised build.
    const SEEDS: u64 = 10;

    #[test]
    fn the_first_seeds_break_no_rule() {
        let totals = run_seeds(0, SEEDS, Trace::Off, false).unwrap_or_else(|seed| panic!("seed {seed} failed"));

        // A run in which nothing happens would break no rule either.
        assert!(totals.committed > 0 && totals.results > 0 && totals.delivered > 0);
        assert!(totals.points > 0 && totals.swept > 0);
    }

    #[test]
    fn a_frozen_controller_takes_no_old_fetch_for_proof_that_it_leads() {
        assert!(run_seeds(3790, 3791, Trace::Off, false).is_ok());
    }

    #[test]
    fn a_seed_determines_its_run() {
        let [first, again, other] = [2, 2, 3].map(|seed| cluster::run(seed, Trace::Hash));
        assert_eq!(first, again);
        assert_ne!(first, other);
    }
}
