//! Sends a large response without keeping its records in memory for a slow client.
//!
//! ```text
//!   | sent | records ……… | header | records ……… |     from memory, until the budget wants it back
//!          | ▒ | ▒ | ▒ | ▒ | header | ▒ | ▒ | ▒ |     then from the log, one block at a time
//! ```
//! The log has verified the batches at the first read. Each block's checksum is taken from those bytes, so the client gets exactly
//! them or a closed connection.

use std::io::{self, IoSlice};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use memory::Purpose;
use model::checksum::crc32c;
use tokio::io::AsyncWrite;

use crate::frame::{flush, length_of, write_slices};
use crate::held_records::{HeldRecords, StoredRecords};

/// What a connection keeps of the records for a slow client. A smaller response is simply written.
pub(crate) const BLOCK_BYTES: usize = 32 << 10;

enum Piece {
    InMemory(Bytes),
    Stored(StoredPiece),
}

struct StoredPiece {
    records: Arc<dyn StoredRecords>,
    skipped_bytes: usize,
    size_bytes: usize,
    /// One for each block.
    checksums: Vec<u32>,
}

/// Writes `frames`, whose records are those of `held`.
///
/// # Errors
/// As [`write_frames`](crate::frame::write_frames), or if the log no longer has the records as they were read.
pub(crate) async fn send<W: AsyncWrite + Unpin>(
    stream: &mut W,
    frames: Vec<Vec<Bytes>>,
    held: HeldRecords,
    wait_max: Duration,
) -> io::Result<()> {
    let mut pieces = Vec::new();
    for frame in frames {
        pieces.push(Bytes::copy_from_slice(&length_of(&frame)));
        pieces.extend(frame);
    }

    let account = held.charge().account();
    let size_bytes: usize = pieces.iter().map(Bytes::len).sum();
    let mut beside_records = account.charge(size_bytes.saturating_sub(held.charge().bytes()));
    let unsent = write_until(stream, pieces, account.wanted_back(), wait_max).await?;

    let unsent = without_records(unsent, held);
    beside_records.set(unsent.iter().map(Piece::memory_bytes).sum());
    for piece in unsent {
        match piece {
            Piece::InMemory(bytes) => write_all(stream, &bytes, wait_max).await?,
            Piece::Stored(stored) => stored.write(stream, wait_max).await?,
        }
    }
    flush(stream, wait_max).await
}

/// Returns what is unsent if `end` comes while the socket is full.
async fn write_until<W: AsyncWrite + Unpin>(
    stream: &mut W,
    mut pieces: Vec<Bytes>,
    end: impl Future<Output = ()>,
    wait_max: Duration,
) -> io::Result<Vec<Bytes>> {
    let mut slices = Vec::from_iter(pieces.iter().map(|piece| IoSlice::new(piece)));
    let mut rest = slices.as_mut_slice();
    tokio::select! {
        biased;
        written = write_slices(stream, &mut rest, wait_max) => written?,
        () = end => {}
    }

    let first_bytes = rest.first().map_or(0, |slice| slice.len());
    let sent_count = pieces.len() - rest.len();
    pieces.drain(..sent_count);
    if let Some(first) = pieces.first_mut() {
        *first = first.slice(first.len() - first_bytes..);
    }
    Ok(pieces)
}

fn without_records(unsent: Vec<Bytes>, held: HeldRecords) -> Vec<Piece> {
    if unsent.is_empty() {
        return Vec::new();
    }

    let locate = held.into_locator();
    let convert = |bytes: Bytes| match locate(&bytes) {
        Some((records, skipped_bytes)) => Piece::Stored(StoredPiece {
            records,
            skipped_bytes,
            size_bytes: bytes.len(),
            checksums: bytes.chunks(BLOCK_BYTES).map(crc32c).collect(),
        }),
        None => Piece::InMemory(bytes),
    };
    unsent.into_iter().map(convert).collect()
}

impl Piece {
    fn memory_bytes(&self) -> usize {
        match self {
            Piece::InMemory(bytes) => bytes.len(),
            Piece::Stored(stored) => size_of_val(stored.checksums.as_slice()),
        }
    }
}

impl StoredPiece {
    async fn write<W: AsyncWrite + Unpin>(self, stream: &mut W, wait_max: Duration) -> io::Result<()> {
        let mut block = vec![0; BLOCK_BYTES.min(self.size_bytes)];
        let _charge = Purpose::Connections.account().charge(block.len());

        for (number, checksum) in self.checksums.iter().enumerate() {
            let start = number * BLOCK_BYTES;
            block.truncate(self.size_bytes - start);
            block = self.read(block, self.skipped_bytes + start).await?;
            if crc32c(&block) != *checksum {
                return Err(io::Error::other("the log has changed since its records were read"));
            }

            write_all(stream, &block, wait_max).await?;
        }
        Ok(())
    }

    async fn read(&self, mut block: Vec<u8>, skipped_bytes: usize) -> io::Result<Vec<u8>> {
        match self.records.fill(&mut block, skipped_bytes, false) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                let records = self.records.clone();
                tokio::task::spawn_blocking(move || records.fill(&mut block, skipped_bytes, true).map(|()| block))
                    .await?
            }
            filled => filled.map(|()| block),
        }
    }
}

async fn write_all<W: AsyncWrite + Unpin>(stream: &mut W, bytes: &[u8], wait_max: Duration) -> io::Result<()> {
    write_slices(stream, &mut [IoSlice::new(bytes)].as_mut_slice(), wait_max).await
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use memory::{Account, Budget};
    use tokio::io::{AsyncReadExt, DuplexStream, duplex};
    use tokio::task::JoinHandle;

    use super::*;

    const RECORDS_BYTES: usize = 3 * BLOCK_BYTES + 17;

    /// Its second half is not in the page cache.
    struct Log(Mutex<Vec<u8>>);

    impl StoredRecords for Log {
        fn fill(&self, buffer: &mut [u8], skipped_bytes: usize, may_block: bool) -> io::Result<()> {
            if skipped_bytes > RECORDS_BYTES / 2 && !may_block {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            buffer.copy_from_slice(&self.0.lock().unwrap()[skipped_bytes..][..buffer.len()]);
            Ok(())
        }
    }

    /// A response with the records of two logs, which has freed them because its client does not read.
    struct Stalled {
        logs: [Arc<Log>; 2],
        expected: Vec<u8>,
        client: DuplexStream,
        sending: JoinHandle<io::Result<()>>,
    }

    async fn stall(account: Account, socket_bytes: usize) -> Stalled {
        let mut held = HeldRecords::new(account);
        let mut frame = Vec::new();
        let logs = [251, 241].map(|period| {
            let records = Bytes::from_iter((0..RECORDS_BYTES).map(|at| (at % period) as u8));
            let log = Arc::new(Log(Mutex::new(records.to_vec())));
            held.end_read(records.len());
            held.note_stored(records.clone(), log.clone());
            frame.extend([Bytes::from("header"), records.slice(5..)]);
            log
        });

        let expected = [&length_of(&frame)[..], &frame.concat()].concat();
        let last_records = frame[3].clone();
        let (mut socket, client) = duplex(socket_bytes);
        let sending = tokio::spawn(async move { send(&mut socket, vec![frame], held, Duration::MAX).await });

        tokio::time::sleep(Duration::from_mins(1)).await;
        assert!(last_records.is_unique() && account.used_bytes() < 100);
        Stalled {
            logs,
            expected,
            client,
            sending,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_client_gets_the_same_bytes_wherever_it_stalls() {
        static BUDGET: Budget = Budget::new(1 << 30);
        let account = BUDGET.account(Purpose::KafkaResponses);

        for socket_bytes in [
            3,
            7,
            10,
            11,
            BLOCK_BYTES,
            RECORDS_BYTES + 5,
            RECORDS_BYTES + 8,
            2 * RECORDS_BYTES,
        ] {
            let mut stalled = stall(account, socket_bytes).await;
            let mut received = Vec::new();
            stalled.client.read_to_end(&mut received).await.unwrap();

            stalled.sending.await.unwrap().unwrap();
            assert!(received == stalled.expected, "{socket_bytes}");
            assert_eq!(account.used_bytes(), 0);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn bytes_that_have_changed_in_the_log_are_not_sent() {
        static BUDGET: Budget = Budget::new(1 << 30);
        let mut stalled = stall(BUDGET.account(Purpose::KafkaResponses), 1000).await;
        stalled.logs[1].0.lock().unwrap()[RECORDS_BYTES - 1] ^= 1;

        let mut received = Vec::new();
        stalled.client.read_to_end(&mut received).await.unwrap();
        assert!(stalled.sending.await.unwrap().is_err());
        assert!(received.len() < stalled.expected.len() && stalled.expected.starts_with(&received));
    }
}
