//! Writes the file that is due, and finds out how far the position may move.
//!
//! A failed attempt keeps nothing in memory. The next one begins with a small file, so an outage costs little CPU, and a link that
//! is too slow for a full file still gets the records.

use std::time::Duration;

use bucket::{Bucket, Creation, ObjectName};
use client::clock::monotonic;
use connector::files::{ExistingFile, FILE_BYTES_MAX, NewFile, file_name};
use deployment::sink::{Attempt, FilePlan, SinkCommit};
use model::Offset;
use tokio::time::{Instant, sleep};

use super::super::super::halt::Halt;
use super::super::progress::attempt;
use super::pass::{Comparing, Pass, Writing};
use super::{FileWriter, Step, fetch_at};
use crate::connections::Outside;

const FILE_BYTES_AFTER_FAILURE: usize = 1 << 20;
/// For each success after that.
const GROWTH_FACTOR: usize = 4;

/// One attempt.
struct Upload {
    committed: SinkCommit,
    name: ObjectName,
    end: Offset,
}

enum Outcome {
    Done(Box<Step>),
    /// With the number of lines, and the time that the store has taken.
    Failed(bucket::Error, u64, Duration),
}

impl FileWriter<'_> {
    /// After a failure, it waits and returns the same commit.
    pub(super) async fn upload(&mut self, committed: SinkCommit, plan: FilePlan, end: Offset) -> Result<Step, Halt> {
        let subject = self.subject.clone();
        let name = file_name(&self.files.prefix, subject.input_id, &subject.input, &plan);
        let upload = Upload {
            name: ObjectName::new(&name).ok_or_else(|| Halt::Stop("the prefix is not a valid folder".to_owned()))?,
            committed,
            end,
        };

        let turn = subject.parts.uploads.acquire(self.files.connection.clone()).await;
        let outcome = self.attempt(&upload).await?;
        drop(turn);

        match outcome {
            Outcome::Done(step) => {
                self.due_since = None;
                self.show(0, false);
                Ok(*step)
            }
            Outcome::Failed(error, line_count, duration) => {
                self.note_failure(&upload, &error, duration);
                self.show(line_count.try_into().unwrap_or(usize::MAX), true);
                self.file_bytes_max = FILE_BYTES_AFTER_FAILURE;
                self.memory.set(0);

                sleep(self.back_off.next_wait()).await;
                Ok(Step::of(upload.committed))
            }
        }
    }

    async fn attempt(&mut self, upload: &Upload) -> Result<Outcome, Halt> {
        let subject = self.subject.clone();
        let writing = Writing {
            file: NewFile::default(),
            text_bytes_max: self.file_bytes_max,
        };
        let fetch = fetch_at(&upload.committed);
        let pass = Pass::run(&subject, writing, fetch, upload.end, &mut self.memory).await?;
        if let Some(log_start) = pass.log_start {
            return self
                .skip_deleted(upload.committed.clone(), log_start)
                .map(|step| Outcome::Done(Box::new(step)));
        }

        let file = pass.file.file;
        let line_count = file.line_count();
        let mut step = Step::to(upload.committed.clone(), pass.fetch.position, pass.fetch.epoch);
        step.rejected = pass.rejected;
        if line_count == 0 {
            return Ok(Outcome::Done(Box::new(step)));
        }

        let content = subject.parts.on_pool(move || file.finish()).await?;
        let bucket = subject.connection(Outside::bucket)?;
        if self.due_since.is_none() {
            self.due_since = Some(monotonic());
            self.show(line_count.try_into().unwrap_or(usize::MAX), false);
        }

        let start = Instant::now();
        let step = match bucket.create(&upload.name, content.into()).await {
            Ok(Creation::Created) => {
                step.delivered = line_count;
                step.commit.file = None;
                Ok(step)
            }
            Ok(Creation::Exists) => {
                drop(step);
                self.adopt(&bucket, upload).await?
            }
            Err(error) => Err(error),
        };

        Ok(match step {
            Ok(step) => {
                self.note_success(upload, start.elapsed());
                Outcome::Done(Box::new(step))
            }
            Err(error) => Outcome::Failed(error, line_count, start.elapsed()),
        })
    }

    /// Takes the existing file for this task's own, as far as it has the records of the topic.
    async fn adopt(&mut self, bucket: &Bucket, upload: &Upload) -> Result<Result<Step, bucket::Error>, Halt> {
        let subject = self.subject.clone();
        let content = match bucket.read(&upload.name).await {
            Ok(content) => content,
            Err(error) => return Ok(Err(error)),
        };
        self.memory.set(content.len());

        let file = subject.parts.on_pool(move || ExistingFile::read(&content)).await?;
        let file = file.ok_or_else(|| self.name_is_taken(upload, "is not a complete file of a sink"))?;
        let _lines = self.memory.account().charge(file.memory_bytes());
        let end = file.end();

        let fetch = fetch_at(&upload.committed);
        let comparing = Comparing { file, difference: None };
        let pass = Pass::run(&subject, comparing, fetch, end, &mut self.memory).await?;
        if let Some(offset) = pass.file.difference {
            return Err(self.name_is_taken(upload, &format!("has another record at offset {offset}")));
        }

        // Whatever the range was, the next file begins where this one ends.
        let mut committed = upload.committed.clone();
        committed.file = committed.file.map(|plan| FilePlan {
            end: Some(end.get()),
            ..plan
        });
        let mut step = Step::to(committed, pass.fetch.position, pass.fetch.epoch);
        step.delivered = pass.file.file.count_in(fetch.position..pass.fetch.position);
        step.rejected = pass.rejected;
        Ok(Ok(step))
    }

    fn name_is_taken(&self, upload: &Upload, problem: &str) -> Halt {
        Halt::Stop(format!(
            "the file {} exists, and {problem}; move it away and run `millstream sink resume {}`, or give the sink another `prefix`",
            upload.name, self.subject.name
        ))
    }

    fn note_success(&mut self, upload: &Upload, duration: Duration) {
        let offset = Offset::new(upload.committed.position.next);
        let attempt = attempt(offset, duration, true, upload.name.as_str().as_bytes());
        self.progress.note(attempt, None);

        self.file_bytes_max = (self.file_bytes_max * GROWTH_FACTOR).min(FILE_BYTES_MAX);
        self.back_off.reset();
    }

    fn note_failure(&mut self, upload: &Upload, error: &bucket::Error, duration: Duration) {
        let offset = Offset::new(upload.committed.position.next);
        let cause = error.to_string();
        let attempt = match error.status() {
            Some(status) => Attempt {
                status: Some(status),
                ..attempt(offset, duration, false, cause.as_bytes())
            },
            None => Attempt {
                error: Some(cause.clone()),
                ..attempt(offset, duration, false, &[])
            },
        };
        self.progress
            .note(attempt, Some(&format!("its upload has failed: {cause}")));
    }
}
