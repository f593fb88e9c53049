//! A connection that behaves like a TCP socket, even if it runs inside TLS to a proxy.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

/// A write is complete only when the kernel has it, so callers need not flush. After `Pending`,
/// they must offer the same bytes again, as a TLS session does.
#[derive(Debug)]
pub enum OutboundStream {
    /// To the server itself, or to an `http` proxy.
    Tcp(TcpStream),
    Tls {
        stream: Box<TlsStream<TcpStream>>,
        /// Bytes that are encrypted, but not yet reported as written.
        unreported: usize,
    },
}

impl OutboundStream {
    /// The socket, for its options and statistics.
    pub fn tcp(&self) -> &TcpStream {
        match self {
            Self::Tcp(stream) => stream,
            Self::Tls { stream, .. } => stream.get_ref().0,
        }
    }
}

impl From<TlsStream<TcpStream>> for OutboundStream {
    fn from(stream: TlsStream<TcpStream>) -> Self {
        Self::Tls { stream: Box::new(stream), unreported: 0 }
    }
}

impl AsyncRead for OutboundStream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_read(context, buffer),
            Self::Tls { stream, .. } => match ready!(Pin::new(stream).poll_read(context, buffer)) {
                // Proxies omit `close_notify`. The protocol inside detects a truncation.
                Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Poll::Ready(Ok(())),
                other => Poll::Ready(other),
            },
        }
    }
}

impl AsyncWrite for OutboundStream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_write_vectored(context, slices),
            Self::Tls { stream, unreported } => {
                if *unreported == 0 {
                    *unreported =
                        ready!(Pin::new(&mut *stream).poll_write_vectored(context, slices))?;
                }
                ready!(Pin::new(stream).poll_flush(context))?;
                let written = slices.iter().map(|it| it.len()).sum::<usize>().min(*unreported);
                *unreported -= written;
                Poll::Ready(Ok(written))
            }
        }
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Tcp(stream) => Pin::new(stream).poll_shutdown(context),
            Self::Tls { stream, .. } => Pin::new(stream).poll_shutdown(context),
        }
    }
}
