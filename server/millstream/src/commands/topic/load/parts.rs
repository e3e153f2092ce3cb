//! Packs values into request bodies, on a thread that stays one part ahead of the requests.
//!
//! The same values from the same start always give the same parts. A resumed load relies on that to repeat its last request.

use anyhow::{anyhow, ensure};
use bytes::Bytes;
use model::checksum::crc32c_append;
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, spawn_blocking};

use super::files::Origin;
use super::resume::Resume;

/// The last value of a part can exceed it.
const PART_BYTES: usize = 4 << 20;
const PART_RECORDS_MAX: usize = 20_000;
/// With it, the node takes no first line for the signature of a file or an encoding.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();
/// With LF alone, a CR at the end of a value would count as a part of the line's end.
const LINE_END: &[u8] = b"\r\n";

pub(super) struct Part {
    /// One value on each line.
    pub(super) body: Bytes,
    pub(super) origins: Vec<Origin>,
    /// Of all lines up to the end of this part.
    pub(super) checksum: u32,
}

pub(super) struct Parts<T> {
    parts: mpsc::Receiver<Part>,
    thread: JoinHandle<anyhow::Result<T>>,
}

pub(super) struct PartWriter {
    parts: mpsc::Sender<Part>,
    /// The values that are still to be left out.
    skip: u64,
    skipped_checksum: Option<u32>,
    checksum: u32,
    body: Vec<u8>,
    origins: Vec<Origin>,
}

impl<T: Send + 'static> Parts<T> {
    /// Leaves out the values before `start`.
    pub(super) fn make(
        start: Resume,
        fill: impl FnOnce(&mut PartWriter) -> anyhow::Result<T> + Send + 'static,
    ) -> Self {
        let (sender, parts) = mpsc::channel(1);
        let thread = spawn_blocking(move || {
            let mut writer = PartWriter {
                parts: sender,
                skip: start.records,
                skipped_checksum: start.checksum,
                checksum: 0,
                body: Vec::new(),
                origins: Vec::new(),
            };
            let result = fill(&mut writer)?;
            writer.flush()?;
            Ok(result)
        });
        Parts { parts, thread }
    }

    pub(super) async fn next(&mut self) -> Option<Part> {
        self.parts.recv().await
    }

    /// The result of `fill`. The parts also end if that has failed.
    pub(super) async fn finish(self) -> anyhow::Result<T> {
        self.thread.await?
    }
}

impl PartWriter {
    pub(super) fn add(&mut self, origin: Origin, value: &[u8]) -> anyhow::Result<()> {
        if self.skip > 0 {
            self.skip -= 1;
            self.checksum = crc32c_append(crc32c_append(self.checksum, value), LINE_END);
            ensure!(
                self.skip > 0 || self.skipped_checksum.is_none_or(|expected| expected == self.checksum),
                "cannot resume, because the files or the options differ from those of the interrupted load"
            );
            return Ok(());
        }

        if self.body.is_empty() {
            self.body.reserve(PART_BYTES + PART_BYTES / 16);
            self.body.extend_from_slice(BYTE_ORDER_MARK);
        }
        self.body.extend_from_slice(value);
        self.body.extend_from_slice(LINE_END);
        self.origins.push(origin);

        if self.body.len() >= PART_BYTES || self.origins.len() >= PART_RECORDS_MAX {
            self.flush()?;
        }
        Ok(())
    }

    fn flush(&mut self) -> anyhow::Result<()> {
        if self.origins.is_empty() {
            return Ok(());
        }

        self.checksum = crc32c_append(self.checksum, &self.body[BYTE_ORDER_MARK.len()..]);
        let part = Part {
            checksum: self.checksum,
            body: std::mem::take(&mut self.body).into(),
            origins: std::mem::take(&mut self.origins),
        };
        self.parts
            .blocking_send(part)
            .map_err(|_| anyhow!("the load has ended"))
    }
}
