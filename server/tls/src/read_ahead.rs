//! Reads a socket in large pieces for rustls, which asks for 4 KiB at a time.

use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;

use crate::low_water::LowWater;

pub(crate) const AHEAD_BYTES_MAX: usize = 64 * 1024;

/// It has a buffer only while more arrives than one read takes, so an idle connection costs no memory.
pub(crate) struct ReadAhead {
    pub(crate) tcp: TcpStream,
    pub(crate) low_water: LowWater,
    ahead: Vec<u8>,
    taken: usize,
}

impl ReadAhead {
    pub(crate) fn new(tcp: TcpStream) -> Self {
        let (low_water, ahead, taken) = (LowWater::default(), Vec::new(), 0);
        ReadAhead {
            tcp,
            low_water,
            ahead,
            taken,
        }
    }

    fn poll_refill(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.ahead.clear();
        self.taken = 0;
        let read = pin!(self.tcp.read_buf(&mut self.ahead)).poll(context);
        if self.ahead.is_empty() {
            self.ahead = Vec::new();
        }
        read.map_ok(drop)
    }
}

impl AsyncRead for ReadAhead {
    fn poll_read(self: Pin<&mut Self>, context: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.ahead.capacity() == 0 {
            let before = buffer.filled().len();
            ready!(Pin::new(&mut this.tcp).poll_read(context, buffer))?;
            this.low_water.pass(&buffer.filled()[before..]);
            if buffer.remaining() == 0 {
                this.ahead.reserve_exact(AHEAD_BYTES_MAX);
            }
            return Poll::Ready(Ok(()));
        }
        if this.taken == this.ahead.len() {
            ready!(this.poll_refill(context))?;
        }
        let end = this.ahead.len().min(this.taken + buffer.remaining());
        buffer.put_slice(&this.ahead[this.taken..end]);
        this.low_water.pass(&this.ahead[this.taken..end]);
        this.taken = end;
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for ReadAhead {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.tcp).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.tcp).poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.tcp).poll_shutdown(context)
    }
}
