//! Decompresses a body as its pieces arrive. Each step has a bounded output, however well the input is compressed.

use std::io::{self, ErrorKind, Read};
use std::sync::mpsc::{Receiver, SyncSender, TryRecvError, sync_channel};

use axum::body::Body;
use bytes::{Buf, Bytes};
use flate2::read::{MultiGzDecoder, ZlibDecoder};

use super::next_piece;
use crate::bodies::encoding::ContentEncoding;
use crate::bodies::unsupported;
use crate::problem::Problem;

const STEP_BYTES: usize = 64 * 1024;

pub(super) struct Decompression {
    decoder: Box<dyn Read + Send>,
    /// `None` after the last piece.
    input: Option<SyncSender<Bytes>>,
    step: Vec<u8>,
}

/// The decoder's input. It returns `WouldBlock` between two pieces, and the decoder goes on from there.
struct Pieces {
    current: Bytes,
    later: Receiver<Bytes>,
}

impl Decompression {
    pub(super) fn new(encoding: ContentEncoding) -> Result<Self, Problem> {
        let (input, later) = sync_channel(1);
        let pieces = Pieces {
            current: Bytes::new(),
            later,
        };
        let decoder: Box<dyn Read + Send> = match encoding {
            ContentEncoding::Gzip => Box::new(MultiGzDecoder::new(pieces)),
            ContentEncoding::Deflate => Box::new(ZlibDecoder::new(pieces)),
            // Each open stream could hold a window of 128 MiB.
            ContentEncoding::Zstd => return Err(unsupported("a stream cannot be compressed with zstd; use gzip")),
        };

        Ok(Decompression {
            decoder,
            input: Some(input),
            step: vec![0; STEP_BYTES],
        })
    }

    pub(super) fn has_more_input(&self) -> bool {
        self.input.is_some()
    }

    /// Returns `None` at the end. Cancel safe.
    pub(super) async fn next_piece(&mut self, body: &mut Body) -> Result<Option<Bytes>, Problem> {
        // One piece can fill thousands of steps, none of which waits for anything.
        tokio::task::yield_now().await;

        loop {
            match self.decoder.read(&mut self.step) {
                Ok(0) => return Ok(None),
                Ok(count) => return Ok(Some(Bytes::copy_from_slice(&self.step[..count]))),
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                Err(error) => {
                    return Err(Problem::invalid(format!(
                        "the body does not match its content-encoding: {error}"
                    )));
                }
            }

            match next_piece(body).await?.zip(self.input.as_ref()) {
                Some((piece, input)) => input.try_send(piece).expect("the decoder has asked for more"),
                None => self.input = None,
            }
        }
    }
}

impl Read for Pieces {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            match self.later.try_recv() {
                Ok(piece) => self.current = piece,
                Err(TryRecvError::Empty) => return Err(ErrorKind::WouldBlock.into()),
                Err(TryRecvError::Disconnected) => return Ok(0),
            }
        }

        (&mut self.current).reader().read(out)
    }
}
