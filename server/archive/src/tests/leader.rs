//! A leader's log with its writer, and the reading of logs.

use std::ops::ControlFlow;
use std::path::Path;

use bytes::Bytes;
use model::record_batch::{BatchBuilder, BatchOptions, Batches, DecompressionLimit, RecordReader};
use storage::compaction::{CleaningLimits, CompactionOptions};
use storage::{AppendAs, LogOptions, Origin, PartitionLog, ReadRequest, SimDisk, Start, Wait};

use super::*;

pub(super) struct Leader {
    pub(super) log: PartitionLog<SimDisk>,
    pub(super) writer: Writer,
    pub(super) now: Timestamp,
    epoch: LeaderEpoch,
}

impl Leader {
    pub(super) fn new() -> Self {
        Leader::of(open(false), 0)
    }

    pub(super) fn compacted() -> Self {
        Leader::of(open(true), 0)
    }

    /// The next leader, which has copied the batches of this one below `end`.
    pub(super) fn successor(&self, end: i64) -> Self {
        let mut log = open(self.log.options().compact);
        for batch in batches(&self.log, Offset::new(end)) {
            log.append(&batch, AppendAs::Follower, START).unwrap();
        }
        Leader::of(log, self.epoch.get() + 1)
    }

    fn of(mut log: PartitionLog<SimDisk>, epoch: i32) -> Self {
        let epoch = LeaderEpoch::new(epoch);
        log.begin_epoch(epoch);
        Leader {
            log,
            writer: Writer::default(),
            now: START,
            epoch,
        }
    }

    /// Appends one batch. `a=1` is a key with a value, and `a` a tombstone.
    pub(super) fn append(&mut self, records: &[&str]) {
        let mut batch = BatchBuilder::new(BatchOptions::default());
        for record in records {
            let mut parts = record.split('=').map(str::as_bytes);
            batch.append(self.now, parts.next(), parts.next(), &[]).unwrap();
        }

        let role = AppendAs::Leader {
            epoch: self.epoch,
            origin: Origin::Client,
        };
        self.log.append(&batch.build().unwrap(), role, self.now).unwrap();
    }

    pub(super) fn append_each(&mut self, records: &[&str]) {
        for record in records {
            self.append(&[record]);
        }
    }

    pub(super) fn delete_before(&mut self, offset: i64) {
        let end = self.log.log_end_offset();
        self.log.delete_records_before(Offset::new(offset), end).unwrap();
        self.log.enforce_retention(self.now, end).unwrap();
    }

    /// Compacts twice, so that the tombstones go too.
    pub(super) fn compact(&mut self) {
        self.log.roll(self.now).unwrap();
        let mut cleaned_to = None;
        for _ in 0..2 {
            self.now = Timestamp::from_millis(self.now.millis() + 1000);
            let view = self.log.compaction_view(self.log.log_end_offset()).unwrap();
            let backlog = view.backlog(cleaned_to, self.now).unwrap();
            let mut cleaning = self.log.begin_cleaning(&backlog, CleaningLimits::default(), self.now);
            let pace = &mut |_| ControlFlow::Continue(());
            cleaning.map_keys(pace).unwrap();
            while let Some(cleaned) = cleaning.clean_group(pace).unwrap() {
                self.log.swap_in(cleaned).unwrap();
            }
            cleaned_to = Some(cleaning.end());
        }
    }

    pub(super) fn cut(&self) -> Cut<SimDisk> {
        Cut {
            topic: topic(),
            key: KEY,
            leader_epoch: self.epoch,
            metadata_offset: METADATA_OFFSET,
            log: self.log.pin(self.log.log_end_offset()),
        }
    }

    pub(super) async fn uploading(&mut self, host: &Memory) -> Result<ArchivedLog, UploadError> {
        let cut = self.cut();
        self.writer.upload(host, &cut, &BTreeSet::new()).await
    }

    pub(super) fn upload(&mut self, host: &Memory) -> ArchivedLog {
        finish(self.uploading(host)).unwrap()
    }
}

/// The restore runs a day after [`START`].
pub(super) fn restored(host: &Memory, archived: &ArchivedLog) -> PartitionLog<SimDisk> {
    let mut log = open(archived.has_gaps);
    finish(restore_log(host, archived, &mut log, time_at(24 * HOUR))).unwrap();
    log
}

/// The records from the log start offset on, in the form of [`Leader::append`].
pub(super) fn values(log: &PartitionLog<SimDisk>) -> Vec<String> {
    let mut found = Vec::new();
    for bytes in batches(log, log.log_end_offset()) {
        let batch = Batches::new(&bytes).next().unwrap().unwrap();
        let mut reader = RecordReader::new(batch, DecompressionLimit::DEFAULT).unwrap();
        while let Some(record) = reader.next_record().unwrap() {
            if record.offset >= log.log_start_offset() {
                let parts = Vec::from_iter(record.key.into_iter().chain(record.value));
                found.push(String::from_utf8(parts.join(&b'=')).unwrap());
            }
        }
    }
    found
}

fn batches(log: &PartitionLog<SimDisk>, end: Offset) -> Vec<Bytes> {
    let mut found = Vec::new();
    let mut from = log.log_start_offset();
    while from < end {
        let request = ReadRequest {
            from,
            max_bytes: 1,
            up_to: end,
            min_one: true,
            wait: Wait::Allowed,
        };
        let read = log.reader().read(request).unwrap();
        assert!(!read.bytes.is_empty(), "offset {from} is missing");
        from = read.next_offset;
        found.push(read.bytes);
    }
    found
}

fn open(compact: bool) -> PartitionLog<SimDisk> {
    let options = LogOptions {
        compact,
        delete: !compact,
        compaction: CompactionOptions {
            delete_retention_ms: 1,
            ..CompactionOptions::default()
        },
        keeps_arrival_times: true,
        ..LogOptions::default()
    };
    let opened = PartitionLog::open(SimDisk::new(1), Path::new("/log"), options, Start::default(), START);
    opened.unwrap().0
}
