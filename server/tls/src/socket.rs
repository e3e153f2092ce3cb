//! A TCP connection, with or without TLS.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::{AsyncBufReadExt, AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;

use crate::read_ahead::ReadAhead;
use crate::subject::rfc_2253;
use crate::trust::parse;

/// As much as one TLS record holds.
const PEEK_BYTES_MAX: usize = 16 * 1024;
/// The keys and buffers of a session that is not sending.
const SESSION_BYTES: usize = 16 * 1024;

/// What is written may wait in a buffer until the socket is flushed.
pub struct Socket(Kind);

enum Kind {
    Plain(TcpStream),
    Secure(Box<TlsStream<ReadAhead>>),
}

/// Calls a method of either kind of stream.
macro_rules! either {
    ($socket:expr, $method:ident($($argument:expr),*)) => {
        match &mut $socket.get_mut().0 {
            Kind::Plain(stream) => Pin::new(stream).$method($($argument),*),
            Kind::Secure(stream) => Pin::new(&mut **stream).$method($($argument),*),
        }
    };
}

impl Socket {
    #[must_use]
    pub fn plain(stream: TcpStream) -> Self {
        Socket(Kind::Plain(stream))
    }

    pub(crate) fn secure(stream: TlsStream<ReadAhead>) -> Self {
        Socket(Kind::Secure(Box::new(stream)))
    }

    #[must_use]
    pub fn tcp(&self) -> &TcpStream {
        match &self.0 {
            Kind::Plain(stream) => stream,
            Kind::Secure(stream) => &stream.get_ref().0.tcp,
        }
    }

    /// An estimate of the memory that TLS adds to the connection.
    #[must_use]
    pub fn tls_bytes(&self) -> usize {
        match self.0 {
            Kind::Plain(_) => 0,
            Kind::Secure(_) => SESSION_BYTES,
        }
    }

    /// Promises that the other side sends this many more bytes without waiting for anything. A read may then wait for all of them.
    /// It holds until the next call, so call it before each read.
    pub fn expect_bytes(&mut self, count: usize) {
        if let Kind::Secure(stream) = &mut self.0 {
            stream.get_mut().0.low_water.expected = count;
        }
    }

    /// Waits until the other side has sent something or has closed, and shows the first piece to `judge`. It reads nothing.
    ///
    /// # Errors
    /// If the connection has failed.
    pub async fn peek<T>(&mut self, judge: impl FnOnce(&[u8]) -> T) -> io::Result<T> {
        match &mut self.0 {
            Kind::Plain(stream) => {
                stream.readable().await?;
                let mut piece = vec![0; PEEK_BYTES_MAX];
                stream.peek(&mut piece).await.map(|count| judge(&piece[..count]))
            }
            Kind::Secure(stream) => stream.fill_buf().await.map(judge),
        }
    }

    /// The subject of the other side's certificate, which the handshake has verified.
    #[must_use]
    pub fn peer_subject(&self) -> Option<String> {
        let Kind::Secure(stream) = &self.0 else { return None };
        let leaf = stream.get_ref().1.peer_certificates()?.first()?;
        Some(rfc_2253(parse(leaf).ok()?.subject()))
    }
}

impl AsyncRead for Socket {
    /// Many clients close without TLS's last message. Frames and HTTP messages have lengths, so a cut still shows.
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let polled = either!(self.as_mut(), poll_read(context, buffer));
        if let (Poll::Pending, Kind::Secure(stream)) = (&polled, &mut self.0) {
            let ReadAhead { tcp, low_water, .. } = stream.get_mut().0;
            low_water.adjust(tcp);
        }
        match polled {
            Poll::Ready(Err(error)) if error.kind() == io::ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
            polled => polled,
        }
    }
}

impl AsyncWrite for Socket {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        either!(self, poll_write(context, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        either!(self, poll_write_vectored(context, slices))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, poll_flush(context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self, poll_shutdown(context))
    }
}
