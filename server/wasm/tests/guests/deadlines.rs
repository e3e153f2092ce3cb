//! Tests that deadlines measure CPU time, not wall-clock time.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use model::Timestamp;
use plugin::{Accumulated, CallError, Pane, TrapKind, Window, WindowAggregator};
use rustix::time::{ClockId, clock_gettime};

use crate::fixtures::{module, prompt_settings, rows};

/// Threads that compete with the guest for one CPU.
const RIVALS: usize = 19;

/// Ends the rivals, also where the test ends early.
struct Stop<'a>(&'a AtomicBool);

impl Drop for Stop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

fn spin(guest: &mut dyn WindowAggregator, rounds: u64) -> Result<Accumulated, CallError> {
    let pane = Pane {
        window: Window {
            start: Timestamp::from_millis(0),
            end: Timestamp::from_millis(10),
        },
        key: b"k",
        accumulator: None,
        rows: &[0],
        each: false,
    };
    guest.accumulate(&rows(&[&format!("spin {rounds}")]), &[pane])
}

/// Restricts this thread and those it starts to as few CPUs as the system allows, and returns their number.
#[cfg(target_os = "linux")]
fn restrict_cpus() -> usize {
    use rustix::thread::{CpuSet, sched_getcpu, sched_setaffinity};

    let mut here = CpuSet::new();
    here.set(sched_getcpu());
    sched_setaffinity(None, &here).unwrap();
    1
}

#[cfg(not(target_os = "linux"))]
fn restrict_cpus() -> usize {
    std::thread::available_parallelism().unwrap().get()
}

fn thread_time() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec.unsigned_abs(), u32::try_from(time.tv_nsec).unwrap())
}

#[test]
#[ignore = "needs built plugins; `make test-all` runs it"]
fn a_guest_that_lost_the_processor_for_long_is_not_interrupted() {
    let settings = prompt_settings(&[]);
    let limit = settings.limits.call_time;
    let mut guest = module("evil").window_aggregator(settings).unwrap();
    // Spins and returns the round count for 20 ms of CPU time. That is far below the limit, because a busy hypervisor
    // can make calls several times slower.
    let mut measured = |rounds: u64| {
        let before = thread_time();
        assert_eq!(spin(&mut *guest, rounds).err(), None);
        rounds * 20_000 / u64::try_from((thread_time() - before).as_micros()).unwrap().max(1)
    };
    let mut rounds = measured(1_000_000);
    let stop = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let stopping = Stop(&stop);
        for _ in 0..RIVALS * restrict_cpus() {
            scope.spawn(|| {
                while !stop.load(Ordering::Relaxed) {
                    std::hint::spin_loop();
                }
            });
        }
        // Under this load a call takes several times its limit in wall time. One such call is enough. Each attempt
        // recalibrates in case the previous call was slow.
        let waited = (0..20).any(|_| {
            let begin = Instant::now();
            rounds = measured(rounds);
            begin.elapsed() > 2 * limit
        });
        drop(stopping);
        assert!(waited, "the rivals took no time");
    });
}

#[test]
#[ignore = "needs built plugins; `make test-all` runs it"]
fn a_call_that_works_too_long_is_interrupted_soon_after_its_limit() {
    for limit in [Duration::from_millis(10), Duration::from_millis(100)] {
        let mut settings = prompt_settings(&[]);
        settings.limits.call_time = limit;
        let mut guest = module("evil").window_aggregator(settings).unwrap();
        let before = thread_time();
        let Err(CallError::Trap(trap)) = spin(&mut *guest, u64::MAX) else {
            panic!("it ended");
        };
        let used = thread_time() - before;
        assert_eq!(trap.kind, TrapKind::Interrupted);
        assert!(
            (limit..limit + Duration::from_secs(1)).contains(&used),
            "{used:?} of {limit:?}"
        );
    }
}

#[test]
#[ignore = "needs built plugins; `make test-all` runs it"]
fn deadlines_work_after_the_ticker_has_slept() {
    let mut guest = module("evil").window_aggregator(prompt_settings(&[])).unwrap();
    for _ in 0..2 {
        let Err(CallError::Trap(trap)) = spin(&mut *guest, u64::MAX) else {
            panic!("it ended");
        };
        assert_eq!(trap.kind, TrapKind::Interrupted);
        // Longer than the ticker stays awake without calls; there is nothing to see from outside when it falls asleep.
        let asleep = Instant::now() + Duration::from_millis(400);
        while Instant::now() < asleep {
            std::thread::park_timeout(asleep - Instant::now());
        }
    }
}
