//! Keeps the kernel's send queue short while a connection carries an event stream.
//!
//! Linux queues up to 4 MiB for each slow client, outside the memory budget. With a thousand streams, it can run out of memory for TCP and
//! drop the packets of all clients. Other responses keep the long queue, because a client that sends a whole upload before it reads
//! needs that room for the reports.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll};

use tls::Socket;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Bytes that are on their way do not count, so a distant client is no slower.
const STREAM_UNSENT_BYTES_MAX: u32 = 128 << 10;
const KERNEL_DEFAULT: u32 = 0;

pub(super) struct SendQueue<'a> {
    pub(super) socket: Socket,
    /// Whether the current response is an event stream.
    is_streaming: &'a AtomicBool,
    is_short: bool,
}

impl<'a> SendQueue<'a> {
    pub(super) fn new(socket: Socket, is_streaming: &'a AtomicBool) -> Self {
        SendQueue {
            socket,
            is_streaming,
            is_short: false,
        }
    }

    fn adjusted(&mut self) -> Pin<&mut Socket> {
        if self.is_short != self.is_streaming.load(Ordering::Relaxed) {
            self.is_short = !self.is_short;
            let bytes = if self.is_short {
                STREAM_UNSENT_BYTES_MAX
            } else {
                KERNEL_DEFAULT
            };
            limit_unsent(&self.socket, bytes);
        }
        Pin::new(&mut self.socket)
    }
}

#[cfg(target_os = "linux")]
fn limit_unsent(socket: &Socket, bytes: u32) {
    // A sandbox that refuses the option only lets the queue grow.
    let _ = socket2::SockRef::from(socket.tcp()).set_tcp_notsent_lowat(bytes);
}

#[cfg(not(target_os = "linux"))]
fn limit_unsent(_socket: &Socket, _bytes: u32) {}

impl AsyncRead for SendQueue<'_> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_read(context, buffer)
    }
}

impl AsyncWrite for SendQueue<'_> {
    fn poll_write(mut self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.adjusted().poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.adjusted().poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        self.socket.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}
