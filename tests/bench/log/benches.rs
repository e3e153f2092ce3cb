//! The measured operation of each benchmark.

use std::ops::ControlFlow;

use model::record_batch::DecompressionLimit;
use model::{Offset, Timestamp};
use storage::compaction::CleaningLimits;
use storage::{ReadRequest, Wait};

use crate::Clock;
use crate::logs::{EPOCH_MS, KIB_16, Log, LogFixtures, MIB_1, Numbers, ONE, OPENED_LOGS, Outcome, ROLE, Shape};

/// The work done during the measurement.
#[derive(Clone, Copy)]
pub(crate) struct Work {
    /// 0 if the benchmark does not measure bytes.
    pub(crate) bytes: u64,
    /// Batches appended or read again, fetches, look-ups, logs opened.
    pub(crate) calls: u64,
}

pub(crate) struct Bench {
    pub(crate) name: &'static str,
    /// The second argument divides the work that a full run does.
    pub(crate) run: fn(&LogFixtures, u64, &mut Clock) -> Outcome<Work>,
}

pub(crate) const BENCHES: &[Bench] = &[
    bench("append-one", |fixtures, _, clock| {
        append(fixtures, clock, ONE, None, u64::MAX)
    }),
    bench("append-one-sync-64", |fixtures, part, clock| {
        append(fixtures, clock, ONE, Some(64), SYNCS * 64 / part)
    }),
    bench("append-one-sync", |fixtures, part, clock| {
        append(fixtures, clock, ONE, Some(1), SYNCS / part)
    }),
    bench("append-16k", |fixtures, _, clock| {
        append(fixtures, clock, KIB_16, None, u64::MAX)
    }),
    bench("append-16k-sync-64", |fixtures, _, clock| {
        append(fixtures, clock, KIB_16, Some(64), u64::MAX)
    }),
    bench("append-16k-sync", |fixtures, part, clock| {
        append(fixtures, clock, KIB_16, Some(1), SYNCS / part)
    }),
    bench("append-1m", |fixtures, _, clock| {
        append(fixtures, clock, MIB_1, None, u64::MAX)
    }),
    bench("append-1m-sync-64", |fixtures, _, clock| {
        append(fixtures, clock, MIB_1, Some(64), u64::MAX)
    }),
    bench("append-1m-sync", |fixtures, _, clock| {
        append(fixtures, clock, MIB_1, Some(1), u64::MAX)
    }),
    bench("read-one-64k", |fixtures, _, clock| {
        read(fixtures, clock, ONE, 64 << 10)
    }),
    bench("read-one-1m", |fixtures, _, clock| read(fixtures, clock, ONE, 1 << 20)),
    bench("read-16k-64k", |fixtures, _, clock| {
        read(fixtures, clock, KIB_16, 64 << 10)
    }),
    bench("read-16k-1m", |fixtures, _, clock| {
        read(fixtures, clock, KIB_16, 1 << 20)
    }),
    bench("offset-one", |fixtures, part, clock| {
        look_up_offsets(fixtures, clock, ONE, LOOK_UPS / part)
    }),
    bench("offset-16k", |fixtures, part, clock| {
        look_up_offsets(fixtures, clock, KIB_16, LOOK_UPS / part)
    }),
    bench("time-one", |fixtures, part, clock| {
        look_up_times(fixtures, clock, ONE, LOOK_UPS / part)
    }),
    bench("time-16k", |fixtures, part, clock| {
        look_up_times(fixtures, clock, KIB_16, LOOK_UPS / part)
    }),
    bench("recover-one", |fixtures, _, clock| recover(fixtures, clock, ONE)),
    bench("recover-1m", |fixtures, _, clock| recover(fixtures, clock, MIB_1)),
    bench("compact", |fixtures, _, clock| compact(fixtures, clock)),
    bench("open", |fixtures, _, clock| open(fixtures, clock)),
];

/// The maximum number of syncs in a small-batch benchmark.
const SYNCS: u64 = 20_000;
const LOOK_UPS: u64 = 200_000;

const fn bench(name: &'static str, run: fn(&LogFixtures, u64, &mut Clock) -> Outcome<Work>) -> Bench {
    Bench { name, run }
}

/// Appends the same batch repeatedly as a leader, and syncs every `sync_every` batches.
fn append(
    fixtures: &LogFixtures,
    clock: &mut Clock,
    shape: Shape,
    sync_every: Option<u64>,
    batches_max: u64,
) -> Outcome<Work> {
    let batch = shape.batch(0, || None)?;
    let batches = (fixtures.log_bytes / batch.len() as u64).clamp(1, batches_max);
    let bytes = batches * batch.len() as u64;
    let mut log = fixtures.empty(bytes)?;
    clock.measure(|| append_all(&mut log, &batch, batches, sync_every))?;
    fixtures.remove_work()?;
    Ok(Work { bytes, calls: batches })
}

fn append_all(log: &mut Log, batch: &[u8], batches: u64, sync_every: Option<u64>) -> Outcome<()> {
    for number in 1..=batches {
        log.append(batch, ROLE, LogFixtures::now())?;
        if sync_every.is_some_and(|every| number % every == 0) {
            log.sync_now()?;
        }
    }
    Ok(())
}

/// Reads the whole log, like a consumer that catches up.
fn read(fixtures: &LogFixtures, clock: &mut Clock, shape: Shape, fetch_bytes: usize) -> Outcome<Work> {
    let log = fixtures.open_clean(&fixtures.filled(shape)?)?;
    let reader = log.reader();
    let mut work = Work { bytes: 0, calls: 0 };
    clock.measure(|| {
        let mut from = Offset::ZERO;
        while from < log.log_end_offset() {
            let read = reader.read(request(from, fetch_bytes))?;
            work.bytes += read.bytes.len() as u64;
            work.calls += 1;
            from = read.next_offset;
        }
        Outcome::Ok(())
    })?;
    if work.bytes != reader.size_bytes() {
        return Err("not all of the log was read".into());
    }
    Ok(work)
}

fn request(from: Offset, max_bytes: usize) -> ReadRequest {
    ReadRequest {
        from,
        max_bytes,
        up_to: Offset::MAX,
        min_one: true,
        wait: Wait::Allowed,
    }
}

/// Looks up random offsets and reads one batch for each.
fn look_up_offsets(fixtures: &LogFixtures, clock: &mut Clock, shape: Shape, count: u64) -> Outcome<Work> {
    let log = fixtures.open_clean(&fixtures.sealed(shape)?)?;
    let (reader, end) = (log.reader(), log.log_end_offset().get() as u64);
    let mut numbers = Numbers::new();
    clock.measure(|| {
        for _ in 0..count {
            let wanted = Offset::new(numbers.below(end) as i64);
            let read = reader.read(request(wanted, 1))?;
            if wanted < read.first_offset || wanted >= read.next_offset {
                return Err(format!("looked for offset {wanted} and got {}", read.first_offset).into());
            }
        }
        Outcome::Ok(())
    })?;
    Ok(Work { bytes: 0, calls: count })
}

/// Looks up the first record at or after each timestamp, as ListOffsets does.
fn look_up_times(fixtures: &LogFixtures, clock: &mut Clock, shape: Shape, count: u64) -> Outcome<Work> {
    let log = fixtures.open_clean(&fixtures.sealed(shape)?)?;
    let (reader, end) = (log.reader(), log.log_end_offset().get() as u64);
    let mut numbers = Numbers::new();
    clock.measure(|| {
        for _ in 0..count {
            let wanted = numbers.below(end) as i64;
            let timestamp = Timestamp::from_millis(EPOCH_MS + wanted);
            let found = reader.offset_for_timestamp(timestamp, DecompressionLimit::DEFAULT, Wait::Allowed)?;
            if found.map(|found| found.offset) != Some(Offset::new(wanted)) {
                return Err(format!("looked for the time of offset {wanted} and got {found:?}").into());
            }
        }
        Outcome::Ok(())
    })?;
    Ok(Work { bytes: 0, calls: count })
}

/// Opens a log with full recovery.
fn recover(fixtures: &LogFixtures, clock: &mut Clock, shape: Shape) -> Outcome<Work> {
    let made = fixtures.filled(shape)?;
    let mut log = clock.measure(|| fixtures.recover(&made))?;
    let records_a_batch = log.reader().read(request(Offset::ZERO, 1))?.next_offset;
    let calls = log.log_end_offset().get() / records_a_batch.get();
    let work = Work {
        bytes: log.reader().size_bytes(),
        calls: calls as u64,
    };
    log.close()?;
    Ok(work)
}

/// Compacts a whole log once: maps the keys, rewrites the segments and swaps them in. Each record counts as one call.
fn compact(fixtures: &LogFixtures, clock: &mut Clock) -> Outcome<Work> {
    let mut log = fixtures.to_compact()?;
    let mut pace = |_bytes| ControlFlow::Continue(());
    let tally = clock.measure(|| {
        let view = log
            .compaction_view(log.log_end_offset())
            .ok_or("the log is not for the cleaner")?;
        let backlog = view.backlog(None, LogFixtures::now())?;
        let mut cleaning = log.begin_cleaning(&backlog, CleaningLimits::default(), LogFixtures::now());
        cleaning.map_keys(&mut pace)?;
        while let Some(cleaned) = cleaning.clean_group(&mut pace)? {
            log.swap_in(cleaned)?;
        }
        Outcome::Ok(cleaning.tally())
    })?;
    if tally.records_after != tally.keys as u64 {
        return Err(format!("not one record a key: {tally:?}").into());
    }
    fixtures.remove_work()?;
    Ok(Work {
        bytes: tally.bytes_before,
        calls: tally.records_before,
    })
}

/// Opens cleanly closed logs sequentially.
fn open(fixtures: &LogFixtures, clock: &mut Clock) -> Outcome<Work> {
    let all = fixtures.many()?;
    let logs = clock.measure(|| {
        all.iter()
            .map(|made| fixtures.open_clean(made))
            .collect::<Outcome<Vec<Log>>>()
    })?;
    if logs.iter().any(|log| log.log_end_offset() == Offset::ZERO) {
        return Err("a log was opened as an empty one".into());
    }
    Ok(Work {
        bytes: 0,
        calls: OPENED_LOGS,
    })
}
