//! Framing: an int32 length, followed by that many bytes.
//!
//! ```text
//!   ┌────────────┬───────────────────────────────┐
//!   │ int32  n   │ n bytes: header, then body    │   0 < n ≤ frame_bytes_max
//!   └────────────┴───────────────────────────────┘
//! ```
//! Memory use grows with the bytes received, not with the declared length.

use std::io::{self, IoSlice};
use std::pin::pin;
use std::time::Duration;

use bytes::{Buf, Bytes, BytesMut};
use memory::Account;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::request_memory::RequestMemory;
use crate::within;

/// The initial read size. Small frames share one buffer of this size.
const READ_BYTES_MIN: usize = 16 * 1024;
/// The maximum read size, reached when reads keep filling the buffer. The buffer and the data decoded from it fit in a
/// core's cache.
const READ_BYTES_MAX: usize = 128 * 1024;
/// The minimum free buffer space that justifies a read system call.
const ROOM_BYTES_MIN: usize = 4 * 1024;
/// The maximum memory reserved for a declared length before the bytes arrive.
const RESERVE_BYTES_MAX: usize = 1024 * 1024;
/// How many pieces one vectored write hands to the kernel.
const WRITE_SLICES_MAX: usize = 128;
pub(crate) const LENGTH_BYTES: usize = 4;

/// Why no further frame can be read.
#[derive(Debug, thiserror::Error)]
pub enum FrameError {
    #[error("cannot read from the socket")]
    Io(#[from] io::Error),
    #[error("invalid frame length {length}: expected 1 to {max} bytes")]
    Length { length: i32, max: usize },
    #[error("the connection closed after {received} bytes of an incomplete frame")]
    Truncated { received: usize },
    #[error("a large frame arrives too slowly, and others wait for its memory")]
    Stalled,
}

/// Splits a byte stream into frames.
pub struct FrameReader<R> {
    stream: R,
    buffer: BytesMut,
    frame_bytes_max: usize,
    read_bytes: usize,
    /// Bytes have arrived since the last [`FrameReader::take_progress`].
    has_progress: bool,
    /// Tells the stream how many bytes the next frame still lacks.
    expect: fn(&mut R, usize),
    memory: Option<RequestMemory>,
    is_urgent: fn(&[u8]) -> bool,
}

impl<R: AsyncRead + Unpin> FrameReader<R> {
    pub fn new(stream: R, frame_bytes_max: usize) -> Self {
        FrameReader {
            stream,
            buffer: BytesMut::new(),
            frame_bytes_max,
            read_bytes: READ_BYTES_MIN,
            has_progress: false,
            expect: |_, _| {},
            memory: None,
            is_urgent: |_| false,
        }
    }

    pub(crate) fn expecting(self, expect: fn(&mut R, usize)) -> Self {
        FrameReader { expect, ..self }
    }

    /// Makes large frames wait for room in `account`. Up to 1 MiB, those whose first bytes pass `is_urgent` do not.
    pub(crate) fn charging(self, account: Account, is_urgent: fn(&[u8]) -> bool) -> Self {
        let memory = Some(RequestMemory::new(account));
        FrameReader {
            memory,
            is_urgent,
            ..self
        }
    }

    /// For writing. A connection never reads and writes at the same time.
    pub(crate) fn stream(&mut self) -> &mut R {
        &mut self.stream
    }

    pub(crate) fn set_limit(&mut self, frame_bytes_max: usize) {
        self.frame_bytes_max = frame_bytes_max;
    }

    /// Returns the next frame without its length prefix, or `None` if the stream ends between frames. Cancel safe.
    ///
    /// # Errors
    /// If the socket fails, the length is out of bounds or the stream ends inside a frame.
    pub async fn next(&mut self) -> Result<Option<Bytes>, FrameError> {
        loop {
            let wanted = match self.announced()? {
                Some(length) if self.buffer.len() >= LENGTH_BYTES + length => {
                    self.buffer.advance(LENGTH_BYTES);
                    return Ok(Some(self.buffer.split_to(length).freeze()));
                }
                Some(length) => LENGTH_BYTES + length - self.buffer.len(),
                None => LENGTH_BYTES,
            };
            (self.expect)(&mut self.stream, wanted);
            let received = if self.buffer.len() + wanted > READ_BYTES_MAX {
                self.read_large(wanted).await?
            } else {
                self.make_room(wanted);
                self.stream.read_buf(&mut self.buffer).await?
            };
            if received == 0 {
                return match self.buffer.len() {
                    0 => Ok(None),
                    received => Err(FrameError::Truncated { received }),
                };
            }
            self.has_progress = true;
            if self.buffer.len() == self.buffer.capacity() {
                self.read_bytes = READ_BYTES_MAX.min(2 * self.read_bytes);
            }
        }
    }

    /// Reads more of a frame that is large enough to draw on the memory budget.
    async fn read_large(&mut self, wanted: usize) -> Result<usize, FrameError> {
        self.charge_room(wanted).await;
        self.make_room(wanted);
        let Some(memory) = &mut self.memory else {
            return Ok(self.stream.read_buf(&mut self.buffer).await?);
        };

        // The buffer may have grown by more than it was asked for.
        memory.grow_now(self.buffer.capacity());
        let buffered = self.buffer.len();
        let received = tokio::select! {
            biased;
            received = self.stream.read_buf(&mut self.buffer) => received?,
            () = memory.stalled(buffered) => return Err(FrameError::Stalled),
        };
        if received >= wanted {
            memory.note_arrived();
        }
        Ok(received)
    }

    /// Waits until the budget has the memory that the buffer needs next.
    async fn charge_room(&mut self, wanted: usize) {
        let needed = self.buffer.len() + self.reservation(wanted).min(wanted);

        if let Some(memory) = &mut self.memory
            && needed > memory.bytes()
            && (needed > RESERVE_BYTES_MAX || !(self.is_urgent)(&self.buffer[LENGTH_BYTES..]))
        {
            memory.grow(needed).await;
        }
    }

    /// Whether the last [`FrameReader::next`] was waiting for memory, and not for the client.
    pub(crate) fn awaits_memory(&self) -> bool {
        self.memory.as_ref().is_some_and(RequestMemory::is_waiting)
    }

    /// Frees a large buffer if others need its memory. Call it when the frames that were taken are no longer in use.
    pub(crate) fn give_way(&mut self) {
        if self.memory.as_ref().is_some_and(RequestMemory::is_wanted_back) {
            self.shrink();
        }
    }

    /// Returns the next frame if it is fully buffered. [`FrameReader::next`] then returns it immediately.
    pub fn peek(&self) -> Option<&[u8]> {
        let length = self.announced().ok()??;
        self.buffer.get(LENGTH_BYTES..LENGTH_BYTES + length)
    }

    /// Whether any bytes have arrived since the last call.
    pub fn take_progress(&mut self) -> bool {
        std::mem::take(&mut self.has_progress)
    }

    /// Reads and discards the rest of the stream.
    pub async fn discard(&mut self) {
        loop {
            self.buffer.clear();
            self.buffer.reserve(READ_BYTES_MIN);
            if !matches!(self.stream.read_buf(&mut self.buffer).await, Ok(1..)) {
                return;
            }
        }
    }

    /// Frees the buffer of an idle client, unless it holds a partial frame.
    pub fn release(&mut self) {
        if self.buffer.is_empty() {
            self.shrink();
        }
    }

    fn shrink(&mut self) {
        self.buffer = BytesMut::from(&self.buffer[..]);
        self.read_bytes = READ_BYTES_MIN;

        if let Some(memory) = &mut self.memory {
            memory.release();
            if self.buffer.len() > READ_BYTES_MAX {
                memory.grow_now(self.buffer.len());
            }
        }
    }

    /// Ensures buffer space for a read. Memory that no frame references is reused before more is allocated. Reuse moves
    /// the partial frame, which is avoided if that is large and its remainder fits after it.
    fn make_room(&mut self, wanted: usize) {
        let reserved = self.reservation(wanted);
        let room = self.buffer.capacity() - self.buffer.len();
        if room >= reserved || self.buffer.len() <= ROOM_BYTES_MIN && self.buffer.try_reclaim(reserved) {
            return;
        }
        if room < wanted.max(ROOM_BYTES_MIN) {
            self.buffer.reserve(reserved);
        }
    }

    fn announced(&self) -> Result<Option<usize>, FrameError> {
        let Some(prefix) = self.buffer.first_chunk::<LENGTH_BYTES>() else {
            return Ok(None);
        };
        let length = i32::from_be_bytes(*prefix);
        match usize::try_from(length) {
            Ok(bytes) if bytes > 0 && bytes <= self.frame_bytes_max => Ok(Some(bytes)),
            _ => Err(FrameError::Length {
                length,
                max: self.frame_bytes_max,
            }),
        }
    }

    /// Returns the bytes to reserve: the rest of the frame, but beyond the first MiB no more than has already arrived.
    fn reservation(&self, wanted: usize) -> usize {
        wanted
            .min(self.buffer.len().max(RESERVE_BYTES_MAX))
            .max(self.read_bytes)
    }
}

/// Writes `pieces` as one length-prefixed frame without copying them.
///
/// # Errors
/// If the socket fails.
///
/// # Panics
/// If the total length does not fit in an int32. A response of that size is a bug.
pub async fn write_frame<W: AsyncWrite + Unpin>(stream: &mut W, pieces: &[Bytes]) -> io::Result<()> {
    write_frames(stream, &[pieces], Duration::MAX).await
}

/// Writes several frames, each given as a list of pieces, in as few calls as possible.
///
/// # Errors
/// If the socket fails. `TimedOut` if it accepts no data for `wait_max`.
///
/// # Panics
/// See [`write_frame`].
pub async fn write_frames<W: AsyncWrite + Unpin, P: AsRef<[Bytes]>>(
    stream: &mut W,
    frames: &[P],
    wait_max: Duration,
) -> io::Result<()> {
    let lengths: Vec<[u8; LENGTH_BYTES]> = frames.iter().map(|pieces| length_of(pieces.as_ref())).collect();
    let mut slices = Vec::with_capacity(2 * frames.len());
    for (length, pieces) in lengths.iter().zip(frames) {
        slices.push(IoSlice::new(length));
        let pieces = pieces.as_ref().iter().filter(|piece| !piece.is_empty());
        slices.extend(pieces.map(|piece| IoSlice::new(piece)));
    }
    write_slices(stream, &mut slices.as_mut_slice(), wait_max).await?;
    flush(stream, wait_max).await
}

/// If it is cancelled, `rest` has what was not written.
pub(crate) async fn write_slices<W: AsyncWrite + Unpin>(
    stream: &mut W,
    rest: &mut &mut [IoSlice<'_>],
    wait_max: Duration,
) -> io::Result<()> {
    while !rest.is_empty() {
        let count = rest.len().min(WRITE_SLICES_MAX);
        let write = within(wait_max, pin!(stream.write_vectored(&rest[..count]))).await;
        let written = write.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??;
        if written == 0 {
            return Err(io::ErrorKind::WriteZero.into());
        }
        IoSlice::advance_slices(rest, written);
    }
    Ok(())
}

pub(crate) async fn flush<W: AsyncWrite + Unpin>(stream: &mut W, wait_max: Duration) -> io::Result<()> {
    let flushed = within(wait_max, pin!(stream.flush())).await;
    flushed.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
}

pub(crate) fn length_of(pieces: &[Bytes]) -> [u8; LENGTH_BYTES] {
    let total: usize = pieces.iter().map(Bytes::len).sum();
    i32::try_from(total)
        .expect("a response is shorter than 2 GiB")
        .to_be_bytes()
}

#[cfg(test)]
mod tests {
    use protocol::ApiKey;

    use super::*;

    fn reader(input: &[u8]) -> FrameReader<&[u8]> {
        FrameReader::new(input, 1000)
    }

    /// A reader whose client sends `sent_bytes` of a request, and stays connected.
    fn receiving(
        account: Account,
        api_key: ApiKey,
        size_bytes: usize,
        sent_bytes: usize,
    ) -> FrameReader<tokio::io::DuplexStream> {
        let mut request = [&(size_bytes as i32).to_be_bytes()[..], &api_key.code().to_be_bytes()].concat();
        request.resize(LENGTH_BYTES + sent_bytes, 7);

        let (mut client, socket) = tokio::io::duplex(64 << 10);
        tokio::spawn(async move {
            let _ = client.write_all(&request).await;
            let _ = client.read_u8().await;
        });
        FrameReader::new(socket, 100 << 20).charging(account, crate::connection::is_urgent)
    }

    #[tokio::test(start_paused = true)]
    async fn requests_that_are_each_larger_than_their_memory_all_get_through() {
        static BUDGET: memory::Budget = memory::Budget::new(32 << 20);
        let account = BUDGET.account(memory::Purpose::KafkaRequests);

        let mut readers = tokio::task::JoinSet::new();
        for _ in 0..10 {
            let mut frames = receiving(account, ApiKey::Produce, 5 << 20, 5 << 20);
            readers.spawn(async move {
                assert_eq!(frames.next().await.unwrap().unwrap().len(), 5 << 20);
                assert!(account.used_bytes() < 20 << 20, "{}", account.used_bytes());
                frames.give_way();
                frames
            });
        }

        let _connected = tokio::time::timeout(Duration::from_mins(1), readers.join_all())
            .await
            .unwrap();
        assert_eq!(account.used_bytes(), 0);
    }

    #[tokio::test(start_paused = true)]
    async fn a_stalled_request_is_ended_only_for_a_producer_that_needs_its_memory() {
        static BUDGET: memory::Budget = memory::Budget::new(1 << 20);
        let account = BUDGET.account(memory::Purpose::KafkaRequests);
        let mut stalled = tokio::task::JoinSet::new();
        for _ in 0..2 {
            let mut frames = receiving(account, ApiKey::Produce, 500_000, 1000);
            stalled.spawn(async move { frames.next().await });
        }
        tokio::time::sleep(Duration::from_mins(1)).await;

        for (api_key, size_bytes) in [(ApiKey::Fetch, 500_000), (ApiKey::Produce, 100_000)] {
            receiving(account, api_key, size_bytes, size_bytes)
                .next()
                .await
                .unwrap();
            assert!(stalled.try_join_next().is_none());
        }

        receiving(account, ApiKey::Produce, 500_000, 500_000)
            .next()
            .await
            .unwrap();
        assert!(matches!(stalled.join_next().await, Some(Ok(Err(FrameError::Stalled)))));
    }

    #[tokio::test]
    async fn frames_come_out_as_they_went_in() {
        let mut wire = Vec::new();
        write_frame(
            &mut wire,
            &[Bytes::from_static(b"ab"), Bytes::new(), Bytes::from_static(b"cde")],
        )
        .await
        .unwrap();
        write_frame(&mut wire, &[Bytes::from(vec![7; 900])]).await.unwrap();
        let mut frames = reader(&wire);
        assert!(frames.peek().is_none());
        assert_eq!(frames.next().await.unwrap().unwrap(), "abcde");
        assert!(frames.peek().is_some(), "both came in one read");
        assert_eq!(frames.next().await.unwrap().unwrap(), vec![7; 900]);
        assert!(frames.peek().is_none());
        assert!(frames.next().await.unwrap().is_none());
    }

    #[tokio::test]
    async fn lengths_out_of_bounds_are_refused_at_once() {
        for length in [-1, 0, 1001, i32::MAX, i32::MIN] {
            let wire = length.to_be_bytes();
            let error = reader(&wire).next().await.unwrap_err();
            assert!(
                matches!(error, FrameError::Length { length: said, max: 1000 } if said == length),
                "{error:?}"
            );
        }
    }

    #[tokio::test]
    async fn an_end_inside_a_frame_is_told_from_one_between_frames() {
        assert!(matches!(
            reader(&[0, 0]).next().await,
            Err(FrameError::Truncated { received: 2 })
        ));
        assert!(matches!(
            reader(&[0, 0, 0, 9, 1]).next().await,
            Err(FrameError::Truncated { received: 5 })
        ));
    }

    #[tokio::test]
    async fn a_promised_length_takes_no_memory_before_its_bytes_come() {
        let (mut near, far) = tokio::io::duplex(64 * 1024);
        let mut frames = FrameReader::new(far, 100 << 20);
        near.write_all(&(100i32 << 20).to_be_bytes()).await.unwrap();
        near.write_all(&[0; 1000]).await.unwrap();
        drop(near);
        assert!(frames.next().await.is_err());
        assert!(
            frames.buffer.capacity() <= 2 * RESERVE_BYTES_MAX,
            "{}",
            frames.buffer.capacity()
        );
    }

    #[tokio::test]
    async fn who_sends_much_is_read_in_larger_pieces_until_he_falls_silent() {
        let mut wire = Vec::new();
        for _ in 0..1_000 {
            write_frame(&mut wire, &[Bytes::from(vec![7; 900])]).await.unwrap();
        }
        let mut frames = reader(&wire);
        let mut together = 0;
        for _ in 0..1_000 {
            let frame = frames.next().await.unwrap().unwrap();
            assert_eq!(frame, vec![7; 900]);
            together += usize::from(frames.peek().is_some());
            frames.release();
        }
        assert!(together > 980, "{together}");
        assert_eq!(frames.buffer.capacity(), 0);
        assert!(frames.next().await.unwrap().is_none());
    }

    #[tokio::test]
    async fn memory_is_used_again_once_its_frames_are_gone() {
        let mut wire = Vec::new();
        for _ in 0..1_000 {
            write_frame(&mut wire, &[Bytes::from(vec![7; 900])]).await.unwrap();
        }
        let mut frames = reader(&wire);
        let mut places = std::collections::BTreeSet::new();
        while let Some(frame) = frames.next().await.unwrap() {
            places.insert(frame.as_ptr().addr() / READ_BYTES_MAX);
        }
        assert!(places.len() < 9, "{places:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn who_reads_slowly_is_waited_for_and_who_does_not_read_is_not() {
        let wait_max = Duration::from_secs(60);
        let (mut near, mut far) = tokio::io::duplex(1000);
        let writing = tokio::spawn(async move {
            let frame = [Bytes::from(vec![7; 10_000])];
            write_frames(&mut near, &[frame], wait_max).await.unwrap();
            let frame = [Bytes::from(vec![7; 10_000])];
            write_frames(&mut near, &[frame], wait_max).await
        });
        let begun = tokio::time::Instant::now();
        for _ in 0..100 {
            far.read_exact(&mut [0; 101]).await.unwrap();
            tokio::time::sleep(wait_max * 9 / 10).await;
        }
        let refused = writing.await.unwrap().unwrap_err();
        assert_eq!(refused.kind(), io::ErrorKind::TimedOut);
        assert!(begun.elapsed() > 80 * wait_max, "{:?}", begun.elapsed());
    }

    #[tokio::test]
    async fn many_pieces_are_written_whole() {
        let pieces: Vec<Bytes> = (0..1000u32)
            .map(|i| Bytes::from(vec![i as u8; (i % 5) as usize]))
            .collect();
        let mut wire = Vec::new();
        write_frame(&mut wire, &pieces).await.unwrap();
        assert_eq!(wire[4..], pieces.concat());
    }
}
