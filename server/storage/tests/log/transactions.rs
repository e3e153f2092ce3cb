//! Aborted transactions, the last stable offset and markers, case by case. The simulations cover crashes.
//!
//! Apache Kafka 4.4.0 wrote `golden/transactions-0` from [`KAFKAS`], and gave the answers that are expected here.

use std::collections::BTreeMap;
use std::io::IoSlice;
use std::ops::{ControlFlow, Range};
use std::path::{Path, PathBuf};

use model::record_batch::{BatchBuilder, BatchHeader, BatchOptions, BatchProducer, Compression, TimestampType};
use model::{ErrorCode, LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, Timestamp};
use storage::compaction::{CleaningLimits, Compacted};
use storage::disk::{OpenMode, read_small_file};
use storage::inspect::rebuild::{RebuildObserver, RebuildOptions, Rebuilt, rebuild};
use storage::inspect::verify::{VerifyOptions, verify};
use storage::inspect::{Finding, Target, Watcher};
use storage::transfer::{CopyOptions, Staging, stock};
use storage::{
    AppendAs, Appended, CompressionPolicy, Disk, File, LogOptions, Origin, PartitionLog, Read, ReadError, ReadRequest,
    SimDisk, Start, Wait,
};

use crate::ledger::{Ledger, marker};

const NOW: Timestamp = Timestamp::from_millis(1_700_000_000_000);
const DAY_MS: i64 = 24 * 3_600_000;
const DIRECTORY: &str = "/d/t-0";
/// A digit is a batch of two records from that producer. `a` aborts, `c` commits, and `|` rolls a segment.
const KAFKAS: &str = "1 2 a1 3 1 | c1 2 a4 | a3 a2 1 a1 2 c2 3";

macro_rules! golden {
    ($($name:literal),* $(,)?) => {
        &[$((concat!("000000000000000000", $name), include_bytes!(concat!("../golden/transactions-0/000000000000000000", $name)))),*]
    };
}

const FILES: &[(&str, &[u8])] = golden![
    "00.log",
    "00.txnindex",
    "09.log",
    "09.snapshot",
    "13.log",
    "13.snapshot",
    "13.txnindex",
    "23.snapshot",
];

struct Bench {
    log: PartitionLog<SimDisk>,
    ledger: Ledger,
    sequences: BTreeMap<i64, i32>,
}

fn open(disk: &SimDisk, options: LogOptions, clean: bool, recovery_point: Offset) -> PartitionLog<SimDisk> {
    let start = Start {
        clean,
        recovery_point,
        ..Start::default()
    };
    let opened = PartitionLog::open(disk.clone(), Path::new(DIRECTORY), options, start, NOW);
    opened.unwrap().0
}

fn batch(producer: i64, epoch: i16, sequence: i32, transactional: bool) -> bytes::Bytes {
    let mut builder = BatchBuilder::new(BatchOptions {
        producer: Some(BatchProducer {
            id: ProducerId::new(producer),
            epoch: ProducerEpoch::new(epoch),
            base_sequence: Sequence::from_wire(sequence),
        }),
        transactional,
        ..BatchOptions::default()
    });
    for value in [b"v", b"w"] {
        builder.append(NOW, Some(b"k"), Some(value), &[]).unwrap();
    }
    builder.build().unwrap()
}

fn path(name: &str) -> PathBuf {
    let digits = name.find('.').unwrap();
    Path::new(DIRECTORY).join("0".repeat(20 - digits) + name)
}

fn request(offsets: Range<i64>, wait: Wait) -> ReadRequest {
    ReadRequest {
        from: Offset::new(offsets.start),
        max_bytes: 1 << 20,
        up_to: Offset::new(offsets.end),
        min_one: true,
        wait,
    }
}

impl Bench {
    fn new(script: &str) -> Self {
        Self::with(LogOptions::default(), script)
    }

    fn compacted(script: &str) -> Self {
        let options = LogOptions {
            compact: true,
            segment_size_bytes: 300,
            ..LogOptions::default()
        };
        Self::with(options, script)
    }

    fn with(options: LogOptions, script: &str) -> Self {
        let mut bench = Bench {
            log: open(&SimDisk::new(1), options, false, Offset::ZERO),
            ledger: Ledger::default(),
            sequences: BTreeMap::new(),
        };
        bench.run(script);
        bench
    }

    /// See [`KAFKAS`]. `i` marks a batch that is only idempotent.
    fn run(&mut self, script: &str) {
        for step in script.split_whitespace() {
            let (kind, producer) = step.split_at(step.len() - 1);
            let Ok(producer) = producer.parse() else {
                self.log.roll(NOW).unwrap();
                continue;
            };
            let sequence = self.sequences.entry(producer).or_default();
            let (bytes, origin) = match kind {
                "a" | "c" => (marker(producer, 0, kind == "c", NOW.millis()), Origin::Coordinator),
                _ => (batch(producer, 0, *sequence, kind != "i"), Origin::Client),
            };
            *sequence += if origin == Origin::Client { 2 } else { 0 };
            let offset = self.append(&bytes, origin).unwrap().first_offset;
            self.ledger.note(offset.get(), &bytes);
        }
    }

    fn append(&mut self, bytes: &[u8], origin: Origin) -> Result<Appended, ErrorCode> {
        let epoch = LeaderEpoch::ZERO;
        let appended = self.log.append(bytes, AppendAs::Leader { epoch, origin }, NOW);
        appended.map_err(|error| error.error_code())
    }

    /// Closes the log, lets `change` edit its files and opens it again.
    fn restart(&mut self, change: impl FnOnce(&Self)) {
        let end = self.log.close().unwrap();
        change(self);
        self.log = open(self.log.disk(), self.log.options().clone(), true, end);
    }

    fn crash(&mut self, recovery_point: i64) {
        self.log = open(
            self.log.disk(),
            self.log.options().clone(),
            false,
            Offset::new(recovery_point),
        );
    }

    fn names(&self, suffix: &str) -> Vec<String> {
        let entries = self.log.disk().list(Path::new(DIRECTORY)).unwrap().into_iter();
        entries.map(|it| it.name).filter(|it| it.ends_with(suffix)).collect()
    }

    fn remove(&self, suffixes: &[&str]) {
        for name in suffixes.iter().flat_map(|suffix| self.names(suffix)) {
            self.log.disk().remove_file(&path(&name)).unwrap();
        }
    }

    fn content(&self, name: &str) -> Vec<u8> {
        read_small_file(self.log.disk(), &path(name), 1 << 22).unwrap()
    }

    fn put(&self, name: &str, bytes: &[u8]) {
        let file = self.log.disk().open(&path(name), OpenMode::Replace).unwrap();
        file.write_all_at(&[IoSlice::new(bytes)], 0).unwrap();
    }

    fn flip(&self, name: &str, byte: usize) {
        assert!(self.log.disk().flip_bit(&path(name), byte, 4));
    }

    /// The producer and first offset of each aborted transaction in a read.
    fn aborted(&self, offsets: Range<i64>) -> Result<Vec<(i64, i64)>, ReadError> {
        let (_, aborted) = self.log.reader().read_committed(request(offsets, Wait::Allowed))?;
        Ok(aborted
            .iter()
            .map(|it| (it.producer_id.get(), it.first_offset.get()))
            .collect())
    }

    fn read(&self, from: Offset) -> Read {
        self.log
            .reader()
            .read(request(from.get()..i64::MAX, Wait::Allowed))
            .unwrap()
    }

    fn check(&self) {
        self.ledger.check(&self.log);
        assert_eq!(*self.log.damage(), []);
    }

    fn repair(&mut self, peer: &Bench) {
        let repair = self.log.begin_repair(Offset::ZERO, NOW).unwrap().unwrap();
        let repaired = repair.run(&mut |from| vec![peer.read(from).bytes], &mut |_| {
            ControlFlow::Continue(())
        });
        self.log.complete_repair(repaired.unwrap()).unwrap();
    }

    /// Cleans the whole log, and lets markers expire that were bare two days earlier.
    fn clean(&mut self, day: i64) {
        let now = Timestamp::from_millis(NOW.millis() + day * DAY_MS);
        let view = self.log.compaction_view(self.log.log_end_offset()).unwrap();
        let mut backlog = view.backlog(None, now).unwrap();
        if day > 0 {
            backlog.first_dirty = backlog.end;
        }
        let mut cleaning = self.log.begin_cleaning(&backlog, CleaningLimits::default(), now);
        let pace = &mut |_| ControlFlow::Continue(());
        cleaning.map_keys(pace).unwrap();
        while let Some(cleaned) = cleaning.clean_group(pace).unwrap() {
            self.log.swap_in(cleaned).unwrap();
            self.check();
        }
    }
}

#[test]
fn our_index_files_are_kafkas() {
    let ours = Bench::new(KAFKAS);
    let kafkas = FILES.iter().filter(|(name, _)| name.ends_with(".txnindex"));
    let kafkas: Vec<_> = kafkas.map(|(name, bytes)| (name.to_string(), bytes.to_vec())).collect();
    let names = ours.names(".txnindex").into_iter();
    assert_eq!(
        names
            .map(|name| (name.clone(), ours.content(&name)))
            .collect::<Vec<_>>(),
        kafkas
    );
}

#[test]
fn kafkas_log_is_read_as_kafka_reads_it_with_or_without_its_indexes() {
    for (has_indexes, clean) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut bench = Bench::new("");
        for (name, bytes) in FILES.iter().filter(|it| has_indexes || !it.0.ends_with(".txnindex")) {
            bench.put(name, bytes);
        }
        bench.log = open(bench.log.disk(), LogOptions::default(), clean, Offset::new(23));
        assert_eq!(bench.log.last_stable_offset(Offset::new(23)), Offset::new(21));
        assert_eq!(bench.aborted(0..21).unwrap(), [(1, 0), (3, 5), (2, 2)]);
        assert_eq!(bench.aborted(9..21).unwrap(), [(3, 5), (2, 2)]);
        assert_eq!(bench.aborted(13..21).unwrap(), [(3, 5), (2, 2), (1, 15)]);
        for (name, bytes) in FILES {
            assert!(name.ends_with(".snapshot") || bench.content(name) == *bytes, "{name}");
        }
    }
}

#[test]
fn a_log_without_transactions_has_no_file_and_no_call_for_them() {
    let mut bench = Bench::new("i1 i2 | i1");
    bench.restart(|_| {});
    assert_eq!([bench.names(".txnindex"), bench.names(".txnsum")].concat(), [""; 0]);
    let disk = bench.log.disk().clone();
    let before = disk.calls();
    bench.read(Offset::ZERO);
    let (plain, before) = (disk.calls() - before, disk.calls());
    bench.log.recall_markers(Offset::ZERO).unwrap();
    assert_eq!(bench.aborted(0..6).unwrap(), []);
    assert_eq!(disk.calls() - before, plain);
}

#[test]
fn a_confirmed_index_is_used_without_a_scan() {
    let mut bench = Bench::new(&format!("{} 1 2 | c2 a1 3 a3", "i4 ".repeat(100)));
    // A scan would find this.
    bench.restart(|bench| bench.flip("0.log", 70));
    let read = |offsets| bench.log.reader().read_committed(request(offsets, Wait::Refused));
    assert_eq!(read(204..209).unwrap().1.len(), 2, "the active segment is ready");
    assert!(matches!(read(200..204), Err(ReadError::WouldBlock)));
    assert_eq!(bench.aborted(200..204).unwrap(), [(1, 200)]);
    assert_eq!(*bench.log.damage(), []);
}

#[test]
fn no_damage_to_an_index_or_its_checksum_changes_an_answer() {
    let whole = Bench::new(KAFKAS).content("13.txnindex");
    let mut changes: Vec<(&str, Vec<u8>)> = [0, 33, 34, 68]
        .map(|size| ("13.txnindex", whole[..size].to_vec()))
        .into();
    changes.push(("13.txnindex", whole.repeat(2)));
    changes.push(("9.txnindex", whole.clone()));
    changes.push(("13.txnsum", vec![b'0'; 300]));
    changes.extend((0..whole.len()).map(|byte| {
        let mut flipped = whole.clone();
        flipped[byte] ^= 1;
        ("13.txnindex", flipped)
    }));
    for (name, bytes) in changes {
        let mut bench = Bench::new(KAFKAS);
        bench.restart(|bench| bench.put(name, &bytes));
        bench.run("1 a3 a1");
        bench.check();
        bench.ledger.check_files(&bench.log);
    }
}

#[test]
fn an_index_of_many_blocks_is_read_in_parts_and_rebuilt_when_one_rots() {
    let mut bench = Bench::new(&format!("2 {} a2", "1 a1 1 c1 ".repeat(300)));
    let expected = [(1, 902), (2, 0)];
    assert_eq!(bench.aborted(902..907).unwrap(), expected);
    bench.restart(|_| {});
    let whole = bench.content("0.txnindex");
    bench.flip("0.txnindex", 150 * 34 + 17);
    assert_eq!(bench.aborted(902..907).unwrap(), expected);
    bench.run("3 a3");
    assert_eq!(bench.content("0.txnindex")[..whole.len()], whole);
    bench.ledger.check_files(&bench.log);
}

#[test]
fn an_index_is_rebuilt_in_memory_if_it_cannot_be_written() {
    let mut bench = Bench::new(KAFKAS);
    bench.restart(|bench| bench.remove(&[".txnindex"]));
    bench.log.disk().set_capacity(Some(0));
    bench.check();
    assert_eq!([bench.names(".txnindex"), bench.names(".tmp")].concat(), [""; 0]);
}

#[test]
fn an_imported_log_may_have_transactions_until_the_scrubber_has_read_it() {
    for (script, lost, end, scrubbed) in [
        ("i2 | 1 c1 | i2", "none", 7, 5),
        ("i2 | 1 c1 | i2", "02.log", 7, 5),
        ("i2 | i2", "none", 4, 0),
    ] {
        let mut bench = Bench::new(script);
        // Kafka has no index of committed transactions, and forgets their producers.
        bench
            .log
            .remove_expired_producers(Timestamp::from_millis(NOW.millis() + 9 * DAY_MS));
        bench.restart(|bench| bench.remove(&[".txnsum", lost]));
        assert_eq!(bench.log.without_transactions_from(), Some(Offset::new(end)));
        let mut from = Offset::ZERO;
        while let Some(step) = bench.log.reader().scrub(from, |_| ControlFlow::Continue(())).unwrap() {
            from = step.next;
        }
        assert_eq!(bench.log.without_transactions_from(), Some(Offset::new(scrubbed)));
        bench.run("3");
        assert_eq!(bench.log.without_transactions_from(), None);
    }
}

#[test]
fn the_scrubber_rebuilds_the_indexes_that_no_reader_has_needed() {
    let mut bench = Bench::new(KAFKAS);
    bench.restart(|bench| bench.remove(&[".txnindex", ".txnsum"]));
    for base in [0, 9, 13] {
        bench
            .log
            .reader()
            .scrub(Offset::new(base), |_| ControlFlow::Continue(()))
            .unwrap();
    }
    bench.ledger.check_files(&bench.log);
}

#[test]
fn a_marker_in_a_corrupt_range_refuses_the_reads_of_its_transaction_until_the_repair() {
    let (script, later) = ("i3 1 | 2 c1 c2 |", "1 2 a1 c2 | 1 c1");
    // Every byte of the commit marker of producer 1, which a start replays by its header or reads in full.
    for (byte, clean) in (79..79 + 78).flat_map(|byte| [(byte, true), (byte, false)]) {
        let mut bench = Bench::new(script);
        bench.restart(|bench| {
            bench.flip("4.log", byte);
            bench.remove(&["8.snapshot", ".txnsum"]);
        });
        if !clean {
            bench.crash(4);
        }
        bench.run(later);
        bench.ledger.check(&bench.log);
        let (read, _) = bench.log.reader().read_committed(request(0..4, Wait::Allowed)).unwrap();
        assert_eq!(read.next_offset, Offset::new(2), "byte {byte}");
        assert!(matches!(bench.aborted(2..4), Err(ReadError::Corrupt(_))), "byte {byte}");
        bench.repair(&Bench::new(&format!("{script} {later}")));
        bench.check();
        bench.restart(|_| {});
        bench.check();
    }
}

#[test]
fn a_transaction_that_only_the_repair_reveals_is_aborted() {
    let (script, later) = ("i3 | 1 i3 |", "i3 | a1 i3");
    for is_restored_by_hand in [false, true] {
        let mut bench = Bench::new(&format!("c2 {script}"));
        let whole = bench.content("3.log");
        bench.flip("3.log", 70);
        bench.crash(3);
        bench.run(later);
        match is_restored_by_hand {
            true => bench.restart(|bench| bench.put("3.log", &whole)),
            false => bench.repair(&Bench::new(&format!("c2 {script} {later}"))),
        }
        assert_eq!(bench.aborted(3..5).unwrap(), [(1, 3)]);
    }
}

#[test]
fn a_repair_keeps_the_snapshots_that_it_confirms() {
    let mut bench = Bench::new(KAFKAS);
    bench.flip("0.log", 70);
    assert!(bench.aborted(0..21).is_err());
    bench.repair(&Bench::new(KAFKAS));
    assert_eq!(bench.names(".snapshot").len(), 2);
    bench.check();
    bench.ledger.check_files(&bench.log);
}

#[test]
fn a_segment_that_has_vanished_with_a_marker_refuses_the_read() {
    let script = "1 | a1 | i2";
    let mut bench = Bench::new(script);
    bench.restart(|bench| {
        bench.remove(&["02.log", "02.index", "02.timeindex", "02.txnindex", "02.txnsum"]);
    });
    assert!(matches!(bench.aborted(0..2), Err(ReadError::Corrupt(_))));
    bench.repair(&Bench::new(script));
    assert_eq!(bench.aborted(0..2).unwrap(), [(1, 0)]);
}

#[test]
fn a_peer_that_may_have_removed_the_marker_of_our_batches_is_no_source() {
    let mut bench = Bench::compacted("1 | c1 i2 | i2 |");
    bench.flip("2.log", 70);
    assert!(bench.aborted(2..3).is_err());
    let repair = bench.log.begin_repair(Offset::ZERO, NOW).unwrap().unwrap();
    let compacted = |removed_to| Compacted {
        tombstones_removed_to: Offset::new(removed_to),
        cleaned_to: Offset::new(7),
        ..Compacted::default()
    };
    let accepts = |copy_from| {
        let copy = Bench::compacted("1 | c1 i2 | i2 |").read(Offset::new(copy_from)).bytes;
        repair.accepts(Offset::new(2), &copy, compacted(0), compacted(3))
    };
    assert_eq!([2, 3].map(accepts), [true, false]);
}

#[test]
fn an_entry_and_its_marker_outlive_the_aborted_records() {
    let mut bench = Bench::compacted("1 i2 | a1 i1 | i2 |");
    let listed = |bench: &Bench| {
        let all = Offset::ZERO..Offset::new(9);
        bench
            .log
            .reader()
            .aborted_transactions(all, Wait::Allowed)
            .unwrap()
            .len()
    };
    bench.clean(0);
    assert_eq!(listed(&bench), 1, "a reader may have just read the records");
    bench.clean(2);
    assert_eq!(
        (listed(&bench), bench.log.reader().tombstones_removed_to().get()),
        (0, 0)
    );
    bench.clean(4);
    assert_eq!(bench.log.reader().tombstones_removed_to().get(), 5);
}

#[test]
fn aborted_batches_that_a_repair_restores_after_compaction_stay_aborted() {
    // The other markers keep the cleaner from merging the segments.
    let script = "1 c2 c3 | c4 c5 c6 | a1 i1 i7 | i8 |";
    let mut bench = Bench::compacted(script);
    bench.clean(0);
    bench.clean(0);
    assert_eq!(bench.names(".txnindex"), [""; 0]);
    bench.flip("0.log", 17);
    bench
        .log
        .reader()
        .scrub(Offset::ZERO, |_| ControlFlow::Continue(()))
        .unwrap();
    bench.repair(&Bench::compacted(script));
    assert_eq!(bench.read(Offset::ZERO).first_offset, Offset::ZERO);
    assert_eq!(bench.aborted(0..2).unwrap(), [(1, 0)]);
}

#[test]
fn a_snapshot_does_not_reopen_a_transaction_that_compaction_has_removed() {
    let mut bench = Bench::compacted("1 5 c5 | a1 i1 i4 | i2 |");
    // The segments are not merged, so the snapshot between the records and their marker stays.
    bench.log.set_options(LogOptions {
        segment_size_bytes: 100,
        ..bench.log.options().clone()
    });
    [0, 2, 4].into_iter().for_each(|day| bench.clean(day));
    assert_eq!(bench.log.reader().tombstones_removed_to().get(), 6);
    assert_eq!(path(&bench.names(".snapshot")[0]), path("5.snapshot"));
    bench.crash(5);
    assert_eq!(bench.log.last_stable_offset(Offset::new(12)), Offset::new(12));
}

#[test]
fn compaction_stays_below_a_transaction_whose_marker_is_not_committed() {
    let bench = Bench::compacted("i2 | 1 | i2 | c1");
    let end = |high_watermark| {
        let view = bench.log.compaction_view(Offset::new(high_watermark)).unwrap();
        view.backlog(None, NOW).unwrap().end.get()
    };
    assert_eq!([6, 7].map(end), [2, 6]);
}

#[test]
fn a_marker_is_taken_whatever_the_settings() {
    let mut bench = Bench::new("1");
    bench.log.set_options(LogOptions {
        compact: true,
        max_message_bytes: 1,
        timestamp_type: TimestampType::LogAppendTime,
        decompression_limit: model::record_batch::DecompressionLimit::bytes(1),
        compression: CompressionPolicy::Fixed {
            compression: Compression::Gzip,
            level: None,
        },
        ..LogOptions::default()
    });
    bench.run("a1");
    bench.crash(0);
    assert_eq!(bench.aborted(0..3).unwrap(), [(1, 0)]);
    let header = BatchHeader::parse(&bench.read(Offset::new(2)).bytes).unwrap();
    assert_eq!(header.attributes.compression().unwrap(), Compression::None);
}

#[test]
fn sequences_continue_after_a_marker_unless_it_raises_the_epoch() {
    let mut bench = Bench::new("1");
    let mut send = |bytes: bytes::Bytes, origin| bench.append(&bytes, origin).map(|it| it.is_duplicate);
    let client = Origin::Client;
    assert_eq!(send(batch(1, 0, 2, false), client), Err(ErrorCode::InvalidTxnState));
    assert_eq!(send(marker(1, 0, true, 0), Origin::Coordinator), Ok(false));
    assert_eq!(send(batch(1, 0, 0, true), client), Ok(true));
    assert_eq!(send(batch(1, 0, 2, true), client), Ok(false));
    assert_eq!(send(marker(1, 1, true, 0), Origin::Coordinator), Ok(false));
    assert_eq!(send(batch(1, 0, 2, true), client), Err(ErrorCode::InvalidProducerEpoch));
    assert_eq!(
        send(batch(1, 1, 4, true), client),
        Err(ErrorCode::OutOfOrderSequenceNumber)
    );
    assert_eq!(send(batch(1, 1, 0, true), client), Ok(false));
    let together = [batch(2, 0, 0, true), batch(2, 0, 2, false)];
    let outcomes = bench
        .log
        .append_all(together.iter().map(|it| &it[..]), LeaderEpoch::ZERO, client, NOW);
    assert_eq!(
        outcomes[1].as_ref().unwrap_err().error_code(),
        ErrorCode::InvalidTxnState
    );
}

#[test]
fn a_coordinators_batch_is_fenced_but_never_a_duplicate() {
    let mut bench = Bench::new("");
    let mut send = |epoch| bench.append(&batch(1, epoch, 0, true), Origin::Coordinator);
    let offsets = [3, 3, 4, 3].map(|epoch| send(epoch).map(|it| it.first_offset.get()));
    assert_eq!(offsets, [Ok(0), Ok(2), Ok(4), Err(ErrorCode::InvalidProducerEpoch)]);
}

#[derive(Default)]
struct Findings(Vec<&'static str>);

impl Watcher for Findings {
    fn found(&mut self, finding: Finding) {
        self.0.push(finding.fault.name());
    }

    fn read(&mut self, _: u64) {}
}

impl RebuildObserver for Findings {
    fn rebuilt(&mut self, _: Rebuilt) {}
}

#[test]
fn the_log_tools_find_and_rebuild_an_incomplete_index() {
    let mut bench = Bench::new(&format!("{KAFKAS} |"));
    bench.log.close().unwrap();
    let (disk, whole) = (bench.log.disk(), bench.content("13.txnindex"));
    let target = Target::of(disk, Path::new(DIRECTORY)).unwrap();
    let findings = || {
        let mut findings = Findings::default();
        verify(
            disk,
            &target,
            VerifyOptions {
                records: false,
                index_interval_bytes: 4096,
            },
            &mut findings,
        )
        .unwrap();
        findings.0
    };
    let mut moved = whole.clone();
    moved[17] -= 1;
    for wrong in [&whole[..68], &whole[34..], &moved] {
        assert_eq!(findings(), [""; 0]);
        bench.put("13.txnindex", wrong);
        assert_eq!(findings(), ["transaction-index-incomplete"]);
        let options = RebuildOptions {
            index_interval_bytes: 4096,
        };
        rebuild(disk, &target, options, &mut Findings::default()).unwrap();
        assert_eq!(bench.content("13.txnindex"), whole);
    }
}

#[test]
fn an_export_has_the_indexes_that_its_source_lacks() {
    let mut bench = Bench::new(KAFKAS);
    bench.log.close().unwrap();
    bench.remove(&["13.txnindex", "13.txnsum"]);
    let (disk, source) = (bench.log.disk(), Path::new("/d"));
    let staging = Staging::begin(disk.clone(), Path::new("/e"), "log", &[]).unwrap();
    let options = CopyOptions {
        for_kafka: true,
        ..CopyOptions::default()
    };
    staging
        .copy(source, &stock(disk, source, &[]).unwrap(), options, &mut |_| {})
        .unwrap();
    let copy = staging.finish().unwrap().join("t-0");
    assert!(disk.list(&copy).unwrap().iter().all(|it| !it.name.ends_with(".txnsum")));
    for (name, bytes) in FILES.iter().filter(|(name, _)| name.ends_with(".txnindex")) {
        assert_eq!(read_small_file(disk, &copy.join(name), 1000).unwrap(), *bytes);
    }
}
